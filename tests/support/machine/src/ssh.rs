//! Machines that the real `ssh` and `sshd` reach, without a network.

use std::ffi::OsStr;
use std::path::Path;

use crate::program::run;
use crate::{Machine, Setup, System};

/// Starts a machine for each name, and writes the file `config` for `ssh -F` into `directory`. The
/// machines also have the addresses 10.0.0.5, 10.0.0.6 and so on. Only `admin` can log in, and may
/// use `sudo`.
///
/// # Panics
/// If a machine cannot be set up.
pub fn hosts(directory: &Path, names: &[&str], start: impl Fn(Setup) -> Machine) -> Vec<Machine> {
    let at = |name: &str| directory.join(name);
    run(
        "ssh-keygen",
        ["-q", "-t", "ed25519", "-N", "", "-f", "key"],
        directory,
        "hosts need the client of OpenSSH",
    );
    let key = std::fs::read_to_string(at("key.pub")).unwrap();
    let mut config = String::new();
    let machines = names.iter().zip(5..).map(|(name, number)| {
        let machine = start(Setup::new(System::Debian).with_packages("openssh-server sudo"));
        machine.write("/root/key", &key);
        machine.shell(&format!(
            "echo {name} > /etc/hostname; hostname {name}
            useradd --create-home --shell /bin/bash admin
            echo 'admin ALL=(root) NOPASSWD: ALL' > /etc/sudoers.d/admin
            echo 'PermitRootLogin no' > /etc/ssh/sshd_config.d/root.conf
            install -D -o admin -m 600 /root/key /home/admin/.ssh/authorized_keys; chown admin /home/admin/.ssh"
        ));
        let server = machine.command(&["/usr/sbin/sshd", "-i"]);
        let words: Vec<String> = std::iter::once(server.get_program()).chain(server.get_args()).map(quoted).collect();
        std::fs::write(at(name), format!("exec {}\n", words.join(" "))).unwrap();
        config += &format!("Host {name} 10.0.0.{number}\n  ProxyCommand sh {}\n", at(name).display());
        machine
    });
    let machines = machines.collect();
    // The default exchange of keys takes most of the processor time of a connection.
    config += &format!(
        "Host *\n  KexAlgorithms curve25519-sha256\n  User admin\n  IdentityFile {}\n  StrictHostKeyChecking no\n  UserKnownHostsFile /dev/null\n  LogLevel ERROR\n",
        at("key").display()
    );
    std::fs::write(at("config"), config).unwrap();
    machines
}

/// Connects machines by a bridge in `switch`, which gets the address 10.0.0.1. They get 10.0.0.5 and so on.
///
/// # Panics
/// If the network cannot be set up.
pub fn network(switch: &Machine, machines: &[(&str, &Machine)]) {
    switch.shell(
        "ip link add br0 type bridge; ip address add 10.0.0.1/24 dev br0; ip link set br0 up",
    );
    for ((name, machine), number) in machines.iter().zip(5..) {
        let pair = format!(
            "--net={} ip link add {name} up master br0 type veth peer name eth0 netns {}",
            switch.network(),
            machine.pid()
        );
        run("nsenter", pair.split(' '), Path::new("/"), "a network of machines needs `ip`");
        machine.shell(&format!("ip address add 10.0.0.{number}/24 dev eth0; ip link set eth0 up"));
    }
}

/// Puts booted machines from [`hosts`] into a [`network`]. Returns the `ssh` command that reaches their own
/// `sshd` over it.
///
/// # Panics
/// If the network cannot be set up.
pub fn connect(directory: &Path, switch: &Machine, machines: &[(&str, &Machine)]) -> String {
    network(switch, machines);
    let mut config = String::new();
    for ((name, machine), number) in machines.iter().zip(5..) {
        machine.shell("systemctl restart ssh");
        config += &format!(
            "Host {name} 10.0.0.{number}\n  HostName 10.0.0.{number}\n  ProxyCommand none\n"
        );
    }
    let path = directory.join("config");
    std::fs::write(&path, config + &std::fs::read_to_string(&path).unwrap()).unwrap();
    format!("nsenter --net={} ssh -F {}", switch.network(), path.display())
}

/// Quotes an argument for a shell.
pub fn quoted(word: &OsStr) -> String {
    format!("'{}'", word.to_str().unwrap().replace('\'', r"'\''"))
}
