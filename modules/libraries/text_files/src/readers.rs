//! Programs that read well-known files. They read other files too, so a value in one of them may
//! have no effect.

use crate::assignments::{Assignment, Dialect};
use crate::text_file::{observe, read_text};
use runtime_sdk::files::{Detail, Kind, Object};
use runtime_sdk::{Diagnostic, Effect, HostCall as _, NodeResult, Validation, ValidationProgram};

/// Names in the files of OpenSSH whose values add up.
const SSH_CUMULATIVE_KEYS: [&str; 17] = [
    "certificatefile",
    "dynamicforward",
    "identityfile",
    "localforward",
    "remoteforward",
    "sendenv",
    "acceptenv",
    "allowgroups",
    "allowusers",
    "denygroups",
    "denyusers",
    "hostcertificate",
    "hostkey",
    "include",
    "listenaddress",
    "port",
    "subsystem",
];

/// Directory to which packages link the files of OpenSSH that they bring.
const PACKAGED_FILES: &str = "/usr/lib/";

/// Section of sshd whose values override the global ones.
const MATCH_ALL: &str = "match all";

/// Names in the files of other programs whose values add up.
const OTHER_CUMULATIVE_KEYS: [&str; 7] = [
    "extension",
    "zend_extension",
    "plugin-load-add",
    "binlog-",
    "replicate-",
    "ignore-db-dir",
    "performance-schema-instrument",
];

/// Names in the configuration of systemd's daemons whose values add up.
const SYSTEMD_CUMULATIVE_KEYS: [&str; 6] =
    ["DNS", "FallbackDNS", "Domains", "NTP", "FallbackNTP", "DefaultEnvironment"];

/// Beginnings of the names in units whose values add up.
const UNIT_CUMULATIVE_KEY_PREFIXES: [&str; 44] = [
    "After",
    "Alias",
    "Also",
    "Ambient",
    "Assert",
    "Before",
    "Bind",
    "CacheDirectory",
    "Capability",
    "Condition",
    "ConfigurationDirectory",
    "Conflicts",
    "CPUAffinity",
    "DeviceAllow",
    "Documentation",
    "Environment",
    "Exec",
    "Import",
    "Inaccessible",
    "IO",
    "IPAddress",
    "Listen",
    "Load",
    "LogsDirectory",
    "NoExec",
    "On",
    "PartOf",
    "Pass",
    "Path",
    "Read",
    "Require",
    "Requisite",
    "Restrict",
    "RuntimeDirectory",
    "Set",
    "Socket",
    "StateDirectory",
    "SuccessExit",
    "Supplementary",
    "SystemCall",
    "Temporary",
    "Unset",
    "Upholds",
    "Want",
];

/// Directories of units and their drop-ins. Of two files with one name, systemd reads the first.
const UNIT_DIRECTORIES: [&str; 6] = [
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
];

/// Returns the name of the unit whose file or drop-in is at `path`.
fn unit_of(path: &str) -> Option<&str> {
    let rest = UNIT_DIRECTORIES
        .iter()
        .chain(&["/lib/systemd/system"])
        .find_map(|top| path.strip_prefix(top)?.strip_prefix('/'))?;
    let name = rest.split('/').next()?.trim_end_matches(".d");
    matches!(name.rsplit_once('.'), Some((_, "service" | "socket" | "timer"))).then_some(name)
}

/// Returns the directories with drop-ins for a unit: its own, those of its template and its
/// prefixes, and those of its type.
fn drop_in_directories(unit: &str) -> Vec<String> {
    let (stem, kind) = unit.rsplit_once('.').unwrap_or_default();
    let template = stem.split_once('@').map(|(name, _)| name);
    let prefixes =
        template.unwrap_or(stem).rmatch_indices('-').map(|(at, _)| stem[..=at].to_owned());
    let stems: Vec<String> = [stem.to_owned()]
        .into_iter()
        .chain(template.map(|name| format!("{name}@")))
        .chain(prefixes)
        .collect();
    let own = UNIT_DIRECTORIES
        .iter()
        .flat_map(|top| stems.iter().map(move |stem| format!("{top}/{stem}.{kind}.d")));
    own.chain(UNIT_DIRECTORIES.map(|top| format!("{top}/{kind}.d"))).collect()
}

