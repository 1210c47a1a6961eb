//! Private copy of the node: an overlay over each of its mounts.
//!
//! Another user can put a link on any path in their directories. So every mount is made from an open descriptor
//! onto another, and no link is followed that the file functions would not follow.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use nix::sched::CloneFlags;
use runtime_machine::mount_table::{self, with_aliases};
use runtime_machine::mounts::{
    self, STAGE, attach, attach_staged, clone_mount, clone_tree, new_mount, open_path, path_of,
    staged,
};
use rustix::fs::{FileType, Mode, OFlags, ResolveFlags, fstat, openat, openat2};
use rustix::io::Errno;
use rustix::mount::{MountAttrFlags, MountFlags, mount_remount};

use super::super::spec::HelperError;
use super::super::view::PrivateCopy;
use super::visible::Selection;
use super::watch::FileWatch;
use super::{Confining as _, planned, visible};
use crate::error::HostCallError;
use crate::tree::resolve::{self, PathTarget};
use crate::tree::root::Root;

const DEVICES: [&str; 5] = ["null", "zero", "full", "random", "urandom"];

/// Limits the space for everything that the program and the planned changes write.
const STAGE_OPTIONS: &str = "size=256m,mode=755";

/// Directories that a program can write even if the rest of its copy is read-only.
pub(super) const TEMPORARY_DIRECTORIES: [&str; 2] = ["/tmp", "/var/tmp"];

/// File systems of the kernel. They get no overlay, and a program with [`PrivateCopy::visible`] sees none.
pub(super) const KERNEL_TYPES: [&str; 20] = [
    "autofs",
    "binfmt_misc",
    "bpf",
    "cgroup",
    "cgroup2",
    "configfs",
    "debugfs",
    "devpts",
    "devtmpfs",
    "efivarfs",
    "fusectl",
    "hugetlbfs",
    "mqueue",
    "nsfs",
    "proc",
    "pstore",
    "securityfs",
    "selinuxfs",
    "sysfs",
    "tracefs",
];

/// Other file systems that cannot be under an overlay, and contain no sockets.
const SOCKETLESS_TYPES: [&str; 5] = ["exfat", "iso9660", "msdos", "ntfs3", "vfat"];

/// Parameters that a new IPC namespace does not inherit. Guards ask for them.
const IPC_PARAMETERS: [&str; 7] =
    ["msgmax", "msgmnb", "msgmni", "sem", "shmall", "shmmax", "shmmni"];

/// Maximum size of `/etc/hosts`, in bytes.
const MAX_HOSTS_BYTES: u64 = 16 << 20;

const HARMLESS: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);
const READ_ONLY: MountFlags = HARMLESS.union(MountFlags::RDONLY);

pub(super) const PATH_ONLY: OFlags = OFlags::PATH.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// How the copy shows an object of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layer {
    /// Under an overlay with these flags.
    Overlay(MountFlags),
    /// The object itself, with these flags.
    Direct(MountFlags),
}

/// The mounts of a copy that need further care.
pub(super) struct CopyMounts {
    /// Those that may contain sockets, and that could get no overlay.
    pub(super) without_overlay: Vec<PathBuf>,
    /// Ids of those that show [`PrivateCopy::public`].
    pub(super) public: Vec<u64>,
}

