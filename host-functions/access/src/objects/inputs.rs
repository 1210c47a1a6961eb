//! Inputs of a program that decide what it does, besides its arguments.
//!
//! A variable such as `LD_PRELOAD` makes any program run other code. So a policy that allows a
//! command line allows no other input, unless it names it.

use super::{MAX_NAME, NamePattern};
use crate::path_pattern::PathPattern;

/// Directories that `PATH` may have without a grant.
const DEFAULT_PATH_DIRECTORIES: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Variables that make some program load code or read other settings. In policy, only their full
/// names match them.
const CODE_LOADING_VARIABLES: [&str; 30] = [
    "LD_*",
    "GCONV_PATH",
    "PATH",
    "HOME",
    "ENV",
    "BASH_*",
    "SHELLOPTS",
    "BASHOPTS",
    "IFS",
    "PS4",
    "PERL*",
    "PYTHON*",
    "RUBY*",
    "NODE_*",
    "LUA_*",
    "PHP*",
    "JAVA_*",
    "JDK_*",
    "_JAVA_*",
    "CLASSPATH",
    "GIT_*",
    "SSH_*",
    "PAGER",
    "EDITOR",
    "VISUAL",
    "LESS*",
    "OPENSSL_*",
    "XDG_*",
    "ZDOTDIR",
    "TCLLIBPATH",
];

/// Inputs of a program that need a grant.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, serde::Serialize, serde::Deserialize,
)]
pub struct ProgramInputs {
    /// Environment variables.
    pub environment: Vec<EnvironmentVariable>,
    /// Working directory, unless it is `/`.
    pub directory: Option<String>,
    /// User, unless it is that of the run. An ID, if the user has no name.
    pub user: Option<String>,
    /// Group, unless it belongs to the user. An ID, if the group has no name.
    pub group: Option<String>,
    /// IDs of `user` and `group`, if known. Policy may name either.
    pub ids: [Option<u32>; 2],
    /// True if the program gets text on standard input.
    pub stdin: bool,
    /// True if its umask lets everybody write new files.
    pub open_umask: bool,
    /// Directories that the confined program writes.
    pub writes: Vec<String>,
    /// True if the program may change the node without confinement.
    pub unconfined: bool,
}

impl ProgramInputs {
    /// Returns the attributes of policy that must be true.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> + use<> {
        let flags = [
            ("stdin", self.stdin),
            ("open_umask", self.open_umask),
            ("unconfined", self.unconfined),
        ];
        flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name)
    }

    /// Returns the patterns that `writes` needs in policy.
    pub fn write_patterns(&self) -> impl Iterator<Item = String> {
        self.writes.iter().map(|directory| format!("{}/**", NamePattern::exactly(directory)))
    }
}

/// Inputs that policy allows for a command line. The default allows none.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct InputGrant {
    /// Environment variables: `NAME` allows plain values, and `NAME=PATTERN` those that match.
    pub environment: Vec<NamePattern>,
    /// Working directories.
    pub directories: Vec<PathPattern>,
    /// All users that the program may run as. If empty, only the user of the run, which `root`
    /// names otherwise.
    pub users: Vec<NamePattern>,
    /// Names of groups that the program may run as.
    pub groups: Vec<NamePattern>,
    /// Allows text on standard input.
    pub stdin: bool,
    /// Allows a umask that lets everybody write new files.
    pub open_umask: bool,
    /// Trees that a confined program may write.
    pub writes: Vec<PathPattern>,
    /// Allows `run` without confinement.
    pub unconfined: bool,
}

/// Environment variable of a program.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct EnvironmentVariable {
    /// Name of the variable.
    pub name: String,
    /// `None` if the value is sensitive.
    pub value: Option<String>,
}

