//! Capabilities of a confined program: root's over its copy of the node, and none outside.

use std::os::fd::{AsFd as _, OwnedFd};
use std::{fs, io};

use nix::sched::CloneFlags;
use nix::unistd::ForkResult;
use rustix::thread::{
    CapabilitiesSecureBits, CapabilitySet, CapabilitySets, LinkNameSpaceType, capabilities,
    clear_ambient_capability_set, move_into_link_name_space, set_capabilities,
    set_capabilities_secure_bits, set_no_new_privs,
};

use super::super::own_root::drop_all_but;
use super::super::spec::HelperError;

/// Capabilities over files, ids and own processes. They apply only in the user namespace of the
/// program.
const PRIVATE_COPY_CAPABILITIES: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::DAC_READ_SEARCH)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SYS_CHROOT);

/// User namespace that maps every id of the node to itself.
#[derive(Debug)]
pub(in super::super) struct UserNamespace(OwnedFd);

impl UserNamespace {
    /// Creates a user namespace. Returns `None` if the node does not allow it. The program then
    /// has no capabilities at all.
    pub(in super::super) fn make() -> Option<Self> {
        let (ready, ready_end) = rustix::pipe::pipe().ok()?;
        let (over, over_end) = rustix::pipe::pipe().ok()?;
        #[allow(
            unsafe_code,
            reason = "fork: this process has one thread, so its child may do anything"
        )]
        // SAFETY: the helper never starts a thread.
        match unsafe { nix::unistd::fork() }.ok()? {
            ForkResult::Child => {
                drop((ready, over_end));
                let created = nix::sched::unshare(CloneFlags::CLONE_NEWUSER).is_ok();
                let _ = rustix::io::write(&ready_end, &[u8::from(created)]);
                // The parent looks up the namespace of this process, so this process has to wait
                // for that.
                let _ = rustix::io::read(&over, &mut [0]);
                #[allow(
                    unsafe_code,
                    reason = "skips the exit handlers, which belong to the parent"
                )]
                // SAFETY: it only ends the process.
                unsafe {
                    libc::_exit(0)
                }
            }
            ForkResult::Parent { child } => {
                drop((ready_end, over));
                let mut created = [0];
                let is_created = rustix::io::read(&ready, &mut created) == Ok(1) && created == [1];
                let namespace =
                    if is_created { map_ids_to_themselves(child.as_raw()).ok() } else { None };
                drop(over_end);
                let _ = nix::sys::wait::waitpid(child, None);
                namespace.map(Self)
            }
        }
    }

    fn enter(&self) -> Result<(), HelperError> {
        move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::User))
            .map_err(|errno| HelperError::confine("entering a user namespace", errno))
    }
}

/// Maps every id that this process knows to itself, in the user namespace of `pid`.
#[allow(clippy::disallowed_methods, reason = "the kernel's interface for namespaces")]
fn map_ids_to_themselves(pid: i32) -> io::Result<OwnedFd> {
    for map in ["uid_map", "gid_map"] {
        let known = fs::read_to_string(format!("/proc/self/{map}"))?;
        let same = known.lines().filter_map(|line| {
            let mut fields = line.split_whitespace();
            let (inside, count) = (fields.next()?, fields.nth(1)?);
            Some(format!("{inside} {inside} {count}\n"))
        });
        fs::write(format!("/proc/{pid}/{map}"), same.collect::<String>())?;
    }
    Ok(fs::File::open(format!("/proc/{pid}/ns/user"))?.into())
}

/// Enters the user namespace, and ensures that this process and everything that it starts never
/// gets a right outside the copy. The process may still switch to another user.
pub(in super::super) fn enter(users: Option<&UserNamespace>) -> Result<(), HelperError> {
    let failed = |errno| HelperError::confine("dropping capabilities", errno);
    if let Some(users) = users {
        users.enter()?;
    }
    drop_all_but(retained_capabilities(users)).map_err(failed)?;
    if users.is_some() {
        return Ok(());
    }
    let bits = CapabilitiesSecureBits::NO_ROOT
        | CapabilitiesSecureBits::NO_ROOT_LOCKED
        | CapabilitiesSecureBits::KEEP_CAPS_LOCKED
        | CapabilitiesSecureBits::NO_CAP_AMBIENT_RAISE
        | CapabilitiesSecureBits::NO_CAP_AMBIENT_RAISE_LOCKED;
    set_capabilities_secure_bits(bits).map_err(failed)
}

/// Drops the capabilities that only [`enter`] and the change of user needed.
pub(in super::super) fn restrict(users: Option<&UserNamespace>) -> Result<(), HelperError> {
    let failed = |errno| HelperError::confine("dropping capabilities", errno);
    clear_ambient_capability_set().map_err(failed)?;
    let held =
        capabilities(None).map_err(failed)?.permitted.intersection(retained_capabilities(users));
    let sets =
        CapabilitySets { effective: held, permitted: held, inheritable: CapabilitySet::empty() };
    set_capabilities(None, sets).map_err(failed)?;
    set_no_new_privs(true).map_err(failed)
}

/// Returns the capabilities to keep. A program without its own user namespace keeps none.
fn retained_capabilities(users: Option<&UserNamespace>) -> CapabilitySet {
    if users.is_some() { PRIVATE_COPY_CAPABILITIES } else { CapabilitySet::empty() }
}
