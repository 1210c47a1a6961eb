//! Says in one word how far a module can get on the node.

use std::collections::BTreeSet;
use std::fmt;

use host_access::objects::http::UNIX_ORIGIN;
use host_access::text::escape;
use host_access::{
    ArgumentsPattern, CONNECT, Domain, Grant, HostInterface, ObjectGrant, TCP, is_beneath,
    is_for_data, is_read_only,
};
use runtime_model::description::Capability;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use super::{BuiltinVersion, ModuleIdentity, Policy, executable, parse, requested_rule};

/// Paths outside the directories for data that have neither a secret nor a socket.
const PUBLIC_PATHS: [&str; 5] =
    ["/etc/localtime", "/etc/machine-id", "/etc/ssl/certs", "/etc/timezone", "/usr/share"];

/// Directories with the sockets of servers, which a read-only mount does not protect.
const SOCKET_DIRECTORIES: [&str; 9] = [
    "/home",
    "/root",
    "/run",
    "/tmp",
    "/var/cache",
    "/var/lib",
    "/var/run",
    "/var/spool",
    "/var/tmp",
];

/// Root in a container has the user id 0 of the node. A local user can pass it a descriptor of `/`.
const CONTAINERS_ARE_OPEN: &str = "its containers can send data to any server, have no limits, and become root if a local user helps them";

/// A rule is for a module, whichever manifest uses it.
const MANIFESTS_SHARE_PATHS: &str =
    "each manifest may get the secrets that others write to these paths";

/// The most that the rights of a module allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reach {
    /// Users whose whole power it has. Empty if it has only host functions and confined programs.
    users: BTreeSet<String>,
    /// The right that makes the module as powerful as root, if it is not that of a program.
    cause: Option<String>,
    /// The reason why a program of root may work for the module, although no right says so.
    indirect_way: Option<&'static str>,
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
        Self::with_all_requests(capabilities, None)
    }

    fn with_all_requests(
        capabilities: &[Capability],
        builtin: Option<BuiltinVersion>,
    ) -> Result<Self, String> {
        let name: TypeName = "module".parse().expect("a valid name");
        let digest = ComponentDigest::of(b"");
        let policy = parse(&requested_rule(&name, digest, capabilities), Default::default())
            .map_err(|problems| problems[0].message.clone())?;
        let module = ModuleIdentity {
            name: &name,
            digest,
            builtin,
            signer: None,
            required: &BTreeSet::new(),
        };
        Ok(Self::of(&policy.grant(&module).map_err(|refusal| refusal.reason)?.0))
    }

    /// The same for a built-in module, which may also run what it writes.
    pub fn of_builtin(capabilities: &[Capability]) -> Self {
        let of_requests =
            |capabilities| Self::with_all_requests(capabilities, Some(BuiltinVersion::Same));
        let others: Vec<_> =
            capabilities.iter().filter(|request| request.action != "write").cloned().collect();

        of_requests(capabilities).unwrap_or_else(|_| {
            let of_others =
                of_requests(&others).unwrap_or_else(|_| Self::of(&Grant::requested(true)));
            Self {
                users: ["root".to_owned()].into(),
                cause: Some("it writes files that may run as root".to_owned()),
                remarks: of_others
                    .remarks
                    .iter()
                    .copied()
                    .filter(|remark| *remark != MANIFESTS_SHARE_PATHS)
                    .collect(),
                ..of_others
            }
        })
    }

    /// Returns true if the module can act as no user, redirect no program, and read no file with a secret.
    pub fn is_contained(&self) -> bool {
        self.users.is_empty() && self.indirect_way.is_none() && !self.reads_secret_files
    }

    /// Returns true if the module is as powerful as root.
    pub fn is_root(&self) -> bool {
        self.users.contains("root")
    }

    /// Returns the reach of a module together with the other rules of its policy.
    pub(super) fn in_policy(policy: &Policy, grant: &Grant) -> Self {
        let cause = executable::file_run_by_others(policy, grant).map(|file| {
            format!("it writes `{}`, which another rule may run", escape(file.as_str()))
        });
        Self::with_cause(grant, way_to_root(grant).or(cause))
    }

    /// Returns the reach of one rule, without regard to the other rules of its policy.
    pub fn of(grant: &Grant) -> Self {
        Self::with_cause(grant, way_to_root(grant))
    }

    fn with_cause(grant: &Grant, cause: Option<String>) -> Self {
        let files = &grant.files;
        let objects = &grant.objects;
        let mut users = unconfined_users(grant);

        let runs_as_anybody = users.contains("*")
            || objects
                .commands
                .values()
                .flatten()
                .flat_map(|command| &command.inputs().users)
                .any(|user| user.as_str() == "*");
        if cause.is_some()
            || objects.unconfined_queries
            || users.iter().any(|user| user == "root" || user == "0" || user.contains('*'))
        {
            users = BTreeSet::from(["root".to_owned()]);
        }

        let is_confined = users.is_empty();
        let reaches_any_server = commands(objects, CONNECT)
            .filter_map(|server| server.program().as_str().strip_prefix("tcp:"))
            .any(|server| server.starts_with('*') || has_any_host(server))
            || objects
                .requests
                .values()
                .flatten()
                .any(|request| has_any_host(request.origin().as_str()));
        let remarks = [
            (is_confined && !files.write.is_empty(), "writes files that other programs may trust"),
            (is_confined && grant.builtin && !files.write.is_empty(), MANIFESTS_SHARE_PATHS),
            (runs_as_anybody, "runs programs as any user, also root"),
            (reaches_any_server, "can send data to any server"),
            (
                is_confined && changed_names(objects, Domain::Container).next().is_some(),
                CONTAINERS_ARE_OPEN,
            ),
        ];

        let has_server = commands(objects, CONNECT).next().is_some();
        let has_unsafe_read =
            objects.requests.get("read").into_iter().flatten().any(|pattern| !pattern.is_safe());
        let mounts_secrets = mounts(objects)
            .any(|(path, _)| !is_for_data(path.as_bytes()) && !is_in(path, &PUBLIC_PATHS));
        Self {
            users,
            cause,
            remarks: remarks
                .into_iter()
                .filter(|(holds, _)| *holds)
                .map(|(_, remark)| remark)
                .collect(),
            indirect_way: indirect_way_to_root(grant),
            reads_secret_files: !files.secrets.is_empty() || (is_confined && mounts_secrets),
            changes_server: has_server
                || objects.requests.get("change").is_some_and(|patterns| !patterns.is_empty()),
            can_change_server_in_plan: (has_server && commands(objects, "query").next().is_some())
                || has_unsafe_read,
        }
    }
}

