//! A machine with the program.

use std::path::PathBuf;

use testkit::machine::{Machine, MachineOutput, Setup, System, repositories};

/// Packages that the types for the system itself need.
pub const SERVER_PACKAGES: &str = "openssh-server sudo nftables nginx openssl";

/// Packages that the types for applications need.
pub const APPLICATION_PACKAGES: &str =
    "postgresql mariadb-server git kmod openssh-client python3-venv";

/// Packages that the types for containers and public certificates need.
pub const DEBIAN_13_PACKAGES: &str =
    "docker.io docker-cli docker-compose docker-registry apache2-utils pebble certbot nftables";

/// Packages that the types for SELinux and for disks need, on Debian 13.
pub const SELINUX_AND_DISK_PACKAGES: &str =
    "selinux-policy-default policycoreutils-python-utils e2fsprogs xfsprogs";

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

    /// Returns a booted Debian 13 with these packages, which the [`neighbour`](Self::neighbour) reaches as 10.0.0.2 and
    /// fd00::2.
    pub fn debian_13(packages: &str) -> Self {
        Self::with_neighbour(crate::with_runtime(System::Debian13).with_packages(packages).boot())
    }

    /// Returns a Debian 13 with a stored SELinux policy, and two loop devices: `/dev/data` has ext4, and `/dev/blank` nothing.
    pub fn with_policy_and_disks() -> Self {
        let node = Self::with(
            crate::with_runtime(System::Debian13).with_packages(SELINUX_AND_DISK_PACKAGES).boot(),
        );
        // This is the least size for XFS.
        node.machine.shell(&include_str!("safeguards/disks.sh").replace("8M", "300M"));
        node
    }

    /// Gives a booted machine its repository and a neighbour.
    pub fn with_neighbour(machine: Machine) -> Self {
        let node = Self::with(machine);
        repositories::offer_servers(&node.machine);
        node.add_neighbour();
        node
    }

    /// Reboots a machine with a neighbour, and waits until its units have started.
    pub fn reboot(&self) {
        let _ = self.machine.run(&[
            "sh",
            "-c",
            "touch /run/before-reboot; ip link delete eth0; systemctl reboot",
        ]);
        let booted = "test ! -e /run/before-reboot && systemctl is-system-running --wait";
        let is_up = |_| {
            std::thread::sleep(std::time::Duration::from_secs(1));
            self.machine
                .command(&["sh", "-c", booted])
                .output()
                .is_ok_and(|told| [&b"running\n"[..], b"degraded\n"].contains(&&told.stdout[..]))
        };
        assert!((0..300).any(is_up), "the machine does not come back");
        self.add_neighbour();
    }

    /// Runs a script, in which a line `# REBOOT` reboots the machine. Each part starts with `functions`.
    pub fn shell_with_reboots(&self, functions: &str, script: &str) {
        for (index, part) in script.split("# REBOOT\n").enumerate() {
            if index > 0 {
                self.reboot();
            }
            self.machine.shell(&format!("{functions}\n{part}"));
        }
    }

    fn add_neighbour(&self) {
        self.machine.shell(
            "echo nameserver 127.0.0.53 > /etc/resolv.conf
            ip netns add outside; ip link add eth0 type veth peer name eth0 netns outside
            ip address add 10.0.0.2/24 dev eth0; ip address add fd00::2/64 dev eth0 nodad; ip link set eth0 up
            for address in 10.0.0.1/24 10.0.0.9/24 'fd00::1/64 nodad'; do ip -n outside address add $address dev eth0; done
            ip -n outside link set eth0 up; ip -n outside link set lo up",
        );
    }

    /// Returns what `curl` gets with these arguments in another network namespace. Empty if nothing answers.
    pub fn neighbour(&self, arguments: &str) -> String {
        let script = format!(
            "nsenter --net=/run/netns/outside curl -s --connect-timeout 0.7 {arguments} || true"
        );
        self.machine.shell(&script).trim().to_owned()
    }

    /// Checks the exit codes 2, 2, 0 and 0 of plan, apply, apply and plan. Returns the output of the first two.
    #[track_caller]
    pub fn settles(&self, manifest: &str) -> String {
        self.compile(manifest);
        let output =
            format!("{}{}", self.site("plan").exits_with(2), self.site("apply").exits_with(2));
        let _ = (self.site("apply").success(), self.site("plan").success());
        output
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

    /// Like [`Self::converges`], for a manifest that gives revoked access back.
    #[track_caller]
    pub fn converges_with_revoked_access(&self, manifest: &str) -> MachineOutput {
        self.compile(manifest);
        let apply = ["apply", "/root/site/site.wasm.tar", "--detailed-exitcode", "--allow-older"];
        let applied = self.run(&apply).exits_with(2);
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