/// Returns the path of the file that systemd would read instead of the unit at `path`.
pub fn replacement(path: &str) -> Option<String> {
    let unit =
        unit_of(path).filter(|unit| path.ends_with(&format!("lib/systemd/system/{unit}")))?;
    Some(format!("/etc/systemd/system/{unit}"))
}

/// Returns a message if the [`replacement`] of a file exists.
///
/// # Errors
/// If the node cannot be read.
pub fn replaced(path: &str) -> NodeResult<Option<String>> {
    let Some(other) = replacement(path) else { return Ok(None) };
    let is_file = observe(&other)?.is_some_and(|found| found.kind == Kind::File);
    Ok(is_file.then(|| format!("systemd reads `{other}` instead; change or remove that file")))
}

/// Returns the variables in a value of `Environment`, without quotes.
fn variables(value: &str) -> Vec<(String, String)> {
    let mut quote = None;
    let words = value.split(|c: char| {
        if matches!(c, '"' | '\'') && quote.is_none_or(|open| open == c) {
            quote = quote.xor(Some(c));
        }
        c.is_whitespace() && quote.is_none()
    });
    let pair = |word: &str| {
        word.replace(['"', '\''], "")
            .split_once('=')
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
    };
    words.filter_map(pair).collect()
}

/// Commands that judge well-known files: the main file, the directory of further ones, the command,
/// and a file that the command needs.
const VALIDATORS: [(&str, &str, &[&str], Option<&str>); 4] = [
    (
        "/etc/ssh/sshd_config",
        "/etc/ssh/sshd_config.d/",
        &["/usr/sbin/sshd", "-t"],
        Some("/etc/ssh/ssh_host_ed25519_key.pub"),
    ),
    ("/etc/sudoers", "/etc/sudoers.d/", &["/usr/sbin/visudo", "-c", "-f", "{}"], None),
    (
        "/etc/apt/sources.list",
        "/etc/apt/sources.list.d/",
        &["/usr/bin/apt-get", "indextargets"],
        None,
    ),
    ("/etc/apt/apt.conf", "/etc/apt/apt.conf.d/", &["/usr/bin/apt-config", "dump"], None),
];

fn known_validator(path: &str) -> Option<(ValidationProgram, Vec<&'static str>)> {
    let (_, _, command, needed) = VALIDATORS
        .iter()
        .find(|(main, directory, ..)| path == *main || path.starts_with(directory))?;
    Some((ValidationProgram::new(command), [command[0]].into_iter().chain(*needed).collect()))
}

/// Returns the main file of the program that judges the files in `directory`.
pub fn main_file(directory: &str) -> Option<&'static str> {
    VALIDATORS
        .iter()
        .find(|(_, known, ..)| known.trim_end_matches('/') == directory)
        .map(|(main, ..)| *main)
}

/// Returns true if the files of a program that judges them lie in this directory, or beneath it.
pub fn has_judged_files(directory: &str) -> bool {
    VALIDATORS.iter().any(|(_, known, ..)| {
        known.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
    })
}