/// Moves this process into a private copy of the node at `root`, whose `/etc/hosts` starts with `hosts`.
pub(super) fn enter(
    root: &Path,
    view: &PrivateCopy,
    hosts: &str,
    watch: Option<&FileWatch>,
) -> Result<CopyMounts, HelperError> {
    unshare().confining("creating namespaces")?;
    // The modes of the directories that only the copy has must not depend on the caller.
    rustix::process::umask(Mode::from_raw_mode(0o022));

    let table = mount_list().confining("listing the mounts")?;
    // A policy may let a program run without a sandbox if the node cannot make one. Other users must not cause that,
    // so only these errors say so.
    let Assembled { overlays, without_overlay } =
        assemble(root, view, &table).map_err(|error| match error.kind() {
            ErrorKind::PermissionDenied | ErrorKind::Unsupported | ErrorKind::InvalidInput => {
                HelperError::confine("copying the node's mounts", error)
            }
            _ => HelperError::other("copying the node's mounts", error),
        })?;

    let copy = Root::open(&staged("root", 0)).confining("opening the copy")?;
    // A planned object may take the place of a link on the way to a hidden one.
    let hidden = all_paths(&copy, &view.hidden, root, &table)?;
    let written = planned::make(&copy, &view.objects).confining("showing the planned files")?;

    for path in all_paths(&copy, &view.watched, root, &table)? {
        if let (Some(watch), Ok(file)) = (watch, open_in(&copy, path.as_os_str().as_bytes())) {
            watch.add(&file).map_err(|errno| HelperError::other("watching a secret", errno))?;
        }
    }

    for path in hidden.iter().filter(|path| !written.contains(path.as_path())) {
        hide(&copy, path)
            .map_err(|error| HelperError::other(format!("hiding `{}`", path.display()), error))?;
    }

    if !hosts.is_empty() {
        prepend_hosts(&copy, hosts)
            .map_err(|error| HelperError::other("writing `/etc/hosts`", error))?;
    }

    if view.is_read_only {
        let protected = overlays.iter().try_for_each(make_read_only);
        protected.map_err(|error| HelperError::other("making the copy read-only", error))?;
    }

    let selection = match &view.visible {
        Some(patterns) => visible::select(&copy, &view.public, patterns, view.writable.is_some()),
        None => {
            copy.fd().try_clone_to_owned().map(|root| Selection { root, public_mounts: Vec::new() })
        }
    };
    let Selection { root: top, public_mounts } =
        selection.map_err(|error| HelperError::other("selecting the granted paths", error))?;

    let entered = add_dev_and_proc(&top, view).and_then(|()| mounts::enter_root(top));
    entered.map_err(|error| match error.kind() {
        ErrorKind::StorageFull => HelperError::other("entering the copy", error),
        _ => HelperError::confine("entering the copy", error),
    })?;
    Ok(CopyMounts { without_overlay, public: public_mounts })
}

#[expect(clippy::disallowed_methods, reason = "reads the kernel's list of mounts")]
pub(super) fn mount_list() -> io::Result<Vec<u8>> {
    std::fs::read("/proc/self/mountinfo")
}

#[expect(clippy::disallowed_methods, reason = "reads parameters of the kernel")]
fn unshare() -> io::Result<()> {
    let values = IPC_PARAMETERS.map(|name| std::fs::read(format!("/proc/sys/kernel/{name}")));
    nix::sched::unshare(
        CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWIPC,
    )?;
    for (name, value) in IPC_PARAMETERS.iter().zip(values) {
        set_parameter(&format!("kernel/{name}"), &value.unwrap_or_default());
    }
    mounts::make_private()
}

/// Sets a parameter of this thread's namespaces, if the kernel allows that.
pub(super) fn set_parameter(name: &str, value: &[u8]) {
    let open =
        |proc| openat(proc, format!("sys/{name}"), OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty());
    // The `/proc/sys` of a container is often read-only.
    let file = open_path("/proc").and_then(|proc| Ok(open(proc)?));
    let file = file.or_else(|_| io::Result::Ok(open(new_mount("proc", MountAttrFlags::empty())?)?));
    let _ = file.and_then(|file| File::from(file).write_all(value));
}

/// Opens the object at `path` without following a link.
pub(super) fn open_in(root: &Root, path: &[u8]) -> Result<OwnedFd, Errno> {
    let flags = PATH_ONLY - OFlags::NOFOLLOW;
    openat2(
        root.fd(),
        path,
        flags,
        Mode::empty(),
        ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS,
    )
}

