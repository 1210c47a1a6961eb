//! The holder: process 1 of a namespace around that of the machine. It has the mounts and the network, which
//! outlast a reboot.

use std::os::fd::BorrowedFd;
use std::time::Duration;

use nix::sched::CloneFlags;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, set_parent_process_death_signal};

use crate::control_groups::ControlGroups;
use crate::error::{MachineError, StepContext as _};
use crate::keeper::{outer_pid, spawn, wait_for};
use crate::layers::{Layers, ProgramSource};
use crate::spec::{Boot, Isolation, MachineSpec};
use crate::{init, mounts, network, user_namespace};

const REBOOT_PAUSE: Duration = Duration::from_secs(1);

/// `keeper_end` is a pipe that closes when the keeper ends.
pub(crate) fn run(
    spec: &MachineSpec,
    users: Option<BorrowedFd<'_>>,
    programs: &[ProgramSource],
    groups: &ControlGroups,
    keeper_end: BorrowedFd<'_>,
) -> Result<(), MachineError> {
    end_with_keeper(keeper_end)?;
    mounts::make_private().step("make the mounts private")?;
    let membership = groups.paths.open_for_init().step("open the control groups")?;
    let layers = Layers::mount(spec, users, programs)?;
    let boot = Boot {
        init: 0,
        holder: outer_pid()?,
        groups: groups.paths.clone(),
        overlays: layers.overlays.clone(),
        left_out: layers.left_out.clone(),
    };
    if let Some(users) = users {
        user_namespace::lower_priority()?;
        rustix::thread::move_into_link_name_space(users, None).step("enter the user namespace")?;
        user_namespace::become_root()?;
        // The change of user has cleared the signal.
        end_with_keeper(keeper_end)?;
    }
    let own = CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWNET;
    nix::sched::unshare(own).step("create namespaces")?;
    rustix::system::sethostname(spec.hostname.as_bytes()).step("set the host name")?;
    network::start_loopback().step("start the loopback interface")?;
    for (number, address) in (1..).zip(&spec.addresses) {
        network::add_loopback_address(number, *address)
            .step(format!("add the address {address}"))?;
    }
    loop {
        // In another user namespace, the kernel locks the flags of all mounts that this copies.
        let namespaces = CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS;
        wait_for(spawn(namespaces, || init::run(spec, &layers, &membership, &boot))?);
        if spec.isolation != (Isolation::Trusted { reboots: true }) {
            return Ok(());
        }
        std::thread::sleep(REBOOT_PAUSE);
    }
}

fn end_with_keeper(keeper_end: BorrowedFd<'_>) -> Result<(), MachineError> {
    set_parent_process_death_signal(Some(Signal::KILL)).step("follow the keeper")?;
    match poll(&mut [PollFd::new(&keeper_end, PollFlags::IN)], Some(&Timespec::default())) {
        Ok(0) => Ok(()),
        _ => Err(MachineError::new("the keeper of the machine has ended")),
    }
}
