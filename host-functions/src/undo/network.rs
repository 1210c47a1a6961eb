//! Makes the network use the files that an automatic rollback restores.
//!
//! A restored file changes no address by itself. The run may have loaded its files with a command that no undo repeats,
//! and a mere restart with the old files leaves a new bridge in place.

use std::time::Duration;

use host_access::{Domain, PATH};
use host_base::native::own::own_spec;
use host_base::native::{ProcessIsolation, ProcessStatus};

use super::log::{Log, UndoAction};
use super::login::UndoPass;
use super::plan::{LogPosition, StepEffect, Undo, UndoCause, UndoStep};
use super::state::{ObjectName, TextOrBytes};

/// Time limit of each script. An interface may wait for DHCP, and a hook in a file of the run may never end.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(90);

/// A program that configures the network from files.
#[derive(Debug)]
pub(super) struct NetworkProgram {
    name: &'static str,
    /// The service that does its work.
    unit: &'static str,
    /// Paths of its files. A path that ends with `/` stands for all files below it.
    files: &'static [&'static str],
    /// Script that succeeds if the node uses the program.
    is_used: &'static str,
    /// Script that runs while the files of the run are still in place.
    unload: Option<&'static str>,
    /// Script that runs once the old files are back.
    load: &'static str,
}

/// Takes each interface of the present files down, also one that a failed `ifup` has left half configured.
macro_rules! ifdown {
    () => {
        "{ ifquery --list --exclude=lo; ifquery --list --exclude=lo --allow=hotplug; } | xargs -r ifdown --force --ignore-errors"
    };
}

const PROGRAMS: [NetworkProgram; 4] = [
    NetworkProgram {
        name: "ifupdown",
        unit: "networking.service",
        files: &["/etc/network/"],
        is_used: "command -v ifup",
        // Only the files of the run know how to remove what they have added. ifupdown2 finds the difference by itself.
        unload: Some(concat!("command -v ifreload || ", ifdown!())),
        load: concat!(
            "command -v ifreload && exec ifreload --all; ",
            ifdown!(),
            "; ifup --all --ignore-errors; ifup --all --ignore-errors --allow=hotplug"
        ),
    },
    NetworkProgram {
        name: "netplan",
        unit: "systemd-networkd.service",
        files: &["/etc/netplan/"],
        is_used: "command -v netplan",
        unload: None,
        load: "netplan apply",
    },
    NetworkProgram {
        name: "systemd-networkd",
        unit: "systemd-networkd.service",
        files: &[
            "/etc/systemd/network/",
            "/etc/systemd/networkd.conf",
            "/etc/systemd/networkd.conf.d/",
            "/run/systemd/network/",
            "/usr/lib/systemd/network/",
            "/usr/local/lib/systemd/network/",
        ],
        is_used: "systemctl is-active systemd-networkd",
        unload: None,
        // Unlike a restart, this also takes the addresses from an interface that has lost its file.
        load: "networkctl reload",
    },
    NetworkProgram {
        name: "NetworkManager",
        unit: "NetworkManager.service",
        files: &["/etc/NetworkManager/", "/etc/sysconfig/network-scripts/"],
        is_used: "systemctl is-active NetworkManager",
        unload: None,
        // An active connection outlasts a reload and a restart. This selects the profiles anew, as a boot does.
        load: "nmcli networking off; systemctl restart NetworkManager; nmcli networking on",
    },
];

impl NetworkProgram {
    fn reads(&self, path: &[u8]) -> bool {
        self.files.iter().any(|file| {
            path == file.as_bytes() || (file.ends_with('/') && path.starts_with(file.as_bytes()))
        })
    }
}

/// Returns the domain and the key of each object that configures the network. A key that ends with `/` is a prefix.
pub(crate) fn objects() -> impl Iterator<Item = (&'static str, String)> {
    PROGRAMS.iter().flat_map(|program| {
        let files = program.files.iter().map(|path| (PATH, (*path).to_owned()));
        files.chain([(Domain::Unit.as_str(), program.unit.to_owned())])
    })
}

impl Log {
    /// Returns true if the run has changed a file that configures the network.
    pub fn has_network_file(&self) -> bool {
        self.objects.iter().any(|object| match &object.name {
            ObjectName::Path(TextOrBytes(path)) => {
                PROGRAMS.iter().any(|program| program.reads(path))
            }
            _ => false,
        })
    }
}

/// A program that must read the restored files.
pub(super) struct NetworkReload {
    program: &'static NetworkProgram,
    /// The first resource that has changed one of its files.
    resource: String,
}

