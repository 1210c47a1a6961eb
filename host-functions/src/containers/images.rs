//! The images that runs bring to a node, and their deletion.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use container_settings::{Engine, Settings};
use host_access::AssetName;
use host_base::error::HostCallError;
use host_drivers::engines::EngineApi;
use host_drivers::engines::api::items;

use crate::{HostContext, Node};

/// Images that this run has pulled or loaded, by id.
#[derive(Default)]
struct BroughtImages(Mutex<BTreeMap<String, Engine>>);

impl Node {
    pub(crate) fn engine_api(&self, engine: Engine, deadline: Instant) -> EngineApi<'_> {
        EngineApi {
            root: self.root(),
            runner: self.runner(),
            known_secrets: self.known_secrets(),
            deadline,
            engine,
        }
    }

    fn brought_images(&self) -> MutexGuard<'_, BTreeMap<String, Engine>> {
        self.state(BroughtImages::default).0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes the `images` of earlier runs that neither a container nor an undo needs, and adds those of this run.
    /// An image that cannot be deleted stays in the list.
    pub fn prune_images(
        &self,
        images: &mut BTreeMap<String, Engine>,
        undo_needs: impl Fn(&str) -> bool,
    ) {
        let deadline = Instant::now() + Duration::from_secs(120);
        images.retain(|id, engine| {
            undo_needs(id)
                || !self.engine_api(*engine, deadline).delete_unused_image(id).unwrap_or_default()
        });
        images.append(&mut self.brought_images());
    }
}

impl HostContext {
    /// Loads the archive of a container, or pulls its image if that is missing.
    pub(super) fn bring_image(
        &self,
        api: &EngineApi<'_>,
        settings: &Settings,
    ) -> Result<(), HostCallError> {
        let image = settings
            .image
            .as_ref()
            .ok_or_else(|| HostCallError::invalid("a new container needs an image"))?;
        if settings.archive.is_none() && api.image_id(image)?.is_some() {
            return Ok(());
        }
        let before = api.send("GET", "/images/json", &serde_json::Value::Null)?;
        match settings.archive.as_deref().map(str::parse).transpose()? {
            None => api.pull(image)?,
            Some(AssetName::Plain(digest)) => api.load(
                self.assets()
                    .open(&digest)
                    .map_err(|error| api.failure(&format!("cannot read `archive`: {error}")))?,
                image,
            )?,
            Some(AssetName::Secret(_)) => {
                return Err(HostCallError::invalid("an archive cannot be a secret"));
            }
        }
        // Somebody may have had the same image under another name.
        let is_new = |id: &String| {
            !items(&before)
                .any(|known| known["Id"].as_str().is_some_and(|known| known.ends_with(id)))
        };
        self.node()
            .brought_images()
            .extend(api.image_id(image)?.filter(is_new).map(|id| (id, api.engine)));
        Ok(())
    }
}
