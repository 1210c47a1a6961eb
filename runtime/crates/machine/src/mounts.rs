//! Builds a root directory from mounts, for machines and for the sandbox of programs. Needs no call newer than
//! Linux 5.2.

use std::ffi::CString;
use std::fs;
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, OwnedFd};
use std::os::unix::fs::{MetadataExt as _, chown, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, MountFlags, MountPropagationFlags, MoveMountFlags,
    OpenTreeFlags, UnmountFlags, fsconfig_create, fsmount, fsopen, mount, mount_change, move_mount,
    open_tree, unmount,
};

/// Directory that every computer has. The parts of a root are mounted on it, invisible to others.
pub const STAGE: &str = "/dev";

/// Returns the path of a part on the [`STAGE`].
pub fn staged(name: &str, number: usize) -> PathBuf {
    Path::new(STAGE).join(format!("{name}{number}"))
}

/// Keeps the mounts of this namespace from reaching any other.
pub fn make_private() -> io::Result<()> {
    Ok(mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?)
}

/// Returns a handle of `path` that only names it. Follows links.
pub fn open_path(path: impl AsRef<Path>) -> io::Result<OwnedFd> {
    Ok(rustix::fs::open(path.as_ref(), OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?)
}

/// Returns a path that leads to an open object, for calls that take no descriptor.
pub fn path_of(object: &impl AsFd) -> String {
    format!("/proc/self/fd/{}", object.as_fd().as_raw_fd())
}

pub fn mount_tmpfs(path: &Path, flags: MountFlags, options: &str) -> io::Result<()> {
    Ok(mount("tmpfs", path, "tmpfs", flags, Some(CString::new(options)?.as_c_str()))?)
}

/// Returns a detached mount of a kernel file system, for the namespaces of this process.
pub fn new_mount(kind: &str, more_flags: MountAttrFlags) -> io::Result<OwnedFd> {
    let context = fsopen(kind, FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_create(&context)?;
    let flags = MountAttrFlags::MOUNT_ATTR_NOSUID
        | MountAttrFlags::MOUNT_ATTR_NODEV
        | MountAttrFlags::MOUNT_ATTR_NOEXEC;
    Ok(fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, flags | more_flags)?)
}

/// Returns a detached mount of one file or directory, without the mounts beneath it.
pub fn clone_mount(object: impl AsFd) -> io::Result<OwnedFd> {
    clone_with(object, OpenTreeFlags::empty())
}

/// Like [`clone_mount`], with the mounts beneath the directory.
pub fn clone_tree(directory: impl AsFd) -> io::Result<OwnedFd> {
    clone_with(directory, OpenTreeFlags::AT_RECURSIVE)
}

fn clone_with(object: impl AsFd, more_flags: OpenTreeFlags) -> io::Result<OwnedFd> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    Ok(open_tree(object, "", flags | OpenTreeFlags::AT_EMPTY_PATH | more_flags)?)
}

/// Mounts a detached `tree` on an open object.
pub fn attach(tree: &OwnedFd, target: impl AsFd) -> io::Result<()> {
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    Ok(move_mount(tree, "", target, "", flags)?)
}

/// Mounts a detached `tree` on a new directory of the stage, and returns that directory.
pub fn attach_staged(tree: &OwnedFd, name: &str, number: usize) -> io::Result<PathBuf> {
    let path = staged(name, number);
    fs::create_dir(&path)?;
    attach(tree, open_path(&path)?).map(|()| path)
}

/// Mounts an overlay over `trees` on the stage, and returns its path. The first tree lies on top. `options` is
/// empty, or starts with a comma.
pub fn overlay(
    number: usize,
    trees: &[OwnedFd],
    flags: MountFlags,
    options: &str,
) -> io::Result<PathBuf> {
    let mut lower = Vec::new();
    for (index, tree) in trees.iter().enumerate() {
        lower.push(attach_staged(tree, &format!("lower{number}-"), index)?.display().to_string());
    }
    let [upper, work, merged] = ["upper", "work", "merged"].map(|name| staged(name, number));
    [&upper, &work, &merged].into_iter().try_for_each(fs::create_dir)?;
    // The root of an overlay has the attributes of its upper layer.
    copy_attributes(&trees[0], &upper)?;
    let lower = lower.join(":");
    let upper = upper.display();
    let work = work.display();
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work}{options}");
    mount("overlay", &merged, "overlay", flags, Some(CString::new(options)?.as_c_str()))?;
    Ok(merged)
}

/// Gives the object at `path` the owner, group and mode of `model`.
pub fn copy_attributes(model: &OwnedFd, path: &Path) -> io::Result<()> {
    let model = fs::metadata(path_of(&model))?;
    chown(path, Some(model.uid()), Some(model.gid()))?;
    fs::set_permissions(path, model.permissions())
}

/// Creates what a `/dev` has besides its devices: `shm`, and the links to the standard streams.
pub fn complete_devices(directory: &Path, owner: u32) -> io::Result<()> {
    fs::create_dir(directory.join("shm"))?;
    rustix::fs::chmod(directory.join("shm"), Mode::from_raw_mode(0o1777))?;
    let links =
        [("fd", "/proc/self/fd"), ("stdin", "fd/0"), ("stdout", "fd/1"), ("stderr", "fd/2")];
    for (name, target) in links {
        symlink(target, directory.join(name))?;
    }
    let give_away =
        |entry: io::Result<fs::DirEntry>| lchown(entry?.path(), Some(owner), Some(owner));
    fs::read_dir(directory)?.try_for_each(give_away)
}

/// Makes an attached mount the root of this process, and unmounts everything else.
pub fn enter_root(root: impl AsFd) -> io::Result<()> {
    rustix::process::fchdir(root)?;
    rustix::process::pivot_root(".", ".")?;
    // The old root is now mounted over the new one.
    unmount(".", UnmountFlags::DETACH)?;
    Ok(rustix::process::chdir("/")?)
}
