//! Desired state, as stored in the catalog.

use std::ops::Not;
use std::time::Duration;

use runtime_sdk::processes::Command;
use runtime_sdk::{
    DefinitionResult, Diagnostic, Effect, Facilities, Footprint, Presence, Semantics, TestedState,
};
use serde::{Deserialize, Serialize};
use text_files::TextFile;

/// Time limit of a change. A remote server may answer late.
const TIMEOUT: Duration = Duration::from_secs(180);

const MOUNT: &str = "/usr/bin/mount";
const UNMOUNT: &str = "/usr/bin/umount";

/// The table of file systems that are mounted at boot.
pub const FSTAB_PATH: &str = "/etc/fstab";

/// Options that the kernel shows, each with its opposite, which is the default.
const FLAGS_WITH_OPPOSITES: [(&str, &str); 6] = [
    ("ro", "rw"),
    ("nosuid", "suid"),
    ("nodev", "dev"),
    ("noexec", "exec"),
    ("noatime", "atime"),
    ("nodiratime", "diratime"),
];

/// Options that each type of file system takes.
const COMMON_OPTIONS: [&str; 7] =
    ["ro", "nosuid", "nodev", "noexec", "noatime", "nodiratime", "nofail"];

/// Types that show the content of their device.
const DISK_TYPES: [&str; 16] = [
    "auto", "bcachefs", "btrfs", "erofs", "exfat", "ext2", "ext3", "ext4", "f2fs", "iso9660",
    "jfs", "ntfs", "ntfs3", "squashfs", "vfat", "xfs",
];

/// Options that imply `nosuid`, `nodev` and `noexec`.
const USER_MOUNT_OPTIONS: [&str; 4] = ["user", "users", "owner", "group"];

/// Desired state of a mount point.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub path: String,
    /// `None` if nothing must be mounted there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entry: Option<Entry>,
    pub live: bool,
}

/// An entry of the table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub device: String,
    pub fstype: String,
    pub options: Vec<String>,
    pub pass: u8,
    /// True if the manifest omits `options`, so that those on the node stay.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub keeps_options: bool,
    /// The same for `pass`.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub keeps_pass: bool,
}

impl Entry {
    pub fn is_bind(&self) -> bool {
        self.options.iter().any(|option| matches!(option.as_str(), "bind" | "rbind"))
    }

    fn check(&self) -> Result<(), Diagnostic> {
        let is_word = |text: &str| {
            !text.is_empty()
                && !text.contains(|c: char| {
                    c.is_control() || c.is_whitespace() || matches!(c, '#' | '\\')
                })
        };
        for (attribute, text) in
            [("device", &self.device.replace(' ', "_")), ("fstype", &self.fstype)]
        {
            if !is_word(text) || text.starts_with('-') {
                return Err(Diagnostic::at(
                    attribute,
                    format!(
                        "`{attribute}` is empty, or contains `#`, `\\` or another special character"
                    ),
                ));
            }
        }
        if self.fstype == "swap" {
            return Err(Diagnostic::at("fstype", "`mount` does not support swap space")
                .hint("`swap` manages a swap file"));
        }
        if self.options.iter().all(|option| is_word(option) && !option.contains(',')) {
            return Ok(());
        }
        Err(Diagnostic::at(
            "options",
            "`options` contains an empty option, or one with a space or comma",
        )
        .hint("write each option as its own text: `[\"noatime\", \"nodev\"]`"))
    }

    pub fn options(&self) -> String {
        if self.options.is_empty() { "defaults".to_owned() } else { self.options.join(",") }
    }

    /// Returns the sources besides the device: the directories of an overlay, and `tmpfs` for a
    /// type that may ignore its device.
    pub fn other_sources(&self) -> impl Iterator<Item = &str> {
        let options = self.options.iter().filter_map(|option| option.split_once('='));
        let layers = options
            .filter(|(name, _)| name.trim_end_matches('+').ends_with("dir"))
            .flat_map(|(_, paths)| paths.split(':'));
        let reads_device = DISK_TYPES.contains(&self.fstype.as_str()) && !self.is_bind();
        let names_device = self.device.starts_with("/dev/") || self.device.contains('=');
        layers.chain((names_device && !reads_device).then_some("tmpfs"))
    }

