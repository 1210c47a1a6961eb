//! Rights that policy grants to a module on this node, and rights that the module requests.
//!
//! This module only holds data. The policy file is parsed elsewhere, and [`super::authorize()`]
//! checks each call.

use std::time::Duration;

use super::objects::http::HttpTargetError;
use super::objects::{
    ANY, HostInterface, NamePattern, NamePatternError, ObjectGrant, RequestPattern,
};
use super::path_pattern::{PathPattern, PatternError};
use crate::secret_form::{SecretForm, SecretFormError};
use crate::text::truncate;

/// Flags of [`FileGrant`] that a resource may list among its capabilities, in the form
/// `files.chown`. A suggested policy then sets them.
pub const FILE_FLAGS: [&str; 3] = ["chown", "links", "setuid"];

/// Capability with which a resource of a built-in type reads files that hold a secret.
pub const READ_SECRET_FILES: &str = "files.secrets";

/// Capability of a resource that names the command which rolls its change back.
pub const UNDO_COMMAND_CAPABILITY: &str = "processes.undo";

/// Returns true if a capability of a resource only qualifies another one, so that its module need
/// not request it.
pub fn is_qualifier(capability: &str) -> bool {
    [READ_SECRET_FILES, UNDO_COMMAND_CAPABILITY].contains(&capability)
        || capability.strip_prefix("files.").is_some_and(|flag| FILE_FLAGS.contains(&flag))
}

/// Rights that policy grants to one module. A policy rule starts from [`Grant::none`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// True for modules embedded in this binary. For other modules, file access is confined to the
    /// literal directory of the pattern that grants it.
    pub builtin: bool,
    /// Public key whose signature of the module was verified. An undo asks the policy about it again.
    pub signer: Option<String>,
    /// File access.
    pub files: FileGrant,
    /// True if names of users and groups may be looked up. [`Grant::none`] allows it, because any
    /// process on the node can do so. The module must still request it.
    pub accounts: bool,
    /// Access to packages, units, accounts and programs.
    pub objects: ObjectGrant,
    /// True if facts may be read. [`Grant::none`] allows it, because any process on the node can
    /// do so. The module must still request it.
    pub facts: bool,
    /// Limits that override the defaults of the engine.
    pub limits: GrantedLimits,
}

/// Paths that a module may read and change, and flags for privileged changes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FileGrant {
    /// Readable paths: kind, owner, mode, size, digest and content.
    pub read: Vec<PathPattern>,
    /// Writable paths. Write access does not include read access.
    pub write: Vec<PathPattern>,
    /// Paths without any access. They override `read` and `write`.
    pub deny: Vec<PathPattern>,
    /// Files whose content the module may read even if they hold a secret.
    pub secrets: Vec<PathPattern>,
    /// Allows setting the set-user-ID, set-group-ID and sticky bits.
    pub setuid: bool,
    /// Allows giving files to an owner or group other than the run's own.
    pub chown: bool,
    /// Allows symbolic links that point outside `write`.
    pub links: bool,
    /// Allows writing in places whose files run as root, see [`super::needs_code`].
    pub code: bool,
    /// Paths that the policy lets a container mount without `privileged`. The module may redirect none of them.
    pub mountable: Vec<PathPattern>,
    /// The other foreign modules that the policy lets write files. No secret goes to their paths.
    pub foreign_writers: Vec<ForeignWriter>,
}

/// A foreign module that can move, link or open each file in its paths, and so get at a secret there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignWriter {
    /// Name of the module.
    pub module: String,
    /// Paths that it may write.
    pub write: Vec<PathPattern>,
    /// Paths whose secrets it may read anyway.
    pub secrets: Vec<PathPattern>,
}

impl FileGrant {
    /// Returns the patterns that grant `access`.
    pub fn patterns(&self, access: Access) -> &[PathPattern] {
        match access {
            Access::Read => &self.read,
            Access::Write => &self.write,
        }
    }

    /// Returns true if `path` is writable. With `beneath`, also if something beneath it is, unless
    /// it is `/`.
    pub fn may_write(&self, path: &[u8], beneath: bool) -> bool {
        self.write.iter().any(|pattern| {
            pattern.matches(path) || (beneath && path != b"/" && pattern.touches_beneath(path))
        })
    }
}

/// Limits on one attempt at one resource of the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GrantedLimits {
    /// Total size of all memories and tables, in bytes. Each of its programs in a sandbox gets as much.
    pub memory: Option<u64>,
    /// Maximum duration of an attempt.
    pub deadline: Option<Duration>,
}

