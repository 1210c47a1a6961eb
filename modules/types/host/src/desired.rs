//! Desired state, as stored in the catalog.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use runtime_sdk::Attributes;
use runtime_sdk::processes::Command;
use runtime_sdk::{DefinitionResult, Diagnostic, Effect, Footprint, Semantics};
use serde::{Deserialize, Serialize};
use text_files::text_file::Lines;

/// Time limit of a change.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Kernel parameter with the name of the machine.
pub const HOSTNAME_SYSCTL: &str = "kernel.hostname";

pub const LOCALTIME: &str = "/etc/localtime";

/// Directory of all time zones.
pub const ZONEINFO_DIRECTORY: &str = "/usr/share/zoneinfo";

/// File with further variables of each login.
pub const ENVIRONMENT_FILE: &str = "/etc/environment";

/// Returns the value that a line gives the variable `name`.
fn variable_value(line: &str, name: &str) -> Option<String> {
    let assignment = line.trim().trim_start_matches("export ").trim_start();
    Some(assignment.strip_prefix(name)?.strip_prefix('=')?.replace(['"', '\''], ""))
}

pub const LOCALE_PROGRAM: &str = "/usr/bin/locale";

pub fn list_locales() -> Command {
    Command::new(LOCALE_PROGRAM).argument("-a")
}

/// Files that may contain the locale. The first that exists is used.
pub const LOCALE_FILES: [&str; 2] = ["/etc/locale.conf", "/etc/default/locale"];

/// The attributes of a declaration, which are also its desired state. What is `None` stays as it is.
#[derive(Debug, Clone, PartialEq, Attributes, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Name of the machine.
    #[attribute(identity, exported)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Time zone, such as `Europe/Berlin` or `UTC`.
    #[attribute(identity, exported)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timezone: Option<String>,
    /// Locale of logins and of services, such as `en_US.UTF-8`. The node must have it: see
    /// `locale -a`.
    #[attribute(identity, exported)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locale: Option<String>,
    /// Names for addresses in `/etc/hosts`, such as `{ "10.0.0.5" = ["db1"] }`. Other lines stay.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries: Option<BTreeMap<String, Vec<String>>>,
    /// Name for these `entries`. Several resources can have entries if their sections differ, such
    /// as one in each role.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section: Option<String>,
}

/// Part of the desired state that is stored in a text file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HostFile {
    Hostname,
    Timezone,
    Locale,
    Entries,
}

impl HostFile {
    pub fn attribute(self) -> &'static str {
        match self {
            Self::Hostname => "hostname",
            Self::Timezone => "timezone",
            Self::Locale => "locale",
            Self::Entries => "entries",
        }
    }
}

fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        let is_known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.chars().all(is_known)
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

impl Desired {
    pub fn check(&self) -> Result<(), Diagnostic> {
        // Linux limits the name of the machine to 64 bytes.
        if self.hostname.as_ref().is_some_and(|name| !is_host_name(name) || name.len() > 64) {
            return Err(Diagnostic::at(
                "hostname",
                "`hostname` needs at most 64 letters, digits, `-` and `.`",
            ));
        }
        let is_zone = |zone: &String| {
            let is_known = |c: char| c.is_ascii_alphanumeric() || "_-+/".contains(c);
            !zone.is_empty()
                && zone.len() <= 100
                && zone.chars().all(is_known)
                && zone.split('/').all(|part| !part.is_empty())
        };
        if !self.timezone.as_ref().is_none_or(is_zone) {
            return Err(Diagnostic::at("timezone", "`timezone` is not valid")
                .hint("write it as `Europe/Berlin` or `UTC`"));
        }
        let is_locale = |locale: &String| {
            let is_known = |c: char| c.is_ascii_alphanumeric() || "_-.@".contains(c);
            (1..=100).contains(&locale.len()) && locale.chars().all(is_known)
        };
        if !self.locale.as_ref().is_none_or(is_locale) {
            return Err(Diagnostic::at("locale", "`locale` is not valid")
                .hint("write it as `en_US.UTF-8` or `C.UTF-8`"));
        }
        let is_entry = |(address, names): (&String, &Vec<String>)| {
            address.parse::<IpAddr>().is_ok()
                && !names.is_empty()
                && names.iter().all(|name| is_host_name(name))
        };
        if !self.entries.iter().flatten().all(is_entry) {
            return Err(Diagnostic::at("entries", "`entries` has an invalid address or name")
                .hint("write `{ \"10.0.0.5\" = [\"db1.example.org\", \"db1\"] }`"));
        }
        if self.section.as_ref().is_some_and(|name| !is_host_name(name) || self.entries.is_none()) {
            return Err(Diagnostic::at(
                "section",
                "`section` needs `entries`, and a name of letters, digits, `-` and `_`",
            ));
        }
        Ok(())
    }