    /// Returns the fields of the entry, in their order.
    fn fields(&self, path: &str, dump: &str) -> [String; 6] {
        [
            escape_fstab_field(&self.device),
            escape_fstab_field(path),
            self.fstype.clone(),
            self.options(),
            dump.to_owned(),
            self.pass.to_string(),
        ]
    }

    /// Returns each flag of a mount point that the options determine, and if it must be set.
    fn flags(&self) -> impl Iterator<Item = (&'static str, &'static str, bool)> {
        let is_for_users =
            self.options.iter().any(|option| USER_MOUNT_OPTIONS.contains(&option.as_str()));
        // A bind mount inherits the restrictions of its source.
        let is_bind = self.is_bind();
        let last = move |(flag, opposite): (&'static str, &'static str)| {
            let named = self
                .options
                .iter()
                .rev()
                .find(|option| [flag, opposite].contains(&option.as_str()));
            let is_set = named.map(|option| option == flag);
            let is_implied = (is_for_users && ["nosuid", "nodev", "noexec"].contains(&flag))
                || (is_bind && flag != "ro");
            (!is_implied || is_set.is_some()).then(|| (flag, opposite, is_set.unwrap_or(false)))
        };
        FLAGS_WITH_OPPOSITES.into_iter().filter_map(last)
    }

    /// Returns the first flag that differs from the options of a mounted file system.
    pub fn first_differing_flag(&self, found: &[String]) -> Option<&'static str> {
        let is_found = |flag: &str| found.iter().any(|option| option == flag);
        self.flags()
            .find(|(flag, _, is_set)| is_found(flag) != *is_set)
            .map(|(flag, opposite, is_set)| if is_set { flag } else { opposite })
    }

    /// Returns the first declared value that a mounted tmpfs does not have.
    pub fn first_differing_value(&self, found: &[String]) -> Option<&String> {
        let number = |options: &[String], name: &str| {
            let text = options
                .iter()
                .rev()
                .find_map(|option| option.strip_prefix(name))?
                .to_ascii_lowercase();
            let unit = text
                .chars()
                .last()
                .and_then(|last| "kmg".find(last))
                .map_or(1, |index| 1_u64 << (10 * (index + 1)));
            text.trim_end_matches(['k', 'm', 'g']).parse::<u64>().ok()?.checked_mul(unit)
        };
        // The kernel omits defaults, and rounds a size up to pages.
        let values = [
            ("size=", None, 1 << 16),
            ("mode=", Some(1777), 1),
            ("uid=", Some(0), 1),
            ("gid=", Some(0), 1),
        ];
        let (name, ..) = values.into_iter().filter(|_| self.fstype == "tmpfs").find(
            |(name, default, tolerance)| {
                number(&self.options, name)
                    .zip(number(found, name).or(*default))
                    .is_some_and(|(own, found)| own.abs_diff(found) >= *tolerance)
            },
        )?;
        self.options.iter().rfind(|option| option.starts_with(name))
    }

    pub fn mount(&self, path: &str) -> Command {
        let command = Command::new(MOUNT).argument("-t").argument(self.fstype.as_str());
        command
            .argument("-o")
            .argument(self.options().as_str())
            .argument(self.device.as_str())
            .argument(path)
    }

    /// Returns the command that changes the options of a mounted file system. It names every flag,
    /// since omitted ones may stay.
    pub fn remount(&self, path: &str) -> Command {
        let flags =
            self.flags().map(|(flag, opposite, is_set)| if is_set { flag } else { opposite });
        let options: Vec<&str> = ["remount"]
            .into_iter()
            .chain(self.options.iter().map(String::as_str))
            .chain(flags)
            .collect();
        Command::new(MOUNT).argument("-o").argument(options.join(",").as_str()).argument(path)
    }
}