/// Checks the name of a file in a well-known directory.
///
/// # Errors
/// If its program would ignore the file. A hidden file is meant to be ignored.
pub fn check_name(path: &str, attribute: &str) -> Result<(), Diagnostic> {
    let message = match path.rsplit_once('/') {
        Some((_, name)) if name.starts_with('.') => return Ok(()),
        Some(("/etc/sudoers.d", name)) if name.contains('.') || name.ends_with('~') => {
            "sudo ignores a file whose name has a `.`, or ends in `~`"
        }
        Some(("/etc/ssh/sshd_config.d", name)) if !name.contains('.') => {
            "sshd reads only the files whose name ends in `.conf`"
        }
        Some(("/etc/cron.d", name)) if name.contains('.') => {
            "cron of Debian ignores a file whose name has a `.`"
        }
        Some((
            "/etc/cron.hourly" | "/etc/cron.daily" | "/etc/cron.weekly" | "/etc/cron.monthly",
            name,
        )) if name.contains('.') => "cron of Debian skips a script whose name has a `.`",
        _ => return Ok(()),
    };
    Err(Diagnostic::at(attribute, message).hint("choose another name"))
}

/// Returns the command that judges a well-known file, if the resource names none.
pub fn validator(path: &str) -> Option<ValidationProgram> {
    known_validator(path).map(|(program, _)| program)
}

/// Returns the validation by [`validator`], if the node has its program.
///
/// # Errors
/// If the node cannot be read.
pub fn validation(path: &str) -> NodeResult<Option<Validation>> {
    let Some((program, needed)) = known_validator(path) else { return Ok(None) };
    let found = needed.into_iter().map(observe).collect::<NodeResult<Option<Vec<_>>>>()?;
    Ok(found.map(|_| program.validation(path)))
}

/// Returns the effects that asking the reader of a well-known file needs.
pub fn effects(path: &str, has_own_validator: bool) -> Vec<Effect> {
    let mut effects = Reader::of(path).map(|reader| reader.effects(path)).unwrap_or_default();
    if let Some((program, needed)) = known_validator(path)
        && !has_own_validator
    {
        effects.extend(needed.into_iter().map(Effect::read_path).chain([program.effect()]));
    }
    effects
}

/// Function that returns the text of a file, or `None` if there is no regular file.
pub type ReadText = fn(&str) -> NodeResult<Option<String>>;

/// A program and its files.
#[derive(Debug)]
pub struct Reader {
    program: &'static str,
    /// Syntax of its files.
    pub dialect: Dialect,
    /// File that it reads before the directories. `sysctl` reads it as if it were `99-sysctl.conf`.
    main: String,
    /// Directories in the order of reading. `sysctl` and systemd merge them, and take each name
    /// from the first that has it.
    directories: Vec<String>,
    extension: &'static str,
}

/// A value with the path of its file.
type LocatedAssignment = (String, Assignment);

