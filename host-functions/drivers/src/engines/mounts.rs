//! The paths of the node that existing containers mount.

use host_base::error::HostCallError;
use serde_json::Value;

use super::api::{EngineApi, items, text};

/// A path of the node that a container mounts, whether the container runs or not.
#[derive(Debug, Clone)]
pub struct BindMount {
    pub container: String,
    /// As the engine has it. The engine follows its links at each start.
    pub source: String,
    pub is_writable: bool,
}

impl EngineApi<'_> {
    /// Returns the bind mounts of all containers. An engine that does not run has none, and is not started.
    pub fn bind_mounts(&self) -> Result<Vec<BindMount>, HostCallError> {
        let containers = self.list_if_running("/containers/json?all=true")?;
        let mounts = || {
            items(&containers)
                .flat_map(|listed| items(&listed["Mounts"]).map(move |mount| (listed, mount)))
        };

        // The options of a named volume can bind any directory.
        let has_volumes = mounts().any(|(_, mount)| mount["Type"] == "volume");
        let volumes = if has_volumes { self.list_if_running("/volumes")? } else { Value::Null };
        let device = |name: &Value| {
            let volume = items(&volumes["Volumes"]).find(|volume| volume["Name"] == *name)?;
            volume["Options"]["device"].as_str()
        };

        let bind_mount = |(listed, mount): (&Value, &Value)| {
            let source = match text(&mount["Type"]) {
                "bind" => text(&mount["Source"]),
                "volume" => device(&mount["Name"])?,
                _ => return None,
            };
            source.starts_with('/').then(|| BindMount {
                container: text(&listed["Names"][0]).trim_start_matches('/').to_owned(),
                source: container_settings::syntax::normal_path(source),
                is_writable: mount["RW"] != false,
            })
        };
        Ok(mounts().filter_map(bind_mount).collect())
    }
}
