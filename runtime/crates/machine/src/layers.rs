//! Mounts the parts of a machine side by side, with the rights of this computer's root.
//!
//! Process 1 puts clones of them together. It can then clone them again, as confined programs need, but
//! not change their flags.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode, makedev, mknodat};
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};

use crate::error::{MachineError, StepContext as _};
use crate::machine::PROGRAM_DIRECTORY;
use crate::mount_table::{self, MountEntry};
use crate::mounts::{
    STAGE, attach, attach_staged, clone_mount, complete_devices, copy_attributes, mount_tmpfs,
    open_path, overlay, path_of, staged,
};
use crate::spec::{Isolation, LeftOutMount, MachineRoot, MachineSpec};
use crate::user_namespace::FIRST_ID;

/// Directories that the machine has of its own.
const OWN_DIRECTORIES: [&str; 4] = ["/dev", "/proc", "/run", "/sys"];

/// File systems that answer without a network or another process.
const LOCAL_TYPES: [&str; 13] = [
    "bcachefs", "btrfs", "erofs", "ext2", "ext3", "ext4", "f2fs", "jfs", "overlay", "squashfs",
    "tmpfs", "xfs", "zfs",
];

/// Devices by name, with their numbers. The console discards its output.
const DEVICES: [(&str, u32, u32); 7] = [
    ("console", 1, 3),
    ("full", 1, 7),
    ("null", 1, 3),
    ("random", 1, 8),
    ("tty", 5, 0),
    ("urandom", 1, 9),
    ("zero", 1, 5),
];

const TRUSTED_STORAGE_BYTES: u64 = 4 << 30;

/// Maximum size of a file that is mounted by itself, as containers have for `/etc/hosts`.
const MAX_MOUNTED_FILE_BYTES: u64 = 1 << 20;

const NEEDS_MAPPED_MOUNTS: &str = "it needs Linux 5.19 with overlayfs, and a root on a file system with \
    id-mapped mounts, such as ext4, XFS or Btrfs; a container's overlay has none";

/// A program of this computer.
pub(crate) enum ProgramSource {
    Mount(OwnedFd),
    /// It cannot be mounted, so it is copied.
    File(File),
}

pub(crate) fn open_program(
    path: &Path,
    users: Option<BorrowedFd<'_>>,
) -> Result<ProgramSource, MachineError> {
    match open_path(path).and_then(|file| read_only_clone(&file, users)) {
        Ok(tree) => Ok(ProgramSource::Mount(tree)),
        Err(_) => File::open(path).map(ProgramSource::File).step(format!("open {path:?}")),
    }
}

/// The mounted parts of a machine.
#[derive(Default)]
pub(crate) struct Layers {
    /// Path of each part on the stage and in the machine. The root comes first, and parents before their children.
    pub(crate) parts: Vec<(PathBuf, PathBuf)>,
    /// Mount point of each overlay, with its number on the stage.
    pub(crate) overlays: Vec<(Vec<u8>, usize)>,
    pub(crate) left_out: Vec<LeftOutMount>,
}

/// A file system that the machine gets.
struct Source {
    entry: MountEntry,
    /// Read-only clones, the top one first.
    trees: io::Result<Vec<OwnedFd>>,
}