impl Reader {
    /// Returns the program that reads the file at `path`, if it is a well-known one.
    pub fn of(path: &str) -> Option<Self> {
        if let Some(unit) = unit_of(path) {
            let is_main = path.ends_with(&format!("/{unit}"));
            let main =
                if is_main { path.to_owned() } else { format!("/etc/systemd/system/{unit}") };
            let reader = Self {
                program: "systemd",
                dialect: Dialect::Systemd,
                main,
                directories: drop_in_directories(unit),
                extension: ".conf",
            };
            let is_drop_in = path.ends_with(reader.extension)
                && path.rsplit_once('/').is_some_and(|(parent, _)| reader.has_directory(parent));
            return (is_main || is_drop_in).then_some(reader);
        }
        if !path.starts_with("/etc/") {
            return None;
        }
        let reader = |program, dialect, main: &str, directories: &[&str], extension| Self {
            program,
            dialect,
            main: main.to_owned(),
            directories: directories.iter().map(|directory| (*directory).to_owned()).collect(),
            extension,
        };
        let php = path.split('/').take(5).collect::<Vec<_>>().join("/");
        let mysql = ["/etc/mysql/conf.d", "/etc/mysql/mariadb.conf.d", "/etc/mysql/mysql.conf.d"];
        let known = [
            reader(
                "sshd",
                Dialect::Ssh,
                "/etc/ssh/sshd_config",
                &["/etc/ssh/sshd_config.d"],
                ".conf",
            ),
            reader("ssh", Dialect::Ssh, "/etc/ssh/ssh_config", &["/etc/ssh/ssh_config.d"], ".conf"),
            reader(
                "sysctl",
                Dialect::Systemd,
                "/etc/sysctl.conf",
                &["/etc/sysctl.d", "/run/sysctl.d", "/usr/local/lib/sysctl.d", "/usr/lib/sysctl.d"],
                ".conf",
            ),
            reader("the database", Dialect::MySql, "/etc/mysql/mariadb.cnf", &mysql, ".cnf"),
            reader("the database", Dialect::MySql, "/etc/my.cnf", &["/etc/my.cnf.d"], ".cnf"),
            reader("PHP", Dialect::Php, "/etc/php.ini", &["/etc/php.d"], ".ini"),
        ];
        let debian_php = path.starts_with("/etc/php/").then(|| {
            reader(
                "PHP",
                Dialect::Php,
                &format!("{php}/php.ini"),
                &[&format!("{php}/conf.d")],
                ".ini",
            )
        });
        let daemon = path
            .strip_prefix("/etc/systemd/")
            .and_then(|rest| rest.split_once(".conf"))
            .filter(|(name, _)| !name.contains('/'));
        let daemon = daemon.map(|(name, _)| {
            let directories = ["/etc", "/run", "/usr/local/lib", "/usr/lib"]
                .map(|top| format!("{top}/systemd/{name}.conf.d"));
            reader(
                "systemd",
                Dialect::Systemd,
                &format!("/etc/systemd/{name}.conf"),
                &directories.each_ref().map(String::as_str),
                ".conf",
            )
        });
        known.into_iter().chain(debian_php).chain(daemon).find(|reader| {
            let is_in = |(directory, _): (&str, &str)| reader.has_directory(directory);
            path == reader.main
                || (path.ends_with(reader.extension) && path.rsplit_once('/').is_some_and(is_in))
        })
    }

    /// Returns true if the file at `path` holds defaults, which its other files exist to override.
    pub fn has_defaults_in(&self, path: &str) -> bool {
        path == self.main && self.dialect != Dialect::Ssh
    }

    /// Returns true if it reads the files in this directory.
    pub fn has_directory(&self, path: &str) -> bool {
        self.directories.iter().any(|directory| directory == path)
    }

    /// Returns the effects that reading its files besides the one at `path` needs.
    pub fn effects(&self, path: &str) -> Vec<Effect> {
        if unit_of(&self.main).is_some() {
            return UNIT_DIRECTORIES.map(|top| Effect::read_path(format!("{top}/**"))).into();
        }
        let directories = self
            .directories
            .iter()
            .flat_map(|directory| [directory.clone(), format!("{directory}/**")]);
        let modules = self.php_modules_directory().map(|directory| format!("{directory}/**"));
        directories
            .chain(modules)
            .chain((self.dialect == Dialect::Ssh).then(|| format!("{PACKAGED_FILES}**")))
            .chain((self.main != path).then(|| self.main.clone()))
            .map(Effect::read_path)
            .collect()
    }

    /// Returns the reason why a declared value is not in force if the file at `path` has this
    /// `text`.
    ///
    /// # Errors
    /// If another file of the program cannot be read.
    pub fn overridden(
        &self,
        path: &str,
        text: &str,
        is_declared: &dyn Fn(&Assignment) -> bool,
        read: ReadText,
    ) -> NodeResult<Option<String>> {
        let declared: Vec<Assignment> =
            self.assignments(text).into_iter().filter(is_declared).collect();
        if declared.is_empty() {
            return Ok(None);
        }
        if let Some(reason) = replaced(path)? {
            return Ok(Some(reason));
        }
        let Some(all) = self.read_all(path, text, read)? else {
            return Ok(Some(format!(
                "{} does not read `{path}`: `{}` has no `Include` for it",
                self.program, self.main
            )));
        };
        // Of two lines for one name in the same file, only one counts.
        let alone: Vec<LocatedAssignment> =
            declared.iter().map(|own| (path.to_owned(), own.clone())).collect();
        Ok(declared
            .iter()
            .filter(|own| self.override_message(own, &alone).is_none())
            .find_map(|own| self.override_message(own, &all)))
    }

