//! Files, programs and servers that a simple type uses. The SDK derives requests and effects from them.

use super::{Origin, Scheme, Tool, require};
use crate::{Capability, DefinitionError, DefinitionResult, Effect, Footprint, Value};

/// Stands for the server of a type in the form of a secret.
const ANY_SERVER: &str = "*";

/// Something that a [`Simple`](super::Simple) type uses. [`Tool::need`] returns that of a program.
#[derive(Debug, Clone, Copy)]
pub struct Need {
    kind: NeedKind,
    /// The only attribute whose secret is used in this form.
    attribute: Option<&'static str>,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum NeedKind {
    Program(Tool),
    Path { scope: &'static str, attribute: &'static str, is_tree: bool },
    NamedFile { template: &'static str, attribute: &'static str },
    Shared { directory: &'static str, is_written: bool },
    Read { path: &'static str },
    Owners,
    SecretFiles { scope: &'static str },
    Undo,
    Objects { interface: &'static str, actions: &'static [&'static str], scope: &'static str },
    Input { attribute: &'static str },
    Unit { name: &'static str },
    Firewall { table: &'static str, actions: &'static [&'static str] },
    Http { changes: bool, pattern: &'static str },
    Secret { form: &'static str },
    Header { origin: &'static str, name: &'static str },
}

impl Need {
    /// Passes secrets on as they are. The module can then learn them, and `policy check` says so.
    pub const PLAIN_SECRET: Self = Self::new(NeedKind::Secret { form: "plain" });

    /// Sends the secrets of the block `configuration` in the header `Authorization`, to the server of the type's [`Origin`].
    pub const TOKEN: Self = Self::header(ANY_SERVER, "Authorization");

    /// Looks up users, and gives files to them.
    pub const OWNERS: Self = Self::new(NeedKind::Owners);

    /// Says that the type names a program for each of its changes, with [`Call::on_undo`](super::Call::on_undo).
    pub const UNDO: Self = Self::new(NeedKind::Undo);

    /// Reads the directory of the file in the identity attribute `attribute`. If a resource that comes first would change
    /// something there, a plan says that this one may change too.
    pub const fn input(attribute: &'static str) -> Self {
        Self::new(NeedKind::Input { attribute })
    }

    /// Reads the state of a unit of systemd, with [`status`](crate::systemd::status).
    pub const fn unit(name: &'static str) -> Self {
        Self::new(NeedKind::Unit { name })
    }

    /// Uses a table with the functions of [`kernel`](crate::unstable::kernel). The actions are `read` and `write`. A
    /// resource that writes owns one rule of the table.
    pub const fn firewall(table: &'static str, actions: &'static [&'static str]) -> Self {
        Self::new(NeedKind::Firewall { table, actions })
    }

    /// Requests `actions` of a host interface for the names in `scope`. [`Simple::uses`](super::Simple::uses) lists those of one resource.
    pub const fn objects(
        interface: &'static str,
        actions: &'static [&'static str],
        scope: &'static str,
    ) -> Self {
        Self::new(NeedKind::Objects { interface, actions, scope })
    }

    pub(super) const fn new(kind: NeedKind) -> Self {
        Self { kind, attribute: None }
    }

    /// Restricts the form of a secret to the value of one attribute. The policy then need not allow
    /// this form for the other secrets of the resource.
    #[must_use]
    pub const fn of(self, attribute: &'static str) -> Self {
        Self { attribute: Some(attribute), ..self }
    }

    /// Lets programs read the files in `scope` even if they hold a secret, such as a private key.
    pub const fn secret_files(scope: &'static str) -> Self {
        Self::new(NeedKind::SecretFiles { scope })
    }

    /// Reads the file at this path, or all beneath one that ends in `/**`. The programs of the module see it too.
    pub const fn read(path: &'static str) -> Self {
        Self::new(NeedKind::Read { path })
    }

    /// Reads and writes the file at `template`, with the identity attribute `attribute` in place of
    /// its `*`: `/etc/app/*.conf` for a name, or `*.pub` for a path.
    pub const fn named_file(template: &'static str, attribute: &'static str) -> Self {
        Self::new(NeedKind::NamedFile { template, attribute })
    }

    /// Lets [programs write](Tool::writes) this existing directory, which all resources of the type
    /// share.
    pub const fn shared_directory(directory: &'static str) -> Self {
        Self::new(NeedKind::Shared { directory, is_written: true })
    }

    /// Reads and writes files in a directory such as `conf.d`, in which each resource has files of its own. Several
    /// manifests can have such resources.
    pub const fn files_in(directory: &'static str) -> Self {
        Self::new(NeedKind::Shared { directory, is_written: false })
    }

    /// Reads and writes the file whose path is in the identity attribute `attribute`. `scope` is the
    /// pattern of all such paths, such as `/etc/app/*.conf`. If the type has other identity attributes,
    /// each resource is a part of the file, and must leave the other parts as they are.
    pub const fn file(scope: &'static str, attribute: &'static str) -> Self {
        Self::new(NeedKind::Path { scope, attribute, is_tree: false })
    }

    /// The same for a directory and everything in it. `scope` must end in `/**`.
    pub const fn directory(scope: &'static str, attribute: &'static str) -> Self {
        Self::new(NeedKind::Path { scope, attribute, is_tree: true })
    }

    /// Sends requests that change nothing, also in a plan: `GET /api/**` at the server of the type's
    /// [`Origin`], or `GET http://127.0.0.1:3000/api/**` for a type without one.
    pub const fn http_read(pattern: &'static str) -> Self {
        Self::new(NeedKind::Http { changes: false, pattern })
    }

    /// Sends requests that change the server. `*` is any method.
    pub const fn http_change(pattern: &'static str) -> Self {
        Self::new(NeedKind::Http { changes: true, pattern })
    }

    /// Hashes secrets with this scheme, and compares them with such hashes.
    pub const fn hash(scheme: Scheme) -> Self {
        Self::new(NeedKind::Secret { form: scheme.as_str() })
    }

    /// Sends secrets in the header `name` of requests to this origin, such as `http://127.0.0.1:3000`.
    /// A type with an [`Origin`] needs [`Need::TOKEN`] instead.
    pub const fn header(origin: &'static str, name: &'static str) -> Self {
        Self::new(NeedKind::Header { origin, name })
    }

    /// Returns true if one of `needs` is for requests that change a server.
    pub(super) const fn changes_server(needs: &[Self]) -> bool {
        match needs {
            [] => false,
            [Self { kind: NeedKind::Http { changes: true, .. }, .. }, ..] => true,
            [_, others @ ..] => Self::changes_server(others),
        }
    }

    /// Returns true for a program or request that changes something, and so can be a step of an undo.
    pub(super) fn is_step(&self) -> bool {
        match self.kind {
            NeedKind::Program(tool) => tool.can_change(),
            NeedKind::Http { changes, .. } => changes,
            _ => false,
        }
    }

    /// Returns true for a file that the module writes, and for an undo of its own.
    pub(super) fn excludes_derived_undo(&self) -> bool {
        matches!(
            self.kind,
            NeedKind::Undo
                | NeedKind::Path { is_tree: false, .. }
                | NeedKind::NamedFile { .. }
                | NeedKind::Shared { is_written: false, .. }
        )
    }

    pub(super) fn capabilities(&self) -> Vec<Capability> {
        let secret = |form: &str| vec![Capability::new("secrets", form, "*", "to use the secrets")];
        let files = |scope: &str| {
            vec![
                Capability::new("files", "read", scope, "to read the object"),
                Capability::new("files", "write", scope, "to change the object"),
            ]
        };
        match self.kind {
            NeedKind::Program(tool) => tool.capabilities(),
            NeedKind::Path { scope, .. } => files(scope),
            NeedKind::NamedFile { template, .. } => {
                files(if template.starts_with('/') { template } else { "/**" })
            }
            NeedKind::Shared { directory, .. } => {
                [files(directory), files(&format!("{directory}/**"))].concat()
            }
            NeedKind::Read { path } => {
                vec![Capability::new("files", "read", path, "to read the object")]
            }
            NeedKind::Owners => vec![
                Capability::new("accounts", "read", "*", "to look up owners"),
                Capability::new("files", "chown", "/**", "to give files to their owners"),
            ],
            NeedKind::SecretFiles { scope } => {
                vec![Capability::new("files", "secrets", scope, "to use keys and credentials")]
            }
            NeedKind::Undo => Vec::new(),
            NeedKind::Objects { interface, actions, scope } => actions
                .iter()
                .map(|action| {
                    Capability::new(interface, action, scope, "for what the resource names")
                })
                .collect(),
            NeedKind::Input { .. } => {
                vec![Capability::new("files", "read", "/**", "to read the object")]
            }
            NeedKind::Unit { name } => {
                vec![Capability::new("systemd", "read", name, "to see if it runs")]
            }
            NeedKind::Firewall { table, actions } => {
                let request = |action: &&str| {
                    Capability::new(
                        "kernel",
                        action,
                        table,
                        &format!("to {action} the rules in force"),
                    )
                };
                actions.iter().map(request).collect()
            }
            NeedKind::Http { changes, pattern } => {
                let action = http_action(changes);
                vec![Capability::new("http", action, pattern, &format!("to {action} the object"))]
            }
            NeedKind::Secret { form } => secret(form),
            NeedKind::Header { origin, name } => secret(&header_form(origin, name)),
        }
    }

    /// Returns the capabilities that each resource declares, beside its effects.
    pub(super) fn flags(&self) -> &'static [&'static str] {
        match self.kind {
            NeedKind::Undo => &["processes.undo"],
            NeedKind::Owners => &["files.chown"],
            NeedKind::SecretFiles { .. } => &["files.secrets"],
            _ => &[],
        }
    }

    /// Adds the effects of a resource with these identity attributes, and this key of its claim.
    pub(super) fn add_to(
        &self,
        footprint: &mut Footprint,
        identity: &[(String, Value)],
        key: &str,
        server: Option<&Origin>,
    ) -> DefinitionResult<()> {
        let server = || {
            let message =
                "`NEEDS` has a request or token without a server, so one field must be an `Origin`";
            server.map(Origin::as_str).ok_or_else(|| DefinitionError::Other(message.to_owned()))
        };
        let text = |attribute: &str| {
            let value = identity.iter().find(|(name, _)| name == attribute);
            value.and_then(|(_, value)| value.as_str()).ok_or_else(|| {
                DefinitionError::Other(format!(
                    "`NEEDS` names `{attribute}`, which is no identity attribute with text"
                ))
            })
        };
        let mut affected = |path: String, attribute: &str, scope: &str| {
            crate::path::check(&path).map_err(|error| error.at(attribute))?;
            let is_inside = path.starts_with(scope.split('*').next().unwrap_or_default())
                && path.ends_with(scope.rsplit('*').next().unwrap_or_default());
            require(
                is_inside && path != "/" && !path.contains('*'),
                attribute,
                &format!("must give a path in `{scope}`, without `*`"),
            )?;
            footprint.affected_paths.push(path.clone().into());
            DefinitionResult::Ok(path)
        };
        // With more identity attributes than that of the path, several resources can share it.
        let is_part = identity.len() > 1;
        let file = |path: String| {
            if is_part { Effect::edit_path(path, key) } else { Effect::write_path(path) }
        };
        let secret = |form: &str| {
            let qualifier = self.attribute.map(|name| crate::Qualifier::Attribute(name.to_owned()));
            vec![Effect { qualifier, ..Effect::secret(form) }]
        };
        let effects = match self.kind {
            NeedKind::Program(tool) => tool.effects(),
            NeedKind::Path { scope, attribute, is_tree } => {
                let path = affected(text(attribute)?.to_owned(), attribute, scope)?;
                match is_tree {
                    true if is_part => {
                        vec![file(format!("{path}/**")), Effect::need_directory(&path)]
                    }
                    true => vec![Effect::fill_directory(&path), Effect::need_directory(&path)],
                    false => vec![file(path)],
                }
            }
            NeedKind::NamedFile { template, attribute } => {
                let name = text(attribute)?;
                require(
                    template.starts_with('*') || !name.contains('/'),
                    attribute,
                    "must have no `/`",
                )?;
                vec![file(affected(template.replacen('*', name, 1), attribute, template)?)]
            }
            NeedKind::Shared { directory, is_written } => {
                vec![
                    Effect::edit_path(format!("{directory}/**"), key),
                    if is_written {
                        Effect::need_directory(directory)
                    } else {
                        Effect::make_directory(directory)
                    },
                ]
            }
            NeedKind::Read { path } => vec![Effect::read_path(path)],
            NeedKind::Owners
            | NeedKind::SecretFiles { .. }
            | NeedKind::Undo
            | NeedKind::Objects { .. } => Vec::new(),
            NeedKind::Input { attribute } => {
                let path = text(attribute)?;
                crate::path::check(path).map_err(|error| error.at(attribute))?;
                vec![Effect::read_path(format!(
                    "{}/**",
                    path.rsplit_once('/').unwrap_or_default().0
                ))]
            }
            NeedKind::Unit { name } => vec![Effect::unit(name, &["read"])],
            NeedKind::Firewall { table, actions } => {
                let qualifier =
                    actions.contains(&"write").then(|| crate::Qualifier::Part(key.into()));
                let actions = actions.iter().map(|action| (*action).to_owned()).collect();
                vec![Effect { actions, qualifier, ..Effect::firewall(table) }]
            }
            NeedKind::Http { changes, pattern } => {
                let is_path = pattern.contains(" /");
                let origin = if is_path { server()?.to_owned() } else { origin(pattern) };
                vec![Effect::http(&origin, &[http_action(changes)])]
            }
            NeedKind::Secret { form } => secret(form),
            NeedKind::Header { origin: ANY_SERVER, name } => secret(&header_form(server()?, name)),
            NeedKind::Header { origin, name } => secret(&header_form(origin, name)),
        };
        footprint.effects.extend(effects);
        Ok(())
    }
}

fn http_action(changes: bool) -> &'static str {
    if changes { "change" } else { "read" }
}

/// Returns the form of a secret in a header, as policy writes it.
fn header_form(origin: &str, name: &str) -> String {
    match name.to_ascii_lowercase().as_str() {
        "authorization" => format!("header {origin}"),
        name => format!("header {origin} {name}"),
    }
}

/// Returns the origin of a pattern of requests with its port, or `*` if it has several.
fn origin(pattern: &str) -> String {
    let url = pattern.split_once(' ').map_or(pattern, |(_, url)| url);
    let origin = match url.split_once("://") {
        Some((scheme, rest)) => {
            let host = rest.split('/').next().unwrap_or_default().to_ascii_lowercase();
            let has_port = host.contains(':') && !host.ends_with(']');
            let port = if scheme == "https" { ":443" } else { ":80" };
            format!("{scheme}://{host}{}", if has_port { "" } else { port })
        }
        None => url.rsplit_once(":/").map_or(url, |(socket, _)| socket).to_owned(),
    };
    if origin.contains('*') { "*".to_owned() } else { origin }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_has_its_port() {
        assert_eq!(origin("GET https://Example.org/a/**"), "https://example.org:443");
        assert_eq!(origin("* http://127.0.0.1:3000/**"), "http://127.0.0.1:3000");
        assert_eq!(origin("* unix:/run/d.sock:/networks/**"), "unix:/run/d.sock");
        assert_eq!((origin("GET https://*/**"), origin("*")), ("*".into(), "*".into()));
    }
}