/// Returns a text as a field of the table.
fn escape_fstab_field(text: &str) -> String {
    text.replace(' ', "\\040")
}

/// Returns the mount point of an entry, without `.` and repeated slashes. `None` for any other
/// line.
fn mount_point(line: &str) -> Option<String> {
    let mut fields = line.split_whitespace();
    fields.next().filter(|device| !device.starts_with('#'))?;
    let path = fields.next()?.strip_prefix('/')?.replace("\\040", " ");
    let names: Vec<&str> = path.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
    Some(format!("/{}", names.join("/")))
}

pub fn unmount(path: &str) -> Command {
    Command::new(UNMOUNT).argument(path)
}

/// Returns true for a mount point of the kernel, such as `/dev/shm`. It exists, and no module can
/// look into it.
pub fn is_kernel_mount_point(path: &str) -> bool {
    matches!(path.split('/').nth(1), Some("dev" | "proc" | "sys"))
}

/// Returns the path of the unit that systemd would take instead of the entry in the table.
pub fn unit_path(path: &str) -> String {
    let escape = |(at, byte): (usize, u8)| match byte {
        b'/' => "-".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b":_".contains(&byte) || (byte == b'.' && at > 0) => {
            char::from(byte).to_string()
        }
        _ => format!("\\x{byte:02x}"),
    };
    let name: String = path
        .strip_prefix('/')
        .filter(|rest| !rest.is_empty())
        .unwrap_or("/")
        .bytes()
        .enumerate()
        .map(escape)
        .collect();
    // systemd has no unit with a longer name.
    format!("/etc/systemd/system/{}.mount", &name[..name.len().min(249)])
}

pub fn footprint(path: &str) -> Footprint {
    let directory = [Effect::make_directory(path), Effect::read_path(format!("{path}/**"))];
    let effects = directory.into_iter().filter(|_| !is_kernel_mount_point(path) && path != "/");
    let effects = effects.chain([MOUNT, UNMOUNT].map(|program| Effect::program(program, &["run"])));
    let effects = effects.chain([Effect::read_path(unit_path(path))]);
    let footprint = effects
        .fold(TextFile::footprint(FSTAB_PATH, None, [format!("mount {path}")]), Footprint::effect);
    // The root is always mounted, so nothing waits for it.
    if path == "/" { footprint } else { footprint.affects(path) }
}

impl Desired {
    pub fn check(&self) -> Result<(), Diagnostic> {
        if self.path.contains(|c: char| {
            c.is_control() || (c.is_whitespace() && c != ' ') || matches!(c, '#' | '\\' | '*')
        }) {
            return Err(Diagnostic::at("path", "`path` contains a special character"));
        }
        if self.path == "/" && self.entry.is_none() {
            return Err(Diagnostic::at("ensure", "the root file system cannot be absent"));
        }
        self.entry.iter().try_for_each(Entry::check)
    }

    pub fn ensure(&self) -> Presence {
        if self.entry.is_some() { Presence::Present } else { Presence::Absent }
    }

    /// Returns the entry if the file system must be mounted now.
    pub fn mounted(&self) -> Option<&Entry> {
        let entry = self.entry.as_ref()?;
        let is_manual =
            !entry.keeps_options && entry.options.iter().any(|option| option == "noauto");
        (self.live && !is_manual).then_some(entry)
    }