    /// Returns a message if another file of sshd opens a port, or lets somebody in, beyond the list
    /// that is declared for `path`.
    ///
    /// # Errors
    /// If another file of the program cannot be read.
    pub fn widened(
        &self,
        path: &str,
        text: &str,
        is_declared: &dyn Fn(&Assignment) -> bool,
    ) -> NodeResult<Option<String>> {
        let opens = |own: &Assignment| {
            matches!(
                self.key(own).1.as_str(),
                "allowgroups" | "allowusers" | "listenaddress" | "port"
            )
        };
        let declared: Vec<Assignment> = self
            .assignments(text)
            .into_iter()
            .filter(|own| opens(own) && is_declared(own))
            .collect();
        if self.program != "sshd" || declared.is_empty() {
            return Ok(None);
        }
        let adds = |(_, other): &LocatedAssignment| {
            let values: Vec<_> = declared
                .iter()
                .filter(|own| self.key(own) == self.key(other))
                .map(|own| &own.value)
                .collect();
            !values.is_empty() && !values.contains(&&other.value)
        };
        Ok(self.read_all(path, text, read_text)?.unwrap_or_default().into_iter().find(adds).map(
            |(file, other)| {
                format!(
                    "sshd adds to `{}` from `{file}`, line {}; change or remove that line",
                    other.name,
                    other.lines.start + 1
                )
            },
        ))
    }

    /// Returns the values of all its files in the order of reading, or `None` if it does not read
    /// the one at `path`.
    fn read_all(
        &self,
        path: &str,
        text: &str,
        read: ReadText,
    ) -> NodeResult<Option<Vec<LocatedAssignment>>> {
        let mut all = Vec::new();
        let mut has_main = false;
        for file in self.files(path)? {
            let text = match if file == path { Some(text.to_owned()) } else { read(&file)? } {
                None => self.read_link(&file, read)?,
                text => text,
            };
            has_main |= file == self.main && text.is_some();
            all.extend(
                self.assignments(&text.unwrap_or_default())
                    .into_iter()
                    .map(|assignment| (file.clone(), assignment)),
            );
        }
        let is_skipped = self.dialect == Dialect::Ssh
            && has_main
            && !self.follow_include(&mut all)
            && path != self.main;
        Ok((!is_skipped).then_some(all))
    }

    /// Returns a text that stands for the symbolic link at `path`.
    fn read_link(&self, path: &str, read: ReadText) -> NodeResult<Option<String>> {
        if self.dialect != Dialect::Ssh && self.dialect != Dialect::Php {
            return Ok(None);
        }
        let target = observe(path)?.and_then(|found| String::from_utf8(found.target?).ok());
        match (target, self.php_modules_directory()) {
            (Some(target), _) if self.dialect == Dialect::Ssh => {
                let packaged =
                    format!("/{}", target.trim_start_matches("../").trim_start_matches('/'));
                let is_packaged = packaged.starts_with(PACKAGED_FILES) && !packaged.contains("/.");
                let text = if is_packaged { read(&packaged)? } else { None };
                Ok(text.or_else(|| Some(format!("Include {target}"))))
            }
            (Some(target), Some(modules))
                if target.rsplit_once('/').is_some_and(|(parent, _)| parent == modules) =>
            {
                read(&target)
            }
            _ => Ok(None),
        }
    }

    /// Returns the directory to which the links in `conf.d` of Debian's PHP lead.
    fn php_modules_directory(&self) -> Option<String> {
        let (version, _) = self.main.strip_prefix("/etc/php/")?.split_once('/')?;
        Some(format!("/etc/php/{version}/mods-available"))
    }