impl Grant {
    /// Grants only the reads that any process on the node can do.
    pub fn none() -> Self {
        Self {
            builtin: false,
            signer: None,
            files: FileGrant::default(),
            accounts: true,
            objects: ObjectGrant::default(),
            facts: true,
            limits: GrantedLimits::default(),
        }
    }

    /// Grants everything that the module requests. Built-in modules get this on a node without a
    /// policy.
    pub fn requested(builtin: bool) -> Self {
        let everything = vec![PathPattern::root(), PathPattern::everything()];
        let files = FileGrant {
            read: everything.clone(),
            write: everything,
            deny: Vec::new(),
            secrets: Vec::new(),
            setuid: true,
            chown: true,
            links: true,
            code: true,
            mountable: Vec::new(),
            foreign_writers: Vec::new(),
        };

        Self {
            builtin,
            signer: None,
            files,
            accounts: true,
            objects: ObjectGrant::requested(),
            facts: true,
            limits: GrantedLimits::default(),
        }
    }
}

/// Kind of access to a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Access {
    /// Read the object.
    Read,
    /// Change the object.
    Write,
}

impl Access {
    /// Returns the name used in policy, effects and requested capabilities.
    pub fn as_str(self) -> &'static str {
        match self {
            Access::Read => "read",
            Access::Write => "write",
        }
    }

    /// Returns the access with this name.
    pub fn parse(word: &str) -> Option<Self> {
        match word {
            "read" => Some(Access::Read),
            "write" => Some(Access::Write),
            _ => None,
        }
    }
}

/// One right that a module requests in `describe`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CapabilityRequest {
    /// Read or change files.
    Files(Access, PathPattern),
    /// Read files with secrets, or give files away. Only policy decides on these.
    FileRight,
    /// Look up users and groups.
    Accounts,
    /// Act on packages, units, accounts or programs, or do a shared action.
    Object {
        /// Interface of the object.
        interface: HostInterface,
        /// Verb or shared action of that interface.
        verb: &'static str,
        /// Names of the objects. Programs are named by path, and shared actions use `*`.
        names: NamePattern,
    },
    /// Read facts.
    Facts,
    /// Send these requests with `read` or `change`.
    Http(&'static str, RequestPattern),
    /// Use secrets in this form.
    Secret(SecretForm),
}