fn indirect_way_to_root(grant: &Grant) -> Option<&'static str> {
    let files = &grant.files;
    let has_temporary_files = files.read.iter().chain(&files.write).any(|pattern| {
        [&b"/tmp"[..], b"/var/tmp"].into_iter().any(|directory| {
            !pattern.is_exact()
                && pattern.touches_beneath(directory)
                && !is_beneath(&pattern.literal_directory(), directory)
        })
    });

    // Without its sticky bit, each user could replace those files.
    let has_temporary_directory =
        files.write.iter().any(|pattern| pattern.matches(b"/tmp") || pattern.matches(b"/var/tmp"));

    if files.links && !files.write.is_empty() {
        Some("programs of root follow its links")
    } else if has_temporary_directory || (has_temporary_files && !grant.builtin) {
        Some("programs of root keep their temporary files in its paths")
    } else {
        None
    }
}

/// Takes the pattern of an HTTP origin or of a TCP server.
fn has_any_host(origin: &str) -> bool {
    let host = origin.split_once("://").map_or(origin, |(_, rest)| rest);
    let host = host.rsplit_once(':').map_or(host, |(host, _)| host);
    // Anybody can register a name that matches, unless it ends with a whole domain.
    host.rsplit_once('*').is_some_and(|(_, end)| end.matches('.').count() < 2)
}

fn commands<'a>(
    objects: &'a ObjectGrant,
    verb: &str,
) -> impl Iterator<Item = &'a ArgumentsPattern> + use<'a> {
    objects.commands.get(verb).into_iter().flatten()
}

/// Returns the patterns of the objects that the module may do more with than read them.
fn changed_names(objects: &ObjectGrant, domain: Domain) -> impl Iterator<Item = &str> {
    objects
        .rules
        .iter()
        .filter(move |rule| {
            rule.domain == domain && rule.verbs.iter().any(|verb| !is_read_only(verb))
        })
        .flat_map(|rule| &rule.names)
        .map(|name| name.as_str())
}

/// Returns the patterns of the paths that containers may mount, and true for each one that they may write.
fn mounts(objects: &ObjectGrant) -> impl Iterator<Item = (&str, bool)> {
    changed_names(objects, Domain::Volume)
        .filter(|name| name.starts_with(['/', '*']))
        .map(|name| name.strip_suffix(":ro").map_or((name, true), |path| (path, false)))
}