    /// Returns the value that OpenSSH takes for `name` in the connections of `user`, as far as they
    /// are all alike.
    ///
    /// # Errors
    /// If one of its files cannot be read.
    pub fn value_for_user(
        &self,
        name: &str,
        user: &str,
        read: ReadText,
    ) -> NodeResult<Option<String>> {
        let all = self
            .read_all(&self.main, &read(&self.main)?.unwrap_or_default(), read)?
            .unwrap_or_default();
        let values = || {
            all.iter().map(|(_, value)| value).filter(|value| value.name.eq_ignore_ascii_case(name))
        };
        let is_for_user =
            |value: &&Assignment| match value.section.split_whitespace().collect::<Vec<_>>()[..] {
                [_, criterion, users] => {
                    criterion.eq_ignore_ascii_case("user")
                        && users.split(',').any(|other| other == user)
                }
                _ => value.section.eq_ignore_ascii_case(MATCH_ALL),
            };
        Ok(values()
            .find(is_for_user)
            .or_else(|| values().find(|value| value.section.is_empty()))
            .and_then(|assignment| assignment.value.clone()))
    }

    /// Returns true if all lines with this name count, and not only one.
    pub fn adds_up(&self, name: &str) -> bool {
        let name = self.dialect.key(name);
        match self.dialect {
            Dialect::Ssh => SSH_CUMULATIVE_KEYS.contains(&name.as_str()),
            Dialect::Systemd if unit_of(&self.main).is_some() => {
                UNIT_CUMULATIVE_KEY_PREFIXES.iter().any(|list| name.starts_with(list))
            }
            Dialect::Systemd => SYSTEMD_CUMULATIVE_KEYS.contains(&name.as_str()),
            _ => OTHER_CUMULATIVE_KEYS.iter().any(|list| name.starts_with(list)),
        }
    }

    /// Returns the same section and name for all values that replace each other.
    fn key(&self, assignment: &Assignment) -> (String, String) {
        let scope = self.dialect.scope(&assignment.section);
        let name = self.dialect.key(assignment.name.trim_start_matches('-'));
        match (self.dialect, scope.as_str()) {
            (Dialect::MySql, "server" | "mariadb" | "mariadbd") => ("mysqld".to_owned(), name),
            (Dialect::Ssh, "host *" | MATCH_ALL) => (String::new(), name),
            _ if self.program == "sysctl" => (
                scope,
                name.replace('/', ".").replace("ipv4.conf.all.forwarding", "ipv4.ip_forward"),
            ),
            _ => (scope, name),
        }
    }

    fn assignments(&self, text: &str) -> Vec<Assignment> {
        self.dialect
            .parse(
                &text.trim_start_matches('\u{feff}').lines().map(str::to_owned).collect::<Vec<_>>(),
            )
            .assignments
    }

    /// Returns the paths of its files in the order of reading, with `own` among them.
    ///
    /// # Errors
    /// If a directory cannot be read.
    pub fn files(&self, own: &str) -> NodeResult<Vec<String>> {
        let mut files = vec![self.main.clone()];
        for directory in &self.directories {
            let mut paths = files_in(directory)?;
            paths.extend(
                own.rsplit_once('/')
                    .filter(|(parent, _)| parent == directory)
                    .map(|_| own.to_owned()),
            );
            paths.sort();
            paths.dedup();
            files.extend(paths.into_iter().filter(|path| path.ends_with(self.extension)));
        }
        if self.dialect == Dialect::Systemd {
            let main = if self.program == "sysctl" { "99-sysctl.conf" } else { "" };
            let name = |path: &String| {
                if *path == self.main { main } else { path.rsplit('/').next().unwrap_or_default() }
                    .to_owned()
            };
            files.sort_by_key(name);
            files.dedup_by_key(|path| name(path));
        }
        Ok(files)
    }

