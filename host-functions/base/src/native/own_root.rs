//! Keeps programs of another root inside it. A mere `chroot` does not: root can leave it.
//!
//! These functions only make system calls, so they may run between fork and exec.

use rustix::fs::CWD;
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, MoveMountFlags, OpenTreeFlags, UnmountFlags, mount,
    mount_change, move_mount, open_tree, unmount,
};
use rustix::process::{chdir, chroot, fchdir, pivot_root};
use rustix::thread::{CapabilitySet, remove_capability_from_bounding_set};

/// Capabilities that package scripts need. None of them reaches the kernel, devices, mounts or
/// processes of the node.
const PACKAGE_SCRIPT_CAPABILITIES: CapabilitySet = CapabilitySet::AUDIT_WRITE
    .union(CapabilitySet::CHOWN)
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SYS_CHROOT);

/// Makes the working directory the root of this process, in a mount namespace that contains nothing
/// else. In a container that forbids namespaces or mounts, only changes the root: the container is
/// the wall.
pub fn enter() -> Result<(), Errno> {
    match enter_namespace() {
        Err(Errno::PERM | Errno::ACCESS | Errno::INVAL) => chroot(c".")?,
        entered => entered?,
    }
    chdir(c"/")
}

fn enter_namespace() -> Result<(), Errno> {
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS)
        .map_err(|errno| Errno::from_raw_os_error(errno as i32))?;
    mount_change(c"/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE;
    let tree = open_tree(CWD, c".", flags)?;
    move_mount(&tree, c"", CWD, c".", MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
    fchdir(&tree)?;
    // Some containers allow this mount only as long as the old `/proc` is visible, or not at all.
    let flags = MountFlags::RDONLY | MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    let _ = mount(c"proc", c"proc", c"proc", flags, None::<&std::ffi::CStr>);
    pivot_root(c".", c".")?;
    // The old root is now mounted over the new one.
    unmount(c".", UnmountFlags::DETACH)
}

/// Limits the capabilities of the program that this process becomes.
pub fn limit_rights() -> Result<(), Errno> {
    drop_all_but(PACKAGE_SCRIPT_CAPABILITIES)
}

/// Ensures that no program of this process gets a capability that is not in `retained`.
pub(super) fn drop_all_but(retained: CapabilitySet) -> Result<(), Errno> {
    for capability in CapabilitySet::all().difference(retained).iter() {
        match remove_capability_from_bounding_set(capability) {
            // This kernel does not have the capability.
            Ok(()) | Err(Errno::INVAL) => {}
            Err(errno) => return Err(errno),
        }
    }
    Ok(())
}