/// Error for a requested capability that does not exist.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CapabilityRequestError {
    /// The interface does not exist, or needs no request.
    #[error("interface `{}` has no capabilities to request", interface.escape_debug())]
    Interface {
        /// Name as the module wrote it.
        interface: String,
    },
    /// The interface has no such action.
    #[error("interface `{interface}` has no action `{}`", action.escape_debug())]
    Action {
        /// Name of the interface.
        interface: &'static str,
        /// Action as the module wrote it.
        action: String,
    },
    /// The interface accepts no scope other than `*`.
    #[error("the scope of `{interface}` must be `*`, not `{}`", scope.escape_debug())]
    Scope {
        /// Name of the interface.
        interface: &'static str,
        /// Scope as the module wrote it.
        scope: String,
    },
    /// The scope of `files` is not a path pattern.
    #[error("the scope of `files` is invalid")]
    Pattern(#[source] PatternError),
    /// The scope of `http` is not a pattern of requests.
    #[error("the scope of `http` is invalid")]
    Http(#[source] HttpTargetError),
    /// The action of `secrets` is not a form.
    #[error(transparent)]
    Form(SecretFormError),
    /// The scope is not a valid name pattern.
    #[error("the scope of `{}` is invalid", interface.as_str())]
    Names {
        /// Interface of the request.
        interface: HostInterface,
        /// Reason why the pattern is invalid.
        #[source]
        source: NamePatternError,
    },
}

impl CapabilityRequest {
    /// Parses one capability of a `describe`.
    ///
    /// - `files`: `read`, `write`, `secrets` or `chown`, with a path pattern as scope.
    /// - `accounts` and `facts`: `read`, with the scope `*`.
    /// - `packages`, `systemd`, `accounts` and `processes`: a verb with a name pattern, or a
    ///   shared action with the scope `*`.
    /// - `http`: `read` or `change`, with a pattern of requests.
    /// - `secrets`: a form, with the scope `*`.
    ///
    /// Other interfaces need no request.
    pub fn parse(
        interface: &str,
        action: &str,
        scope: &str,
    ) -> Result<Self, CapabilityRequestError> {
        match interface {
            "files" if matches!(action, "secrets" | "chown") => PathPattern::parse(scope)
                .map(|_| CapabilityRequest::FileRight)
                .map_err(CapabilityRequestError::Pattern),
            "files" => {
                let access =
                    Access::parse(action).ok_or_else(|| CapabilityRequestError::Action {
                        interface: "files",
                        action: truncate(action, 80),
                    })?;
                Ok(CapabilityRequest::Files(
                    access,
                    PathPattern::parse(scope).map_err(CapabilityRequestError::Pattern)?,
                ))
            }
            "accounts" if action == "read" => {
                read_all("accounts", action, scope).map(|()| CapabilityRequest::Accounts)
            }
            "facts" => read_all("facts", action, scope).map(|()| CapabilityRequest::Facts),
            "secrets" => {
                read_all("secrets", "read", scope)?;
                let form = SecretForm::of_module(action).map_err(CapabilityRequestError::Form)?;
                Ok(CapabilityRequest::Secret(form))
            }
            _ => match HostInterface::parse(interface) {
                Some(interface) => object(interface, action, scope),
                None => {
                    Err(CapabilityRequestError::Interface { interface: truncate(interface, 80) })
                }
            },
        }
    }
}

fn read_all(
    interface: &'static str,
    action: &str,
    scope: &str,
) -> Result<(), CapabilityRequestError> {
    match (action, scope) {
        ("read", "*") => Ok(()),
        ("read", _) => Err(CapabilityRequestError::Scope { interface, scope: truncate(scope, 80) }),
        _ => Err(CapabilityRequestError::Action { interface, action: truncate(action, 80) }),
    }
}

fn object(
    interface: HostInterface,
    action: &str,
    scope: &str,
) -> Result<CapabilityRequest, CapabilityRequestError> {
    let Some(verb) = interface.verb(action) else {
        return Err(CapabilityRequestError::Action {
            interface: interface.as_str(),
            action: truncate(action, 80),
        });
    };
    if interface.maintenance().contains(&verb) && scope != ANY {
        return Err(CapabilityRequestError::Scope {
            interface: interface.as_str(),
            scope: truncate(scope, 80),
        });
    }

    if interface == HostInterface::Http {
        let pattern = RequestPattern::of_module(scope).map_err(CapabilityRequestError::Http)?;
        return Ok(CapabilityRequest::Http(verb, pattern));
    }

    let names =
        scope.parse().map_err(|source| CapabilityRequestError::Names { interface, source })?;
    Ok(CapabilityRequest::Object { interface, verb, names })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capability_request_parsing_is_strict() {
        assert!(matches!(
            CapabilityRequest::parse("files", "write", "/etc/*"),
            Ok(CapabilityRequest::Files(Access::Write, _))
        ));
        assert_eq!(
            CapabilityRequest::parse("accounts", "read", "*"),
            Ok(CapabilityRequest::Accounts)
        );
        assert_eq!(CapabilityRequest::parse("facts", "read", "*"), Ok(CapabilityRequest::Facts));
        let install = CapabilityRequest::parse("packages", "install", "nginx*").unwrap();
        assert!(matches!(
            install,
            CapabilityRequest::Object { interface: HostInterface::Packages, verb: "install", .. }
        ));
        assert!(
            CapabilityRequest::parse("systemd", "daemon-reload", "*").is_ok()
                && CapabilityRequest::parse("processes", "run", "/usr/sbin/*").is_ok()
        );
        for (interface, action, scope) in [
            ("packages", "frobnicate", "*"),
            ("systemd", "daemon-reload", "nginx.service"),
            ("processes", "run", ""),
            ("accounts", "install", "*"),
            ("files", "execute", "/etc/*"),
            ("files", "write", "etc"),
            ("facts", "write", "*"),
            ("facts", "read", "os.id"),
            ("accounts", "read", ""),
            ("everything", "read", "*"),
        ] {
            assert!(
                CapabilityRequest::parse(interface, action, scope).is_err(),
                "{interface} {action} {scope}"
            );
        }
    }

    #[test]
    fn default_grant_is_empty() {
        assert_eq!(Grant::none().files, FileGrant::default());
        assert!(!Grant::none().builtin);
        assert_eq!(Grant::none().objects, ObjectGrant::default());
    }
}
