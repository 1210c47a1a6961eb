//! Compares what a run writes in the copy with the free space of the node.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use runtime_machine::Machine;
use runtime_model::rehearsal::{Finding, FindingKind};
use runtime_model::report::{Note, Severity};
use runtime_report::size;
use rustix::fs::{StatVfs, StatVfsMountFlags, statvfs};

use crate::copy::NodeCopy;
use crate::imitate::list;
use crate::note;
use crate::written::WrittenFile;

/// A file system is nearly full if it has less free than this, and less than a twentieth of its size.
const LOW_SPACE_BYTES: u64 = 1 << 30;

/// Estimate of the most that a program can write and delete again between two samples.
const UNSAMPLED_BYTES: u64 = 64 << 20;

/// Bytes and files that a run adds to a file system.
#[derive(Default)]
struct Growth {
    bytes: i128,
    files: u64,
    /// Extra space for the largest replaced file, while its old and new version both exist.
    staged_bytes: u64,
}

impl Growth {
    fn net_bytes(&self, temporary_bytes: u64) -> u64 {
        u64::try_from(self.bytes + i128::from(temporary_bytes)).unwrap_or_default()
    }
}

/// Measures the files that a machine writes and deletes again. All its file systems share one storage.
#[derive(Default)]
pub(crate) struct TemporarySpace {
    peak_bytes: Cell<u64>,
    /// Largest difference between a peak and a later sample.
    released_bytes: Cell<u64>,
}

impl TemporarySpace {
    pub(crate) fn sample(&self, machine: &Machine) {
        let Some(Ok(storage)) = machine.written().next().map(|(_, upper)| statvfs(upper)) else {
            return;
        };
        let used = (storage.f_blocks - storage.f_bfree) * storage.f_frsize;
        self.peak_bytes.update(|peak| peak.max(used));
        self.released_bytes.update(|released| released.max(self.peak_bytes.get() - used));
    }
}

fn free_bytes(disk: &StatVfs) -> u64 {
    disk.f_bfree.saturating_mul(disk.f_frsize)
}

/// Returns each writable file system of the node that has a size, with its first mount point.
fn file_systems<'c>(
    written: &[(&PathBuf, &WrittenFile)],
    copy: &'c NodeCopy,
) -> impl Iterator<Item = (&'c Path, StatVfs, Growth)> + use<'c> {
    let points = copy.machine.written().map(|(point, _)| point).chain([Path::new("/run")]);
    let points = points.filter_map(|point| Some((point, point.metadata().ok()?.dev())));
    let points: Vec<_> = points.into_iter().collect();
    let mut growths = BTreeMap::<u64, Growth>::new();
    for (path, file) in written {
        // Parents come before their children.
        let Some((_, device)) = points.iter().rfind(|(point, _)| path.starts_with(point)) else {
            continue;
        };
        let growth = growths.entry(*device).or_default();
        let old_bytes = path.symlink_metadata().ok().map(|metadata| metadata.blocks() * 512);
        growth.bytes += i128::from(file.bytes) - i128::from(old_bytes.unwrap_or_default());
        growth.files += u64::from(old_bytes.is_none());
        growth.staged_bytes =
            growth.staged_bytes.max(file.bytes.min(old_bytes.unwrap_or_default()));
    }
    let mut devices = BTreeSet::new();
    points.into_iter().filter_map(move |(point, device)| {
        let disk = statvfs(point).ok()?;
        (disk.f_blocks > 0
            && !disk.f_flag.contains(StatVfsMountFlags::RDONLY)
            && devices.insert(device))
        .then(|| (point, disk, growths.remove(&device).unwrap_or_default()))
    })
}

/// Returns the file systems that lack the space or the inodes for the written files.
pub(crate) fn overflows(written: &[(&PathBuf, &WrittenFile)], copy: &NodeCopy) -> Vec<Finding> {
    let overflows = file_systems(written, copy).filter_map(|(point, disk, growth)| {
        let needed = growth.net_bytes(growth.staged_bytes);
        let (needed, free) = if needed > free_bytes(&disk) {
            (size(needed), size(free_bytes(&disk)))
        } else if disk.f_files > 0 && growth.files > disk.f_ffree {
            (format!("{} inodes", growth.files), disk.f_ffree.to_string())
        } else {
            return None;
        };
        let message = format!("needs {needed}, but has {free} free on the node");
        Some(Finding { kind: FindingKind::NoSpace, subject: point.display().to_string(), message })
    });
    overflows.collect()
}

/// Returns the devices of the file systems in which the copy has created a file, even if it is gone.
fn used_devices(copy: &NodeCopy) -> BTreeSet<u64> {
    // An overlay keeps the directories above a deleted file.
    let is_used = |upper: &Path| {
        upper.read_dir().is_ok_and(|mut entries| entries.next().is_some())
            || upper
                .metadata()
                .is_ok_and(|metadata| metadata.modified().ok() != metadata.created().ok())
    };
    let used = copy.machine.written().filter(|(_, upper)| is_used(upper));
    used.filter_map(|(point, _)| Some(point.metadata().ok()?.dev())).collect()
}

/// Names the file systems where temporary files may not fit. The samples can miss a short-lived file,
/// so a file system counts too if it is nearly full, or used and too small for such a file.
pub(crate) fn note_on_low_space(
    written: &[(&PathBuf, &WrittenFile)],
    copy: &NodeCopy,
) -> Option<Note> {
    let temporary_bytes = copy.temporary_space.released_bytes.get();
    let used_devices = used_devices(copy);
    let low = file_systems(written, copy).filter(|(point, disk, growth)| {
        let is_used = point.metadata().is_ok_and(|metadata| used_devices.contains(&metadata.dev()));
        let peak_bytes = temporary_bytes.max(if is_used { UNSAMPLED_BYTES } else { 0 });
        let is_nearly_full =
            disk.f_bfree < disk.f_blocks / 20 && free_bytes(disk) < LOW_SPACE_BYTES;
        is_nearly_full || growth.net_bytes(0) + peak_bytes > free_bytes(disk)
    });
    let low = list(low.map(|(point, disk, _)| {
        format!("`{}` ({} free)", point.display(), size(free_bytes(&disk)))
    }));
    let hint = format!(
        "the copy has kept them in memory, where they took at least {}",
        size(temporary_bytes)
    );
    let message = format!("temporary files may not fit on the node: {low}");
    (!low.is_empty()).then(|| note(Severity::Warning, message, Some(&hint)))
}
