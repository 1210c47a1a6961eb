//! Private copy of the node: an overlay over each of its mounts.

use std::ffi::CString;
use std::fs::File;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::sched::CloneFlags;
use runtime_machine::mount_table::{self, with_aliases};
use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, ResolveFlags, chmodat, chownat, fstat, openat2,
};
use rustix::io::Errno;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, MountFlags, MountPropagationFlags, MoveMountFlags,
    OpenTreeFlags, UnmountFlags, fsconfig_create, fsmount, fsopen, mount, mount_change, move_mount,
    open_tree, unmount,
};

use super::super::spec::HelperError;
use super::super::view::{Network, PrivateCopy};
use super::{FileWatch, OpenWatch, Relay, connections, planned};
use crate::processes::native::mount_flags;

const DEVICES: [&str; 5] = ["null", "zero", "full", "random", "urandom"];

/// Directory that every node has. The copy is built on it, invisible to the node.
const STAGING_DIRECTORY: &str = "/proc";

/// Mount options that limit the space for everything that the program and the planned changes
/// write.
const STAGING_MOUNT_OPTIONS: &std::ffi::CStr = c"size=256m,mode=755";

/// File systems that contain no sockets, and either cannot be under an overlay or need none.
const READ_ONLY_TYPES: [&str; 25] = [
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
    "exfat",
    "fusectl",
    "hugetlbfs",
    "iso9660",
    "mqueue",
    "msdos",
    "nsfs",
    "ntfs3",
    "proc",
    "pstore",
    "securityfs",
    "selinuxfs",
    "sysfs",
    "tracefs",
    "vfat",
];

/// Private copy that this process is in.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Enclosure {
    /// True if no socket of the node is within reach, except those that the view names.
    hides_sockets: bool,
}

impl Enclosure {
    /// Returns true if the program can connect only to the sockets that the view names.
    pub(super) fn isolates_sockets(self, view: &PrivateCopy) -> bool {
        self.hides_sockets && view.network == Network::Own
    }

    /// Returns the connections that a program in this copy may make.
    pub(in super::super) fn open_sockets(
        self,
        view: &PrivateCopy,
        relay: Option<Arc<Relay>>,
    ) -> connections::OpenSockets {
        connections::OpenSockets {
            named: view.sockets.clone(),
            relay,
            reaches_nobody: self.isolates_sockets(view),
        }
    }
}

/// Moves this process into a private copy of the node. It must be the first process of a process
/// namespace.
#[allow(clippy::disallowed_methods, reason = "reads the kernel's list of mounts")]
pub(in super::super) fn enclose(
    root: Option<&Path>,
    view: &PrivateCopy,
    watch: Option<&FileWatch>,
    opens: Option<&OpenWatch<'_>>,
) -> Result<Enclosure, HelperError> {
    let network = match view.network {
        Network::Node => CloneFlags::empty(),
        Network::Own => CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWIPC,
    };
    nix::sched::unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS | network)
        .map_err(|errno| HelperError::confine("creating namespaces", errno))?;
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
        .map_err(|errno| HelperError::confine("making the mounts private", errno))?;
    if view.network == Network::Own {
        connections::open_loopback()
            .map_err(|errno| HelperError::confine("starting the loopback interface", errno))?;
    }
    let root = root.unwrap_or(Path::new("/"));
    let devices = DEVICES.map(|name| (name, clone_mount(Path::new("/dev").join(name).as_path())));
    let sockets = view
        .sockets
        .iter()
        .filter_map(|path| Some((path, clone_path(root, path, OpenTreeFlags::empty()).ok()?)))
        .collect::<Vec<_>>();
    let writable = view.writable.iter().flatten().map(|path| {
        let failed = |errno| HelperError::confine(format!("opening `{}`", path.display()), errno);
        Ok((path, clone_tree(root, path).map_err(failed)?))
    });
    let writable = writable.collect::<Result<Vec<_>, HelperError>>()?;
    let mountinfo = std::fs::read("/proc/self/mountinfo")
        .map_err(|error| HelperError::confine("listing the mounts", error))?;
    let [hidden, watched] =
        [&view.hidden, &view.watched].map(|paths| with_aliases(paths, root, &mountinfo));
    // In a user namespace, the kernel mounts `/proc` only while another one is visible.
    let proc = new_proc().map_err(|errno| HelperError::confine("creating `/proc`", errno))?;
    let hides_sockets = build(root, &mountinfo)
        .map_err(|errno| HelperError::confine("copying the node's mounts", errno))?;
    enter()
        .map_err(|errno| HelperError::confine("entering the copy of the node's mounts", errno))?;
    if view.writable.is_some() {
        allow_writes_only_to(&writable, &proc)
            .map_err(|errno| HelperError::confine("making the copy read-only", errno))?;
    }
    mount_dev_and_proc(&proc, devices)
        .map_err(|errno| HelperError::confine("mounting `/dev` and `/proc`", errno))?;
    planned::make(view)
        .map_err(|error| HelperError::confine("showing the planned files", error))?;
    // A directory of sockets has files too, so it comes before the watches and the hiding.
    for (path, socket) in &sockets {
        attach_read_only(socket, path).map_err(|errno| {
            HelperError::confine(format!("mounting the socket `{}`", path.display()), errno)
        })?;
    }
    for (watch, path) in
        watch.into_iter().flat_map(|watch| watched.iter().map(move |path| (watch, path)))
    {
        watch
            .add(path)
            .map_err(|errno| HelperError::other(format!("watching `{}`", path.display()), errno))?;
    }
    if let Some(opens) = opens {
        for NodeMount { path, .. } in
            mounts(&mountinfo, root).into_iter().filter(|mounted| !mounted.is_read_only_type)
        {
            opens.add_mount(&Path::new("/").join(path));
        }
        writable.iter().chain(&sockets).for_each(|(path, _)| opens.add_mount(path));
    }
    for path in &hidden {
        hide(path)
            .map_err(|errno| HelperError::confine(format!("hiding `{}`", path.display()), errno))?;
    }
    Ok(Enclosure { hides_sockets })
}