impl Layers {
    pub(crate) fn mount(
        spec: &MachineSpec,
        users: Option<BorrowedFd<'_>>,
        programs: &[ProgramSource],
    ) -> Result<Self, MachineError> {
        let mut layers = Self::default();
        // The stage may hide a source.
        let sources = layers.clone_sources(&spec.root, users)?;
        let (bytes, owner) = match spec.isolation {
            Isolation::Confined { memory_bytes } => (memory_bytes, FIRST_ID),
            Isolation::Trusted { .. } => (TRUSTED_STORAGE_BYTES, 0),
        };
        mount_tmpfs(Path::new(STAGE), MountFlags::empty(), &format!("size={bytes},mode=755"))
            .step("mount the storage")?;
        for (number, Source { entry, trees }) in sources.into_iter().enumerate() {
            let is_copy = matches!(spec.root, MachineRoot::Copy(_));
            let mounted = trees.and_then(|trees| {
                if is_copy {
                    layers.copy(&trees)
                } else {
                    layers.add(number, &entry, &trees, users.is_some())
                }
            });
            match mounted {
                Err(error) if number == 0 => {
                    let failed = Err(error).step("make a copy of the root directory");
                    return failed.map_err(|error| error.needs(NEEDS_MAPPED_MOUNTS));
                }
                // Another mount hides this one.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(_) => layers.leave_out(&entry),
                Ok(()) => {}
            }
        }
        layers.add_devices(owner).step("create the devices")?;
        for (number, (source, (_, name))) in programs.iter().zip(&spec.programs).enumerate() {
            layers.add_program(number, source, name).step(format!("mount the program `{name}`"))?;
        }
        // In a user namespace, the kernel mounts these only while another one is visible as a whole.
        for kind in ["proc", "sysfs"] {
            let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
            fs::create_dir(staged(kind, 0)).step("create a directory")?;
            mount(kind, staged(kind, 0), kind, flags, None).step(format!("mount `{kind}`"))?;
        }
        Ok(layers)
    }

    fn clone_sources(
        &mut self,
        root: &MachineRoot,
        users: Option<BorrowedFd<'_>>,
    ) -> Result<Vec<Source>, MachineError> {
        let source = |entry: MountEntry, paths: &[PathBuf]| {
            let trees = paths.iter().map(|path| read_only_clone(&open_path(path)?, users));
            Source { entry, trees: trees.collect() }
        };
        let top = MountEntry { point: "/".into(), ..MountEntry::default() };
        if let MachineRoot::Layers(paths) | MachineRoot::Copy(paths) = root {
            return Ok(vec![source(top, paths)]);
        }
        let table = fs::read("/proc/self/mountinfo").step("list the mounts")?;
        let mut entries = mount_table::topmost(&table);
        let top = entries
            .iter()
            .position(|entry| entry.point == top.point)
            .map_or(top, |index| entries.remove(index));
        let mut sources = vec![source(top, &["/".into()])];
        for entry in entries {
            let is_own = OWN_DIRECTORIES.iter().any(|directory| entry.point.starts_with(directory));
            if is_own || self.is_left_out(&entry.point) {
                continue;
            }
            // Even a look at another type could hang, or mount something on the node.
            if LOCAL_TYPES.contains(&entry.kind.as_str()) {
                let paths = [entry.point.clone()];
                sources.push(source(entry, &paths));
            } else {
                self.leave_out(&entry);
            }
        }
        Ok(sources)
    }

    fn is_left_out(&self, path: &Path) -> bool {
        self.left_out.iter().any(|mount| path.starts_with(&mount.point))
    }

    fn leave_out(&mut self, entry: &MountEntry) {
        let point = entry.point.to_string_lossy().into_owned();
        self.left_out.push(LeftOutMount { point, kind: entry.kind.clone() });
    }

    /// Mounts an overlay over `trees`, or a copy of a single file.
    fn add(
        &mut self,
        number: usize,
        entry: &MountEntry,
        trees: &[OwnedFd],
        is_confined: bool,
    ) -> io::Result<()> {
        if self.is_left_out(&entry.point) {
            return Ok(());
        }
        let top = fs::metadata(path_of(&trees[0]))?;
        if top.is_file() && top.len() <= MAX_MOUNTED_FILE_BYTES {
            let copy = staged("merged", number);
            fs::copy(path_of(&trees[0]), &copy).and_then(|_| copy_attributes(&trees[0], &copy))?;
            self.parts.push((copy, entry.point.clone()));
            return Ok(());
        }
        let mut flags = entry.flags;
        if entry.options.split(',').any(|option| option == "ro") {
            flags |= MountFlags::RDONLY;
        }
        let merged = if is_confined {
            overlay(number, trees, flags | MountFlags::NODEV, ",redirect_dir=on,xino=auto")?
        } else {
            overlay(number, trees, flags, "")?
        };
        self.overlays.push((entry.point.as_os_str().as_encoded_bytes().to_vec(), number));
        self.parts.push((merged, entry.point.clone()));
        Ok(())
    }

