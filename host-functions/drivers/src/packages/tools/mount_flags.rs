//! Makes all mounts read-only. Linux 5.12 does that in one call. Older kernels remount each mount.
//!
//! Nothing here allocates, so it can run between fork and exec.

use std::ffi::CStr;

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount_remount};

/// Flags that a remount drops unless it repeats them, with their names in `mountinfo`.
const FLAGS: [(MountFlags, &[u8]); 3] = [
    (MountFlags::NOSUID, b"nosuid"),
    (MountFlags::NODEV, b"nodev"),
    (MountFlags::NOEXEC, b"noexec"),
];

/// Maximum length of a line of `mountinfo`, in bytes.
const MAX_LINE_BYTES: usize = 32 << 10;

/// Makes each mount of this process's namespace read-only.
#[allow(unsafe_code, reason = "no dependency has `mount_setattr`")]
pub(super) fn make_read_only() -> Result<(), Errno> {
    let attr_set = libc::MOUNT_ATTR_RDONLY;
    let attributes = libc::mount_attr { attr_set, attr_clr: 0, propagation: 0, userns_fd: 0 };
    // SAFETY: the path is a C string, and the size is that of the structure.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            libc::AT_FDCWD,
            c"/".as_ptr(),
            libc::AT_RECURSIVE,
            &raw const attributes,
            size_of::<libc::mount_attr>(),
        )
    };
    match Errno::from_io_error(&std::io::Error::last_os_error()) {
        _ if result == 0 => Ok(()),
        Some(Errno::NOSYS) => remount_each(),
        errno => Err(errno.unwrap_or(Errno::INVAL)),
    }
}

fn remount_each() -> Result<(), Errno> {
    let list = rustix::fs::open(c"/proc/self/mountinfo", OFlags::CLOEXEC, Mode::empty())?;
    let mut buffer = [0; MAX_LINE_BYTES];
    let mut filled = 0;
    while let count @ 1.. = rustix::io::read(&list, &mut buffer[filled..])? {
        filled += count;
        while let Some(end) = buffer[..filled].iter().position(|byte| *byte == b'\n') {
            remount_listed(&mut buffer[..end])?;
            buffer.copy_within(end + 1..filled, 0);
            filled -= end + 1;
        }
    }
    if filled == 0 { Ok(()) } else { Err(Errno::NAMETOOLONG) }
}

fn remount_listed(line: &mut [u8]) -> Result<(), Errno> {
    let mut fields = line.split_inclusive_mut(|byte| *byte == b' ').skip(4);
    let (Some(point), Some(options)) = (fields.next(), fields.next()) else {
        return Err(Errno::INVAL);
    };
    let point = unescape_in_place(point).ok_or(Errno::INVAL)?;
    let has = |name: &[u8]| options.split(|byte| b", ".contains(byte)).any(|option| option == name);
    let present = FLAGS.iter().filter(|(_, name)| has(name));
    match mount_remount(
        point,
        present.fold(MountFlags::BIND | MountFlags::RDONLY, |all, (flag, ..)| all | *flag),
        c"",
    ) {
        // Another mount hides this one, or no path of this user leads to it.
        Err(Errno::NOENT | Errno::NOTDIR | Errno::INVAL | Errno::ACCESS) if point != c"/" => Ok(()),
        result => result,
    }
}

/// Replaces escapes such as `\040` with their byte, and the space at the end with NUL.
fn unescape_in_place(field: &mut [u8]) -> Option<&CStr> {
    let mut from = 0;
    let mut to = 0;
    while from + 1 < field.len() {
        let octal = |digits: &[u8]| u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok();
        (field[to], from) = match field[from] {
            b'\\' => (octal(field.get(from + 1..from + 4)?)?, from + 4),
            byte => (byte, from + 1),
        };
        to += 1;
    }
    *field.get_mut(to)? = 0;
    CStr::from_bytes_until_nul(field).ok()
}
