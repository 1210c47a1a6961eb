//! Loads images from archives, and deletes images that nothing needs.

use std::io::Read;

use host_base::error::HostCallError;
use serde_json::Value;
use ureq::SendBody;

use super::EngineApi;
use super::api::{items, text};

impl EngineApi<'_> {
    /// Loads the result of `docker save`, which may be compressed. Fails unless it has `image`.
    pub fn load(&self, mut archive: impl Read, image: &str) -> Result<(), HostCallError> {
        let (_, answer) = self.exchange_bytes(
            "POST",
            "/images/load?quiet=true",
            "application/x-tar",
            SendBody::from_reader(&mut archive),
        )?;
        let mut loaded = Vec::new();
        for message in serde_json::Deserializer::from_slice(&answer).into_iter::<Value>().flatten()
        {
            if let Some(error) = message["error"].as_str().or(message["message"].as_str()) {
                return Err(self.failure(&format!(
                    "cannot load `archive`, which must come from `docker save`: {error}"
                )));
            }
            let names = text(&message["stream"]).trim().strip_prefix("Loaded image: ");
            loaded.extend(names.into_iter().flat_map(|names| names.split(',')).map(str::to_owned));
        }
        // An older image may still have the name.
        let id = self.image_id(image)?;
        for name in &loaded {
            if id.is_some() && self.image_id(name)? == id {
                return Ok(());
            }
        }
        Err(self.failure(&format!(
            "`archive` has no image `{image}`, but [{}]; write one of these names in `image`",
            loaded.join(", ")
        )))
    }

    /// Returns true once the image is gone. The engine keeps an image that a container has, and one that somebody has
    /// given a second name stays too.
    pub fn delete_unused_image(&self, id: &str) -> Result<bool, HostCallError> {
        let Some(image) = self.describe("images", id)? else { return Ok(true) };
        Ok(items(&image["RepoTags"]).count() <= 1
            && self.exchange("DELETE", &format!("/images/{id}"), &Value::Null)?.0 == 200)
    }
}