    /// Returns the name of the block in `/etc/hosts`.
    fn block_name(&self) -> String {
        self.section.as_ref().map_or_else(|| "host".to_owned(), |section| format!("host {section}"))
    }

    fn markers(&self) -> [String; 2] {
        ["BEGIN", "END"].map(|side| format!("# {side} {}", self.block_name()))
    }

    /// Returns true if the declared locale is none of those that the C library always has.
    pub fn needs_installed_locale(&self) -> bool {
        self.locale
            .as_deref()
            .is_some_and(|locale| !matches!(locale.split('.').next(), Some("C" | "POSIX")))
    }

    pub fn footprint(&self) -> Footprint {
        let file = |footprint: Footprint, path: &str| {
            footprint.effect(Effect::write_path(path)).affects(path)
        };
        let mut footprint = Footprint::empty();
        if self.hostname.is_some() {
            footprint = file(footprint, "/etc/hostname").effect(Effect::parameter(HOSTNAME_SYSCTL));
        }
        if let Some(zone) = &self.timezone {
            footprint = file(file(footprint, LOCALTIME), "/etc/timezone")
                .effect(Effect::read_path(format!("{ZONEINFO_DIRECTORY}/{zone}")));
        }
        if self.locale.is_some() {
            footprint = LOCALE_FILES.iter().fold(footprint, |footprint, path| {
                footprint.effect(Effect::edit_path(*path, "LANG"))
            });
            footprint = footprint.effect(Effect::read_path(ENVIRONMENT_FILE));
        }
        if self.needs_installed_locale() {
            footprint = footprint.effect(Effect::program(LOCALE_PROGRAM, &["query"]));
        }
        if self.entries.is_some() {
            footprint = footprint
                .effect(Effect::edit_path("/etc/hosts", format!("block {}", self.block_name())))
                .affects("/etc/hosts");
        }
        footprint
    }

    /// Returns the text of a file with the declared part.
    pub fn edit(&self, part: HostFile, text: &str) -> Result<String, Diagnostic> {
        let mut lines = Lines::of(text);
        match part {
            HostFile::Hostname => lines.list = self.hostname.iter().cloned().collect(),
            HostFile::Timezone => lines.list = self.timezone.iter().cloned().collect(),
            HostFile::Locale => {
                let line = format!("LANG={}", self.locale.as_deref().unwrap_or_default());
                self.check_locale_override(text, "the file with the locale")?;
                let is_same = |other: &String| {
                    variable_value(other, "LANG").as_deref() == self.locale.as_deref()
                };
                let own: Vec<&mut String> = lines
                    .list
                    .iter_mut()
                    .filter(|other| variable_value(other, "LANG").is_some())
                    .collect();
                let is_missing = own.is_empty();
                own.into_iter()
                    .filter(|other| !is_same(other))
                    .for_each(|other| other.clone_from(&line));
                lines.list.extend(is_missing.then_some(line));
            }
            HostFile::Entries => {
                let entries = self.entries.iter().flatten();
                let content: String = entries
                    .map(|(address, names)| format!("{address} {}\n", names.join(" ")))
                    .collect();
                lines.replace_block(
                    self.markers().each_ref().map(String::as_str),
                    (!content.is_empty()).then_some(&content),
                )?;
                self.check_earlier_entries(&lines.list)?;
            }
        }
        Ok(lines.text(text))
    }

