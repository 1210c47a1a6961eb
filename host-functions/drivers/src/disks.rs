//! Probes block devices, and formats the blank ones.
//!
//! A device is blank only if each check has succeeded, and has found nothing. So the probe is wipefs(8) with `--no-act`:
//! blkid(8) has one exit code for "nothing found" and for "cannot read", and passes over a damaged signature.

#![expect(clippy::disallowed_methods, reason = "devices belong to the running system")]

use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use host_base::error::HostCallError;
use serde::Deserialize;

use crate::packages::tools::{ToolInvocation, ToolMode, Tools};

/// Number of bytes at each end of a blank device that must be zero. Encrypted and raw data have no signature.
const ZERO_BYTES: u64 = 1 << 20;

/// Each kind of file system, with the paths of its program and the package that has it.
const FORMATTERS: [(&str, &[&str], &str); 2] = [
    ("ext4", &["/usr/sbin/mkfs.ext4", "/sbin/mkfs.ext4"], "e2fsprogs"),
    ("xfs", &["/usr/sbin/mkfs.xfs", "/sbin/mkfs.xfs"], "xfsprogs"),
];

/// Two resources can name one device by different links.
static FORMATTING: Mutex<()> = Mutex::new(());

/// The mark of a file system, a partition table or a volume.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub struct Signature {
    #[serde(rename = "type")]
    pub kind: String,
    pub label: Option<String>,
}

/// A block device.
pub struct Disk {
    /// Path without links, so that the probe and `mkfs` get the same device.
    path: String,
    number: u64,
}

impl Disk {
    /// Fails with `NotFound` if nothing is at `path`, and with `WrongKind` for anything but a block device.
    pub fn at(path: &str) -> Result<Self, HostCallError> {
        let real = fs::canonicalize(path).map_err(|error| read_error(path, &error))?;
        let metadata = real.metadata().map_err(|error| read_error(path, &error))?;
        match real.to_str() {
            Some(real) if metadata.file_type().is_block_device() => {
                Ok(Self { path: real.to_owned(), number: metadata.rdev() })
            }
            _ => Err(HostCallError::WrongKind(format!("`{path}` is not a block device"))),
        }
    }

    /// Returns the signatures. Fails if there are none, and the device is not blank either.
    pub fn probe(&self, tools: &dyn Tools) -> Result<Vec<Signature>, HostCallError> {
        let arguments = ["--no-act", "--json", "--output=TYPE,LABEL", &self.path];
        let listed = tools.run(&ToolInvocation::new(
            ToolMode::Read,
            &["/usr/sbin/wipefs", "/sbin/wipefs"],
            &arguments,
        ))?;
        listed.require_success("wipefs")?;
        let signatures = parse_signatures(&listed.stdout)?;
        if signatures.is_empty() {
            self.require_blank()?;
        }
        Ok(signatures)
    }

