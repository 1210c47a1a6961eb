//! Filters of system calls, for confined machines and confined programs.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{FromRawFd as _, OwnedFd, RawFd};

use libc::c_long;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, TargetArch, sock_filter,
};

use crate::error::{MachineError, StepContext as _};

/// `BPF_RET | BPF_K`.
const RETURN: u16 = 0x06;

/// `TIOCSETD`.
const SET_LINE_DISCIPLINE: u64 = 0x5423;

/// `libc` lacks this number for some processors.
const SYS_SETRLIMIT: c_long = if cfg!(target_arch = "x86_64") { 160 } else { 164 };

/// Calls that reach beyond all namespaces, or that open much of the kernel to attacks.
const SYSTEM_WIDE: &[c_long] = &[
    libc::SYS_acct,
    libc::SYS_add_key,
    libc::SYS_adjtimex,
    libc::SYS_bpf,
    libc::SYS_clock_adjtime,
    libc::SYS_clock_settime,
    libc::SYS_delete_module,
    libc::SYS_finit_module,
    libc::SYS_init_module,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    libc::SYS_io_uring_setup,
    libc::SYS_kexec_load,
    libc::SYS_keyctl,
    libc::SYS_lookup_dcookie,
    libc::SYS_open_by_handle_at,
    libc::SYS_perf_event_open,
    libc::SYS_quotactl,
    libc::SYS_quotactl_fd,
    libc::SYS_request_key,
    libc::SYS_settimeofday,
    libc::SYS_swapoff,
    libc::SYS_swapon,
    libc::SYS_syslog,
    libc::SYS_userfaultfd,
    libc::SYS_vhangup,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_ioperm,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_iopl,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_kexec_file_load,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_modify_ldt,
];

/// Denies those calls, and unusual sockets, to this process and everything that it starts. Some sockets
/// lead to the hypervisor, and others make the kernel load a module.
///
/// # Errors
/// If the kernel has no seccomp.
pub fn restrict() -> Result<(), MachineError> {
    let value = |number: libc::c_int| u64::from(number.unsigned_abs());
    let none_of = |index: u8, allowed: &[libc::c_int]| {
        allowed
            .iter()
            .map(|constant| (index, SeccompCmpOp::Ne, value(*constant)))
            .collect::<Vec<_>>()
    };
    let in_domain = |domain, more: Vec<_>| {
        rule_matching_all(&[vec![(0, SeccompCmpOp::Eq, value(domain))], more].concat())
    };
    let domains = [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK];
    let mut sockets = rule_matching_all(&none_of(0, &domains));
    let netlink = [
        libc::NETLINK_ROUTE,
        libc::NETLINK_SOCK_DIAG,
        libc::NETLINK_NETFILTER,
        libc::NETLINK_KOBJECT_UEVENT,
        libc::NETLINK_GENERIC,
    ];
    sockets.extend(in_domain(libc::AF_NETLINK, none_of(2, &netlink)));
    let protocols = [
        libc::IPPROTO_IP,
        libc::IPPROTO_ICMP,
        libc::IPPROTO_TCP,
        libc::IPPROTO_UDP,
        libc::IPPROTO_ICMPV6,
        libc::IPPROTO_RAW,
    ];
    for domain in [libc::AF_INET, libc::AF_INET6] {
        sockets.extend(in_domain(domain, none_of(2, &protocols)));
        // Types above those for streams, datagrams and raw packets.
        for bit in [4, 8] {
            sockets.extend(in_domain(domain, vec![(1, SeccompCmpOp::MaskedEq(bit), bit)]));
        }
    }
    let sockets = BTreeMap::from(
        [libc::SYS_socket, libc::SYS_socketpair].map(|call| (call, sockets.clone())),
    );
    let mut denied: BTreeMap<_, _> = SYSTEM_WIDE.iter().map(|call| (*call, vec![])).collect();
    // The kernel would load the module of a line discipline.
    denied
        .insert(libc::SYS_ioctl, rule_matching_all(&[(1, SeccompCmpOp::Eq, SET_LINE_DISCIPLINE)]));
    install(denied, libc::EPERM)?;
    install(sockets, libc::EAFNOSUPPORT)?;
    // The machine would take huge pages and asynchronous requests from pools of this computer. Servers do without.
    let with_flag =
        |index, flag: u64| rule_matching_all(&[(index, SeccompCmpOp::MaskedEq(flag), flag)]);
    let huge_pages = [
        (libc::SYS_mmap, with_flag(3, value(libc::MAP_HUGETLB))),
        (libc::SYS_shmget, with_flag(2, value(libc::SHM_HUGETLB))),
        (libc::SYS_memfd_create, with_flag(1, libc::MFD_HUGETLB.into())),
    ];
    install(huge_pages.into(), libc::ENOMEM)?;
    install([(libc::SYS_io_setup, vec![])].into(), libc::ENOSYS)?;
    // Programs that guard secrets end if they cannot turn core dumps off, so these calls seem to succeed.
    install(core_limit_changes().map_err(MachineError::new)?, 0)
}

