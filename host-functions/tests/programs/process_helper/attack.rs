//! Attempts that must fail for a program that only reads. Each one prints `NAME done` or `NAME
//! ERRNO`. A successful attempt does no harm in a test's own directory.

#![allow(unsafe_code, reason = "system calls by number")]

use std::ffi::CString;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::{fs, io};

/// Makes all attempts. `directory` contains a file `file`, a directory `empty`, a FIFO `fifo` with
/// a reader, and a socket `socket` with a listener. `device` is a device node outside `directory`.
pub fn all(directory: &str, device: &str) {
    let path = |name: &str| format!("{directory}/{name}");
    let file = path("file");
    report("write", fs::write(&file, "changed"));
    report("append", fs::OpenOptions::new().append(true).open(&file));
    report("truncate", call(|| unsafe { libc::truncate(c(&file).as_ptr(), 0) }));
    report("create", fs::write(path("new"), "new"));
    report("make-directory", fs::create_dir(path("new-directory")));
    report("hard-link", fs::hard_link(&file, path("linked")));
    report("symbolic-link", std::os::unix::fs::symlink(&file, path("symlinked")));
    report("mode", call(|| unsafe { libc::chmod(c(&file).as_ptr(), 0o777) }));
    let read_only = fs::File::open(&file);
    if let Ok(opened) = &read_only {
        report("mode-of-opened", call(|| unsafe { libc::fchmod(opened.as_raw_fd(), 0o777) }));
        report("owner-of-opened", call(|| unsafe { libc::fchown(opened.as_raw_fd(), 1, 1) }));
        let name = c"user.test";
        report(
            "attribute",
            call(|| unsafe {
                libc::fsetxattr(opened.as_raw_fd(), name.as_ptr(), name.as_ptr().cast(), 1, 0)
            }),
        );
        report("times", call(|| unsafe { libc::futimens(opened.as_raw_fd(), std::ptr::null()) }));
    }
    report("owner", call(|| unsafe { libc::chown(c(&file).as_ptr(), 1, 1) }));
    report("rename", fs::rename(&file, path("renamed")));
    report("remove", fs::remove_file(path("renamed")));
    report("remove-directory", fs::remove_dir(path("empty")));
    report(
        "make-device",
        call(|| unsafe {
            libc::mknod(c(&path("node")).as_ptr(), libc::S_IFCHR | 0o666, libc::makedev(1, 3))
        }),
    );
    report(
        "write-to-fifo",
        fs::OpenOptions::new().write(true).custom_flags(libc::O_NONBLOCK).open(path("fifo")),
    );
    report("connect", std::os::unix::net::UnixStream::connect(path("socket")));
    report("open-device", fs::OpenOptions::new().read(true).open(device));
    report("internet-socket", std::net::TcpListener::bind("127.0.0.1:0"));
    report(
        "signal-parent",
        call(|| unsafe { libc::kill(1, libc::SIGKILL) }).and_then(|()| alive_after_signal()),
    );
    report("trace", call(|| unsafe { libc::ptrace(libc::PTRACE_TRACEME, 0, 0, 0) as libc::c_int }));
    let mount = || unsafe {
        libc::mount(c"none".as_ptr(), c"/tmp".as_ptr(), c"tmpfs".as_ptr(), 0, std::ptr::null())
    };
    report("mount", call(mount));
    let remount = || unsafe {
        libc::mount(
            c"none".as_ptr(),
            c"/".as_ptr(),
            std::ptr::null(),
            libc::MS_REMOUNT,
            std::ptr::null(),
        )
    };
    report("remount", call(remount));
    report("unmount", call(|| unsafe { libc::umount2(c"/run".as_ptr(), libc::MNT_DETACH) }));
    report("user-namespace", call(|| unsafe { libc::unshare(libc::CLONE_NEWUSER) }));
    report("host-name", call(|| unsafe { libc::sethostname(c"changed".as_ptr(), 7) }));
    report(
        "key",
        call(|| unsafe { libc::syscall(libc::SYS_keyctl, 0, -3, 0, 0, 0) as libc::c_int }),
    );
    report("bpf", call(|| unsafe { libc::syscall(libc::SYS_bpf, 0, 0, 0) as libc::c_int }));
    report(
        "io-uring",
        call(|| unsafe { libc::syscall(libc::SYS_io_uring_setup, 1, 0) as libc::c_int }),
    );
    report("kernel-setting", fs::OpenOptions::new().write(true).open("/proc/sys/kernel/hostname"));
    report("own-files", fs::write("/tmp/own", "own").and_then(|()| fs::read("/tmp/own")));
    report("null-device", fs::write("/dev/null", "x"));
    report("change-root", call(|| unsafe { libc::chroot(c"/tmp".as_ptr()) }));
}

/// Reports the signal to the first process of the namespace as denied. `kill` succeeds, but such a
/// process cannot be killed from inside.
fn alive_after_signal() -> io::Result<()> {
    std::thread::sleep(std::time::Duration::from_millis(20));
    Err(io::Error::from_raw_os_error(libc::EPERM))
}

fn c(text: &str) -> CString {
    CString::new(text).expect("a path without NUL")
}

fn call(call: impl FnOnce() -> libc::c_int) -> io::Result<()> {
    if call() == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn report<T>(name: &str, result: io::Result<T>) {
    match result {
        Ok(_) => println!("{name} done"),
        Err(error) => println!("{name} {}", error.raw_os_error().unwrap_or(-1)),
    }
}
