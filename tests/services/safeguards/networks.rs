//! A run that takes the server off the network is rolled back, and the network then uses the old files.

use std::process::Command;

use testkit::machine::{Machine, System, ssh};

use crate::services::fixture::resource;
use crate::services::hosts::Hosts;

/// A server that is reached as 10.0.0.5, over an interface that its own programs configure.
struct Server {
    hosts: Hosts,
    _switch: Machine,
}

impl Server {
    fn with(packages: &str) -> Self {
        let mut hosts = Hosts::with(&["web1"], |setup| {
            setup.on(System::Debian13Network).with_packages(packages).boot()
        });
        let switch = Machine::enter(System::Debian);
        let command = ssh::connect(&hosts.path(""), &switch, &[("web1", &hosts.machines[0].1)]);
        // The connection of the run goes silent, and the usual settings wait for a minute.
        hosts.ssh = format!("{command} -oServerAliveInterval=2 -oConnectTimeout=2");
        Self { hosts, _switch: switch }
    }

    fn machine(&self) -> &Machine {
        &self.hosts.machines[0].1
    }

    /// Lets `script` configure the interface.
    fn configure(&self, path: &str, content: &str, script: &str) {
        self.machine().write(path, content);
        // The flush fails if a daemon adds its address again at once.
        self.machine().shell(&format!(
            "chmod go-w {path}; ip address flush dev eth0 || true; {script}
            timeout 60 sh -c 'until ip address show eth0 | grep 10.0.0.5; do sleep 0.1; done'"
        ));
    }

    #[track_caller]
    fn assert_rolled_back(&self, manifest: &str) {
        self.hosts.write("site.hcl", manifest);
        // Such a plan arms the rollback without `--confirm`, which here only shortens the wait.
        let (_, plan) = self.hosts.typed("plan --on web1 --json");
        assert!(plan.contains("\"may_end_login\":true"), "{plan}");

        let (code, output) = self.hosts.typed("apply --on web1 --confirm 5s");

        let journal = self.machine().shell("ip address; journalctl -q -n 60");
        assert!(code == Some(1) && output.contains("the login works again"), "{output}{journal}");
        assert!(output.contains("to change the address, pass `--again --confirm off`"), "{output}");
        let login = format!("{} web1 true", self.hosts.ssh);
        assert!(Command::new("sh").args(["-c", &login]).status().unwrap().success(), "{journal}");
    }
}

fn file(name: &str, path: &str, content: &str, mode: &str) -> String {
    resource("file", name, &format!("path = {path:?}; content = {content:?}; mode = {mode:?}"))
}

/// Returns a command after `file.main` that no undo repeats.
fn load(script: &str) -> String {
    let attributes = format!("shell = {script:?}; always = true; meta {{ require = [file.main] }}");
    resource("exec", "load", &attributes)
}

/// The new bridge would keep the interface, if only the old file took it down.
#[test]
fn ifupdown_returns_to_old_file() {
    const PATH: &str = "/etc/network/interfaces";
    let server = Server::with("ifupdown");
    let old = "allow-hotplug eth0\niface eth0 inet static\n  address 10.0.0.5/24\n";
    server.configure(PATH, old, "ifup --force eth0");
    let bridge = "auto br0\niface br0 inet static\n  address 10.0.0.6/24\n  \
        pre-up ip link add br0 type bridge\n  pre-up ip link set eth0 up master br0\n  post-down ip link delete br0\n";

    let manifest =
        file("main", PATH, bridge, "0644") + &load("ip address flush dev eth0 && ifup br0");
    server.assert_rolled_back(&manifest);

    assert_eq!(server.machine().read(PATH), old);
}

#[test]
fn networkd_returns_to_old_files() {
    let server = Server::with("ifupdown");
    let network = |address| format!("[Match]\nName=eth0\n[Network]\nAddress={address}/24\n");
    let start = "systemctl start systemd-networkd";
    server.configure("/etc/systemd/network/20.network", &network("10.0.0.5"), start);

    // The restart returns before the address has changed.
    let service = r#"name = "systemd-networkd"; meta { subscribe = [file.main] }"#;
    let main = file("main", "/etc/systemd/network/10.network", &network("10.0.0.6"), "0644");
    server.assert_rolled_back(&(main + &resource("service", "networkd", service)));
}

#[test]
fn netplan_and_network_manager_return_to_old_files() {
    const PLAN: &str = "/etc/netplan/a.yaml";
    const PROFILE: &str = "/etc/NetworkManager/system-connections/a.nmconnection";
    let server = Server::with("ifupdown netplan.io network-manager");

    let profile = |address| {
        format!(
            "[connection]\nid=a\ntype=ethernet\ninterface-name=eth0\n[ipv4]\nmethod=manual\naddress1={address}/24\n"
        )
    };
    let start = format!("chmod 600 {PROFILE}; nmcli connection reload; nmcli connection up a");
    server.configure(PROFILE, &profile("10.0.0.5"), &start);
    let manifest = file("main", PROFILE, &profile("10.0.0.6"), "0600")
        + &load("nmcli connection reload && nmcli connection up a");
    server.assert_rolled_back(&manifest);

    // netplan needs udev, which no container runs.
    server.machine().shell("systemctl disable --now NetworkManager; ln -sf true /usr/bin/udevadm");
    let plan = |address| {
        format!("network: {{version: 2, ethernets: {{eth0: {{addresses: [{address}/24]}}}}}}\n")
    };
    server.configure(PLAN, &plan("10.0.0.5"), "netplan apply");
    let manifest = file("main", PLAN, &plan("10.0.0.6"), "0600") + &load("netplan apply");
    server.assert_rolled_back(&manifest);

    // The agent rolls back in this way, without a confirmation.
    let failing = file("main", PLAN, &plan("10.0.0.7"), "0600") + &load("netplan apply && false");
    server.hosts.write("site.hcl", failing);
    let (code, output) = server.hosts.typed("apply --on web1 --undo-on-failure --confirm off");
    assert_eq!(code, Some(1), "{output}");
    server
        .machine()
        .shell("timeout 60 sh -c 'until ip address | grep 10.0.0.5; do sleep 0.1; done'");
}
