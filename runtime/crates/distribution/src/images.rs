//! Fetches the layers of a container image, for throwaway machines. Nobody signs them.

use std::io::Write;

use runtime_bundle::PartDigest;
use serde_json::Value as Json;

use crate::error::DistributionError;
use crate::oci::{Blob, OciManifest};
use crate::registry::Registry;

/// Maximum size of all layers of an image, in bytes.
const MAX_IMAGE_BYTES: u64 = 16 << 30;

/// A tar archive with a part of an image.
#[derive(Debug, Clone, Copy)]
pub struct ImageLayer(Blob);

impl ImageLayer {
    pub fn digest(&self) -> PartDigest {
        self.0.digest
    }
}

impl Registry {
    /// Returns the layers of the image for Linux on this processor, the lowest first.
    ///
    /// # Errors
    /// If the registry has no such image.
    pub fn image_layers(&self) -> Result<Vec<ImageLayer>, DistributionError> {
        let missing =
            |what: &str| DistributionError::transfer(format!("`{}` has no {what}", self.address));
        let mut document: Json = self.document(self.tag())?.ok_or_else(|| missing("image"))?;
        if let Some(variants) = document["manifests"].as_array() {
            let processor = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
            let fits = |manifest: &&Json| {
                manifest["platform"]["os"] == "linux"
                    && manifest["platform"]["architecture"] == processor
            };
            let digest = variants
                .iter()
                .find(fits)
                .and_then(|variant| variant["digest"].as_str()?.parse::<PartDigest>().ok());
            let digest = digest.ok_or_else(|| missing(&format!("image for linux/{processor}")))?;
            document = self.document(&digest.to_string())?.ok_or_else(|| missing("image"))?;
        }
        let manifest: OciManifest =
            serde_json::from_value(document).map_err(|_| missing("valid image"))?;
        if manifest.layers.iter().fold(0, |sum, layer| layer.blob.size.saturating_add(sum))
            > MAX_IMAGE_BYTES
        {
            return Err(missing(&format!("image within the limit of {MAX_IMAGE_BYTES} bytes")));
        }
        Ok(manifest.layers.iter().map(|layer| ImageLayer(layer.blob)).collect())
    }

    /// Writes a layer to `output`, which the caller must discard after an error.
    ///
    /// # Errors
    /// If the layer is missing, or differs from its digest.
    pub fn copy_layer(
        &self,
        layer: &ImageLayer,
        output: &mut dyn Write,
    ) -> Result<(), DistributionError> {
        self.copy_blob(&layer.0, "a layer", output)
    }
}