/// Returns a detached copy of the mounts at and beneath a directory.
fn clone_tree(root: &Path, path: &Path) -> Result<OwnedFd, Errno> {
    clone_path(root, path, OpenTreeFlags::AT_RECURSIVE)
}

/// Returns a detached mount of the object at `path`. Follows no link: somebody may have put one there
/// since the host has checked the path.
fn clone_path(root: &Path, path: &Path, more_flags: OpenTreeFlags) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let root = rustix::fs::open(root, flags, Mode::empty())?;
    let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS;
    let object = openat2(root, path, flags, Mode::empty(), resolve)?;
    let clone = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    open_tree(object, "", clone | OpenTreeFlags::AT_EMPTY_PATH | more_flags)
}

/// Makes the entered copy read-only, except for its temporary directories, and mounts the node's own
/// `writable` directories in it. A write elsewhere so fails, and is not lost silently.
fn allow_writes_only_to(writable: &[(&PathBuf, OwnedFd)], proc: &OwnedFd) -> Result<(), Errno> {
    let root = Path::new("/");
    let temporary = ["/tmp", "/var/tmp"].map(|path| (path, clone_tree(root, Path::new(path))));
    let mountinfo = (proc.as_fd(), c"self/mountinfo");
    if !mount_flags::set_on_tree(CWD, c"/", READ_ONLY)? {
        mount_flags::remount_tree(mountinfo, b"/", READ_ONLY)?;
    }
    for (path, tree) in temporary {
        if let Ok(tree) = tree {
            move_mount(tree, "", CWD, path, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
        }
    }
    for (path, tree) in writable {
        let flags = MountFlags::NOSUID | MountFlags::NODEV;
        if !attach(tree, path, flags)? {
            mount_flags::remount_tree(mountinfo, path.as_os_str().as_encoded_bytes(), flags)?;
        }
    }
    Ok(())
}

/// Puts `lines` at the start of `/etc/hosts` in the entered copy.
#[allow(clippy::disallowed_methods, reason = "files that only this process sees")]
pub(super) fn prepend_hosts(lines: &str) -> std::io::Result<()> {
    let (hosts, new) = ("/etc/hosts", Path::new("/dev/hosts"));
    std::fs::write(new, [lines.as_bytes(), &std::fs::read(hosts)?].concat())?;
    chmodat(CWD, new, Mode::from_raw_mode(0o644), AtFlags::empty())?;
    Ok(attach_read_only(&clone_mount(new)?, Path::new(hosts))?)
}

/// Mounts an empty directory or file over a path of the copy. Ignores a missing one.
fn hide(path: &Path) -> Result<(), Errno> {
    let kind = match rustix::fs::stat(path) {
        Ok(stat) => FileType::from_raw_mode(stat.st_mode),
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => return Ok(()),
        Err(errno) => return Err(errno),
    };
    if kind == FileType::Directory {
        let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::RDONLY;
        return mount("tmpfs", path, "tmpfs", flags, Some(c"size=4k,mode=700"));
    }
    let null = clone_mount(Path::new("/dev/null"))?;
    attach(&null, path, READ_ONLY_DEVICE).map(drop)
}

fn clone_mount(path: &Path) -> Result<OwnedFd, Errno> {
    open_tree(CWD, path, OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC)
}

/// Mount of the node.
#[derive(Debug, PartialEq, Eq)]
struct NodeMount {
    /// Path relative to the root of the node. Empty for the root itself.
    path: PathBuf,
    is_read_only_type: bool,
}

/// Returns the mounts beneath `root`, parents first. `text` is the content of
/// `/proc/self/mountinfo`. Skips `/proc` and `/dev`, because the copy has its own.
fn mounts(text: &[u8], root: &Path) -> Vec<NodeMount> {
    let mut found = vec![NodeMount { path: PathBuf::new(), is_read_only_type: false }];
    for mount in mount_table::topmost(text) {
        let Ok(path) = mount.point.strip_prefix(root) else { continue };
        if !(path.as_os_str().is_empty() || path.starts_with("proc") || path.starts_with("dev")) {
            let is_read_only_type = READ_ONLY_TYPES.contains(&mount.kind.as_str());
            found.push(NodeMount { path: path.to_owned(), is_read_only_type });
        }
    }
    found
}

/// Builds the copy at [`STAGING_DIRECTORY`]`/root`. Returns true if every mount that may contain sockets is
/// under an overlay.
#[allow(clippy::disallowed_methods, reason = "creates directories that only this process sees")]
fn build(root: &Path, mountinfo: &[u8]) -> Result<bool, Errno> {
    // Clone all mounts before the stage hides some of them.
    let mounted = mounts(mountinfo, root)
        .into_iter()
        .map(|mounted| (clone_mount(&root.join(&mounted.path)), mounted));
    let mounted = mounted.collect::<Vec<_>>();
    mount(
        "tmpfs",
        STAGING_DIRECTORY,
        "tmpfs",
        MountFlags::NOSUID | MountFlags::NODEV,
        Some(STAGING_MOUNT_OPTIONS),
    )?;
    std::fs::create_dir(format!("{STAGING_DIRECTORY}/root")).map_err(|_| Errno::IO)?;
    let mut hides_sockets = true;
    for (index, (tree, NodeMount { path, is_read_only_type })) in mounted.into_iter().enumerate() {
        let tree = match tree {
            Ok(tree) => tree,
            // Another mount hides this one.
            Err(Errno::NOENT | Errno::NOTDIR) if index > 0 => continue,
            Err(errno) => return Err(errno),
        };
        let target = Path::new(STAGING_DIRECTORY).join("root").join(path);
        let kind = FileType::from_raw_mode(fstat(&tree)?.st_mode);
        match kind {
            FileType::Directory if !is_read_only_type => match overlay(index, &tree, &target) {
                Ok(()) => {}
                Err(_) => {
                    hides_sockets = false;
                    attach_read_only(&clone_mount(&layer("lower", index))?, &target)?;
                }
            },
            FileType::Socket | FileType::Fifo => {}
            _ => attach_read_only(&tree, &target)?,
        }
    }
    Ok(hides_sockets)
}

fn layer(name: &str, index: usize) -> PathBuf {
    PathBuf::from(format!("{STAGING_DIRECTORY}/{name}{index}"))
}

/// Mounts an overlay over `tree` at `target`. The tree stays attached as the lower layer.
#[allow(clippy::disallowed_methods, reason = "creates directories that only this process sees")]
fn overlay(index: usize, tree: &OwnedFd, target: &Path) -> Result<(), Errno> {
    let [lower, upper, work] = ["lower", "upper", "work"].map(|name| layer(name, index));
    for directory in [&lower, &upper, &work] {
        std::fs::create_dir(directory).map_err(|_| Errno::IO)?;
    }
    move_mount(tree, "", CWD, &lower, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
    // The root of an overlay has the attributes of its upper layer.
    let top = fstat(tree)?;
    chownat(
        CWD,
        &upper,
        Some(rustix::fs::Uid::from_raw(top.st_uid)),
        Some(rustix::fs::Gid::from_raw(top.st_gid)),
        AtFlags::empty(),
    )?;
    chmodat(CWD, &upper, Mode::from_raw_mode(top.st_mode & 0o7777), AtFlags::empty())?;
    let options = format!(
        "lowerdir={},upperdir={},workdir={}",
        lower.display(),
        upper.display(),
        work.display()
    );
    let options = CString::new(options).map_err(|_| Errno::INVAL)?;
    mount(
        "overlay",
        target,
        "overlay",
        MountFlags::NOSUID | MountFlags::NODEV,
        Some(options.as_c_str()),
    )
}

const READ_ONLY_DEVICE: MountFlags = MountFlags::RDONLY.union(MountFlags::NOSUID);
const READ_ONLY: MountFlags = READ_ONLY_DEVICE.union(MountFlags::NODEV);

/// Attaches a single mount.
fn attach_read_only(mount: &OwnedFd, target: &Path) -> Result<(), Errno> {
    attach(mount, target, READ_ONLY).map(drop)
}

/// Attaches a tree of mounts with these flags. Returns false if only its top has got them.
fn attach(tree: &OwnedFd, target: &Path, flags: MountFlags) -> Result<bool, Errno> {
    let is_set = mount_flags::set_on_tree(tree.as_fd(), c"", flags)?;
    move_mount(tree, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
    if !is_set {
        mount_flags::remount(target, flags)?;
    }
    Ok(is_set)
}

/// Makes the copy the root of this process, and unmounts the old root.
fn enter() -> Result<(), Errno> {
    rustix::process::chdir(format!("{STAGING_DIRECTORY}/root"))?;
    rustix::process::pivot_root(".", ".")?;
    // The old root is now mounted over the new one.
    unmount(".", UnmountFlags::DETACH)?;
    rustix::process::chdir("/")
}

/// Returns a detached, read-only `/proc` for the process namespace of this process.
fn new_proc() -> Result<OwnedFd, Errno> {
    let proc = fsopen("proc", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_create(&proc)?;
    let flags = MountAttrFlags::MOUNT_ATTR_RDONLY
        | MountAttrFlags::MOUNT_ATTR_NOSUID
        | MountAttrFlags::MOUNT_ATTR_NODEV;
    fsmount(&proc, FsMountFlags::FSMOUNT_CLOEXEC, flags | MountAttrFlags::MOUNT_ATTR_NOEXEC)
}

/// Mounts a separate `/dev` and `/proc` for the program, if the root has these directories.
fn mount_dev_and_proc(
    proc: &OwnedFd,
    devices: [(&str, Result<OwnedFd, Errno>); DEVICES.len()],
) -> Result<(), Errno> {
    match move_mount(proc, "", CWD, "/proc", MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH) {
        Ok(()) | Err(Errno::NOENT) => {}
        Err(errno) => return Err(errno),
    }
    match mount(
        "tmpfs",
        "/dev",
        "tmpfs",
        MountFlags::NOSUID | MountFlags::NOEXEC,
        Some(c"size=16m,mode=755"),
    ) {
        Ok(()) => {}
        Err(Errno::NOENT | Errno::NOTDIR) => return Ok(()),
        Err(errno) => return Err(errno),
    }
    for (name, device) in devices {
        let path = format!("/dev/{name}");
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        drop(File::from(rustix::fs::open(path.as_str(), flags, Mode::from_raw_mode(0o666))?));
        // A device on a read-only mount works, but keeps its owner and mode.
        attach(&device?, Path::new(&path), READ_ONLY_DEVICE)?;
    }
    rustix::fs::mkdir("/dev/shm", Mode::empty())?;
    chmodat(CWD, "/dev/shm", Mode::from_raw_mode(0o1777), AtFlags::empty())?;
    let links = [
        ("/proc/self/fd", "/dev/fd"),
        ("fd/0", "/dev/stdin"),
        ("fd/1", "/dev/stdout"),
        ("fd/2", "/dev/stderr"),
    ];
    links.iter().try_for_each(|(target, path)| rustix::fs::symlink(*target, *path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_listed_parents_first() {
        let text = b"1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
            2 1 0:5 / /srv/data\\040x rw shared:1 - xfs /dev/sdb rw\n\
            3 1 0:6 / /srv rw - nfs4 server:/ rw\n\
            4 1 0:7 / /proc rw - proc proc rw\n\
            5 1 0:8 / /dev/pts rw - devpts devpts rw\n\
            6 1 0:9 / /sys rw - sysfs sysfs rw\n\
            7 1 0:9 / /srv rw - nfs4 server:/ rw\n";
        let found = mounts(text, Path::new("/"));
        let listed: Vec<_> = found
            .iter()
            .map(|mounted| (mounted.path.to_str().unwrap(), mounted.is_read_only_type))
            .collect();
        assert_eq!(listed, [("", false), ("sys", true), ("srv", false), ("srv/data x", false)]);
        let found = mounts(text, Path::new("/srv"));
        assert_eq!(
            found.iter().map(|mounted| mounted.path.to_str().unwrap()).collect::<Vec<_>>(),
            ["", "data x"]
        );
    }
}
