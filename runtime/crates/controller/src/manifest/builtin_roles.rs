//! Roles that are part of the program. Each is one file of HCL in `runtime/roles`.

/// Start of the directory under which messages and bundles name the file of a built-in role.
const DIRECTORY_PREFIX: &str = runtime_model::catalog::BUILTIN_ROLE_PREFIX;

/// A role that needs no download.
#[derive(Debug, Clone, Copy)]
pub struct BuiltinRole {
    pub name: &'static str,
    /// Its `main.hcl`. The comment at the top is its documentation, in Markdown.
    pub text: &'static str,
}

macro_rules! roles {
    ($($name:literal)*) => {
        [$(BuiltinRole { name: $name, text: include_str!(concat!("../../../../roles/", $name, "/main.hcl")) }),*]
    };
}

impl BuiltinRole {
    pub const ALL: [Self; 13] = roles!(
        "alerts" "backup" "baseline" "caddy" "docker" "fail2ban" "firewall" "nginx" "node_exporter" "postgresql" "ssh" "users"
        "wireguard"
    );

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name == name)
    }

    pub(super) fn in_directory(directory: &str) -> Option<Self> {
        Self::named(directory.strip_prefix(DIRECTORY_PREFIX)?)
    }

    pub(super) fn directory(self) -> String {
        format!("{DIRECTORY_PREFIX}{}", self.name)
    }

    /// Returns the lines of the comment at the top, without `#`. The first line is a summary.
    pub fn documentation(self) -> impl Iterator<Item = &'static str> {
        let comment = self.text.lines().map_while(|line| line.strip_prefix('#'));
        comment.map(|line| line.strip_prefix(' ').unwrap_or(line))
    }
}
