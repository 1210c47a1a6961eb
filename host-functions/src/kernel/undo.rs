//! Reads and restores parameters and mounts, for an [undo](crate::undo).

use host_access::text::with_output;
use host_base::error::HostCallError;
use host_base::native::ProcessStatus;
use host_drivers::facts::mounts::{self, Mount};

use super::{MOUNT, ParameterName, UNMOUNT};
use crate::shared::context::HostContext;
use crate::undo::ObjectState;

/// Flags that a remount keeps unless it names their opposite.
const STICKY_MOUNT_FLAGS: [(&str, &str); 5] = [
    ("nosuid", "suid"),
    ("nodev", "dev"),
    ("noexec", "exec"),
    ("noatime", "atime"),
    ("nodiratime", "diratime"),
];

pub(crate) fn parameter_value(name: &str) -> Result<Option<String>, HostCallError> {
    match super::read(&ParameterName::parse(name)?) {
        // Some can only be written.
        Err(HostCallError::PermissionDenied(_)) => Ok(None),
        value => value,
    }
}

pub(crate) fn restore_parameter(name: &str, value: &str) -> Result<(), HostCallError> {
    // 0 says that the other one of the pair is in force. The kernel sets that 0 by itself, and refuses to take it.
    if value == "0" && alternative_parameter(name).is_some() {
        return Ok(());
    }
    super::set(&ParameterName::parse(name)?, value)
}

/// Returns the parameter that states the same limit in another unit.
fn alternative_parameter(name: &str) -> Option<&'static str> {
    const PAIRS: [[&str; 2]; 3] = [
        ["vm.dirty_bytes", "vm.dirty_ratio"],
        ["vm.dirty_background_bytes", "vm.dirty_background_ratio"],
        ["vm.overcommit_kbytes", "vm.overcommit_ratio"],
    ];
    PAIRS.into_iter().find(|pair| pair.contains(&name))?.into_iter().find(|other| *other != name)
}

/// Returns the parameters that the kernel resets when this one changes.
#[expect(clippy::disallowed_methods, reason = "lists the kernel's interfaces")]
pub(crate) fn coupled_parameters(name: &str) -> Vec<String> {
    let family = match name {
        "net.ipv4.ip_forward" | "net.ipv4.conf.all.forwarding" => "ipv4",
        "net.ipv6.conf.all.forwarding" => "ipv6",
        _ => return alternative_parameter(name).map(str::to_owned).into_iter().collect::<Vec<_>>(),
    };
    let entries =
        std::fs::read_dir(format!("/proc/sys/net/{family}/conf")).into_iter().flatten().flatten();
    let interfaces = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|interface| interface != "all");
    let names = interfaces
        .map(|interface| format!("net.{family}.conf.{}.forwarding", interface.replace('.', "/")));
    let redirects = (family == "ipv4").then(|| "net.ipv4.conf.all.accept_redirects".to_owned());
    names.chain(redirects).filter(|name| ParameterName::parse(name).is_ok()).collect()
}

impl HostContext {
    pub(crate) fn mount_state(&self, path: &str) -> ObjectState {
        let mount = self
            .node()
            .real_directory(path.as_bytes())
            .and_then(|real| mounts::read()?.remove(&real));
        mount.map_or(ObjectState::Absent, |Mount { kind, source, options, subtree }| {
            ObjectState::Mount { source, kind, options, subtree }
        })
    }

    pub(crate) fn is_tmpfs(&self, path: &str) -> bool {
        let ObjectState::Mount { kind, subtree, .. } = self.mount_state(path) else { return false };
        // The files of a bind mount stay at its source.
        (kind == "tmpfs" || kind == "ramfs") && subtree.is_empty()
    }

    /// Takes a file system from `/etc/fstab`, which is restored before. Only that knows the source
    /// of a bind mount.
    pub(crate) fn restore_mount(
        &self,
        path: &str,
        earlier: &ObjectState,
    ) -> Result<(), HostCallError> {
        self.check_directories_above(path.as_bytes())?;
        let origin = |state: &ObjectState| match state {
            ObjectState::Mount { source, kind, subtree, .. } => {
                Some([source, kind, subtree].map(String::clone))
            }
            _ => None,
        };
        let present = origin(&self.mount_state(path));
        if present.is_some() && present != origin(earlier) {
            self.mount_tool(&[UNMOUNT, path])?;
        }
        let ObjectState::Mount { source, kind, options, .. } = earlier else { return Ok(()) };
        if present != origin(earlier) {
            match self.mount_tool(&[MOUNT, path]) {
                Err(_) if !source.starts_with('/') => self.mount_tool(&[
                    MOUNT,
                    "-t",
                    kind,
                    "-o",
                    &options.join(","),
                    "--",
                    source,
                    path,
                ])?,
                mounted => mounted?,
            }
        }
        if self.mount_state(path) == *earlier {
            return Ok(());
        }
        let cleared = STICKY_MOUNT_FLAGS
            .iter()
            .filter(|(flag, _)| !options.iter().any(|option| option == flag))
            .map(|(_, opposite)| *opposite);
        // Without `bind`, `ro` would also hit all other mounts of the file system. Only the table shows what a mount is.
        let is_bind = self
            .is_bind_in_table(path)?
            .unwrap_or_else(|| options.iter().any(|option| option == "ro"));
        // The kernel does not list the default size.
        let has_default_size = kind == "tmpfs"
            && !is_bind
            && !options.iter().any(|option| option.starts_with("size="));
        let options: Vec<&str> = ["remount"]
            .into_iter()
            .chain(is_bind.then_some("bind"))
            .chain(has_default_size.then_some("size=50%"))
            .chain(cleared)
            .chain(options.iter().map(String::as_str))
            .collect();
        self.mount_tool(&[MOUNT, "-o", &options.join(","), path])
    }

    /// Returns `None` if `/etc/fstab` has no entry for the mount point.
    fn is_bind_in_table(&self, path: &str) -> Result<Option<bool>, HostCallError> {
        const MAX_TABLE_BYTES: u64 = 1 << 20;
        let table =
            self.node().root().read_file(b"/etc/fstab", MAX_TABLE_BYTES)?.unwrap_or_default();
        Ok(String::from_utf8_lossy(&table).lines().rev().find_map(|line| {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                [source, point, _, options, ..] if point == path && !source.starts_with('#') => {
                    Some(options.split(',').any(|option| matches!(option, "bind" | "rbind")))
                }
                _ => None,
            }
        }))
    }

    fn mount_tool(&self, command: &[&str]) -> Result<(), HostCallError> {
        let report = self.run_tool(command).map_err(|error| {
            HostCallError::Other(format!("cannot run `{}`: {error}", command[0]))
        })?;
        if report.ended == ProcessStatus::Exited(0) {
            Ok(())
        } else {
            Err(HostCallError::Other(with_output(
                &format!("`{}` failed", command[0]),
                &report.stderr,
            )))
        }
    }
}
