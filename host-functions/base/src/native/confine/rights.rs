//! Capabilities of a confined program: root's over its copy of the node, and none outside.

use std::os::fd::{AsFd as _, OwnedFd};

use rustix::thread::{
    CapabilitiesSecureBits, CapabilitySet, CapabilitySets, capabilities,
    clear_ambient_capability_set, move_into_link_name_space, set_capabilities,
    set_capabilities_secure_bits, set_no_new_privs,
};

use super::super::own_root::drop_all_but;
use super::super::spec::HelperError;
use super::Confining as _;

/// Capabilities that the program lacks even in its user namespace. A file in a written directory would keep its
/// capabilities on the node. And a container engine with `SYS_ADMIN` fails in a way that looks like an answer;
/// without it, the engine asks for a namespace, which is recorded.
const WITHHELD: CapabilitySet = CapabilitySet::SETFCAP.union(CapabilitySet::SYS_ADMIN);

/// Enters the user namespace, and ensures that this process and everything that it starts never gets a right
/// outside the copy. Without a namespace, it keeps no capability.
pub(super) fn restrict(
    users: Option<&OwnedFd>,
    become_user: impl FnOnce() -> Result<(), HelperError>,
) -> Result<(), HelperError> {
    let retained =
        if users.is_some() { CapabilitySet::all() - WITHHELD } else { CapabilitySet::empty() };
    let no_root = CapabilitiesSecureBits::NO_ROOT
        | CapabilitiesSecureBits::NO_ROOT_LOCKED
        | CapabilitiesSecureBits::KEEP_CAPS_LOCKED
        | CapabilitiesSecureBits::NO_CAP_AMBIENT_RAISE
        | CapabilitiesSecureBits::NO_CAP_AMBIENT_RAISE_LOCKED;
    let entered = match users {
        Some(users) => move_into_link_name_space(users.as_fd(), None),
        None => set_capabilities_secure_bits(no_root),
    };
    entered.and_then(|()| drop_all_but(retained)).confining("entering a user namespace")?;
    become_user()?;

    let drop_rest = || {
        clear_ambient_capability_set()?;
        let held = capabilities(None)?.permitted & retained;
        let inheritable = CapabilitySet::empty();
        set_capabilities(None, CapabilitySets { effective: held, permitted: held, inheritable })?;
        set_no_new_privs(true)
    };
    drop_rest().confining("dropping capabilities")
}
