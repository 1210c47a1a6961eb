//! Says in one word how far a module can get on the node.

use std::collections::BTreeSet;
use std::fmt;

use host_access::objects::http::UNIX_ORIGIN;
use host_access::text::escape;
use host_access::{ArgumentsPattern, CONNECT, Domain, Grant, TCP, is_for_data, is_read_only};
use runtime_model::description::Capability;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use super::{ModuleIdentity, parse, requested_rule};

/// The most that the rights of a module allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reach {
    /// Users whose whole power it has. Empty if it has only host functions and confined programs.
    users: BTreeSet<String>,
    /// The right that makes the module as powerful as root, if it is not that of a program.
    cause: Option<String>,
    reads_secret_files: bool,
    /// Further things that an owner would not expect of its first word.
    remarks: Vec<&'static str>,
    changes_server: bool,
    /// True if a server decides whether a check changes it.
    can_change_server_in_plan: bool,
}

impl Reach {
    /// Returns the reach of a module that is not built in, and gets all that it requests.
    ///
    /// # Errors
    /// Returns the reason why no policy can grant these requests.
    pub fn of_requests(capabilities: &[Capability]) -> Result<Self, String> {
        let name: TypeName = "module".parse().expect("a valid name");
        let digest = ComponentDigest::of(b"");
        let policy = parse(&requested_rule(&name, digest, capabilities), Default::default())
            .map_err(|problems| problems[0].message.clone())?;
        let module = ModuleIdentity {
            name: &name,
            digest,
            builtin: None,
            signer: None,
            required: &BTreeSet::new(),
        };
        Ok(Self::of(&policy.grant(&module).map_err(|refusal| refusal.reason)?.0))
    }

    /// The same for a built-in module, which may also run what it writes.
    pub fn of_builtin(capabilities: &[Capability]) -> Self {
        Self::of_requests(capabilities).unwrap_or_else(|_| {
            let others = Vec::from_iter(
                capabilities.iter().filter(|request| request.action != "write").cloned(),
            );
            let of_others =
                Self::of_requests(&others).unwrap_or_else(|_| Self::of(&Grant::requested(true)));
            Self {
                users: ["root".to_owned()].into(),
                cause: Some("it writes files that may run as root".to_owned()),
                ..of_others
            }
        })
    }

    /// Returns true if the module can act as no user, and read no file with a secret.
    pub fn is_contained(&self) -> bool {
        self.users.is_empty() && !self.reads_secret_files
    }

