//! The type `filesystem`, on loop devices.

use crate::services::fixture::ServiceTestMachine;

#[test]
fn only_blank_device_is_formatted() {
    let node = ServiceTestMachine::with_policy_and_disks();
    node.machine.shell(&["roles/common.sh", "disks/format.sh"].map(super::read_script).concat());
}
