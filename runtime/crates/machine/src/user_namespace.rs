//! The user namespace of a confined machine. Its ids are shifted, because the kernel trusts user 0 in many
//! places.

use std::fs::{self, File};
use std::os::fd::OwnedFd;

use nix::sched::CloneFlags;
use rustix::pipe::pipe;
use rustix::process::{Gid, Resource, Rlimit, Uid, setrlimit};
use rustix::thread::{
    CapabilitiesSecureBits, set_capabilities_secure_bits, set_thread_groups, set_thread_res_gid,
    set_thread_res_uid,
};

use crate::error::{MachineError, StepContext as _};
use crate::keeper::{spawn, wait_for};

/// Id that root of the machine has on this computer. No system gives an account an id from here on.
pub(crate) const FIRST_ID: u32 = 1 << 31;

/// Number of ids. It includes those of directory services.
const ID_COUNT: u32 = (1 << 31) - (1 << 16);

const NEEDS: &str = "it needs root, and user namespaces (`user.max_user_namespaces`); an unprivileged \
    container has no ids to spare";

pub(crate) fn create() -> Result<OwnedFd, MachineError> {
    let ((ready, ready_end), (over, over_end)) =
        pipe().and_then(|first| Ok((first, pipe()?))).step("create a pipe")?;
    let mut over_end = Some(over_end);
    let child = spawn(CloneFlags::empty(), || {
        drop(over_end.take());
        // The kernel counts what a namespace uses against its creator. It must not use up the share of root.
        let (user, group) = (Uid::from_raw(FIRST_ID), Gid::from_raw(FIRST_ID));
        let is_created = set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)
            .and_then(|()| set_thread_res_gid(group, group, group))
            .and_then(|()| set_thread_res_uid(user, user, user))
            .is_ok_and(|()| nix::sched::unshare(CloneFlags::CLONE_NEWUSER).is_ok());
        let _ = rustix::io::write(&ready_end, &[u8::from(is_created)]);
        let _ = rustix::io::read(&over, &mut [0]);
        Ok(())
    })?;
    drop(ready_end);
    let open = || {
        let mut is_created = [0];
        rustix::io::read(&ready, &mut is_created)?;
        if is_created != [1] {
            return Err(std::io::ErrorKind::PermissionDenied.into());
        }
        let pid = child.as_raw_nonzero();
        for map in ["uid_map", "gid_map"] {
            fs::write(format!("/proc/{pid}/{map}"), format!("0 {FIRST_ID} {ID_COUNT}\n"))?;
        }
        File::open(format!("/proc/{pid}/ns/user"))
    };
    let namespace = open();
    drop(over_end);
    wait_for(child);
    namespace.map(Into::into).step("create a user namespace").map_err(|error| error.needs(NEEDS))
}

/// Gives up the ids of this computer, after the user namespace has been entered.
pub(crate) fn become_root() -> Result<(), MachineError> {
    set_thread_groups(&[])
        .and_then(|()| set_thread_res_gid(Gid::ROOT, Gid::ROOT, Gid::ROOT))
        .and_then(|()| set_thread_res_uid(Uid::ROOT, Uid::ROOT, Uid::ROOT))
        .step("become root of the machine")
}

/// Lets the node go first when it lacks memory or processors. Call it before the user namespace is entered.
pub(crate) fn lower_priority() -> Result<(), MachineError> {
    fs::write("/proc/self/oom_score_adj", "1000").step("give way to the node")?;
    let _ = rustix::process::nice(5);
    // With this limit, the kernel hands no core dump to a program of the node.
    let has_core_limit =
        setrlimit(Resource::Core, Rlimit { current: Some(1), maximum: Some(1) }).is_ok();
    let pattern = fs::read_to_string("/proc/sys/kernel/core_pattern").unwrap_or_default();
    // A socket gets dumps whatever the limit is.
    if pattern.starts_with('@') || (pattern.starts_with('|') && !has_core_limit) {
        let error =
            MachineError::new("the kernel would hand its core dumps to a program of the node");
        return Err(error
            .needs("let `kernel.core_pattern` name a file, or a pipe with `ulimit -Hc` above 0"));
    }
    setrlimit(Resource::Rtprio, Rlimit { current: Some(0), maximum: Some(0) })
        .step("give way to the node")
}

/// Returns true if this process runs in a confined machine.
pub fn is_inside() -> bool {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    map.split_whitespace().eq(["0".to_owned(), FIRST_ID.to_string(), ID_COUNT.to_string()])
}
