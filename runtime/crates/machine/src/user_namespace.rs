//! The user namespace of a confined machine. Its ids are shifted, because the kernel trusts user 0 in many
//! places.

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;

use nix::sched::CloneFlags;
use rustix::pipe::pipe;
use rustix::process::{Gid, Resource, Rlimit, Uid, setrlimit};
use rustix::thread::{
    CapabilitiesSecureBits, set_capabilities_secure_bits, set_thread_groups, set_thread_res_gid,
    set_thread_res_uid,
};

use crate::control_groups::give_way;
use crate::error::{MachineError, StepContext as _};
use crate::keeper::{spawn, wait_for};

/// Id that root of the machine has on this computer.
pub(crate) const FIRST_ID: u32 = 1 << 31;

/// Number of ids. It includes those of directory services.
const ID_COUNT: u32 = (1 << 31) - (1 << 16);

const NEEDS: &str = "it needs root, and user namespaces (`user.max_user_namespaces`); an unprivileged \
    container has no ids to spare";

/// Ids that may own the namespace. They lie outside of its own ids, and of the ranges that FreeIPA hands out.
const OWNERS: [u32; 2] = [0xffff_8000, 0x7fff_8000];

/// Creates the namespace of a confined machine.
pub(crate) fn create() -> Result<OwnedFd, MachineError> {
    // The owner has all rights in the namespace, so no user may be able to become it. It is not root, because the
    // kernel counts what a namespace uses against its owner.
    let ranges = fs::read_to_string("/etc/subuid").unwrap_or_default();
    let owner = OWNERS.into_iter().find(|id| !is_subordinate(*id, &ranges)).ok_or_else(|| {
        MachineError::new("`/etc/subuid` gives each id that could own the machine to a user")
            .needs(&format!("take the id {} out of its range", OWNERS[0]))
    })?;
    create_with(Some(owner), |_| Ok(format!("0 {FIRST_ID} {ID_COUNT}\n")))
        .map_err(|error| error.needs(NEEDS))
}

/// Returns true if a range in the text of `/etc/subuid` has this id.
fn is_subordinate(id: u32, ranges: &str) -> bool {
    ranges.lines().any(|line| {
        let mut numbers = line.split(':').skip(1).map(|number| number.trim().parse::<u64>().ok());
        let range = numbers.next().flatten().zip(numbers.next().flatten());
        range
            .is_some_and(|(first, count)| (first..first.saturating_add(count)).contains(&id.into()))
    })
}

/// Creates a namespace that maps every id of this process's namespace to itself. This process must have one
/// thread.
///
/// # Errors
/// If this computer allows no user namespaces, or this process is not root.
pub fn create_unshifted() -> Result<OwnedFd, MachineError> {
    create_with(None, |map| {
        let known = fs::read_to_string(format!("/proc/self/{map}"))?;
        let same = known.lines().filter_map(|line| {
            let mut fields = line.split_whitespace();
            let inside = fields.next()?;
            let count = fields.nth(1)?;
            Some(format!("{inside} {inside} {count}\n"))
        });
        Ok(same.collect())
    })
}

/// `ids` returns the content of `uid_map` and of `gid_map`.
fn create_with(
    owner: Option<u32>,
    ids: impl Fn(&str) -> io::Result<String>,
) -> Result<OwnedFd, MachineError> {
    let ((ready, ready_end), (over, over_end)) =
        pipe().and_then(|first| Ok((first, pipe()?))).step("create a pipe")?;
    let mut over_end = Some(over_end);
    let child = spawn(CloneFlags::empty(), || {
        drop(over_end.take());
        let become_owner = |id| {
            let user = Uid::from_raw(id);
            let group = Gid::from_raw(id);
            set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)
                .and_then(|()| set_thread_res_gid(group, group, group))
                .and_then(|()| set_thread_res_uid(user, user, user))
        };
        let is_created = owner.is_none_or(|id| become_owner(id).is_ok())
            && nix::sched::unshare(CloneFlags::CLONE_NEWUSER).is_ok();
        let _ = rustix::io::write(&ready_end, &[u8::from(is_created)]);
        let _ = rustix::io::read(&over, &mut [0]);
        Ok(())
    })?;
    drop(ready_end);
    let open = || {
        let mut is_created = [0];
        rustix::io::read(&ready, &mut is_created)?;
        if is_created != [1] {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let pid = child.as_raw_nonzero();
        for map in ["uid_map", "gid_map"] {
            fs::write(format!("/proc/{pid}/{map}"), ids(map)?)?;
        }
        File::open(format!("/proc/{pid}/ns/user"))
    };
    let namespace = open();
    drop(over_end);
    wait_for(child);
    namespace.map(Into::into).step("create a user namespace")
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
    let has_core_limit = give_way().step("give way to the node")?;
    let _ = rustix::process::nice(5);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_ranges_leave_an_owner() {
        for (ranges, free) in [
            ("a:100000:65536\nfreeipa:2147483648:65536\n# note", [true, true]),
            ("containers:2147483647:2147483648", [false, true]),
            ("a:1:4294967294", [false, false]),
        ] {
            assert_eq!(OWNERS.map(|id| !is_subordinate(id, ranges)), free, "{ranges}");
        }
    }
}