    /// Fails if the text of a file sets `LC_ALL` to another locale.
    pub fn check_locale_override(&self, text: &str, file: &str) -> Result<(), Diagnostic> {
        let overrides = |line: &str| {
            variable_value(line, "LC_ALL")
                .is_some_and(|value| !value.is_empty() && Some(value) != self.locale)
        };
        match text.lines().position(overrides) {
            Some(index) => Err(Diagnostic::at(
                "locale",
                format!("{file} sets `LC_ALL` in line {}, which overrides the locale", index + 1),
            )
            .hint("remove that line")),
            None => Ok(()),
        }
    }

    /// Fails if a line before the block gives a declared name another address, which the resolver
    /// would return first.
    fn check_earlier_entries(&self, lines: &[String]) -> Result<(), Diagnostic> {
        let [begin, _] = self.markers();
        for (index, line) in lines.iter().take_while(|line| **line != begin).enumerate() {
            let mut words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
            let Some(found) = words.next().and_then(|address| address.parse::<IpAddr>().ok())
            else {
                continue;
            };
            let addresses = |name: &str| -> Vec<IpAddr> {
                let entries =
                    self.entries.iter().flatten().filter(|(_, names)| {
                        names.iter().any(|own| own.eq_ignore_ascii_case(name))
                    });
                entries
                    .filter_map(|(address, _)| address.parse().ok())
                    .filter(|own: &IpAddr| own.is_ipv4() == found.is_ipv4())
                    .collect()
            };
            if let Some(name) =
                words.find(|name| !addresses(name).is_empty() && !addresses(name).contains(&found))
            {
                let message =
                    format!("the resolver takes `{name}` from `/etc/hosts`, line {}", index + 1);
                return Err(Diagnostic::at("entries", message)
                    .hint("remove that line, for example with `line`"));
            }
        }
        Ok(())
    }

    pub fn semantics(&self) -> DefinitionResult<Semantics> {
        self.check()?;
        let semantics = Semantics::new(self.footprint(), TIMEOUT)
            .capability("files.read")
            .capability("files.write");
        let semantics =
            if self.locale.is_some() { semantics.capability("files.secrets") } else { semantics };
        let semantics =
            if self.timezone.is_some() { semantics.capability("files.links") } else { semantics };
        let semantics = if self.needs_installed_locale() {
            semantics.capability("processes.query").query(list_locales())
        } else {
            semantics
        };
        if self.hostname.is_none() {
            return Ok(semantics);
        }
        Ok(semantics.capability("kernel.read").capability("kernel.write"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn desired() -> Desired {
        Desired {
            hostname: Some("web1".into()),
            timezone: Some("Europe/Berlin".into()),
            locale: Some("C.UTF-8".into()),
            entries: Some(
                [("10.0.0.5".into(), vec!["db1.example.org".into(), "db1".into()])].into(),
            ),
            section: None,
        }
    }

    #[test]
    fn files_keep_other_lines() {
        let edit = |part, text: &str| desired().edit(part, text).unwrap();
        assert_eq!(edit(HostFile::Hostname, "debian\n"), "web1\n");
        assert_eq!(
            edit(HostFile::Locale, "LANG=\"C.UTF-8\"\nLC_TIME=C\n"),
            "LANG=\"C.UTF-8\"\nLC_TIME=C\n"
        );
        assert_eq!(edit(HostFile::Locale, "LANG=C\n"), "LANG=C.UTF-8\n");
        let hosts = edit(HostFile::Entries, "127.0.0.1 localhost\n");
        assert_eq!(
            hosts,
            "127.0.0.1 localhost\n# BEGIN host\n10.0.0.5 db1.example.org db1\n# END host\n"
        );
        let none = Desired { entries: Some(BTreeMap::new()), ..desired() };
        assert_eq!(none.edit(HostFile::Entries, &hosts).unwrap(), "127.0.0.1 localhost\n");
    }
}
