//! Reads unit files directly, for what D-Bus does not report.
//!
//! systemd reports whether the files of a unit have changed since it read them. But it only checks
//! directories that existed at its last reload, so it misses the first drop-in in a new directory.
//! It also does not report what enabling a unit would do.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dir, Mode, OFlags};

use super::name::UnitName;
use super::unit::Unit;

/// Unit directories that users, packages and programs write to, see systemd.unit(5).
pub const UNIT_DIRECTORIES: [&str; 4] = [
    "etc/systemd/system",
    "run/systemd/system",
    "usr/local/lib/systemd/system",
    "usr/lib/systemd/system",
];

/// Directories with links to the init scripts that start at boot.
const RUNLEVEL_DIRECTORIES: [&str; 5] =
    ["etc/rcS.d", "etc/rc2.d", "etc/rc3.d", "etc/rc4.d", "etc/rc5.d"];

/// Maximum number of entries read from a directory.
const MAX_DIRECTORY_ENTRIES: usize = 1_024;

/// Maximum size read from a unit file, in bytes.
pub const MAX_UNIT_FILE_BYTES: u64 = 1024 * 1024;

/// Returns true for the path of a file that systemd reads only at boot and at a reload.
pub fn is_read_at_reload(path: &[u8]) -> bool {
    const SETTINGS_FILES: [&str; 5] = [
        "etc/systemd/system.conf",
        "etc/locale.conf",
        "etc/default/locale",
        "etc/fstab",
        "etc/crypttab",
    ];
    let Some(path) = str::from_utf8(path).ok().and_then(|path| path.strip_prefix('/')) else {
        return false;
    };
    let mut directories = UNIT_DIRECTORIES.iter().chain(&["lib/systemd/system"]);
    let is_in_units = directories
        .any(|directory| path.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/')));
    // A link may lead to a unit anywhere.
    let is_unit = matches!(
        path.rsplit_once('.'),
        Some((_, "service" | "socket" | "timer" | "path" | "mount" | "target" | "slice"))
    );
    is_in_units
        || is_unit
        || SETTINGS_FILES.contains(&path)
        || path.starts_with("etc/systemd/system.conf.d/")
        || path.starts_with("etc/init.d/")
}

/// Returns true if the unit has a drop-in that systemd has not read. `base` is the path of the
/// node's `/`.
pub(super) fn has_unread_drop_in(base: &Path, unit: &Unit) -> bool {
    let names = unit.names.iter().flat_map(|name| [Some(name.clone()), template(name)]).flatten();
    let has_read =
        |file: &str| unit.drop_ins.iter().any(|path| path.rsplit('/').next() == Some(file));
    let directories = names.flat_map(|name| {
        UNIT_DIRECTORIES.map(|directory| base.join(directory).join(format!("{name}.d")))
    });
    directories.into_iter().any(|directory| drop_ins(&directory).iter().any(|file| !has_read(file)))
}

/// Returns the template of an instance: `getty@.service` for `getty@tty1.service`.
pub fn template(name: &str) -> Option<String> {
    let (stem, rest) = name.split_once('@')?;
    Some(format!("{stem}@{}", &rest[rest.rfind('.')?..]))
}

/// Returns the names of the drop-ins in a directory. A link to `/dev/null` counts too: it masks a
/// drop-in of the same name.
fn drop_ins(directory: &Path) -> Vec<String> {
    entry_names(directory)
        .into_iter()
        .filter(|name| name.ends_with(".conf") && !name.starts_with('.'))
        .collect()
}

/// Returns the names in a directory, or an empty list if it does not exist.
fn entry_names(directory: &Path) -> Vec<String> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let Ok(directory) = rustix::fs::open(directory, flags, Mode::empty()) else {
        return Vec::new();
    };
    let Ok(entries) = Dir::read_from(&directory) else { return Vec::new() };
    entries
        .take(MAX_DIRECTORY_ENTRIES)
        .flatten()
        .filter_map(|entry| entry.file_name().to_str().ok().map(str::to_owned))
        .collect()
}

/// Returns the name of the init script that a generated service runs.
pub fn init_script(base: &Path, unit: &Unit) -> Option<String> {
    let script = unit.id.strip_suffix(".service")?;
    if unit.file_state.as_deref() != Some("generated") {
        return None;
    }
    let path = base.join("etc/init.d").join(script);
    rustix::fs::statat(CWD, path, AtFlags::empty()).is_ok().then(|| script.to_owned())
}

/// Returns true if an init script starts at boot.
pub(super) fn script_is_enabled(base: &Path, script: &str) -> bool {
    // `S20name`.
    let starts =
        |link: &String| link.strip_prefix('S').and_then(|link| link.get(2..)) == Some(script);
    RUNLEVEL_DIRECTORIES
        .iter()
        .any(|directory| entry_names(&base.join(directory)).iter().any(starts))
}