impl EnvironmentVariable {
    /// Returns true if every program may get the variable. The value counts too: debconf evaluates
    /// `DEBIAN_FRONTEND` as Perl, and bash runs commands in a value that it computes with.
    pub fn is_harmless(&self) -> bool {
        let Some(value) = self.value.as_deref() else { return false };
        match self.name.as_str() {
            "PATH" => {
                value.split(':').all(|directory| DEFAULT_PATH_DIRECTORIES.contains(&directory))
            }
            "DEBIAN_FRONTEND" => value == "noninteractive",
            "COLUMNS" => value.bytes().all(|byte| byte.is_ascii_digit()),
            "TZ" => consists_of(value, "_+-/") && !value.starts_with('/'),
            "LANGUAGE" => consists_of(value, "_.@+-:"),
            name => {
                matches(&["LANG", "LC_*", "TERM", "NO_COLOR"], name) && consists_of(value, "_.@+-")
            }
        }
    }

    /// Returns the narrowest entry of `environment` in policy that allows the variable.
    pub fn pattern(&self) -> String {
        let value = self
            .value
            .as_deref()
            .map(|value| NamePattern::exactly(value).replace(char::is_control, "*"));
        let value = value.filter(|value| self.name.len() + value.len() < MAX_NAME);
        format!("{}={}", NamePattern::exactly(&self.name), value.as_deref().unwrap_or("*"))
    }

    fn is_allowed_by(&self, pattern: &NamePattern) -> bool {
        let is_named = |names: &NamePattern| {
            names.as_str() == self.name
                || (!matches(&CODE_LOADING_VARIABLES, &self.name) && names.matches(&self.name))
        };
        match (pattern.split_assignment(), &self.value) {
            (None, value) => {
                is_named(pattern)
                    && value.as_ref().is_some_and(|value| consists_of(value, "_.@+-/:,"))
            }
            (Some((names, values)), Some(value)) => is_named(&names) && values.matches(value),
            (Some((names, values)), None) => is_named(&names) && values.as_str() == "*",
        }
    }
}

