//! Adds flags such as read-only to mounts. Linux 5.12 does that for a tree in one call. Older kernels
//! remount each mount, once it is attached.
//!
//! Nothing here allocates, so it can run between fork and exec.

use std::ffi::CStr;
use std::os::fd::{AsRawFd as _, BorrowedFd};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount_remount};

/// Flags that a remount drops unless it repeats them, with their names in `mountinfo`.
const FLAGS: [(MountFlags, &[u8], u64); 4] = [
    (MountFlags::RDONLY, b"ro", libc::MOUNT_ATTR_RDONLY),
    (MountFlags::NOSUID, b"nosuid", libc::MOUNT_ATTR_NOSUID),
    (MountFlags::NODEV, b"nodev", libc::MOUNT_ATTR_NODEV),
    (MountFlags::NOEXEC, b"noexec", libc::MOUNT_ATTR_NOEXEC),
];

/// Maximum length of a line of `mountinfo`, in bytes.
const MAX_LINE_BYTES: usize = 32 << 10;

/// Adds flags to the mount at `path` and to all beneath it. Returns false if the kernel cannot do that.
#[allow(unsafe_code, reason = "no dependency has `mount_setattr`")]
pub(crate) fn set_on_tree(
    base: BorrowedFd<'_>,
    path: &CStr,
    flags: MountFlags,
) -> Result<bool, Errno> {
    let set = FLAGS.iter().filter(|(flag, ..)| flags.contains(*flag));
    let attr_set = set.fold(0, |all, (.., attribute)| all | attribute);
    let attributes = libc::mount_attr { attr_set, attr_clr: 0, propagation: 0, userns_fd: 0 };
    // SAFETY: the path is a C string, and the size is that of the structure.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            base.as_raw_fd(),
            path.as_ptr(),
            libc::AT_EMPTY_PATH | libc::AT_RECURSIVE,
            &raw const attributes,
            size_of::<libc::mount_attr>(),
        )
    };
    match Errno::from_io_error(&std::io::Error::last_os_error()) {
        _ if result == 0 => Ok(true),
        Some(Errno::NOSYS) => Ok(false),
        errno => Err(errno.unwrap_or(Errno::INVAL)),
    }
}

/// Adds flags to the one mount at `path`.
pub(crate) fn remount(path: &std::path::Path, flags: MountFlags) -> Result<(), Errno> {
    // `statvfs` has the same bits for these.
    let present = MountFlags::from_bits_retain(rustix::fs::statvfs(path)?.f_flag.bits() as u32);
    let kept = FLAGS.iter().fold(MountFlags::BIND, |all, (flag, ..)| all | (*flag & present));
    mount_remount(path, kept | flags, c"")
}

/// Adds flags to each mount at or beneath `top`. `proc` is a directory, and `mountinfo` the path of this
/// process's list in there.
pub(crate) fn remount_tree(
    (proc, mountinfo): (BorrowedFd<'_>, &CStr),
    top: &[u8],
    flags: MountFlags,
) -> Result<(), Errno> {
    let list =
        rustix::fs::openat(proc, mountinfo, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?;
    let (mut buffer, mut filled) = ([0; MAX_LINE_BYTES], 0);
    while let count @ 1.. = rustix::io::read(&list, &mut buffer[filled..])? {
        filled += count;
        while let Some(end) = buffer[..filled].iter().position(|byte| *byte == b'\n') {
            remount_listed(&mut buffer[..end], top.strip_suffix(b"/").unwrap_or(top), flags)?;
            buffer.copy_within(end + 1..filled, 0);
            filled -= end + 1;
        }
    }
    if filled == 0 { Ok(()) } else { Err(Errno::NAMETOOLONG) }
}

fn remount_listed(line: &mut [u8], top: &[u8], flags: MountFlags) -> Result<(), Errno> {
    let mut fields = line.split_inclusive_mut(|byte| *byte == b' ').skip(4);
    let (Some(point), Some(options)) = (fields.next(), fields.next()) else {
        return Err(Errno::INVAL);
    };
    let point = unescape_in_place(point).ok_or(Errno::INVAL)?;
    if !point.to_bytes().strip_prefix(top).is_some_and(|rest| matches!(rest, [] | [b'/', ..])) {
        return Ok(());
    }
    let has = |name: &[u8]| options.split(|byte| b", ".contains(byte)).any(|option| option == name);
    let present = FLAGS.iter().filter(|(_, name, _)| has(name));
    match mount_remount(
        point,
        present.fold(MountFlags::BIND | flags, |all, (flag, ..)| all | *flag),
        c"",
    ) {
        // Another mount hides this one, or no path of this user leads to it.
        Err(Errno::NOENT | Errno::NOTDIR | Errno::INVAL | Errno::ACCESS) if point != c"/" => Ok(()),
        result => result,
    }
}

/// Replaces escapes such as `\040` with their byte, and the space at the end with NUL.
fn unescape_in_place(field: &mut [u8]) -> Option<&CStr> {
    let (mut from, mut to) = (0, 0);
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
