//! Debian 13 with its own kernel and pure cgroup v2, in QEMU: `cargo xtask prerelease virtual-machines`.

use testkit::machine::System;

use super::acme::PEBBLE;
use super::fixture::SELINUX_AND_DISK_PACKAGES;
use super::read_script;

/// Runs a script on a machine that is the controller, the model for the disk, and the host of the emulator.
fn run_script(name: &str) {
    let packages =
        format!("{SELINUX_AND_DISK_PACKAGES} zstd linux-image-cloud-amd64 qemu-system-x86");
    let machine = crate::as_own_controller(System::Debian13).with_packages(&packages).enter();
    let source = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for directory in
        ["docs/examples/server", "tests/services/roles", "tests/services/virtual_machines"]
    {
        machine.copy_in(&source.join(directory), "/root");
    }
    machine.write("/root/pebble.sh", PEBBLE);
    let scripts =
        ["roles/common.sh", "virtual_machines/common.sh", &format!("virtual_machines/{name}")];
    print!("{}", machine.shell(&scripts.map(read_script).concat()));
}

#[test]
#[ignore = "boots a virtual machine"]
fn small_server_survives_reboot() {
    run_script("small_server.sh");
}

#[test]
#[ignore = "boots a virtual machine"]
fn new_files_have_their_selinux_labels() {
    run_script("selinux.sh");
}