fn is_in(path: &str, places: &[&str]) -> bool {
    places.iter().any(|place| path == *place || is_beneath(path.as_bytes(), place.as_bytes()))
}

/// Returns the users whose whole power a program or unit of the module has.
fn unconfined_users(grant: &Grant) -> BTreeSet<String> {
    let objects = &grant.objects;
    // A local server knows the user of a program, and does what that user may do.
    let has_socket =
        commands(objects, CONNECT).any(|server| !server.program().as_str().starts_with(TCP));
    let runs = commands(objects, "run")
        .filter(|command| grant.builtin || has_socket || command.inputs().unconfined);
    // The sandbox of a built-in type shows nearly the whole node, also the private keys of its user.
    let queries = commands(objects, "query").filter(|_| has_socket || grant.builtin);

    let mut users = BTreeSet::new();
    for command in runs.chain(commands(objects, "check")).chain(queries) {
        let patterns = &command.inputs().users;
        users.extend(patterns.iter().map(ToString::to_string));
        // A group such as `docker` or `disk` is as good as root.
        let has_group = !command.inputs().groups.is_empty();
        users.extend((patterns.is_empty() || has_group).then(|| "root".to_owned()));
    }
    users.extend(
        changed_names(objects, Domain::UserUnit)
            .filter_map(|name| Some(name.split('/').next()?.to_owned())),
    );
    users
}

/// Says which right makes the module as powerful as root. Programs are left to [`unconfined_users`].
fn way_to_root(grant: &Grant) -> Option<String> {
    let files = &grant.files;
    let objects = &grant.objects;
    // No list has all files that run code, so only directories for data count as harmless.
    let code = files
        .write
        .iter()
        .find(|pattern| files.setuid || files.code || !is_for_data(&pattern.literal_directory()));
    if let Some(pattern) = code {
        return Some(format!(
            "it writes `{}`, where a file may run as root",
            escape(pattern.as_str())
        ));
    }

    if objects.rules.iter().any(|rule| rule.is_privileged())
        || objects.everything.contains(&HostInterface::Containers)
    {
        return Some("it can give a container the whole node".to_owned());
    }

    if let Some((path, _)) = mounts(objects).find(|(_, is_writable)| *is_writable) {
        return Some(format!(
            "a container can leave a set-user-ID program of root in `{}`",
            escape(path)
        ));
    }

    let has_sockets = |path: &str| {
        is_in(path, &SOCKET_DIRECTORIES)
            || (path.contains('*') && !is_for_data(path.as_bytes()) && !is_in(path, &PUBLIC_PATHS))
    };
    if let Some((path, _)) = mounts(objects).find(|(path, _)| has_sockets(path)) {
        return Some(format!("a container can use the sockets in `{}` as root", escape(path)));
    }

    let changes_system = objects
        .rules
        .iter()
        .any(|rule| rule.domain.is_claimed() && !rule.verbs.iter().all(|verb| is_read_only(verb)));
    // The host connects to a local socket as root.
    let has_http_socket = objects.requests.values().flatten().any(|request| {
        let origin = request.origin().as_str();
        origin.starts_with(UNIX_ORIGIN) || origin == "*"
    });
    let causes = [
        (!objects.everything.is_empty(), "no rule limits all that it requests"),
        (
            changes_system || !objects.maintenance.is_empty(),
            "it changes packages, units, accounts or the kernel",
        ),
        (has_http_socket, "it sends requests to a local socket as root"),
    ];
    causes.into_iter().find(|(holds, _)| *holds).map(|(_, cause)| cause.to_owned())
}