/// Effect of enabling a unit, from the `[Install]` sections of its files.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct InstallSection {
    /// True if enabling creates links to the unit itself.
    pub(super) has_links: bool,
    /// Other units that are enabled with it.
    pub also: Vec<UnitName>,
    /// Targets that `WantedBy` names.
    pub wanted_by: Vec<String>,
    pub required_by: Vec<String>,
    pub aliases: Vec<String>,
}

/// Reads the effect of enabling `unit`.
pub(super) fn read_install_section(base: &Path, unit: &Unit) -> InstallSection {
    let mut install = InstallSection::default();
    for path in unit.fragment_path.iter().chain(&unit.drop_ins) {
        install.add(&read(&base.join(path.trim_start_matches('/'))).unwrap_or_default());
    }
    install
}

/// Returns true if a target in the `WantedBy` of `unit` links to it. `None` without targets, or
/// with a template among them.
pub(super) fn is_wanted(base: &Path, unit: &Unit) -> Option<bool> {
    let InstallSection { wanted_by, .. } = read_install_section(base, unit);
    let has_link = |target: &String, directory: &str| {
        let path = base.join(directory).join(format!("{target}.wants")).join(&unit.id);
        rustix::fs::statat(CWD, path, AtFlags::SYMLINK_NOFOLLOW).is_ok()
    };
    let is_plain = !wanted_by.is_empty()
        && wanted_by.iter().all(|target| UnitName::parse(target).is_ok() && !target.contains('@'));
    is_plain.then(|| {
        wanted_by
            .iter()
            .any(|target| UNIT_DIRECTORIES.iter().any(|directory| has_link(target, directory)))
    })
}

/// Returns each `Alias` of `unit` whose name no file has. One that another unit has taken is not missing.
pub(super) fn missing_aliases(base: &Path, unit: &Unit) -> Vec<String> {
    let exists = |alias: &String, directory: &str| {
        rustix::fs::statat(CWD, base.join(directory).join(alias), AtFlags::SYMLINK_NOFOLLOW).is_ok()
    };
    let kind = unit.id.rsplit('.').next();

    let mut aliases = read_install_section(base, unit).aliases;
    aliases.retain(|alias| {
        let is_plain =
            UnitName::parse(alias).is_ok() && !alias.contains('@') && !unit.id.contains('@');
        is_plain
            && alias.rsplit('.').next() == kind
            && !UNIT_DIRECTORIES.iter().any(|directory| exists(alias, directory))
    });
    aliases
}

impl InstallSection {
    pub fn add(&mut self, definition: &str) {
        let mut in_section = false;
        for line in definition.replace("\\\n", " ").lines().map(str::trim) {
            if line.starts_with('[') {
                in_section = line == "[Install]";
            }
            let Some((key, value)) = line.split_once('=') else { continue };
            if !in_section {
                continue;
            }
            match key.trim_end() {
                "WantedBy" if value.trim().is_empty() => self.wanted_by.clear(),
                "WantedBy" => {
                    self.has_links = true;
                    self.wanted_by.extend(value.split_whitespace().map(str::to_owned));
                }
                "Also" => self
                    .also
                    .extend(value.split_whitespace().filter_map(|name| UnitName::parse(name).ok())),
                key @ ("RequiredBy" | "UpheldBy" | "Alias") => {
                    self.has_links |= !value.trim().is_empty();
                    let names = value.split_whitespace().map(str::to_owned);
                    match key {
                        "RequiredBy" => self.required_by.extend(names),
                        "Alias" => self.aliases.extend(names),
                        _ => {}
                    }
                }
                _ => {}
            }
        }
    }
}

fn read(path: &PathBuf) -> Option<String> {
    let file =
        rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK, Mode::empty())
            .ok()?;
    let mut text = String::new();
    File::from(file).take(MAX_UNIT_FILE_BYTES).read_to_string(&mut text).ok()?;
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn install_names_links_and_other_units() {
        let install = |text: &str| {
            let mut install = InstallSection::default();
            install.add(text);
            (
                install.has_links,
                install.also.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
            )
        };
        assert_eq!(
            install("[Unit]\nWantedBy=a.target\n[Install]\n# Alias=b.service\n"),
            (false, String::new())
        );
        assert_eq!(
            install("[Install]\nAlso = a.socket \\\n b.timer no-unit\n"),
            (false, "a.socket b.timer".to_owned())
        );
        assert_eq!(
            install("[Install]\nWantedBy=a.target\nAlso=a.socket\n[Service]\nAlso=c.socket"),
            (true, "a.socket".to_owned())
        );
    }
}
