//! Modules in a registry, in the layout that the CNCF has set for WebAssembly.

use std::io::Write as _;

use runtime_bundle::PartDigest;
use runtime_bundle::limits::MAX_COMPONENT_BYTES;
use runtime_model::description::declared_text;
use runtime_model::digest::ComponentDigest;
use runtime_signing::{ModuleMetadata, SignatureError, unsigned_module};
use semver::Version;
use serde::Serialize;

use crate::oci::{Blob, OciManifest};
use crate::{DistributionError, Registry};

const CONFIG_TYPE: &str = "application/vnd.wasm.config.v0+json";
const COMPONENT_TYPE: &str = "application/wasm";
const DECLARED_TYPE: &str = "application/vnd.runtime.type.v1+hcl";

/// A module with a valid signature.
pub struct SignedModule {
    pub bytes: Vec<u8>,
    pub metadata: ModuleMetadata,
}

/// Names of the interfaces of a component, for the tools of others.
#[derive(Default, Serialize)]
pub struct ModuleInterfaces {
    pub exports: Vec<String>,
    pub imports: Vec<String>,
}

/// Returns true if a tag such as `1.2` can have this version. One such as `latest` can have any.
fn tag_allows(tag: &str, version: &Version) -> bool {
    let is_version =
        Version::parse(tag).is_ok() || tag.split('.').all(|number| number.parse::<u64>().is_ok());
    !is_version
        || tag == version.to_string()
        || series_tags(version).iter().any(|series| series == tag)
}

/// Returns the tags that follow the newest version of a series: `1.3` and `1`.
fn series_tags(version: &Version) -> Vec<String> {
    let tags = [format!("{}.{}", version.major, version.minor), version.major.to_string()];
    if version.pre.is_empty() { tags.into_iter().collect() } else { Vec::new() }
}

impl Registry {
    /// Returns the module that the tag of the address names now.
    pub fn pull_module(&self) -> Result<SignedModule, DistributionError> {
        let missing = || DistributionError::transfer(format!("`{}` does not exist", self.address));
        let module = self.module_with_tag(self.tag())?.ok_or_else(missing)?;
        let version = &module.metadata.version;
        if !tag_allows(self.tag(), version) {
            return Err(DistributionError::refused(format!(
                "`{}` has the version {version}",
                self.address
            )));
        }
        Ok(module)
    }

    /// Returns the module with this digest and size, wherever the tag points.
    pub fn pull_locked_module(
        &self,
        digest: ComponentDigest,
        size: u64,
    ) -> Result<SignedModule, DistributionError> {
        self.read_module(&Blob { digest: PartDigest::from_bytes(*digest.bytes()), size })
    }

    fn module_with_tag(&self, tag: &str) -> Result<Option<SignedModule>, DistributionError> {
        let read = |manifest: OciManifest| match &manifest.layers[..] {
            [layer] if [COMPONENT_TYPE, DECLARED_TYPE].contains(&&*layer.media_type) => {
                self.read_module(&layer.blob)
            }
            _ => Err(DistributionError::refused(format!(
                "the tag `{tag}` of `{}` is not a module",
                self.address
            ))),
        };
        self.manifest(tag)?.map(read).transpose()
    }

    fn read_module(&self, blob: &Blob) -> Result<SignedModule, DistributionError> {
        let bytes = self.read_blob(blob, "the module", MAX_COMPONENT_BYTES)?;
        match ModuleMetadata::verified(&bytes)
            .and_then(|metadata| metadata.ok_or(SignatureError::Missing))
        {
            Ok(metadata) => Ok(SignedModule { bytes, metadata }),
            Err(error) => {
                Err(DistributionError::refused(format!("the module `{}`: {error}", self.address)))
            }
        }
    }

    /// Stores a module under its version, and moves the tags of its series forward. Returns the digest
    /// that the version has, and its tags.
    ///
    /// # Errors
    /// If the version exists with other content. A push that was interrupted can be repeated.
    pub fn push_module(
        &self,
        module: SignedModule,
        interfaces: &ModuleInterfaces,
    ) -> Result<(ComponentDigest, Vec<String>), DistributionError> {
        let version = module.metadata.version.clone();
        let module = match self.module_with_tag(&version.to_string())? {
            None => module,
            // Each signature differs, and lock files have the digest of the first.
            Some(first)
                if first.metadata == module.metadata
                    && unsigned_module(&first.bytes) == unsigned_module(&module.bytes) =>
            {
                first
            }
            Some(_) => {
                let message =
                    format!("`{}` exists with other content or another signer", self.address);
                return Err(
                    DistributionError::refused(message).with_hint("push it under a higher version")
                );
            }
        };
        let mut tags = vec![version.to_string()];
        for tag in series_tags(&version) {
            let newest = self.module_with_tag(&tag)?.map(|module| module.metadata);
            if let Some(other) =
                newest.as_ref().filter(|newest| newest.name != module.metadata.name)
            {
                let message =
                    format!("the repository of `{}` has the module `{}`", self.address, other.name);
                return Err(DistributionError::refused(message)
                    .with_hint("use one repository for each module"));
            }
            tags.extend(newest.is_none_or(|newest| newest.version <= version).then_some(tag));
        }
        let layer = self.put_blob(|file| file.write_all(&module.bytes))?;
        let config = serde_json::json!({
            "architecture": "wasm", "os": "wasip2", "created": "1970-01-01T00:00:00Z",
            "layerDigests": [layer.digest], "component": interfaces,
        });
        let config = self.put_blob(|file| file.write_all(config.to_string().as_bytes()))?;
        let layer_type =
            if declared_text(&module.bytes).is_some() { DECLARED_TYPE } else { COMPONENT_TYPE };
        let manifest = OciManifest {
            config: config.with_type(CONFIG_TYPE),
            layers: vec![layer.with_type(layer_type)],
        };
        tags.iter().try_for_each(|tag| self.put_manifest(tag, &manifest.to_bytes(None)))?;
        Ok((ComponentDigest::of(&module.bytes), tags))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_limits_the_version() {
        let allowed = |version: &str| {
            let tags = ["1", "1.2", "1.2.3", "1.2.3-rc.1", "1.20", "2", "latest"].into_iter();
            tags.filter(|tag| tag_allows(tag, &version.parse().unwrap())).collect::<Vec<_>>()
        };
        assert_eq!(allowed("1.2.3"), ["1", "1.2", "1.2.3", "latest"]);
        assert_eq!(allowed("1.2.3-rc.1"), ["1.2.3-rc.1", "latest"]);
    }
}