/// Returns true if a module with this grant can send any request to a server during a plan.
pub fn can_change_server_in_plan(grant: &Grant) -> bool {
    Reach::of(grant).can_change_server_in_plan
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let users: Vec<String> = self.users.iter().map(|user| escape(user)).collect();
        match users.join(", ").as_str() {
            "root" => f.write_str("root")?,
            _ if let Some(way) = self.indirect_way => write!(f, "may become root, because {way}")?,
            "" => f.write_str("contained")?,
            users => write!(f, "acts as {users}")?,
        }

        if let Some(cause) = &self.cause {
            write!(f, ", because {cause}")?;
        }
        if self.indirect_way.is_some() && !self.is_root() && !users.is_empty() {
            write!(f, "; acts as {}", users.join(", "))?;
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reach of a built-in module with these blocks, in a policy with further rules.
    fn reach(blocks: &str, rules: &str) -> String {
        let policy = parse(
            &format!(
                "module \"m\" {{\ndigest = \"{}\"\n{blocks}\n}}\n{rules}",
                ComponentDigest::of(b"")
            ),
            Default::default(),
        )
        .unwrap();
        let module = ModuleIdentity {
            name: &"m".parse().unwrap(),
            digest: ComponentDigest::of(b""),
            builtin: Some(BuiltinVersion::Same),
            signer: None,
            required: &BTreeSet::new(),
        };
        Reach::in_policy(&policy, &policy.grant(&module).unwrap().0).to_string()
    }

    #[test]
    fn reach_of_container_depends_on_its_mounts() {
        let contained = &*format!("contained; {CONTAINERS_ARE_OPEN}");
        for (volume, expected) in [
            ("data", contained),
            ("/srv/shop:ro", contained),
            ("/etc/localtime:ro", contained),
            ("/etc:ro", &format!("{contained}; reads files with secrets")),
            (
                "/srv/shop",
                "root, because a container can leave a set-user-ID program of root in `/srv/shop`",
            ),
            ("*", "root, because a container can leave a set-user-ID program of root in `*`"),
            (
                "/run/dbus:ro",
                "root, because a container can use the sockets in `/run/dbus` as root",
            ),
            ("/tmp:ro", "root, because a container can use the sockets in `/tmp` as root"),
            ("/*:ro", "root, because a container can use the sockets in `/*` as root"),
        ] {
            let blocks = format!(
                "containers {{\nnames = [\"shop\"]\nimages = [\"shop\"]\nvolumes = [\"{volume}\"]\n}}"
            );
            assert_eq!(reach(&blocks, ""), expected);
        }
    }

    #[test]
    fn module_with_links_is_not_contained() {
        let files = "files {\nwrite = [\"/srv/app/**\"]\nlinks = true\n}\n";
        let program = "processes {\nrun = [[\"/usr/bin/make\"]]\nusers = [\"app\"]\n}";

        assert!(reach(files, "").starts_with("may become root"));
        assert_eq!(
            reach(&format!("{files}{program}"), ""),
            "may become root, because programs of root follow its links; acts as app"
        );
    }

    #[test]
    fn foreign_module_with_temporary_files_is_not_contained() {
        for (pattern, is_contained) in
            [("/tmp/**", false), ("/t*/**", false), ("/var/tmp/a*", false), ("/tmp/app/**", true)]
        {
            let mut grant = Grant::none();
            grant.files.read = vec![pattern.parse().unwrap()];
            assert_eq!(Reach::of(&grant).is_contained(), is_contained, "{pattern}");
        }
    }

    #[test]
    fn wildcard_host_gets_remark() {
        for (url, is_open) in [
            ("*", true),
            ("http://*/**", true),
            ("https://*:8443/api", true),
            ("http://**/**", true),
            ("http://*.*/**", true),
            ("https://*.com/**", true),
            ("https://example.org:*/**", false),
            ("https://*.example.org/**", false),
        ] {
            let reach = reach(&format!("http {{ read = [\"GET {url}\"] }}"), "");
            assert_eq!(reach.contains("any server"), is_open, "{url}: {reach}");
        }
    }

    #[test]
    fn reach_is_root_with_indirect_way_to_run_code() {
        let writes = "files { write = [\"/srv/app/**\"] }";
        let other_module = format!(
            "module \"other\" {{\ndigest = \"{}\"\nprocesses {{ run = [[\"/srv/app/deploy\"]] }}\n}}",
            ComponentDigest::of(b"other")
        );
        for (blocks, rules) in [
            ("processes { run = [[\"/usr/bin/make\"]] }", ""),
            ("processes { query = [[\"/usr/bin/grep\", \"**\"]] }", ""),
            ("systemd { verbs = [\"daemon-reload\"] }", ""),
            ("files {\nwrite = [\"/srv/app/**\"]\ncode = true\n}", ""),
            (writes, "health { run = [[\"/bin/sh\", \"/srv/app/check\"]] }"),
            (writes, &other_module),
            (
                "files { write = [\"/srv/app/*\"] }",
                "health { run = [[\"/srv/app/current/check\"]] }",
            ),
        ] {
            assert!(reach(blocks, rules).starts_with("root"), "{blocks}{rules}");
        }
        assert!(
            reach(writes, "health { run = [[\"/usr/bin/curl\", \"**\"]] }")
                .starts_with("contained")
        );
    }
}
