//! Finds the writes that the node would treat differently from its copy. An overlay gives each path a file of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use runtime_machine::mount_table;
use runtime_model::rehearsal::{Finding, FindingKind};

use crate::copy::NodeCopy;
use crate::processes;
use crate::written::WrittenFile;

/// Numbers of a device and of an inode.
type FileId = (u64, u64);

fn id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

fn finding(kind: FindingKind, path: &Path, message: String) -> Finding {
    Finding { kind, subject: path.to_string_lossy().into_owned(), message }
}

/// Returns the running programs that the run overwrites. The copy itself refuses that for the `units` that it runs.
pub(crate) fn busy_programs(
    written: &[(&PathBuf, &WrittenFile)],
    units: &BTreeSet<String>,
) -> Vec<Finding> {
    let programs: Vec<_> = processes::all()
        .filter_map(|process| Some((id(&process.join("exe").metadata().ok()?), process)))
        .collect();
    let findings =
        written.iter().filter(|(_, file)| file.is_changed_in_place).filter_map(|(path, file)| {
            // `chmod` and `chown` leave the time of the content alone.
            let old = path
                .symlink_metadata()
                .ok()
                .filter(|metadata| metadata.mtime() != file.modified)?;
            let running = programs.iter().filter(|(program, _)| *program == id(&old));
            let owner = running
                .map(|(_, process)| processes::owner_name(process))
                .find(|owner| !units.contains(owner))?;
            let message = format!("is overwritten, while `{owner}` runs it on the node");
            Some(finding(FindingKind::BusyProgram, path, message))
        });
    findings.collect()
}

/// Returns the written files that have other hard links on the node, which the run has left alone.
pub(crate) fn hard_links(written: &[(&PathBuf, &WrittenFile)]) -> Vec<Finding> {
    let mut links = BTreeMap::<FileId, (&Path, u64)>::new();
    for (path, file) in written {
        let Ok(old) = path.symlink_metadata() else { continue };
        if old.is_file() && !file.is_deleted {
            let (_, untouched) = links.entry(id(&old)).or_insert((path, old.nlink()));
            *untouched = untouched.saturating_sub(1);
        }
    }
    let message = "has other hard links on the node, which do not change in the copy";
    let shared = links.into_values().filter(|(_, untouched)| *untouched > 0);
    shared.map(|(path, _)| finding(FindingKind::SharedFile, path, message.to_owned())).collect()
}

/// Returns the mounts of the copy that show the same files as a written path on the node.
pub(crate) fn bind_mounts(written: &[(&PathBuf, &WrittenFile)], copy: &NodeCopy) -> Vec<Finding> {
    let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
    let points: BTreeSet<_> = copy.machine.written().map(|(point, _)| point).collect();
    let findings = points.iter().filter(|point| **point != Path::new("/")).flat_map(|point| {
        let names = mount_table::with_aliases(&[point.to_path_buf()], Path::new("/"), &table);
        let is_written = |name: &Path| written.iter().any(|(path, _)| path.starts_with(name));
        let is_same = |other: &PathBuf| {
            other != point
                && other.metadata().ok().map(|metadata| id(&metadata))
                    == point.metadata().ok().map(|metadata| id(&metadata))
        };
        let other =
            names.into_iter().filter(is_same).find(|name| is_written(point) || is_written(name))?;
        let message = format!("is also `{}` on the node, but not in the copy", other.display());
        Some(finding(FindingKind::SharedFile, point, message))
    });
    findings.collect()
}