impl Undo {
    /// Returns the programs whose files return. Removes what the files of the run have set up, so call it before they go.
    pub(super) fn unload_network(&self) -> Vec<NetworkReload> {
        let has_acted = !self.log.actions.is_empty()
            || self.log.objects.iter().any(|object| matches!(object.name, ObjectName::Unit(_)));
        let needs_reload = match self.cause {
            UndoCause::LockOut => true,
            // A run that has only written files cannot have loaded them, and a reload interrupts the network.
            UndoCause::Failure => has_acted,
            UndoCause::Operator | UndoCause::Release => false,
        };
        if !needs_reload || !self.context.node().systemd().is_init() {
            return Vec::new();
        }

        let mut reloads = Vec::new();
        for program in &PROGRAMS {
            let Some(resource) = self.resource_with_file_of(program) else { continue };
            if self.denied.denies(Domain::Unit, program.unit).is_some() {
                continue;
            }

            // The files of the run may be invalid, so this may fail.
            if let Some(script) = program.unload {
                self.run_script(script);
            }
            reloads.push(NetworkReload { program, resource: resource.to_owned() });
        }
        reloads
    }

    fn resource_with_file_of(&self, program: &NetworkProgram) -> Option<&str> {
        let is_restored = |index: usize| {
            let source = LogPosition::Object(index);
            self.steps.iter().any(|step| step.source == source && step.is_change())
        };

        let (_, object) = self.log.objects.iter().enumerate().find(|(index, object)| {
            // After a lock-out, the file may be back already, from a killed undo or from the rollback of a failure.
            matches!(&object.name, ObjectName::Path(TextOrBytes(path)) if program.reads(path))
                && (self.log.pass == UndoPass::Login || is_restored(*index))
        })?;
        Some(&object.resource)
    }

    /// Makes each program read its files. Returns the result for each program that the node uses.
    pub(super) fn load_network(&self, reloads: Vec<NetworkReload>) -> Vec<(NetworkReload, bool)> {
        let mut results = Vec::new();
        for reload in reloads {
            if self.run_script(reload.program.is_used) {
                let has_succeeded = self.run_script(reload.program.load);
                results.push((reload, has_succeeded));
            }
        }
        results
    }

    /// Adds a step for each result. Call it after the last stage, which would otherwise make that step again.
    pub(super) fn report_network(&mut self, results: Vec<(NetworkReload, bool)>) {
        for (NetworkReload { program, resource }, has_succeeded) in results {
            let effect = if has_succeeded {
                StepEffect::Run
            } else {
                StepEffect::Failed("`journalctl -t runtime-network` shows why it fails".to_owned())
            };
            let source = LogPosition::Action(self.log.actions.len());
            let subject = format!("reload of {}", program.name);
            self.steps.push(UndoStep::new(&resource, subject, effect, source));

            let service = ObjectName::Unit(program.unit.to_owned());
            let refresh = UndoAction::Refresh { service, is_reload: true };
            self.log.actions.push((usize::MAX, resource, refresh));
        }
    }

    /// Returns true if the script succeeds. It gets a unit of its own, in which a client of DHCP outlasts the undo.
    fn run_script(&self, script: &str) -> bool {
        let timeout = format!("--property=TimeoutStartSec={}", SCRIPT_TIMEOUT.as_secs());
        let command = [
            "/usr/bin/systemd-run",
            "--quiet",
            "--collect",
            "--wait",
            "--service-type=oneshot",
            "--property=KillMode=process",
            "--property=SyslogIdentifier=runtime-network",
            &timeout,
            "/bin/sh",
            "-c",
            script,
        ]
        .map(str::to_owned);

        let node = self.context.node();
        own_spec(node.root(), &command, 2 * SCRIPT_TIMEOUT, ProcessIsolation::Free)
            .and_then(|spec| node.runner().run(&spec))
            .is_ok_and(|report| matches!(report.ended, ProcessStatus::Exited(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::PROGRAMS;

    #[test]
    fn file_belongs_to_the_program_that_reads_it() {
        for (path, expected) in [
            ("/etc/network/interfaces", Some("ifupdown")),
            ("/etc/network/interfaces.d/eth0", Some("ifupdown")),
            ("/etc/netplan/50-cloud-init.yaml", Some("netplan")),
            ("/etc/systemd/network/eth0.network.d/a.conf", Some("systemd-networkd")),
            ("/etc/systemd/networkd.conf", Some("systemd-networkd")),
            ("/etc/NetworkManager/system-connections/a.nmconnection", Some("NetworkManager")),
            ("/etc/networks", None),
            ("/etc/systemd/networkd.conf.bak", None),
            ("/srv/etc/netplan/a.yaml", None),
        ] {
            let program = PROGRAMS.iter().find(|program| program.reads(path.as_bytes()));
            assert_eq!(program.map(|program| program.name), expected, "{path}");
        }
    }
}
