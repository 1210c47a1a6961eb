//! Process 1 of a machine: assembles the root, enters it, and starts the init system.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sched::CloneFlags;
use rustix::mount::{MountAttrFlags, MountFlags, mount, mount_bind, mount_remount};

use crate::error::{MachineError, StepContext as _};
use crate::keeper::{outer_pid, report};
use crate::layers::Layers;
use crate::mounts::{self, attach, clone_mount, mount_tmpfs, new_mount, open_path};
use crate::spec::{AddedFile, Boot, MachineSpec};
use crate::{control_groups, system_calls};

pub(crate) fn run(
    spec: &MachineSpec,
    layers: &Layers,
    membership: &[File],
    boot: &Boot,
) -> Result<(), MachineError> {
    let boot = Boot { init: outer_pid()?, ..boot.clone() };
    control_groups::join(membership).step("join the control groups")?;
    nix::sched::unshare(CloneFlags::CLONE_NEWCGROUP).step("create a namespace")?;
    enter_root(layers)?;
    for path in &spec.hidden {
        match fs::remove_dir_all(path).or_else(|_| fs::remove_file(path)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            // A mount point stays, and has lost its content.
            Err(_) if fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()) => {}
            removed => removed.step(format!("hide {path:?}"))?,
        }
    }
    for file in &spec.files {
        add_file(file).step(format!("write {:?}", file.path))?;
    }
    if spec.isolation.is_confined() {
        system_calls::restrict()?;
    } else {
        guard_against_accidents().step("protect the kernel's parameters")?;
    }
    let (program, arguments) = spec.init.split_first().expect("there is a command");
    rustix::fs::access(program, rustix::fs::Access::EXEC_OK).step(format!("start `{program}`"))?;
    report(&Ok(&boot));
    let mut init = Command::new(program);
    init.args(arguments).env_clear().env("container", "runtime");
    init.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    init.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    Err(init.exec()).step(format!("start `{program}`"))
}

/// Leaves the files of this computer. Only then does it follow the paths of the machine.
fn enter_root(layers: &Layers) -> Result<(), MachineError> {
    let parts = layers.parts.iter().map(|(staged, _)| clone_mount(open_path(staged)?));
    let parts = parts.collect::<io::Result<Vec<_>>>().step("clone the mounts")?;
    let proc = new_mount("proc", MountAttrFlags::empty()).step("create `/proc`")?;
    let sys = new_mount("sysfs", MountAttrFlags::MOUNT_ATTR_RDONLY).step("create `/sys`")?;
    let attached = open_path(&layers.parts[0].0).and_then(|stage| attach(&parts[0], stage));
    attached.and_then(|()| mounts::enter_root(&parts[0])).step("enter the root")?;
    let run = Path::new("/run");
    let mounted =
        fs::create_dir_all(run).and_then(|()| mount_tmpfs(run, MountFlags::empty(), "mode=755"));
    mounted.step("mount `/run`")?;
    let targets = layers.parts.iter().map(|(_, target)| target.as_path());
    let own = [(&proc, Path::new("/proc")), (&sys, Path::new("/sys"))];
    for (part, target) in parts.iter().zip(targets).skip(1).chain(own) {
        attach_creating(part, target).step(format!("mount {target:?}"))?;
    }
    let flags = MountFlags::NOSUID | MountFlags::NOEXEC;
    let options = c"newinstance,ptmxmode=0666,mode=620,gid=5,max=256";
    fs::create_dir_all("/dev/pts").step("create `/dev/pts`")?;
    mount("devpts", "/dev/pts", "devpts", flags, Some(options)).step("mount `/dev/pts`")?;
    mount("cgroup2", "/sys/fs/cgroup", "cgroup2", flags | MountFlags::NODEV, None)
        .step("mount the control groups")
}

fn attach_creating(part: &OwnedFd, target: &Path) -> io::Result<()> {
    if rustix::fs::FileType::from_raw_mode(rustix::fs::fstat(part)?.st_mode).is_dir() {
        fs::create_dir_all(target)?;
    } else if !target.exists() {
        fs::create_dir_all(target.parent().unwrap_or(target))?;
        File::create(target)?;
    }
    attach(part, open_path(target)?)
}

fn add_file(file: &AddedFile) -> io::Result<()> {
    let mut directories = DirBuilder::new();
    directories.recursive(true).mode(file.mode | (file.mode & 0o444) >> 2);
    directories.create(file.path.parent().unwrap_or(&file.path))?;
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(file.mode);
    options.open(&file.path)?.write_all(&file.content)
}

/// Makes the parameters read-only that have no namespace. An init system would set them for this computer.
fn guard_against_accidents() -> io::Result<()> {
    mount_tmpfs(Path::new("/tmp"), MountFlags::empty(), "mode=1777")?;
    mount_bind("/proc/sys", "/proc/sys")?;
    mount_bind("/proc/sys/net", "/proc/sys/net")?;
    mount_remount("/proc/sys", MountFlags::BIND | MountFlags::RDONLY, "")?;
    if mount_bind("/proc/sysrq-trigger", "/proc/sysrq-trigger").is_ok() {
        mount_remount("/proc/sysrq-trigger", MountFlags::BIND | MountFlags::RDONLY, "")?;
    }
    Ok(())
}
