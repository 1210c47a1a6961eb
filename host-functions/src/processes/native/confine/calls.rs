//! System calls that a confined program cannot make.
//!
//! All other calls are allowed, because nobody could maintain a list of the calls that all
//! programs of all distributions need. This filter is only one of several barriers.

use std::collections::BTreeMap;

use libc::c_long;
use runtime_machine::system_calls::{filter, rule_matching_all, system_wide};
use seccompiler::{SeccompCmpOp, SeccompRule, apply_filter};

use super::super::spec::HelperError;
use super::super::view::Network;

/// Number of a system call that the `libc` crate lacks for some architectures. It is the same on
/// all of them.
const OPEN_TREE_ATTR: c_long = 467;

/// Calls that fail with `EPERM`, besides the [`system_wide`] ones.
const DENIED_SYSCALLS: &[c_long] = &[
    // Access to other processes.
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_process_madvise,
    libc::SYS_pidfd_getfd,
    libc::SYS_kcmp,
    // Ways out of the copy.
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_pivot_root,
    libc::SYS_open_tree,
    libc::SYS_move_mount,
    libc::SYS_fsopen,
    libc::SYS_fsconfig,
    libc::SYS_fsmount,
    libc::SYS_fspick,
    libc::SYS_mount_setattr,
    OPEN_TREE_ATTR,
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_fanotify_init,
    // Changes of the whole system.
    libc::SYS_sethostname,
    libc::SYS_setdomainname,
    libc::SYS_reboot,
];

/// Calls that are denied in the node's network and IPC namespaces: its queues and shared memory,
/// and listening.
const DENIED_IN_NODE_NETWORK: &[c_long] = &[
    libc::SYS_bind,
    libc::SYS_listen,
    libc::SYS_mq_open,
    libc::SYS_mq_unlink,
    libc::SYS_msgctl,
    libc::SYS_msgget,
    libc::SYS_msgrcv,
    libc::SYS_msgsnd,
    libc::SYS_semctl,
    libc::SYS_semget,
    libc::SYS_semop,
    libc::SYS_semtimedop,
    libc::SYS_shmat,
    libc::SYS_shmctl,
    libc::SYS_shmget,
];

/// Namespaces that `clone` can create.
const NEW_NAMESPACES: libc::c_int = libc::CLONE_NEWNS
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWCGROUP;

/// Denies the listed calls to this process and everything that it starts. If `reaches_nobody` is
/// false, also denies sending to an address.
pub(super) fn restrict(network: Network, reaches_nobody: bool) -> Result<(), HelperError> {
    let mut denied = always_denied();
    match network {
        // The listener or `deny_connections` refuses the sockets.
        Network::Node => denied.extend(DENIED_IN_NODE_NETWORK.iter().map(|call| (*call, vec![]))),
        Network::Own => drop(denied.insert(libc::SYS_socket, denied_socket_domains(network))),
    }
    if !reaches_nobody {
        denied.extend([(libc::SYS_sendmsg, vec![]), (libc::SYS_sendmmsg, vec![])]);
        denied.insert(libc::SYS_sendto, rule_matching_all(&[(4, SeccompCmpOp::Ne, 0)]));
    }
    // The flags of `clone3` are in memory, where a filter cannot see them. If the call does not
    // seem to exist, programs use `clone` instead.
    apply(BTreeMap::from([(libc::SYS_clone3, vec![])]), libc::ENOSYS)?;
    apply(denied, libc::EPERM)
}

/// Denies making set-user-ID and set-group-ID files. They would keep their rights on the node.
pub(super) fn deny_set_id_bits() -> Result<(), HelperError> {
    const FCHMODAT2: c_long = 452;
    // Each call with the number of its argument for the mode, and for the flags of `open`.
    let calls = [
        (libc::SYS_fchmod, 1, None),
        (libc::SYS_fchmodat, 2, None),
        (FCHMODAT2, 2, None),
        (libc::SYS_mknodat, 2, None),
        (libc::SYS_openat, 3, Some(2)),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_chmod, 1, None),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_creat, 1, None),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_mknod, 1, None),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, 2, Some(1)),
    ];
    let has_bits = |index: u8, bits: u64| (index, SeccompCmpOp::MaskedEq(bits), bits);
    let rules = |mode: u8, flags: Option<u8>| {
        let mut rules = Vec::new();
        for bit in [libc::S_ISUID, libc::S_ISGID].map(u64::from) {
            for creates in [libc::O_CREAT, libc::O_TMPFILE] {
                let creates = flags.map(|flags| has_bits(flags, creates.unsigned_abs().into()));
                let conditions: Vec<_> = creates.into_iter().chain([has_bits(mode, bit)]).collect();
                rules.extend(rule_matching_all(&conditions));
            }
        }
        rules
    };
    // The mode of `openat2` is in memory. Programs use `openat` instead.
    apply(BTreeMap::from([(libc::SYS_openat2, vec![])]), libc::ENOSYS)?;
    apply(calls.map(|(call, mode, flags)| (call, rules(mode, flags))).into(), libc::EPERM)
}

/// Denies every connection, and the sockets that the program does not need in this network.
pub(super) fn deny_connections(network: Network) -> Result<(), HelperError> {
    apply(
        BTreeMap::from([
            (libc::SYS_connect, vec![]),
            (libc::SYS_socket, denied_socket_domains(network)),
        ]),
        libc::EACCES,
    )
}

fn apply(rules: BTreeMap<c_long, Vec<SeccompRule>>, errno: libc::c_int) -> Result<(), HelperError> {
    let failed = |error: &dyn std::error::Error| {
        HelperError::confine("installing the seccomp filter", error)
    };
    let program = filter(rules, errno).map_err(|error| failed(&error))?;
    apply_filter(&program).map_err(|error| failed(&error))
}

fn always_denied() -> BTreeMap<c_long, Vec<SeccompRule>> {
    let mut rules = system_wide();
    rules.extend(DENIED_SYSCALLS.iter().map(|call| (*call, vec![])));
    let bits = (0..32).map(|bit| 1 << bit).filter(|bit| NEW_NAMESPACES as u64 & bit != 0);
    rules.insert(
        libc::SYS_clone,
        bits.flat_map(|bit| rule_matching_all(&[(0, SeccompCmpOp::MaskedEq(bit), bit)])).collect(),
    );
    rules
}

/// Returns rules for sockets that a program does not need, or that reach beyond its network, such
/// as those of the hypervisor and the kernel.
fn denied_socket_domains(network: Network) -> Vec<SeccompRule> {
    let value = |number: libc::c_int| u64::from(number.unsigned_abs());
    let unix = (0, SeccompCmpOp::Ne, value(libc::AF_UNIX));
    if network == Network::Node {
        return rule_matching_all(&[unix]);
    }
    let others = [libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK]
        .map(|domain| (0, SeccompCmpOp::Ne, value(domain)));
    let netlink = [
        (0, SeccompCmpOp::Eq, value(libc::AF_NETLINK)),
        (2, SeccompCmpOp::Ne, value(libc::NETLINK_ROUTE)),
    ];
    [rule_matching_all(&[&[unix][..], &others].concat()), rule_matching_all(&netlink)].concat()
}