/// Opens an entry of `directory`, or the link with this name.
pub(super) fn open_child(directory: impl AsFd, name: &[u8]) -> Result<OwnedFd, Errno> {
    openat(directory, name, PATH_ONLY, Mode::empty())
}

/// Returns true if the error says that root finds nothing at a path. Root may not look into the FUSE mount of a user.
fn is_absent(errno: Errno) -> bool {
    matches!(errno, Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::ACCESS | Errno::NOTCONN)
}

/// Returns the paths of the node at `root` that get a mount in the copy, parents first. `table` is the node's list of
/// mounts.
fn layers(root: &Path, view: &PrivateCopy, table: &[u8]) -> Vec<(PathBuf, Layer)> {
    let overlay = Layer::Overlay(if view.writable.is_some() { READ_ONLY } else { HARMLESS });
    let mut layers = vec![(PathBuf::from("/"), overlay)];

    for mount in mount_table::topmost(table) {
        let Ok(path) = mount.point.strip_prefix(root) else { continue };
        let is_kernel = KERNEL_TYPES.contains(&mount.kind.as_str());
        let is_own =
            path.as_os_str().is_empty() || path.starts_with("proc") || path.starts_with("dev");
        if !(is_own || (is_kernel && view.visible.is_some())) {
            let is_direct = is_kernel || SOCKETLESS_TYPES.contains(&mount.kind.as_str());
            layers.push((
                Path::new("/").join(path),
                if is_direct { Layer::Direct(READ_ONLY) } else { overlay },
            ));
        }
    }

    if let Some(writable) = &view.writable {
        layers.extend(TEMPORARY_DIRECTORIES.map(|path| (path.into(), Layer::Overlay(HARMLESS))));
        layers.extend(writable.iter().map(|path| (path.clone(), Layer::Direct(HARMLESS))));
    }
    layers.extend(view.sockets.iter().map(|path| (path.clone(), Layer::Direct(READ_ONLY))));

    // A mount inside a written directory thus lies on top of it, and is read-only like any other.
    layers.sort_by_key(|(path, _)| path.components().count());
    layers
}

/// The mounts of a copy that are meant to be under an overlay.
struct Assembled {
    overlays: Vec<OwnedFd>,
    without_overlay: Vec<PathBuf>,
}

/// Mounts the stage, with the copy as `root0` and its devices as `devices0`.
fn assemble(root: &Path, view: &PrivateCopy, table: &[u8]) -> io::Result<Assembled> {
    // The stage hides the node's `/dev`, so everything is cloned before.
    let devices = DEVICES.map(|name| clone_mount(open_path(Path::new("/dev").join(name))?));
    let node = Root::open(root).map_err(io::Error::other)?;

    let mut trees = Vec::new();
    for (path, layer) in layers(root, view, table) {
        match open_in(&node, path.as_os_str().as_bytes()).and_then(|file| Ok((fstat(&file)?, file)))
        {
            Err(errno) if is_absent(errno) && layer != Layer::Direct(HARMLESS) => {}
            opened => {
                let (stat, object) = opened?;
                trees.push((
                    path,
                    layer,
                    FileType::from_raw_mode(stat.st_mode),
                    clone_mount(object)?,
                ));
            }
        }
    }

    mounts::mount_tmpfs(Path::new(STAGE), HARMLESS, STAGE_OPTIONS)?;
    stage_devices(devices)?;

    let mut copy = None;
    let mut overlays = Vec::new();
    let mut without_overlay = Vec::new();
    for (number, (path, layer, kind, tree)) in trees.into_iter().enumerate() {
        let is_written = layer == Layer::Direct(HARMLESS);
        let (tree, flags) = match (layer, kind) {
            (Layer::Direct(flags), _) => (tree, flags),
            (_, FileType::Socket | FileType::Fifo) => continue,
            (Layer::Overlay(flags), FileType::Directory) => {
                match mounts::overlay(number, std::slice::from_ref(&tree), flags, "") {
                    Ok(merged) => (clone_mount(open_path(merged)?)?, flags),
                    Err(_) => {
                        without_overlay.push(path.clone());
                        (clone_mount(tree)?, READ_ONLY)
                    }
                }
            }
            _ => (tree, READ_ONLY),
        };

        match copy.as_ref().map(|copy| open_in(copy, path.as_os_str().as_bytes())) {
            None => {
                copy =
                    Some(Root::open(&attach_staged(&tree, "root", 0)?).map_err(io::Error::other)?)
            }
            // The mount above it is left out.
            Some(Err(errno)) if is_absent(errno) => continue,
            Some(target) => match attach(&tree, target?) {
                // Somebody has removed the mount point meanwhile, as an engine does for each container.
                Err(error) if error.kind() == ErrorKind::NotFound && !is_written => continue,
                attached => attached?,
            },
        }
        add_flags(&tree, flags)?;
        if view.is_read_only && matches!(layer, Layer::Overlay(_)) {
            overlays.push(tree);
        }
    }

    Ok(Assembled { overlays, without_overlay })
}