    pub(super) fn of(grant: &Grant) -> Self {
        let (files, objects) = (&grant.files, &grant.objects);
        let commands = |verb: &str| objects.commands.get(verb).into_iter().flatten();
        let is_local = |server: &ArgumentsPattern| !server.program().as_str().starts_with(TCP);
        // A local server knows the user of a program, and does what that user may do.
        let has_socket = commands(CONNECT).any(is_local);
        let runs = commands("run").filter(|command| has_socket || command.inputs().unconfined);
        let mut users = BTreeSet::new();
        for command in runs.chain(commands("check")).chain(commands("query").filter(|_| has_socket))
        {
            let patterns = &command.inputs().users;
            users.extend(patterns.iter().map(ToString::to_string));
            // A group such as `docker` or `disk` is as good as root.
            let has_group = !command.inputs().groups.is_empty();
            users.extend((patterns.is_empty() || has_group).then(|| "root".to_owned()));
        }
        let changes_system = objects.rules.iter().any(|rule| {
            rule.domain.is_claimed() && !rule.verbs.iter().all(|verb| is_read_only(verb))
        });
        let names = |domain| {
            objects
                .rules
                .iter()
                .filter(move |rule| {
                    rule.domain == domain && rule.verbs.iter().any(|verb| !is_read_only(verb))
                })
                .flat_map(|rule| &rule.names)
                .map(|name| name.as_str())
        };
        users.extend(
            names(Domain::UserUnit).filter_map(|name| Some(name.split('/').next()?.to_owned())),
        );
        let is_privileged = objects.rules.iter().any(|rule| {
            rule.verbs.contains(host_access::objects::PRIVILEGED) && !rule.names.is_empty()
        });
        let mounts_code = names(Domain::Volume).any(|name| {
            name.starts_with(['/', '*']) && !name.ends_with(":ro") && !is_for_data(name.as_bytes())
        });
        let remarks = [
            (
                objects
                    .commands
                    .values()
                    .flatten()
                    .flat_map(|command| &command.inputs().users)
                    .any(|user| user.as_str() == "*")
                    || users.contains("*"),
                "runs programs as any user, also root",
            ),
            (
                commands(CONNECT).any(|server| server.program().as_str().starts_with("tcp:*"))
                    || objects
                        .requests
                        .values()
                        .flatten()
                        .any(|request| request.origin().as_str() == "*"),
                "can send data to any server",
            ),
            (
                names(Domain::Image).next().is_some() && files.write.is_empty() && !is_privileged,
                "runs containers",
            ),
        ];
        let mut remarks = Vec::from_iter(
            remarks.into_iter().filter(|(holds, _)| *holds).map(|(_, remark)| remark),
        );
        // The host connects to a local socket as root.
        let has_http_socket = objects.requests.values().flatten().any(|request| {
            let origin = request.origin().as_str();
            origin.starts_with(UNIX_ORIGIN) || origin == "*"
        });
        // No list has all files that run code, so only directories for data count as harmless.
        let code = files
            .write
            .iter()
            .find(|pattern| files.setuid || !is_for_data(&pattern.literal_directory()));
        let cause = match code {
            Some(pattern) => Some(format!(
                "it writes `{}`, where a file may run as root",
                escape(pattern.as_str())
            )),
            None if is_privileged
                || objects.everything.contains(&host_access::HostInterface::Containers) =>
            {
                Some("it can give a container the whole node".to_owned())
            }
            None if mounts_code => {
                Some("its containers can write files that may run as root".to_owned())
            }
            None if !objects.everything.is_empty() => {
                Some("no rule limits all that it requests".to_owned())
            }
            None if changes_system => {
                Some("it changes packages, units, accounts or the kernel".to_owned())
            }
            None if has_http_socket => {
                Some("it sends requests to a local socket as root".to_owned())
            }
            None => None,
        };
        if cause.is_some()
            || objects.unconfined_queries
            || users.iter().any(|user| user == "root" || user == "0" || user.contains('*'))
        {
            users = BTreeSet::from(["root".to_owned()]);
        }
        if users.is_empty() && !files.write.is_empty() {
            remarks.insert(0, "writes files that other programs may trust");
        }
        let reads = objects.requests.get("read");
        let has_unsafe_read =
            reads.is_some_and(|reads| !reads.iter().all(|pattern| pattern.is_safe()));
        Self {
            users,
            cause,
            remarks,
            reads_secret_files: !files.secrets.is_empty(),
            changes_server: commands(CONNECT).next().is_some()
                || objects.requests.get("change").is_some_and(|patterns| !patterns.is_empty()),
            can_change_server_in_plan: (commands(CONNECT).next().is_some()
                && commands("query").next().is_some())
                || has_unsafe_read,
        }
    }
}

/// Returns true if a module with this grant can send any request to a server during a plan.
pub fn can_change_server_in_plan(grant: &Grant) -> bool {
    Reach::of(grant).can_change_server_in_plan
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let users: Vec<String> = self.users.iter().map(|user| escape(user)).collect();
        match users.join(", ").as_str() {
            "" => f.write_str("contained")?,
            "root" => f.write_str("root")?,
            users => write!(f, "acts as {users}")?,
        }
        if let Some(cause) = &self.cause {
            write!(f, ", because {cause}")?;
        }
        self.remarks.iter().try_for_each(|remark| write!(f, "; {remark}"))?;
        if self.can_change_server_in_plan {
            f.write_str("; can change a server in a plan")?;
        } else if self.changes_server {
            f.write_str("; changes a server")?;
        }
        if self.reads_secret_files {
            f.write_str("; reads files with secrets")?;
        }
        Ok(())
    }
}
