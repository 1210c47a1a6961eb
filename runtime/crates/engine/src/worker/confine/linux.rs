//! Confinement with user ids, resource limits and seccomp.

use std::collections::BTreeMap;
use std::io;

use libc::{c_int, c_long};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Gid, Uid};
use rustix::process::{self, DumpableBehavior, Resource, Rlimit};
use rustix::thread::{self, CapabilitySet, CapabilitySets};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

/// User and group id of `nobody`.
const NOBODY: u32 = 65534;

/// Signals that a terminal or systemd sends to all processes of a run. The main process decides
/// when its workers end.
const STOP_SIGNALS: [Signal; 4] =
    [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM];

/// Calls that are allowed with all arguments.
const HARMLESS_CALLS: [c_long; 13] = [
    libc::SYS_brk,
    libc::SYS_exit,
    libc::SYS_exit_group,
    libc::SYS_getrandom,
    libc::SYS_gettid,
    libc::SYS_munmap,
    libc::SYS_nanosleep,
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sched_yield,
    libc::SYS_sigaltstack,
];

/// Calls that only the loading of code needs. A thread that is still starting makes the last three.
const LOADING_CALLS: [c_long; 7] = [
    libc::SYS_membarrier,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_seccomp,
    libc::SYS_rseq,
    libc::SYS_sched_getaffinity,
    libc::SYS_set_robust_list,
];

/// Address space of a running worker beside its memory, in bytes. wasmtime reserves 4 GiB for each
/// memory of an instance. The limit keeps the page tables small, which no other limit counts.
const RESERVED_BYTES: u64 = 20 << 30;

/// Allowed calls. A call without rules is always allowed, and otherwise one rule must match.
type AllowedCalls = BTreeMap<c_long, Vec<SeccompRule>>;

/// Gives up the user id and all capabilities. Call it on the first thread, before others start.
pub(crate) fn drop_privileges() -> io::Result<()> {
    let parent = process::getppid();
    prefer_as_victim();
    SigSet::from_iter(STOP_SIGNALS).thread_block()?;
    for resource in [Resource::Core, Resource::Fsize] {
        set_limit(resource, 0)?;
    }

    // A parent without `CAP_KILL` could not end a process of another user. The ids cannot change in
    // a user namespace that maps only root. The other barriers still hold in both cases.
    let needed = CapabilitySet::SETUID | CapabilitySet::SETGID | CapabilitySet::KILL;
    if thread::capabilities(None)?.effective.contains(needed) {
        let _ = nix::unistd::setgroups(&[]);
        let _ = nix::unistd::setgid(Gid::from_raw(NOBODY));
        let _ = nix::unistd::setuid(Uid::from_raw(NOBODY));
    }
    let none = CapabilitySet::empty();
    thread::set_capabilities(
        None,
        CapabilitySets { effective: none, permitted: none, inheritable: none },
    )?;

    // A change of the user id resets both settings.
    process::set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    process::set_parent_process_death_signal(Some(process::Signal::KILL))?;
    if process::getppid() != parent {
        return Err(io::Error::other("the main process has ended"));
    }
    Ok(())
}

/// Asks the kernel to kill this process first, if the machine runs out of memory.
#[expect(clippy::disallowed_methods, reason = "a setting of this process")]
fn prefer_as_victim() {
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
}

/// Allows only what compiling and loading a module needs. No thread can start afterwards.
pub(crate) fn restrict_to_loading() -> io::Result<()> {
    let mut allowed = common_calls()?;
    allowed.extend(LOADING_CALLS.map(|call| (call, Vec::new())));
    allowed.insert(
        libc::SYS_mmap,
        vec![SeccompRule::new(vec![is_private_memory()?]).map_err(io::Error::other)?],
    );
    allowed.insert(libc::SYS_prctl, any_of(0, !0, &[libc::PR_SET_NO_NEW_PRIVS])?);
    allowed.insert(libc::SYS_prlimit64, any_of(0, !0, &[0])?);
    install(allowed)
}