    /// Fills in what neither this nor the `last` declaration has: from the table `text`, or else from the options
    /// `in_force`. A value that only `last` declares returns to its default.
    pub fn completed(&self, last: Option<&Self>, text: &str, in_force: &[String]) -> Self {
        let Some(mut entry) = self.entry.clone() else { return self.clone() };
        let last = last.filter(|last| last.path == self.path).and_then(|last| last.entry.as_ref());
        entry.keeps_options &= last.is_none_or(|last| last.keeps_options);
        entry.keeps_pass &= last.is_none_or(|last| last.keeps_pass);

        let line = text.lines().find(|line| self.is_own_entry(line)).unwrap_or_default();
        let field = |index| line.split_whitespace().nth(index);
        if entry.keeps_pass {
            entry.pass = field(5).and_then(|pass| pass.parse().ok()).unwrap_or_default();
        }
        if entry.keeps_options {
            entry.options = match field(3) {
                Some(options) => options.split(',').map(str::to_owned).collect(),
                None => in_force.to_vec(),
            };
            // The kernel lists its defaults too, and another type of file system would refuse most options.
            if field(2).is_none_or(|fstype| fstype != entry.fstype && fstype != "auto") {
                entry.options.retain(|option| COMMON_OPTIONS.contains(&option.as_str()));
            }
        }
        Self { entry: Some(entry), ..self.clone() }
    }

    /// Returns the table in which each entry whose mount point `is_same` accepts names the declared
    /// path.
    pub fn without_aliases<E>(
        &self,
        text: &str,
        is_same: impl Fn(&str) -> Result<bool, E>,
    ) -> Result<String, E> {
        let line = |line: &str| match mount_point(line).filter(|found| *found != self.path) {
            Some(found) if is_same(&found)? => {
                let mut fields: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
                fields[1] = escape_fstab_field(&self.path);
                Ok(fields.join(" ") + &line[line.trim_end().len()..])
            }
            _ => Ok(line.to_owned()),
        };
        text.split_inclusive('\n').map(line).collect()
    }

    fn is_own_entry(&self, line: &str) -> bool {
        mount_point(line).is_some_and(|found| found == self.path)
    }

    /// Returns true if the table has other options. Without an entry, it has none.
    pub fn changes_options(&self, text: &str) -> bool {
        let found = text
            .lines()
            .find(|line| self.is_own_entry(line))
            .and_then(|line| line.split_whitespace().nth(3));
        self.entry.as_ref().is_some_and(|entry| found.unwrap_or("defaults") != entry.options())
    }

    /// Returns true if the table restricts a bind mount, and the declaration no longer does. Only a new mount gets
    /// the flags of the source.
    pub fn drops_flag_of_bind(&self, text: &str) -> bool {
        let Some(entry) = self.entry.as_ref().filter(|entry| entry.is_bind()) else { return false };
        let line = text.lines().find(|line| self.is_own_entry(line)).unwrap_or_default();
        let found: Vec<_> = line.split_whitespace().nth(3).unwrap_or_default().split(',').collect();

        FLAGS_WITH_OPPOSITES.iter().any(|(flag, _)| {
            found.contains(flag) && entry.flags().all(|(declared, ..)| declared != *flag)
        })
    }

    /// Returns the table with the declared entry, or without it.
    pub fn edit(&self, text: &str) -> String {
        let mut lines = text_files::text_file::Lines::of(text);
        let Some(entry) = &self.entry else {
            lines.list.retain(|line| !self.is_own_entry(line));
            return lines.text(text);
        };
        let Some(at) = lines.list.iter().position(|line| self.is_own_entry(line)) else {
            // `mount -a` goes through the table in order, so a later parent would hide its children.
            let beneath = format!("{}/", self.path);
            let is_child =
                |line: &String| mount_point(line).is_some_and(|path| path.starts_with(&beneath));
            let place =
                lines.list.iter().position(is_child).map(|child| lines.outside_blocks(child));
            lines
                .list
                .insert(place.unwrap_or(lines.list.len()), entry.fields(&self.path, "0").join(" "));
            return lines.text(text);
        };
        let dump =
            lines.list[at].split_whitespace().take_while(|word| !word.starts_with('#')).nth(4);
        let fields = entry.fields(&self.path, dump.unwrap_or("0"));
        let mut later = lines.list.split_off(at + 1);
        later.retain(|line| !self.is_own_entry(line));
        lines.list.extend(later);
        // The last two fields are optional.
        let line = &lines.list[at];
        let comment = [" #", "\t#"].iter().filter_map(|start| line.find(start)).min();
        let (own, comment) = line.split_at(comment.unwrap_or(line.len()));
        if !own.split_whitespace().chain(["0", "0"]).take(6).eq(fields.iter().map(String::as_str)) {
            lines.list[at] = fields.join(" ") + comment;
        }
        lines.text(text)
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        let semantics = Semantics::of::<crate::Mount>(self, TIMEOUT)?
            .capability("files.read")
            .capability("files.write");
        // The next boot runs the same commands, so policy decides on them without `live` too.
        let commands = match &self.entry {
            Some(entry) => {
                vec![entry.mount(&self.path), entry.remount(&self.path), unmount(&self.path)]
            }
            None => vec![unmount(&self.path)],
        };
        let semantics =
            Semantics { needs: self.facilities(), ..semantics.capability("processes.run") };
        Ok(commands.into_iter().fold(semantics, Semantics::run))
    }

