//! A machine with the program.

use std::path::PathBuf;

use testkit::machine::{Machine, MachineOutput, Setup, System, repositories};

/// Packages that the types for the system itself need.
pub const SERVER_PACKAGES: &str = "openssh-server sudo nftables nginx openssl";

/// Packages that the types for applications need.
pub const APPLICATION_PACKAGES: &str =
    "postgresql mariadb-server ufw git kmod openssh-client python3-venv";

pub struct ServiceTestMachine {
    pub machine: Machine,
}

/// Returns a service unit with these lines in `[Service]` and an `[Install]` section.
pub fn unit(lines: &str) -> String {
    format!("[Service]\n{lines}\n[Install]\nWantedBy=multi-user.target\n")
}

/// Returns a resource block with these attributes, separated by `; `.
pub fn resource(type_name: &str, name: &str, attributes: &str) -> String {
    format!("resource \"{type_name}\" \"{name}\" {{\n  {}\n}}\n", attributes.replace("; ", "\n  "))
}

fn debian_with(packages: &str) -> Setup {
    crate::with_runtime(System::Debian).with_packages(packages)
}

impl ServiceTestMachine {
    /// Returns a Debian booted with systemd.
    pub fn systemd() -> Self {
        Self::systemd_with("")
    }

    /// Like `systemd`, with [installed packages](Setup::with_packages).
    pub fn systemd_with(packages: &str) -> Self {
        Self::with(debian_with(packages).boot())
    }

    /// Like `systemd`, with a repository from which the test can install servers.
    pub fn with_repository() -> Self {
        let node = Self::systemd();
        repositories::offer_servers(&node.machine);
        node
    }

    /// Like `systemd_with`, with what a rehearsal needs.
    pub fn rehearsing_with(packages: &str) -> Self {
        let machine = debian_with(packages).without_overlay().boot();
        machine.mount_controllers();
        Self::with(machine)
    }

    /// Like `systemd`, with a second program on the machine.
    pub fn with_program(program: PathBuf) -> Self {
        Self::with(crate::with_runtime(System::Debian).with_program(program).boot())
    }

    /// Returns an Alpine that OpenRC takes for booted.
    pub fn openrc() -> Self {
        let node = Self::with(crate::with_runtime(System::Alpine).enter());
        node.machine.shell(
            "mkdir -p /run/openrc && touch /run/openrc/softlevel && rc-status --all > /dev/null",
        );
        node
    }

    /// Returns a Debian without a running init system.
    pub fn without_init() -> Self {
        Self::without_init_with("")
    }

    /// Like `without_init`, with [installed packages](Setup::with_packages).
    pub fn without_init_with(packages: &str) -> Self {
        Self::with(debian_with(packages).enter())
    }

    pub fn with(machine: Machine) -> Self {
        machine.shell("mkdir -p /root/site");
        Self { machine }
    }

    /// Writes a unit file with these lines in `[Service]`, and reloads systemd.
    #[track_caller]
    pub fn unit(&self, name: &str, lines: &str) {
        self.machine.write(&format!("/usr/lib/systemd/system/{name}"), unit(lines));
        self.machine.shell("systemctl daemon-reload");
    }

    /// Compiles a manifest to `/root/site/site.wasm.tar`.
    #[track_caller]
    pub fn compile(&self, manifest: &str) {
        self.machine.write("/root/site/site.hcl", manifest);
        let _ = self
            .run(&["compile", "/root/site/site.hcl", "-o", "/root/site/site.wasm.tar"])
            .success();
    }

    /// Runs `runtime` on the machine.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> MachineOutput {
        self.machine.run(&[&["runtime"], arguments].concat())
    }

    /// Runs `plan` or `apply` on a manifest, which it writes to `/root/site/site.hcl`.
    #[track_caller]
    pub fn manifest(&self, command: &str, manifest: &str) -> MachineOutput {
        self.machine.write("/root/site/site.hcl", manifest);
        self.run(&[command, "/root/site/site.hcl", "--color", "never", "-v"])
    }

    /// Runs `plan` or `apply` on the compiled manifest, with `--detailed-exitcode` and `-v`.
    #[track_caller]
    pub fn site(&self, command: &str) -> MachineOutput {
        self.run(&[
            command,
            "/root/site/site.wasm.tar",
            "--color",
            "never",
            "--detailed-exitcode",
            "-v",
        ])
    }

    /// Compiles and applies a manifest. Checks that this changes something, and that a plan then
    /// finds nothing to do.
    #[track_caller]
    pub fn converges(&self, manifest: &str) -> MachineOutput {
        self.compile(manifest);
        let applied = self.site("apply").exits_with(2);
        let _ = self.site("plan").success();
        applied
    }

    /// Returns a digest over the name, mode, owner, size and time of each file in the directories
    /// of programs, settings and state.
    pub fn filesystem_digest(&self) -> String {
        self.machine.shell("find /etc /usr /var/lib /srv /root -xdev -printf '%p %m %u %s %T@\\n' | sort | sha256sum")
    }

    /// Returns the output of `systemctl is-active` and `systemctl is-enabled`, separated by a
    /// space.
    pub fn states(&self, unit: &str) -> String {
        self.machine
            .shell(&format!("echo $(systemctl is-active {unit}) $(systemctl is-enabled {unit})"))
            .trim()
            .to_owned()
    }
}

/// Checks that the output contains `text`.
#[track_caller]
pub fn assert_contains(output: &MachineOutput, text: &str) {
    let all = output.to_string();
    assert!(all.contains(text), "`{text}` is not in\n{all}");
}