    fn copy(&mut self, trees: &[OwnedFd]) -> io::Result<()> {
        let merged = staged("merged", 0);
        fs::create_dir(&merged)?;
        for (index, tree) in trees.iter().enumerate().rev() {
            let lower = attach_staged(tree, "lower", index)?;
            let mut copy = std::process::Command::new("/bin/cp");
            if !copy.arg("-aT").args([&lower, &merged]).status()?.success() {
                return Err(io::Error::other("`cp` has failed"));
            }
        }
        self.parts.push((merged, "/".into()));
        Ok(())
    }

    /// Creates devices of its own. An init system changes their modes, so a bind mount would not do.
    fn add_devices(&mut self, owner: u32) -> io::Result<()> {
        let directory = staged("devices", 0);
        fs::create_dir(&directory)?;
        mount_tmpfs(&directory, MountFlags::NOSUID, &format!("mode=755,uid={owner},gid={owner}"))?;
        let add = |name: &str, major, minor| {
            let path = directory.join(name);
            mknodat(CWD, &path, FileType::CharacterDevice, Mode::empty(), makedev(major, minor))?;
            let mode = if name == "console" { 0o600 } else { 0o666 };
            fs::set_permissions(path, fs::Permissions::from_mode(mode))
        };
        DEVICES.into_iter().try_for_each(|(name, major, minor)| add(name, major, minor))?;
        // Its tunnels lie in the network of the machine. The stage hides the `/dev` of this computer.
        if owner != 0 && Path::new("/sys/class/misc/tun").exists() {
            fs::create_dir(directory.join("net")).and_then(|()| add("net/tun", 10, 200))?;
            std::os::unix::fs::chown(directory.join("net/tun"), Some(owner), Some(owner))?;
        }
        symlink("pts/ptmx", directory.join("ptmx"))?;
        complete_devices(&directory, owner)?;
        self.parts.push((directory, "/dev".into()));
        Ok(())
    }

    fn add_program(&mut self, number: usize, source: &ProgramSource, name: &str) -> io::Result<()> {
        let path = staged("program", number);
        let mut file = File::create(&path)?;
        file.set_permissions(fs::Permissions::from_mode(0o755))?;
        match source {
            ProgramSource::Mount(tree) => attach(tree, &file)?,
            ProgramSource::File(source) => io::copy(&mut &*source, &mut file).map(drop)?,
        }
        self.parts.push((path, Path::new(PROGRAM_DIRECTORY).join(name)));
        Ok(())
    }
}

/// Returns a read-only clone, in which the files belong to the ids of `users`.
#[allow(unsafe_code, reason = "no dependency has `mount_setattr`")]
fn read_only_clone(object: &OwnedFd, users: Option<BorrowedFd<'_>>) -> io::Result<OwnedFd> {
    let tree = clone_mount(object)?;
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_RDONLY | users.map_or(0, |_| libc::MOUNT_ATTR_IDMAP),
        attr_clr: 0,
        // A clone of a shared mount would pass mounts on to this computer.
        propagation: libc::MS_PRIVATE as _,
        userns_fd: users.map_or(0, |users| users.as_raw_fd().unsigned_abs().into()),
    };
    // SAFETY: the path is a C string, and the size is that of the structure.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            tree.as_fd().as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH,
            &raw const attributes,
            size_of::<libc::mount_attr>(),
        )
    };
    let error = io::Error::last_os_error();
    match Errno::from_io_error(&error) {
        _ if result == 0 => Ok(tree),
        Some(Errno::INVAL) => Err(io::Error::other("its file system has no id-mapped mounts")),
        _ => Err(error),
    }
}