    /// Moves the values of the directory to the place where the main file includes it. Returns
    /// false if it does not.
    fn follow_include(&self, all: &mut Vec<LocatedAssignment>) -> bool {
        let included: Vec<LocatedAssignment> =
            all.extract_if(.., |(file, _)| *file != self.main).collect();
        let directory = format!("{}/", self.directories[0].trim_start_matches("/etc/ssh/"));
        let includes = |(_, assignment): &LocatedAssignment| {
            self.dialect.key(&assignment.name) == "include"
                && assignment.value.iter().any(|value| value.contains(&directory))
        };
        let place = all.iter().position(includes);
        place.map(|at| all.splice(at..=at, included)).is_some()
    }

    /// Returns a message if the program takes another value than that of `own`.
    fn override_message(&self, own: &Assignment, all: &[LocatedAssignment]) -> Option<String> {
        let value = |assignment: &Assignment| {
            let text = self.dialect.unquoted(assignment.value.as_deref().unwrap_or_default());
            text.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        let own_key = self.key(own);
        let mut rivals = all.iter().filter(|(_, other)| self.key(other) == own_key);
        let (file, winner) = match self.dialect {
            // An empty value drops all earlier ones of a list.
            Dialect::Systemd if self.adds_up(&own_key.1) => {
                let declared = if own_key.1 == "Environment" {
                    variables(own.value.as_deref()?)
                } else {
                    Vec::new()
                };
                let changes = |(name, value): &(String, String)| {
                    declared.iter().any(|own| own.0 == *name && own.1 != *value)
                };
                let redefines = |other: &Assignment| {
                    variables(other.value.as_deref().unwrap_or_default()).iter().any(changes)
                };
                rivals.rfind(|(_, other)| {
                    value(other).is_empty() || value(other) == value(own) || redefines(other)
                })?
            }
            _ if self.adds_up(&own_key.1) => return None,
            Dialect::Ssh => {
                // The files of crypto-policies have only lists of algorithms, which they are meant
                // to decide.
                let is_unknown = |other: &Assignment| {
                    self.key(other).1 == "include"
                        && !other.value.iter().any(|path| path.contains("crypto-policies"))
                };
                let first = all.iter().find(|(_, other)| {
                    self.key(other) == own_key || (own_key.0.is_empty() && is_unknown(other))
                })?;
                if is_unknown(&first.1) {
                    let program = self.program;
                    let name = &own.name;
                    let file = &first.0;
                    let line = first.1.lines.start + 1;
                    return Some(format!(
                        "{program} may take `{name}` from what `{file}` includes in line {line}; set it in an earlier file"
                    ));
                }
                rivals
                    .find(|(_, other)| other.section.eq_ignore_ascii_case(MATCH_ALL))
                    .unwrap_or(first)
            }
            _ => rivals.next_back()?,
        };
        let name = &own.name;
        let program = self.program;
        let line = winner.lines.start + 1;
        (value(winner) != value(own)).then(|| {
            format!(
                "{program} takes `{name}` from `{file}`, line {line}; change or remove that line"
            )
        })
    }
}

/// Returns the paths of the entries of a directory. A missing one has none.
///
/// # Errors
/// If it cannot be read.
pub fn files_in(directory: &str) -> NodeResult<Vec<String>> {
    let list = |object: Object| match object.observe(Detail::empty())?.map(|found| found.kind) {
        Some(Kind::Directory) => object.read_directory(),
        _ => Ok(Vec::new()),
    };
    let names = Object::open(directory.as_bytes())
        .and_then(list)
        .before_change(&format!("list `{directory}`"))?;
    let names = names
        .into_iter()
        .filter_map(|name| String::from_utf8(name).ok())
        .filter(|name| !name.starts_with('.'));
    Ok(names.map(|name| format!("{directory}/{name}")).collect())
}
