//! The differences of Ubuntu, on a stand-in from Debian's parts. `all_roles.test.hcl` has the names of its packages.

use testkit::machine::System;

use super::fixture::ServiceTestMachine;
use super::read_script;

fn run_script(version: &str, name: &str) {
    let node = ServiceTestMachine::with_neighbour(
        crate::as_own_controller(System::Debian13)
            .with_packages("nftables ufw")
            .with_reboots()
            .boot(),
    );
    node.machine.shell(&format!("VERSION={version}\n{}", read_script("ubuntu/stand_in.sh")));
    let functions = ["roles/common.sh", "ubuntu/common.sh"].map(read_script).concat();
    node.shell_with_reboots(
        &format!("VERSION={version}\n{functions}"),
        &read_script(&format!("ubuntu/{name}")),
    );
}

#[test]
fn ssh_port_moves_with_its_socket() {
    run_script("24.04", "ssh_port.sh");
}

#[test]
fn sudo_gets_the_password_once() {
    run_script("24.04", "sudo.sh");
}

#[test]
fn sudo_rs_gets_the_password() {
    run_script("26.04", "sudo.sh");
}

#[test]
fn first_boot_of_cloud_image_is_handled() {
    run_script("26.04", "first_boot.sh");
}
