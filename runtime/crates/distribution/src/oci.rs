//! The OCI manifest of a module or a release. Nobody signs it, so it only says where to look.

use runtime_bundle::PartDigest;
use serde::{Deserialize, Serialize};

pub(crate) const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

/// Bytes that a registry stores under their digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Blob {
    pub(crate) digest: PartDigest,
    /// Size in bytes.
    pub(crate) size: u64,
}

impl Blob {
    pub(crate) fn with_type(self, media_type: &str) -> Descriptor {
        Descriptor { media_type: media_type.to_owned(), blob: self }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Descriptor {
    pub(crate) media_type: String,
    #[serde(flatten)]
    pub(crate) blob: Blob,
}

#[derive(Deserialize)]
pub(crate) struct OciManifest {
    pub(crate) config: Descriptor,
    pub(crate) layers: Vec<Descriptor>,
}

impl OciManifest {
    pub(crate) fn to_bytes(&self, artifact_type: Option<&str>) -> Vec<u8> {
        let mut json = serde_json::json!({
            "schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": self.config, "layers": self.layers,
        });
        if let Some(name) = artifact_type {
            json["artifactType"] = name.into();
        }
        json.to_string().into_bytes()
    }
}