/// Adds flags to an attached mount.
fn add_flags(mount: &OwnedFd, flags: MountFlags) -> io::Result<()> {
    // `statvfs` has the same bits. A remount drops those that it does not repeat.
    let present = MountFlags::from_bits_retain(rustix::fs::fstatvfs(mount)?.f_flag.bits() as u32);
    if !present.contains(flags) {
        let kept = present & (READ_ONLY | MountFlags::NOEXEC);
        mount_remount(path_of(mount), MountFlags::BIND | kept | flags, c"")?;
    }
    Ok(())
}

pub(super) fn make_read_only(mount: &OwnedFd) -> io::Result<()> {
    add_flags(mount, MountFlags::RDONLY)
}

/// Mounts `object` read-only on `target`. A device still works there, but keeps its owner and mode.
fn bind(object: impl AsFd, target: impl AsFd) -> io::Result<()> {
    let mount = clone_mount(object)?;
    attach(&mount, target).and_then(|()| make_read_only(&mount))
}

fn create_file(path: &Path) -> io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::from_raw_mode(0o644))?.into())
}

fn stage_devices(devices: [io::Result<OwnedFd>; DEVICES.len()]) -> io::Result<()> {
    let directory = staged("devices", 0);
    rustix::fs::mkdir(staged("empty", 0), Mode::RWXU)?;
    rustix::fs::mkdir(&directory, Mode::from_raw_mode(0o755))?;
    mounts::complete_devices(&directory, 0)?;
    for (name, device) in DEVICES.into_iter().zip(devices) {
        let device = device?;
        attach(&device, create_file(&directory.join(name))?)?;
        make_read_only(&device)?;
    }
    Ok(())
}

/// Returns the paths without links of those objects that exist, under all mounts that show them.
fn all_paths(
    copy: &Root,
    paths: &[impl AsRef<OsStr>],
    root: &Path,
    table: &[u8],
) -> Result<BTreeSet<PathBuf>, HelperError> {
    let mut real = Vec::new();
    for path in paths {
        match resolve::open(copy, path.as_ref().as_bytes(), OFlags::PATH) {
            Ok(PathTarget::Opened { path, .. }) => real.push(OsString::from_vec(path).into()),
            // The link of another user does not decide what is hidden.
            Ok(_) | Err(HostCallError::UnsafePath(_) | HostCallError::PermissionDenied(_)) => {}
            // The fallback for a node that cannot confine programs must not depend on other users.
            Err(error) => return Err(HelperError::other("finding the hidden files", error)),
        }
    }
    Ok(with_aliases(&real, root, table))
}

/// Mounts an empty directory or file over a path of the copy. Ignores a missing one.
fn hide(copy: &Root, path: &Path) -> io::Result<()> {
    match open_in(copy, path.as_os_str().as_bytes()) {
        Err(errno) if is_absent(errno) => Ok(()),
        opened => cover(opened?),
    }
}

