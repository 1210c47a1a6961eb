//! Checks that machines work as documented, and that they do not affect this computer.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::{Machine, Setup, System};

/// Returns the devices, accounts, mounts, host name and kernel settings of this computer, which a
/// machine must not change.
fn computer() -> String {
    let script = "stat -c '%n %a %u:%g' /dev/*; hostname; cat /etc/passwd /etc/group; grep runtime-tests /proc/self/mountinfo; \
                  cd /proc/sys && grep -rs . fs/protected_* fs/suid_dumpable kernel/core_pattern kernel/printk vm/swappiness net/ipv4/ip_forward \
                  net/ipv4/conf/all/rp_filter";
    let output = std::process::Command::new("sh").args(["-c", script]).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs root"]
fn debian_machine_is_isolated() {
    let before = computer();
    let machine = Machine::enter(System::Debian);
    assert!(machine.is_running());
    // The first process may still be starting its program.
    machine.shell("timeout 60 sh -c 'until grep -qx sh /proc/1/comm; do sleep 0.05; done'");
    assert_eq!(machine.shell("ls /sys/class/net"), "lo\n");
    assert_eq!(machine.shell("stat -c %A:%t:%T /dev/null"), "crw-rw-rw-:1:3\n");
    assert!(machine.shell("hostname").starts_with("runtime-machine-"));
    assert_eq!(
        machine.shell("echo $PATH $HOME; env | wc -l"),
        "/run/machine/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin /root\n5\n"
    );
    let output = machine.run(&["sh", "-c", "echo 1 > /proc/sys/vm/swappiness"]);
    assert!(output.stderr.contains("Read-only file system"), "{output}");
    let _ = machine.run(&["sh", "-c", "chmod 600 /dev/null; useradd somebody"]).success();
    drop(machine);
    assert_eq!(computer(), before, "the machine must not change the host");
}

#[test]
#[ignore = "needs root"]
fn debian_has_four_package_managers() {
    let machine = Machine::enter(System::Debian);
    for program in [
        "apt-get",
        "dpkg-deb",
        "apt-ftparchive",
        "dnf",
        "rpmbuild",
        "createrepo_c",
        "zypper",
        "pacman",
        "repo-add",
        "useradd",
    ] {
        assert_ne!(machine.shell(&format!("command -v {program}")), "", "{program}");
    }
}

#[test]
#[ignore = "needs root"]
fn written_files_disappear_with_machine() {
    let root = System::Debian.root();
    let machine = Machine::enter(System::Debian);
    machine.write("/srv/a directory/file", "content\n");
    assert_eq!(machine.read("/srv/a directory/file"), "content\n");
    assert!(machine.has("/srv/a directory") && !machine.has("/srv/other"));
    machine.shell("rm /etc/debian_version");
    let written = machine.written();
    assert_eq!(fs::read_to_string(written.join("srv/a directory/file")).unwrap(), "content\n");
    assert_eq!(fs::symlink_metadata(written.join("etc/debian_version")).unwrap().rdev(), 0);
    assert_eq!(fs::read_dir(&written).unwrap().count(), 2, "the start itself writes nothing");
    let group = machine.control_group().to_owned();
    drop(machine);
    assert!(!group.exists(), "its control group is removed");
    assert!(!root.join("srv/a directory").exists() && root.join("etc/debian_version").exists());
}

#[test]
#[ignore = "needs root"]
fn package_layers_start_their_services_and_stay_unchanged() {
    let setup = Setup::new(System::Debian).with_packages("openssh-server sudo");
    let changed = setup.clone().enter();
    changed.shell("rm /usr/bin/sudo");
    changed.check("touch /srv/servers/file").exits_with(1);
    for machine in [setup.clone().boot(), setup.without_overlay().boot()] {
        assert_eq!(machine.shell("systemctl is-active ssh; sudo id -un"), "active\nroot\n");
        assert_eq!(machine.shell("dpkg --audit; find /etc /usr /var -type c"), "");
        machine.shell("apt-get install -qq -y tree; tree --version");
    }
}

#[test]
#[ignore = "needs root"]
fn machine_runs_programs_and_reaps_orphans() {
    let machine = Setup::new(System::Debian).with_program("/usr/bin/nproc").enter();
    let _ = machine.run(&["nproc"]).success();
    assert_eq!(machine.shell("command -v nproc"), "/run/machine/bin/nproc\n");
    machine.shell("(sleep 0.05 & exec true) & exec true");
    let end = std::time::Instant::now() + std::time::Duration::from_secs(5);
    while machine.shell("ps -eo comm").contains("sleep <defunct>") {
        assert!(std::time::Instant::now() < end);
    }
    assert_eq!(machine.run(&["sh", "-c", "cat; exit 3"]).exits_with(3).stdout, "");
    let output = machine.run_with_input(&["cat"], b"text\n").success();
    assert_eq!(output.bytes, b"text\n");
}

#[test]
#[ignore = "needs root"]
fn booted_machine_runs_systemd() {
    let before = computer();
    let machine = Machine::boot();
    assert_eq!(
        machine.shell("cat /proc/1/comm; systemctl is-system-running"),
        "systemd\nrunning\n"
    );
    let unit = "[Service]\nExecStart=/bin/sleep infinity\n";
    machine.write("/etc/systemd/system/demo.service", unit);
    machine.shell("systemctl daemon-reload; systemctl start demo");
    assert_eq!(machine.shell("systemctl show -p ActiveState demo"), "ActiveState=active\n");
    assert!(
        machine.path("/run/dbus/system_bus_socket").exists(),
        "the machine's bus must be reachable from the host"
    );
    drop(machine);
    assert_eq!(computer(), before, "the machine must not change the host");
}

#[test]
#[ignore = "needs root"]
fn reboot_ends_only_one_machine() {
    let machines: Vec<Machine> = (0..3).map(|_| Machine::boot()).collect();
    machines[0].write("/etc/only-here", "");
    assert!(!machines[1].has("/etc/only-here"));
    let _ = machines[0].run(&["systemctl", "reboot"]);
    let end = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while machines[0].is_running() {
        assert!(std::time::Instant::now() < end, "it ends");
    }
    assert!(machines[1].is_running() && machines[2].is_running());
}

#[test]
#[ignore = "needs root"]
fn alpine_has_apk_and_openrc() {
    let machine = Setup::new(System::Alpine).with_program("/usr/bin/env").enter();
    assert!(machine.shell("apk --version").starts_with("apk-tools 3."));
    machine.shell(
        "mkdir -p /run/openrc && touch /run/openrc/softlevel && rc-status --all > /dev/null",
    );
    assert!(machine.shell("/run/machine/bin/env").contains("HOME=/root\n"));
    assert!(!Path::new("/").join("run/openrc/softlevel").exists());
}
