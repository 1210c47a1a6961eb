//! System calls that a confined program cannot make.
//!
//! All other calls are allowed, because nobody could maintain a list of the calls that all
//! programs of all distributions need. This filter is only one of several barriers.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;

use libc::c_long;
use runtime_machine::MachineError;
use runtime_machine::system_calls::{self, POINTER, install, rule_matching_all};
use seccompiler::{SeccompCmpOp, SeccompRule};

use super::super::view::PrivateCopy;
use super::lookups::PATH_CALLS;

type Rules = BTreeMap<c_long, Vec<SeccompRule>>;

/// Calls that access other processes.
const PROCESS_ACCESS: [c_long; 6] = [
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_process_madvise,
    libc::SYS_pidfd_getfd,
    libc::SYS_kcmp,
];

/// Namespaces that `clone` can create.
const NEW_NAMESPACES: libc::c_int = libc::CLONE_NEWNS
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWCGROUP;

/// Returns rules for the calls that create namespaces or mounts. In a new user namespace, the program could mount.
fn namespace_rules() -> Rules {
    let bits = (0..32).map(|bit| 1 << bit).filter(|bit| NEW_NAMESPACES as u64 & bit != 0);
    let rules: Vec<_> =
        bits.flat_map(|bit| rule_matching_all(&[(0, SeccompCmpOp::MaskedEq(bit), bit)])).collect();
    [(libc::SYS_clone, rules.clone()), (libc::SYS_unshare, rules), (libc::SYS_mount, vec![])].into()
}

/// Makes the calls that the [listener](super::connections) answers wait for it.
pub(super) fn install_listener(view: &PrivateCopy) -> io::Result<OwnedFd> {
    let mut rules = namespace_rules();
    rules.extend([
        (libc::SYS_socket, vec![]),
        (libc::SYS_connect, vec![]),
        (libc::SYS_sendto, rule_matching_all(&[(4 | POINTER, SeccompCmpOp::Ne, 0)])),
        // Such a pair would lie in the node's network, and a socket for datagrams can send to any other. The mask
        // selects `SOCK_DGRAM`, and `SOCK_RAW`, which means the same here.
        (libc::SYS_socketpair, rule_matching_all(&[(1, SeccompCmpOp::MaskedEq(0xe), 2)])),
        // The signal 0 only asks if a process exists.
        (libc::SYS_kill, rule_matching_all(&[(1, SeccompCmpOp::Eq, 0)])),
        // Questions about interfaces, as `ifconfig` asks them.
        (libc::SYS_ioctl, rule_matching_all(&[(1, SeccompCmpOp::MaskedEq(!0xff), 0x8900)])),
    ]);

    if view.named_paths.is_some() {
        let locking = [
            libc::F_GETLK,
            libc::F_SETLK,
            libc::F_SETLKW,
            libc::F_OFD_GETLK,
            libc::F_OFD_SETLK,
            libc::F_OFD_SETLKW,
        ];
        let locking = locking.map(|command| {
            rule_matching_all(&[(1, SeccompCmpOp::Eq, command.unsigned_abs().into())])
        });
        rules.extend([(libc::SYS_flock, vec![]), (libc::SYS_fcntl, locking.concat())]);
        rules.extend(PATH_CALLS.iter().map(|(call, ..)| (*call, vec![])));
    }

    system_calls::install_listener(rules)
}

/// Denies the calls that a machine denies, and a few more, to this process and everything that it starts.
pub(super) fn restrict(view: &PrivateCopy, has_listener: bool) -> Result<(), MachineError> {
    system_calls::restrict()?;

    let mut denied = if has_listener { Rules::new() } else { namespace_rules() };
    denied.extend(PROCESS_ACCESS.map(|call| (call, vec![])));
    // The program has the user id of the process that supervises it, and could end it with a limit.
    denied.insert(
        libc::SYS_prlimit64,
        rule_matching_all(&[(0, SeccompCmpOp::Ne, 0), (2 | POINTER, SeccompCmpOp::Ne, 0)]),
    );
    // If our listener ends, its calls fail. A listener of the program could let them continue.
    let new_listener = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    denied.insert(
        libc::SYS_seccomp,
        rule_matching_all(&[(1, SeccompCmpOp::MaskedEq(new_listener), new_listener)]),
    );

    // The arguments of `clone3` and `openat2` are in memory, where a filter cannot see them. If these calls do
    // not seem to exist, programs use the older ones.
    let mut missing = Rules::from([(libc::SYS_clone3, vec![])]);
    if view.writable.is_some() {
        denied.extend(set_id_rules());
        missing.insert(libc::SYS_openat2, vec![]);
    }

    // With a granted socket, the module acts as the program's user anyway.
    let writes_node = view.writable.as_ref().is_some_and(|paths| !paths.is_empty());
    if writes_node && view.visible.is_some() && view.sockets.is_empty() {
        denied.extend(local_socket_rules());
    }

    install(missing, libc::ENOSYS)?;
    install(denied, libc::EPERM)
}

/// Returns rules for making a local socket that can get a peer. In a directory of the node, any user can be that peer,
/// and pass the program a descriptor of `/`.
fn local_socket_rules() -> Rules {
    let is_local = (0, SeccompCmpOp::Eq, libc::AF_UNIX.unsigned_abs().into());
    let is_for_datagrams = (1, SeccompCmpOp::MaskedEq(0xe), 2);
    Rules::from([
        (libc::SYS_socket, rule_matching_all(&[is_local])),
        (libc::SYS_socketpair, rule_matching_all(&[is_for_datagrams])),
    ])
}

/// Returns rules for making set-user-ID and set-group-ID files. They would keep their rights on the node.
fn set_id_rules() -> Rules {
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

    calls.map(|(call, mode, flags)| (call, rules(mode, flags))).into()
}
