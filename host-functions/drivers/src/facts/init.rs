//! `init.system`: the running init system, detected by files that it creates, or by the name of
//! process 1. Null if none is found, as on a root without a running system. An image also has
//! `init.at_boot`, the init system for which its services are enabled.

use host_base::tree::resolve::{self, PathTarget};
use host_base::tree::root::Root;
use serde_json::{Value as Json, json};

use super::machine;

/// Paths that exist while an init system runs. sd_booted(3) checks the first one.
const INIT_MARKER_PATHS: [(&str, &str); 4] = [
    ("/run/systemd/system", "systemd"),
    ("/run/openrc/softlevel", "openrc"),
    ("/run/s6/services", "s6"),
    ("/run/runit/stopit", "runit"),
];

/// Names of process 1 that identify an init system. Containers often run another program as
/// process 1.
const INIT_PROCESS_NAMES: [(&str, &str); 5] = [
    ("runit", "runit"),
    ("dinit", "dinit"),
    ("s6-svscan", "s6"),
    ("shepherd", "shepherd"),
    ("upstart", "upstart"),
];

pub(super) fn gather(root: &Root) -> Option<Json> {
    let system = detect_init_system(root);
    let is_image = system.is_none() && (!root.is_system() || host_base::container::is_bare());
    // The package of systemd may come in the same run.
    Some(if is_image && !exists(root, "/etc/alpine-release") {
        json!({ "system": system, "at_boot": "systemd" })
    } else {
        json!({ "system": system })
    })
}

/// Returns the init system that runs in the root.
fn detect_init_system(root: &Root) -> Option<&'static str> {
    let traced =
        INIT_MARKER_PATHS.iter().find(|(path, _)| exists(root, path)).map(|(_, system)| *system);
    traced.or_else(|| {
        let first = root.is_system().then(|| machine::read("/proc/1/comm", 64)).flatten()?;
        INIT_PROCESS_NAMES.iter().find(|(name, _)| *name == first.trim()).map(|(_, system)| *system)
    })
}

/// Returns true if `path` exists beneath the root. An unreadable path counts as missing, because a
/// fact must not fail the run.
pub fn exists(root: &Root, path: &str) -> bool {
    matches!(
        resolve::open(root, path.as_bytes(), rustix::fs::OFlags::PATH),
        Ok(PathTarget::Opened { .. })
    )
}

#[cfg(test)]
mod tests {
    use super::super::tests::root_with;
    use super::*;

    #[test]
    fn init_system_is_detected_by_path() {
        for (file, expected) in [
            ("run/systemd/system/x", Some("systemd")),
            ("run/openrc/softlevel", Some("openrc")),
            ("run/x", None),
        ] {
            let (_directory, root) = root_with(&[(file, "")]);
            assert_eq!(detect_init_system(&root), expected, "{file}");
        }
    }
}