    /// Creates the file system if the device is blank. Calls `before_change` once all checks have passed.
    pub fn format(
        &self,
        tools: &dyn Tools,
        filesystem: &Signature,
        before_change: impl FnOnce() -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        let mkfs = mkfs(filesystem)?.and([&self.path]);
        let _alone = FORMATTING.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Signature { kind, .. }) = self.probe(tools)?.first() {
            return Err(HostCallError::WrongKind(format!("`{}` now holds `{kind}`", self.path)));
        }
        if let Some(label) = &filesystem.label {
            self.require_unused_label(label)?;
        }
        before_change()?;
        tools.run(&mkfs)?.require_success(mkfs.name())?;
        // A mount by label needs the link that udev makes.
        if Path::new("/run/udev/control").exists() {
            let udevadm = ToolInvocation::new(
                ToolMode::Fetch,
                &["/usr/bin/udevadm", "/bin/udevadm"],
                &["trigger", "--settle", &self.path],
            );
            tools.run(&udevadm)?.require_success("udevadm")?;
        }
        Ok(())
    }

    /// Names such as `/dev/sdb` can change places at a boot. `LABEL=…` would then mount the empty disk.
    fn require_unused_label(&self, label: &str) -> Result<(), HostCallError> {
        match Self::at(&format!("/dev/disk/by-label/{label}")) {
            Ok(other) if other.number != self.number => Err(HostCallError::WrongKind(format!(
                "`{}` has the label `{label}` already; check `device`, or choose another label",
                other.path
            ))),
            Ok(_) | Err(HostCallError::NotFound) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn require_blank(&self) -> Result<(), HostCallError> {
        let path = &self.path;
        let failed = |error| read_error(path, &error);
        let in_use = |user: &str| {
            HostCallError::Busy(format!("`{path}` is in use by {user}, so it is not formatted"))
        };
        // The kernel refuses this for a device that is mounted, or is a part of swap, LVM or RAID.
        let mut device = match File::options().read(true).custom_flags(libc::O_EXCL).open(path) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                return Err(in_use("the kernel"));
            }
            opened => opened.map_err(failed)?,
        };
        if let Some(process) = self.writing_process()? {
            return Err(in_use(&format!("the process {process}")));
        }
        let size = device.seek(SeekFrom::End(0)).map_err(failed)?;
        if size < 2 * ZERO_BYTES {
            return Err(HostCallError::WrongKind(format!("`{path}` has only {size} bytes")));
        }
        let mut bytes = vec![0; ZERO_BYTES as usize];
        for (end, offset) in [("first", 0), ("last", size - ZERO_BYTES)] {
            device.read_exact_at(&mut bytes, offset).map_err(failed)?;
            if bytes.iter().any(|byte| *byte != 0) {
                return Err(HostCallError::WrongKind(format!(
                    "the {end} MiB of `{path}` is not zero, so the device may hold data; look at it with `od -Ad -c -j {offset} -N 1M {path}`; \
                     if you need nothing on the device, `blkdiscard --zeroout {path}` erases all of it"
                )));
            }
        }
        Ok(())
    }

    /// Returns the id of a process that has the device open for writing, such as a virtual machine. udev only reads it.
    fn writing_process(&self) -> Result<Option<u32>, HostCallError> {
        let failed = |error| read_error("/proc", &error);
        for entry in fs::read_dir("/proc").map_err(failed)? {
            let Ok(id) = entry.map_err(failed)?.file_name().to_string_lossy().parse() else {
                continue;
            };
            let descriptors = format!("/proc/{id}/fd");
            let is_writer = false_if_gone(self.has_writer_in(&descriptors));
            if is_writer.map_err(|error| read_error(&descriptors, &error))? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    fn has_writer_in(&self, descriptors: &str) -> io::Result<bool> {
        for link in fs::read_dir(descriptors)? {
            let link = link?;
            // For a process that is ending, the kernel answers "permission denied" once.
            let is_written =
                self.is_written_through(&link).or_else(|_| self.is_written_through(&link));
            if false_if_gone(is_written)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_written_through(&self, link: &fs::DirEntry) -> io::Result<bool> {
        // The mode of the link is that of the descriptor. Following a link elsewhere could wait for a dead server.
        if link.metadata()?.mode() & 0o200 == 0 || !fs::read_link(link.path())?.starts_with("/dev")
        {
            return Ok(false);
        }
        let opened = fs::metadata(link.path())?;
        Ok(opened.file_type().is_block_device() && opened.rdev() == self.number)
    }
}

/// A process can end, or close a descriptor, while `/proc` is read.
fn false_if_gone(answer: io::Result<bool>) -> io::Result<bool> {
    match answer {
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESRCH)) => Ok(false),
        answer => answer,
    }
}

/// Returns the command without its device.
fn mkfs(Signature { kind, label }: &Signature) -> Result<ToolInvocation, HostCallError> {
    let (_, programs, package) = FORMATTERS
        .iter()
        .find(|(known, ..)| known == kind)
        .ok_or_else(|| HostCallError::invalid("the file system must be `ext4` or `xfs`"))?;
    let is_label = |label: &String| {
        (1..=16).contains(&label.len())
            && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    if !label.iter().all(is_label) {
        return Err(HostCallError::invalid(
            "a label has 1 to 16 letters, digits, `-`, `_` and `.`",
        ));
    }
    if !programs.iter().any(|program| Path::new(program).exists()) {
        return Err(HostCallError::Unsupported(format!(
            "`mkfs.{kind}` is missing; declare the package `{package}`"
        )));
    }
    // In this mode the program is never killed: half a file system would need the operator.
    Ok(ToolInvocation::new(ToolMode::Change, programs, &["-q"])
        .and(label.iter().flat_map(|label| ["-L", label])))
}

fn parse_signatures(output: &[u8]) -> Result<Vec<Signature>, HostCallError> {
    #[derive(Deserialize)]
    struct Listing {
        signatures: Vec<Signature>,
    }
    // Older versions print no empty list.
    if output.is_empty() {
        return Ok(Vec::new());
    }
    let Listing { mut signatures } = serde_json::from_slice(output).map_err(|error| {
        HostCallError::Other(format!("cannot read the output of `wipefs`: {error}"))
    })?;
    signatures.dedup();
    Ok(signatures)
}

fn read_error(path: &str, error: &io::Error) -> HostCallError {
    let errno = rustix::io::Errno::from_io_error(error).unwrap_or(rustix::io::Errno::IO);
    HostCallError::system(errno, &format!("reading `{path}`"))
}