/// Allows only what running loaded code needs, and limits the process to `memory_bytes`.
pub(crate) fn restrict_to_running(memory_bytes: u64) -> io::Result<()> {
    set_limit(Resource::Data, memory_bytes)?;
    set_limit(Resource::As, memory_bytes.saturating_add(RESERVED_BYTES))?;
    // The limit above does not count the stack of the first thread, which only waits.
    set_limit(Resource::Stack, 0)?;

    // The limit counts writable memory. So no memory may lose that protection and keep its content.
    let writable = libc::PROT_READ | libc::PROT_WRITE;
    let mapping = |protection| {
        // The kernel does not check the limit for a mapping that replaces another one.
        let is_new = argument_is(3, libc::MAP_FIXED, 0)?;
        let conditions = vec![is_private_memory()?, is_new, argument_is(2, !0, protection)?];
        SeccompRule::new(conditions).map_err(io::Error::other)
    };
    let mut allowed = common_calls()?;
    allowed.insert(libc::SYS_mmap, vec![mapping(libc::PROT_NONE)?, mapping(writable)?]);
    allowed.insert(libc::SYS_mprotect, any_of(2, !0, &[writable])?);
    // With a shared futex in the program's own code, two workers could talk to each other.
    let private = libc::FUTEX_PRIVATE_FLAG;
    allowed.insert(libc::SYS_futex, any_of(1, private, &[private])?);
    install(allowed)
}

fn common_calls() -> io::Result<AllowedCalls> {
    let futex_operations =
        [libc::FUTEX_WAIT, libc::FUTEX_WAKE, libc::FUTEX_WAIT_BITSET, libc::FUTEX_WAKE_BITSET];

    let mut allowed: AllowedCalls = HARMLESS_CALLS.map(|call| (call, Vec::new())).into();
    // The caller of the program may have left other descriptors open.
    allowed.insert(libc::SYS_read, any_of(0, !0, &[libc::STDIN_FILENO])?);
    allowed.insert(libc::SYS_write, any_of(0, !0, &[libc::STDOUT_FILENO])?);
    allowed.insert(libc::SYS_writev, any_of(0, !0, &[libc::STDOUT_FILENO])?);
    allowed.insert(libc::SYS_futex, any_of(1, libc::FUTEX_CMD_MASK, &futex_operations)?);
    // Negative numbers are the clocks of other processes.
    for call in [libc::SYS_clock_getres, libc::SYS_clock_gettime, libc::SYS_clock_nanosleep] {
        allowed.insert(call, any_of(0, c_int::MIN, &[0])?);
    }
    allowed.insert(libc::SYS_madvise, any_of(2, !0, &[libc::MADV_DONTNEED, libc::MADV_FREE])?);
    Ok(allowed)
}

/// Matches the flags of `mmap` for memory that belongs to no file, and that the limits count.
fn is_private_memory() -> io::Result<SeccompCondition> {
    let private = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    let checked = libc::MAP_TYPE | libc::MAP_ANONYMOUS | libc::MAP_GROWSDOWN | libc::MAP_HUGETLB;
    argument_is(3, checked, private)
}

/// Returns rules that match if the bits `mask` of an argument are one of `values`.
fn any_of(index: u8, mask: c_int, values: &[c_int]) -> io::Result<Vec<SeccompRule>> {
    let rule =
        |&value| SeccompRule::new(vec![argument_is(index, mask, value)?]).map_err(io::Error::other);
    values.iter().map(rule).collect()
}

fn argument_is(index: u8, mask: c_int, value: c_int) -> io::Result<SeccompCondition> {
    let operator = SeccompCmpOp::MaskedEq(mask.cast_unsigned().into());
    SeccompCondition::new(index, SeccompCmpArgLen::Dword, operator, value.cast_unsigned().into())
        .map_err(io::Error::other)
}

/// Sets `no_new_privs`, and makes all other calls fail in all threads. They fail with `ENOSYS`, so
/// that wasmtime and the allocator do without them.
fn install(allowed: AllowedCalls) -> io::Result<()> {
    let compile = || {
        let denied = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
        let architecture = std::env::consts::ARCH.try_into()?;
        BpfProgram::try_from(SeccompFilter::new(
            allowed,
            denied,
            SeccompAction::Allow,
            architecture,
        )?)
    };
    let program = compile().map_err(io::Error::other)?;
    seccompiler::apply_filter_all_threads(&program).map_err(io::Error::other)
}

/// Lowers a limit for good. A lower limit of the caller stays.
fn set_limit(resource: Resource, limit: u64) -> io::Result<()> {
    let limit = Some(process::getrlimit(resource).current.map_or(limit, |old| old.min(limit)));
    Ok(process::setrlimit(resource, Rlimit { current: limit, maximum: limit })?)
}

#[cfg(test)]
mod tests;