/// Returns rules for the calls that set the limit of core dumps. With any other limit than 1, even 0, the
/// kernel hands a dump to a program of the node.
fn core_limit_changes() -> Result<BTreeMap<c_long, Vec<SeccompRule>>, seccompiler::BackendError> {
    let core = u64::from(rustix::process::Resource::Core as u32);
    let is_core =
        |index| SeccompCondition::new(index, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, core);
    let has_new_limit = SeccompCondition::new(2, SeccompCmpArgLen::Qword, SeccompCmpOp::Ne, 0)?;
    Ok(BTreeMap::from([
        (SYS_SETRLIMIT, vec![SeccompRule::new(vec![is_core(0)?])?]),
        (libc::SYS_prlimit64, vec![SeccompRule::new(vec![is_core(1)?, has_new_limit])?]),
    ]))
}

/// Lets the calls of `rules` fail with `errno`, in this process and everything that it starts.
///
/// # Errors
/// If the kernel has no seccomp.
pub fn install(
    rules: BTreeMap<c_long, Vec<SeccompRule>>,
    errno: libc::c_int,
) -> Result<(), MachineError> {
    let loaded =
        load(rules, SeccompAction::Errno(errno.unsigned_abs()), 0).step("filter system calls");
    loaded.map(drop).map_err(|error| error.needs("it needs a kernel with seccomp"))
}

/// Makes the calls of `rules` wait for an answer on the returned descriptor (`seccomp_unotify(2)`).
///
/// # Errors
/// If an earlier filter of this process has a listener already.
#[allow(unsafe_code, reason = "file descriptors by number")]
pub fn install_listener(rules: BTreeMap<c_long, Vec<SeccompRule>>) -> io::Result<OwnedFd> {
    let number = load(rules, SeccompAction::Trace(0), libc::SECCOMP_FILTER_FLAG_NEW_LISTENER)?;
    // SAFETY: the descriptor is new.
    Ok(unsafe { OwnedFd::from_raw_fd(number) })
}

/// Loads a filter without `no_new_privs`, which would break `sudo` in a machine. The library has no action for a
/// listener, so `Trace(0)` stands for that.
#[allow(unsafe_code, reason = "the library always sets `no_new_privs`, and has no listeners")]
fn load(
    rules: BTreeMap<c_long, Vec<SeccompRule>>,
    action: SeccompAction,
    flags: libc::c_ulong,
) -> io::Result<RawFd> {
    let mut instructions = filter(rules, action).map_err(io::Error::other)?;
    for instruction in &mut instructions {
        if (instruction.code, instruction.k) == (RETURN, libc::SECCOMP_RET_TRACE) {
            instruction.k = libc::SECCOMP_RET_USER_NOTIF;
        }
    }
    let program = libc::sock_fprog {
        len: instructions.len() as u16,
        filter: instructions.as_mut_ptr().cast(),
    };
    let mode = c_long::from(libc::SECCOMP_SET_MODE_FILTER);
    // SAFETY: the instructions have the kernel's layout, and outlive the call.
    match unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) } {
        ..0 => Err(io::Error::last_os_error()),
        result => Ok(result as RawFd),
    }
}

/// Added to the number of an argument whose 64 bits all count. The kernel ignores the upper half of an `int`.
pub const POINTER: u8 = 0x80;

/// Returns one rule that applies if all conditions on arguments are met. Arguments are numbered
/// from 0.
pub fn rule_matching_all(conditions: &[(u8, SeccompCmpOp, u64)]) -> Vec<SeccompRule> {
    let conditions = conditions.iter().filter_map(|(index, operator, value)| {
        let length =
            if index & POINTER != 0 { SeccompCmpArgLen::Qword } else { SeccompCmpArgLen::Dword };
        SeccompCondition::new(index & !POINTER, length, operator.clone(), *value).ok()
    });
    SeccompRule::new(conditions.collect()).into_iter().collect()
}

fn filter(
    rules: BTreeMap<c_long, Vec<SeccompRule>>,
    action: SeccompAction,
) -> Result<BpfProgram, seccompiler::BackendError> {
    let here = TargetArch::try_from(std::env::consts::ARCH)?;
    let program: BpfProgram =
        SeccompFilter::new(rules, SeccompAction::Allow, action, here)?.try_into()?;
    Ok(if here == TargetArch::x86_64 { deny_x32_syscalls(program) } else { program })
}

/// Denies all x32 calls. On x86-64 the kernel may accept them as a second number for each call,
/// which the other rules do not cover.
fn deny_x32_syscalls(program: BpfProgram) -> BpfProgram {
    const LOAD_NUMBER: sock_filter = sock_filter { code: 0x20, jt: 0, jf: 0, k: 0 };
    const SKIP_IF_BELOW: sock_filter = sock_filter { code: 0x35, jt: 0, jf: 1, k: 0x4000_0000 };
    let deny =
        sock_filter { code: RETURN, jt: 0, jf: 0, k: 0x0005_0000 | libc::EPERM.unsigned_abs() };
    [LOAD_NUMBER, SKIP_IF_BELOW, deny].into_iter().chain(program).collect()
}
