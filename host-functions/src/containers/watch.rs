//! The containers that should run, so that `runtime status` can report one that has stopped.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use container_settings::{Engine, Settings};
use host_base::error::HostCallError;
use host_drivers::engines::api::{items, text};
use serde::{Deserialize, Serialize};

use crate::{HostContext, Node};

/// A container that exists, as its resource declares it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredContainer {
    /// Its name in the engine.
    pub name: String,
    engine: Engine,
    should_run: bool,
}

/// By the address of their resources.
#[derive(Default)]
struct DeclaredContainers(Mutex<BTreeMap<String, DeclaredContainer>>);

impl Node {
    /// Returns the containers that the last inspection of each resource of this run has found, by its address.
    pub fn declared_containers(&self) -> MutexGuard<'_, BTreeMap<String, DeclaredContainer>> {
        self.state(DeclaredContainers::default).0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if the container should run, and does not. Never starts an engine.
    ///
    /// # Errors
    /// If the engine gives no valid answer within 30 seconds.
    pub fn has_stopped(&self, container: &DeclaredContainer) -> Result<bool, HostCallError> {
        if !container.should_run {
            return Ok(false);
        }
        let api = self.engine_api(container.engine, Instant::now() + Duration::from_secs(30));
        let running = api.running_containers()?;
        let mut names = items(&running).flat_map(|listed| items(&listed["Names"]));
        Ok(!names.any(|name| text(name).strip_prefix('/') == Some(&container.name)))
    }
}

impl HostContext {
    pub(super) fn note_inspection(&self, settings: &Settings, exists: bool) {
        let Settings { name, engine, running, .. } = settings;
        let resource = self.permissions().resource.to_string();
        let mut declared = self.node().declared_containers();
        if exists {
            let container =
                DeclaredContainer { name: name.clone(), engine: *engine, should_run: *running };
            declared.insert(resource, container);
        } else {
            declared.remove(&resource);
        }
    }
}
