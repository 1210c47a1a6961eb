//! Valid bundles for tests, and parts to build invalid ones from.
use std::collections::BTreeMap;
use std::path::Path;

use runtime_model::asset::AssetRef;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{
    CATALOG_VERSION, Catalog, CatalogAsset, CatalogModule, CatalogState, Claim, Effect,
    LANGUAGE_VERSION, Removed, Resource, Semantics, SourcePosition,
};
use runtime_model::digest::{AssetDigest, BundleDigest, ComponentDigest};
use serde_json::json;
use tar::Header;

use super::archive::{BLOCK_BYTES, padding, scan};
use super::catalog;
use super::error::BundleError;
use super::read::{Bundle, COMPONENT_PREAMBLE};
use super::write::{AssetContent, BundleAsset, BundleOutput, BundleParts, WriteError};

/// Returns `rest` after the first bytes of a component.
pub(super) fn component(rest: &[u8]) -> Vec<u8> {
    [COMPONENT_PREAMBLE, rest].concat()
}

/// Returns each of `contents` as an asset.
pub(super) fn assets(contents: &[&[u8]]) -> Vec<BundleAsset> {
    let asset = |content: &&[u8]| BundleAsset {
        digest: AssetDigest::of(content),
        size: content.len() as u64,
        content: AssetContent::Bytes(content.to_vec()),
    };
    contents.iter().map(asset).collect()
}

/// Returns a resource of type `file` at `/etc/NAME` that refers to `assets`.
pub(crate) fn resource(name: &str, assets: &[BundleAsset]) -> Resource {
    let path = format!("/etc/{name}");
    let claim =
        Claim { domain: "path".into(), key: path.as_str().into(), qualifier: String::new() };
    let actions = vec!["read".to_owned(), "write".to_owned()];
    let effect =
        Effect { domain: "path".into(), key: path.as_str().into(), actions, qualifier: None };
    let mut assets: Vec<_> = assets.iter().map(|asset| AssetRef::Plain(asset.digest)).collect();
    assets.sort();
    assets.dedup();
    let semantics = Semantics {
        access: None,
        command_effect: None,
        may_end_login: false,
        capabilities: vec!["files.read".into(), "files.write".into()],
        assets,
        sensitive: false,
        accepts_refresh: false,
        needs: Default::default(),
        timeout_ms: 60_000,
        prerequisites: Vec::new(),
        programs: Vec::new(),
        uses: Vec::new(),
    };
    Resource {
        id: format!("file.{name}").parse().unwrap(),
        source: SourcePosition { file: "site.hcl".into(), line: 3, column: 1 },
        claims: vec![claim],
        effects: vec![effect],
        affected_paths: vec![path.as_str().into()],
        timeout_ms: None,
        control: None,
        health: Vec::new(),
        forbids_replacement: false,
        adopts: false,
        has_own_configuration: false,
        needs: Default::default(),
        state: CatalogState::Compiled {
            desired: CanonicalJson::new(&json!({ "path": path, "mode": 420 }))
                .expect("the desired state is JSON"),
            semantics,
        },
        providers: None,
        removed: Removed::Keep,
        needs_reboot: false,
        tags: Default::default(),
        duplicates: Default::default(),
        is_removal: false,
    }
}

/// Returns a catalog with one resource, which refers to all `assets`.
pub(super) fn catalog_of(component: &[u8], assets: &[BundleAsset]) -> Catalog {
    let module = CatalogModule { component: ComponentDigest::of(component), schema_version: 1 };
    Catalog {
        catalog_version: CATALOG_VERSION,
        has_rollout: false,
        is_nameless: false,
        orders_keep: false,
        role_arguments: Default::default(),
        configurations: Default::default(),
        skipped_roles: Vec::new(),
        systems: Default::default(),
        language_version: LANGUAGE_VERSION,
        owner: "site".parse().unwrap(),
        serial: 7,
        audience: Vec::new(),
        host: None,
        target_facts: BTreeMap::new(),
        providers: BTreeMap::new(),
        modules: BTreeMap::from([("file".parse().unwrap(), module)]),
        assets: assets
            .iter()
            .map(|asset| (asset.digest, CatalogAsset { size: asset.size }))
            .collect(),
        secrets: Vec::new(),
        node_secrets: Vec::new(),
        resources: vec![resource("motd", assets)],
        edges: Vec::new(),
    }
}

/// Returns the bytes of a bundle with these parts, and its digest.
pub(super) fn bundle_of(
    catalog: &[u8],
    components: &[&[u8]],
    assets: &[BundleAsset],
) -> Result<(Vec<u8>, BundleDigest), WriteError> {
    let components: Vec<_> =
        components.iter().map(|bytes| (ComponentDigest::of(bytes), *bytes)).collect();
    let parts = BundleParts::new(catalog, &components, assets, None)?;
    let mut bytes = Vec::new();
    parts.write_to(&mut BundleOutput { writer: &mut bytes, path: Path::new("memory") })?;
    Ok((bytes, parts.digest()))
}

/// Returns a valid bundle with one component and `contents` as assets.
pub(super) fn bundle(contents: &[&[u8]]) -> Vec<u8> {
    let component = component(b"");
    let assets = assets(contents);
    let catalog = catalog::encode(&catalog_of(&component, &assets)).unwrap();
    bundle_of(&catalog, &[&component], &assets).unwrap().0
}

/// Opens a bundle in memory and parses its catalog.
pub(super) fn open(bytes: &[u8]) -> Result<Bundle, BundleError> {
    let bundle = Bundle::from_bytes(bytes.to_vec())?;
    bundle.catalog()?;
    Ok(bundle)
}

/// Header and content of an archive member.
#[derive(Clone)]
pub(super) struct SampleMember {
    pub(super) header: Header,
    pub(super) content: Vec<u8>,
}

impl SampleMember {
    /// Changes the header, then updates its checksum.
    pub(super) fn with_header(mut self, change: impl FnOnce(&mut Header)) -> Self {
        change(&mut self.header);
        self.header.set_cksum();
        self
    }

    pub(super) fn named(self, name: &str) -> Self {
        self.with_header(|header| {
            let field = &mut header.as_old_mut().name;
            field.fill(0);
            field[..name.len()].copy_from_slice(name.as_bytes());
        })
    }

    pub(super) fn name(&self) -> String {
        String::from_utf8(self.header.path_bytes().into_owned()).unwrap()
    }
}

/// Splits a bundle into its members.
pub(super) fn take_apart(bytes: &[u8]) -> Vec<SampleMember> {
    let entry = |member: super::archive::BundleMember| {
        let start = member.span.offset as usize;
        SampleMember {
            header: Header::from_byte_slice(&bytes[start - BLOCK_BYTES as usize..start]).clone(),
            content: bytes[start..start + member.span.size as usize].to_vec(),
        }
    };
    scan(&bytes.to_vec()).unwrap().into_iter().map(entry).collect()
}

/// Builds an archive from members.
pub(super) fn put_together(entries: &[SampleMember]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for entry in entries {
        bytes.extend(entry.header.as_bytes());
        bytes.extend(&entry.content);
        bytes.resize(bytes.len() + padding(entry.content.len() as u64) as usize, 0);
    }
    bytes.resize(bytes.len() + 2 * BLOCK_BYTES as usize, 0);
    bytes
}