/// Returns true if `value` has only ASCII letters, digits and these `signs`.
fn consists_of(value: &str, signs: &str) -> bool {
    value.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

impl InputGrant {
    /// Returns the first input that is not allowed, in words.
    pub fn missing(&self, inputs: &ProgramInputs) -> Option<String> {
        let is_allowed = |variable: &&EnvironmentVariable| {
            self.environment.iter().any(|pattern| variable.is_allowed_by(pattern))
        };
        if let Some(EnvironmentVariable { name, .. }) =
            inputs.environment.iter().find(|variable| !is_allowed(variable))
        {
            return Some(format!("this value of the environment variable `{name}`"));
        }

        if let Some(path) = &inputs.directory
            && !self.directories.iter().any(|pattern| pattern.matches(path.as_bytes()))
        {
            return Some(format!("the directory `{path}`"));
        }

        let is_listed = |patterns: &[NamePattern], name: &str, id: Option<u32>| {
            patterns.iter().any(|pattern| {
                pattern.matches(name) || id.is_some_and(|id| pattern.as_str() == id.to_string())
            })
        };
        let user = inputs.user.as_deref().or((!self.users.is_empty()).then_some("root"));
        if let Some(user) = user.filter(|user| !is_listed(&self.users, user, inputs.ids[0])) {
            return Some(format!("the user `{user}`"));
        }
        if let Some(group) =
            inputs.group.as_ref().filter(|group| !is_listed(&self.groups, group, inputs.ids[1]))
        {
            return Some(format!("the group `{group}`"));
        }

        let is_writable =
            |path: &&String| self.writes.iter().any(|tree| tree.covers_beneath(path.as_bytes()));
        if let Some(path) = inputs.writes.iter().find(|path| !is_writable(path)) {
            return Some(format!("write access to `{path}`"));
        }

        if inputs.unconfined && !self.unconfined {
            return Some("a run without confinement".to_owned());
        }
        if inputs.open_umask && !self.open_umask {
            return Some("a umask that lets everybody write".to_owned());
        }
        (inputs.stdin && !self.stdin).then(|| "standard input".to_owned())
    }
}

/// Returns true if a pattern is `name`, or its start before a final `*`.
fn matches(patterns: &[&str], name: &str) -> bool {
    patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => *pattern == name,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variable(name: &str, value: Option<&str>) -> EnvironmentVariable {
        EnvironmentVariable { name: name.to_owned(), value: value.map(str::to_owned) }
    }

    fn allows(pattern: &str, name: &str, value: Option<&str>) -> bool {
        variable(name, value).is_allowed_by(&pattern.parse().unwrap())
    }

    #[test]
    fn loaders_need_their_full_name() {
        assert!(allows("*", "APP_MODE", Some("a")));
        for name in ["LD_PRELOAD", "BASH_ENV", "PYTHONPATH", "GIT_SSH_COMMAND", "PATH"] {
            assert!(!allows("*", name, Some("a")) && !allows("*=*", name, Some("a")), "{name}");
            assert!(allows(name, name, Some("/a")), "{name}");
        }
    }

    #[test]
    fn harmless_names_have_a_grammar() {
        let is_harmless = |name, value| variable(name, Some(value)).is_harmless();
        for (name, good, bad) in [
            ("LC_ALL", "de_DE.UTF-8@euro", "../../srv/locale"),
            ("PATH", "/usr/bin:/bin", "/bin:"),
            ("DEBIAN_FRONTEND", "noninteractive", "Noninteractive; BEGIN { system(q(id)) } #"),
            ("COLUMNS", "80", "a[$(id)]"),
            ("TZ", "Europe/Berlin", "../../etc/shadow"),
            ("TERM", "xterm-256color", "$(id)"),
        ] {
            assert!(
                is_harmless(name, good)
                    && !is_harmless(name, bad)
                    && !variable(name, None).is_harmless(),
                "{name}"
            );
        }
    }

    #[test]
    fn other_values_need_a_pattern() {
        for value in [Some("a[$(id)]"), Some("a b\n*"), Some("="), None] {
            assert!(
                !allows("MODE", "MODE", value) && !allows("MODE=a", "MODE", value),
                "{value:?}"
            );
            assert!(
                allows("MODE=*", "MODE", value)
                    && allows(&variable("MODE", value).pattern(), "MODE", value),
                "{value:?}"
            );
        }
    }

    #[test]
    fn users_is_the_whole_list() {
        let grant = |users: &[&str]| InputGrant {
            users: users.iter().map(|user| user.parse().unwrap()).collect(),
            ..InputGrant::default()
        };
        let as_root = ProgramInputs::default();
        assert_eq!(grant(&["mallory"]).missing(&as_root).as_deref(), Some("the user `root`"));
        assert_eq!(
            (grant(&[]).missing(&as_root), grant(&["mallory", "root"]).missing(&as_root)),
            (None, None)
        );
        let by_id = ProgramInputs {
            user: Some("mallory".into()),
            ids: [Some(1000), None],
            ..ProgramInputs::default()
        };
        assert_eq!(grant(&["1000"]).missing(&by_id), None);
    }

    #[test]
    fn each_input_needs_grant() {
        let inputs = [
            (
                ProgramInputs { directory: Some("/srv/app".into()), ..ProgramInputs::default() },
                "the directory `/srv/app`",
            ),
            (
                ProgramInputs { user: Some("postgres".into()), ..ProgramInputs::default() },
                "the user `postgres`",
            ),
            (
                ProgramInputs { group: Some("adm".into()), ..ProgramInputs::default() },
                "the group `adm`",
            ),
            (ProgramInputs { stdin: true, ..ProgramInputs::default() }, "standard input"),
            (
                ProgramInputs { writes: vec!["/srv/app".into()], ..ProgramInputs::default() },
                "write access to `/srv/app`",
            ),
            (
                ProgramInputs { unconfined: true, ..ProgramInputs::default() },
                "a run without confinement",
            ),
            (
                ProgramInputs { open_umask: true, ..ProgramInputs::default() },
                "a umask that lets everybody write",
            ),
        ];
        let everything = InputGrant {
            environment: Vec::new(),
            directories: vec!["/srv/*".parse().unwrap()],
            users: vec!["postgres".parse().unwrap(), "root".parse().unwrap()],
            groups: vec!["a*".parse().unwrap()],
            stdin: true,
            open_umask: true,
            writes: vec!["/srv/**".parse().unwrap()],
            unconfined: true,
        };
        for (inputs, expected) in inputs {
            assert_eq!(InputGrant::default().missing(&inputs).as_deref(), Some(expected));
            assert_eq!(everything.missing(&inputs), None, "{expected}");
        }
    }
}