    fn facilities(&self) -> Facilities {
        match &self.entry {
            _ if !self.live => Facilities::empty(),
            Some(entry) if entry.fstype != "tmpfs" && !entry.is_bind() => Facilities::DEVICE,
            _ => Facilities::MOUNTS,
        }
    }

    pub fn test_view(&self) -> DefinitionResult<TestedState> {
        let entry = self.entry.as_ref();
        TestedState::new(&serde_json::json!({
            "path": self.path,
            "ensure": self.ensure(),
            "device": entry.map(|entry| &entry.device),
            "fstype": entry.map(|entry| &entry.fstype),
            "options": entry.filter(|entry| !entry.keeps_options).map(|entry| &entry.options),
            "pass": entry.filter(|entry| !entry.keeps_pass).map(|entry| entry.pass),
            "live": self.live,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(options: &[&str]) -> Entry {
        let options = options.iter().map(|option| (*option).to_owned()).collect();
        Entry {
            device: "/dev/sdb1".into(),
            fstype: "ext4".into(),
            options,
            pass: 2,
            keeps_options: false,
            keeps_pass: false,
        }
    }

    #[test]
    fn table_keeps_equal_entry() {
        let desired = Desired { path: "/srv".into(), entry: Some(data(&["noatime"])), live: true };
        let own = "/dev/sdb1\t/srv  ext4 noatime 0 2\n";
        let text = format!("# /dev/sdb1 /srv old\n/dev/sda1 / ext4 defaults 0 1\n{own}");
        assert_eq!(desired.edit(&text), text);
        assert_eq!(
            desired.edit("/dev/sdc1 /srv xfs defaults\n"),
            "/dev/sdb1 /srv ext4 noatime 0 2\n"
        );
        assert_eq!(desired.edit(""), "/dev/sdb1 /srv ext4 noatime 0 2\n");
        assert!(
            desired.changes_options("/dev/sdb1 /srv ext4 nodev\n")
                && !desired.changes_options(&text)
        );
        assert_eq!(
            desired.edit("a /srv/ xfs ro\nb //srv xfs ro\n"),
            "/dev/sdb1 /srv ext4 noatime 0 2\n"
        );
        let absent = Desired { entry: None, ..desired };
        assert_eq!(absent.edit(&text), text.replace(own, ""));
    }

    #[test]
    fn only_visible_flags_are_compared() {
        let found = ["rw", "relatime", "nodev"].map(str::to_owned);
        assert_eq!(data(&["nodev", "commit=5"]).first_differing_flag(&found), None);
        assert_eq!(data(&[]).first_differing_flag(&found), Some("dev"));
        assert_eq!(data(&["nodev", "noexec"]).first_differing_flag(&found), Some("noexec"));
        assert_eq!(data(&["user"]).first_differing_flag(&found), None, "it implies `nodev`");
    }

    #[test]
    fn remount_names_every_flag() {
        let options = data(&["noexec"]).remount("/srv").arguments[1].to_plain();
        assert_eq!(options.as_deref(), Some("remount,noexec,rw,suid,dev,noexec,atime,diratime"));
    }
}
