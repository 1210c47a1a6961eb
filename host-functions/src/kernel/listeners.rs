//! The ports on which programs and containers wait for other machines.

use std::collections::BTreeMap;

use container_settings::{Engine, LABEL};
use host_base::error::HostCallError;
use host_drivers::engines::api::{items, text};

use crate::HostContext;
use crate::bindings::runtime::unstable::kernel::Listener;

pub(super) fn list(context: &HostContext) -> Result<Vec<Listener>, HostCallError> {
    let sockets = host_drivers::sockets::listening()
        .map_err(|error| HostCallError::Other(format!("cannot list the sockets: {error}")))?;
    let public = sockets.into_iter().filter(|(_, address)| !address.ip().is_loopback());
    let mut ports = BTreeMap::from_iter(
        public.map(|(protocol, address)| ((address.port(), protocol.to_owned()), (None, false))),
    );
    for engine in [Engine::Docker, Engine::Podman] {
        let containers = context.engine_api(engine).running_containers()?;
        for container in items(&containers) {
            let name = text(&container["Names"][0]).trim_start_matches('/');
            for published in items(&container["Ports"]) {
                let Some(port) =
                    published["PublicPort"].as_u64().and_then(|port| u16::try_from(port).ok())
                else {
                    continue;
                };
                let key = (port, text(&published["Type"]).to_owned());
                match text(&published["IP"]) {
                    "" | "0.0.0.0" | "::" => drop(ports.insert(
                        key,
                        (Some(name.to_owned()), container["Labels"][LABEL].is_string()),
                    )),
                    address if address.starts_with("127.") => {}
                    // No firewall closes it, and its owner has chosen who reaches it.
                    _ => drop(ports.remove(&key)),
                }
            }
        }
    }
    Ok(ports
        .into_iter()
        .map(|((port, protocol), (container, is_declared))| Listener {
            port,
            protocol,
            container,
            is_declared,
        })
        .collect())
}