fn cover(object: OwnedFd) -> io::Result<()> {
    let is_directory = FileType::from_raw_mode(fstat(&object)?.st_mode).is_dir();
    let empty = if is_directory { staged("empty", 0) } else { staged("devices", 0).join("null") };
    bind(open_path(empty)?, object)
}

fn prepend_hosts(copy: &Root, lines: &str) -> io::Result<()> {
    let Ok(PathTarget::Opened { fd, .. }) = resolve::open(copy, b"/etc/hosts", OFlags::PATH) else {
        return Err(ErrorKind::NotFound.into());
    };
    let old = copy.read_file(b"/etc/hosts", MAX_HOSTS_BYTES).ok().flatten().unwrap_or_default();
    let mut new = create_file(&staged("hosts", 0))?;
    new.write_all(&[lines.as_bytes(), &old].concat())?;
    bind(new, fd)
}

/// Mounts a separate `/dev` and `/proc` for the program, if the root has these directories.
fn add_dev_and_proc(top: &OwnedFd, view: &PrivateCopy) -> io::Result<()> {
    let directory = |name| openat(top, name, PATH_ONLY | OFlags::DIRECTORY, Mode::empty());
    if let Ok(target) = directory("dev") {
        attach(&clone_tree(open_path(staged("devices", 0))?)?, target)?;
    }
    if let Ok(target) = directory("proc") {
        let proc = new_mount("proc", MountAttrFlags::MOUNT_ATTR_RDONLY)?;
        attach(&proc, target)?;
        if view.visible.is_some() {
            hide_private_entries(&proc)?;
        }
    }
    Ok(())
}

/// Hides the files of `proc` that only root may read, and the directories of the kernel. They have such files too, and
/// its parameters need a grant of their own.
fn hide_private_entries(proc: &OwnedFd) -> io::Result<()> {
    for name in resolve::entries(proc, "*") {
        let Ok(entry) = open_child(proc, &name) else { continue };
        let mode = fstat(&entry)?.st_mode;
        let is_process = name.iter().all(u8::is_ascii_digit);
        let is_of_kernel = FileType::from_raw_mode(mode).is_dir() && !is_process;
        if is_of_kernel || name == b"keys" || mode & 0o004 == 0 {
            cover(entry)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_are_listed_parents_first() {
        let table = b"1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
            2 1 0:5 / /srv/data\\040x rw shared:1 - xfs /dev/sdb rw\n\
            3 1 0:6 / /srv rw - nfs4 server:/ rw\n\
            4 1 0:7 / /proc rw - proc proc rw\n\
            5 1 0:8 / /dev/pts rw - devpts devpts rw\n\
            6 1 0:9 / /sys rw - sysfs sysfs rw\n";
        let listed = |root: &str, view: &PrivateCopy| {
            let layers = layers(Path::new(root), view, table).into_iter();
            let name = |(path, layer): (PathBuf, Layer)| match layer {
                Layer::Overlay(HARMLESS) => format!("{}", path.display()),
                Layer::Overlay(_) => format!("{} ro", path.display()),
                Layer::Direct(HARMLESS) => format!("{} written", path.display()),
                Layer::Direct(_) => format!("{} direct", path.display()),
            };
            layers.map(name).collect::<Vec<_>>().join(", ")
        };
        assert_eq!(listed("/", &PrivateCopy::default()), "/, /srv, /sys direct, /srv/data x");
        assert_eq!(listed("/srv", &PrivateCopy::default()), "/, /data x");
        let writable = Some(vec!["/srv".into()]);
        let visible = Some(Vec::new());
        assert_eq!(
            listed("/", &PrivateCopy { writable, visible, ..PrivateCopy::default() }),
            "/ ro, /srv ro, /tmp, /srv written, /srv/data x ro, /var/tmp"
        );
    }
}
