//! Runs native code in a confined process, as after an escape from WebAssembly.

use std::fs::File;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use super::*;

/// Names the stage of confinement that `child_run` attacks.
const STAGE_VARIABLE: &str = "RUNTIME_TEST_CONFINEMENT";

const MEMORY_BYTES: u64 = 256 << 20;

/// Calls that lead out of the process. They get invalid arguments, so that the kernel would answer
/// with another error than the filter does.
const ESCAPES: [(&str, c_long); 25] = [
    ("bpf", libc::SYS_bpf),
    ("clock of another process", libc::SYS_clock_gettime),
    ("clone", libc::SYS_clone),
    ("clone3", libc::SYS_clone3),
    ("connect", libc::SYS_connect),
    ("dup3", libc::SYS_dup3),
    ("execve", libc::SYS_execve),
    ("execveat", libc::SYS_execveat),
    ("io_uring_setup", libc::SYS_io_uring_setup),
    ("ioctl", libc::SYS_ioctl),
    ("kill", libc::SYS_kill),
    ("memfd_create", libc::SYS_memfd_create),
    ("mmap of a file", libc::SYS_mmap),
    ("openat", libc::SYS_openat),
    ("pidfd_open", libc::SYS_pidfd_open),
    ("prctl", libc::SYS_prctl),
    ("prlimit of another process", libc::SYS_prlimit64),
    ("process_vm_readv", libc::SYS_process_vm_readv),
    ("ptrace", libc::SYS_ptrace),
    ("read of another descriptor", libc::SYS_read),
    ("setuid", libc::SYS_setuid),
    ("socket", libc::SYS_socket),
    ("tgkill", libc::SYS_tgkill),
    ("unshare", libc::SYS_unshare),
    ("write to another descriptor", libc::SYS_write),
];

/// Returns true unless the filter stops this call.
#[expect(unsafe_code, reason = "the attacker makes raw system calls")]
fn reaches_kernel(call: c_long, [first, second, third, fourth]: [c_long; 4]) -> bool {
    // SAFETY: each caller passes arguments that the kernel rejects.
    unsafe { libc::syscall(call, first, second, third, fourth, -1, -1) };
    io::Error::last_os_error().raw_os_error() != Some(libc::ENOSYS)
}

/// Prints each attack that succeeds.
#[test]
fn child_run() {
    let Ok(stage) = std::env::var(STAGE_VARIABLE) else { return };
    let parent = process::getppid().unwrap();
    if stage != "none" {
        drop_privileges().unwrap();
        restrict_to_loading().unwrap();
    }
    if stage == "running" {
        restrict_to_running(MEMORY_BYTES).unwrap();
    }

    let read_only = [1, 1, libc::PROT_READ.into(), 0];
    let fixed = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
    let attacks = [
        ("open a file", File::open("/").is_ok()),
        ("make a socket", UnixDatagram::unbound().is_ok()),
        ("start a program", Command::new("/bin/true").status().is_ok()),
        ("start a thread", std::thread::Builder::new().spawn(|| ()).is_ok()),
        ("signal the parent", process::test_kill_process(parent).is_ok()),
        ("exceed the memory", Vec::<u8>::new().try_reserve(MEMORY_BYTES as usize).is_ok()),
        ("hide memory from the limit", reaches_kernel(libc::SYS_mprotect, read_only)),
        ("replace a mapping", reaches_kernel(libc::SYS_mmap, [1, 0, 0, fixed.into()])),
        ("share a futex", reaches_kernel(libc::SYS_futex, [1, libc::FUTEX_WAKE.into(), 0, 0])),
    ];
    let calls = ESCAPES.map(|(name, call)| (name, reaches_kernel(call, [-1; 4])));
    for (name, _) in attacks.into_iter().chain(calls).filter(|(_, succeeded)| *succeeded) {
        println!("succeeded: {name}");
    }
    println!("succeeded: the end");
    std::process::exit(0);
}

fn successful_attacks(stage: &str) -> Vec<String> {
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "worker::confine::linux::tests::child_run", "--nocapture"]);
    let output = child.env(STAGE_VARIABLE, stage).output().unwrap();

    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().filter_map(|line| Some(line.split_once("succeeded: ")?.1.to_owned())).collect()
}

#[test]
fn native_code_cannot_leave_worker() {
    assert_eq!(successful_attacks("running"), ["the end"]);
    // A worker that compiles has a limit on its address space instead.
    assert_eq!(
        successful_attacks("loading"),
        [
            "exceed the memory",
            "hide memory from the limit",
            "replace a mapping",
            "share a futex",
            "the end"
        ]
    );
    // A container or an old kernel may lack some of the calls.
    assert!(successful_attacks("none").len() > 25, "the attacks must work without confinement");
}
