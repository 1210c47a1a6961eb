//! Policy grants for packages, units, accounts and programs.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ArgumentsPattern, Domain, HostInterface, HttpTarget, NamePattern, ProgramInputs, RequestPattern,
};

use crate::path_pattern::PathPattern;

/// Names under which the kernel has the same parameter.
const PARAMETER_ALIASES: [[&str; 2]; 2] = [
    ["net.ipv4.ip_forward", "net.ipv4.conf.all.forwarding"],
    ["net.nf_conntrack_max", "net.netfilter.nf_conntrack_max"],
];

/// Objects that a module may act on, and the allowed actions. The default only allows reading
/// public state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObjectGrant {
    /// Interfaces whose requested rights are all granted.
    pub everything: BTreeSet<HostInterface>,
    /// Granted object names with their verbs.
    pub rules: Vec<ObjectRule>,
    /// Granted shared actions.
    pub maintenance: BTreeSet<(HostInterface, &'static str)>,
    /// Granted command lines for `query`, `check` and `run`, and sockets for `connect`.
    pub commands: BTreeMap<&'static str, Vec<ArgumentsPattern>>,
    /// Granted HTTP requests for `read` and `change`.
    pub requests: BTreeMap<&'static str, Vec<RequestPattern>>,
    /// Allows queries to run unconfined where the node cannot confine them.
    pub unconfined_queries: bool,
    /// Adds `check`, `kill` and `format` to `everything`. These verbs are newer, and a policy never allows more than it did.
    pub is_without_policy: bool,
    /// Names without any access. They override every grant.
    pub deny: BTreeMap<Domain, Vec<NamePattern>>,
}

/// Object names of one domain, and the verbs granted on them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectRule {
    /// Kind of object.
    pub domain: Domain,
    /// Patterns of the object names.
    pub names: Vec<NamePattern>,
    /// Granted verbs. Each includes reading.
    pub verbs: BTreeSet<&'static str>,
}

impl ObjectRule {
    /// Returns true if the rule lets a container have the whole node.
    pub fn is_privileged(&self) -> bool {
        self.verbs.contains(super::PRIVILEGED) && !self.names.is_empty()
    }

    /// Returns the paths of the node that the rule lets a container mount. Each `*` stands for a part of one name.
    pub fn mountable_paths(&self) -> impl Iterator<Item = PathPattern> {
        let volumes = if self.domain == Domain::Volume { &self.names[..] } else { &[] };
        volumes.iter().filter_map(|volume| {
            PathPattern::parse(&volume.as_str().trim_end_matches(":ro").replace("**", "*")).ok()
        })
    }
}

/// Returns the files that these command lines run. A query runs its program, but reads its
/// arguments: `nginx -t -c FILE` tests a file that the module writes. So does a confined program
/// with `writes`, which works on such files.
pub fn files_run(
    commands: &BTreeMap<&'static str, Vec<ArgumentsPattern>>,
) -> impl Iterator<Item = NamePattern> {
    let lines =
        commands.iter().flat_map(|(verb, lines)| lines.iter().map(move |line| (verb, line)));
    lines.flat_map(|(verb, line)| {
        let fills_directory = !line.inputs().writes.is_empty() && !line.inputs().unconfined;
        line.files().take(if *verb == super::CHECK || (*verb == "run" && !fills_directory) {
            usize::MAX
        } else {
            1
        })
    })
}

impl ObjectGrant {
    /// Grants everything that the module requests.
    pub fn requested() -> Self {
        Self { everything: HostInterface::ALL.into(), is_without_policy: true, ..Self::default() }
    }

    /// Returns the pattern in `deny` that matches `name`.
    pub fn denies(&self, domain: Domain, name: &str) -> Option<&NamePattern> {
        if let (Domain::UserUnit, Some((user, unit))) = (domain, name.split_once('/')) {
            return self.denies(Domain::User, user).or(self.denies(Domain::Unit, unit));
        }
        let aliases = PARAMETER_ALIASES
            .iter()
            .filter(|names| domain == Domain::Parameter && names.contains(&name))
            .flatten();
        self.deny.get(&domain)?.iter().find(|pattern| {
            pattern.matches(name) || aliases.clone().any(|alias| pattern.matches(alias))
        })
    }

    /// Returns true if `verb` is granted on the object `name`. For programs use
    /// [`Self::grants_command`], which checks the whole command line.
    pub fn grants(&self, domain: Domain, verb: &str, name: &str) -> bool {
        if self.denies(domain, name).is_some() {
            return false;
        }

        let matches = |pattern: &NamePattern| {
            if super::needs_exact_pattern(domain, name) {
                pattern.as_str() == name
            } else {
                // A volume that may be written may also be mounted read-only.
                pattern.matches(name)
                    || (domain == Domain::Volume
                        && name.strip_suffix(":ro").is_some_and(|name| pattern.matches(name)))
            }
        };

        let has_verb = |rule: &ObjectRule| verb == "read" || rule.verbs.contains(verb);
        let rule = |rule: &ObjectRule| {
            rule.domain == domain && has_verb(rule) && rule.names.iter().any(matches)
        };

        let interface = domain.interface();
        let mut requests = self.requests.get(verb).into_iter().flatten();
        let has_origin =
            |request: &RequestPattern| name == super::ANY || request.origin().matches(name);

        (verb == "read" && interface.is_public())
            || (self.everything.contains(&interface)
                && (![super::KILL, super::FORMAT].contains(&verb) || self.is_without_policy))
            || self.rules.iter().any(rule)
            || (domain == Domain::Http && requests.any(has_origin))
    }

    /// Returns true if policy grants `verb` (`read` or `change`) for this request. With
    /// `is_local`, a pattern must spell out the host.
    pub fn grants_request(&self, verb: &str, target: &HttpTarget, is_local: bool) -> bool {
        let is_match = |pattern: &RequestPattern| {
            pattern.matches(target) && (!is_local || names_host(pattern.origin(), &target.origin))
        };
        self.everything.contains(&HostInterface::Http)
            || self.requests.get(verb).is_some_and(|patterns| patterns.iter().any(is_match))
    }

    /// Returns true if policy grants `connect` to `tcp:HOST:PORT`, and spells out the host.
    pub fn grants_local_server(&self, server: &str) -> bool {
        let is_match = |pattern: &ArgumentsPattern| {
            pattern.program().matches(server) && names_host(pattern.program(), server)
        };
        self.everything.contains(&HostInterface::Processes)
            || self.commands.get(super::CONNECT).is_some_and(|all| all.iter().any(is_match))
    }

    /// Returns true if policy grants `verb` (`query`, `check`, `run` or `connect`) for this command line,
    /// without other inputs.
    pub fn grants_command(&self, verb: &str, arguments: &[Option<&str>]) -> bool {
        self.check_command(verb, arguments, &ProgramInputs::default()).is_ok()
    }

    /// Checks if policy grants `verb` for this command line with these inputs. If only an input is
    /// not granted, the error names it.
    ///
    /// # Errors
    /// Returns the input that is missing, or `None` if the command line itself is not granted.
    pub fn check_command(
        &self,
        verb: &str,
        arguments: &[Option<&str>],
        inputs: &ProgramInputs,
    ) -> Result<(), Option<String>> {
        let program = arguments.first().copied().flatten().unwrap_or_default();
        if self.denies(Domain::Process, program).is_some() {
            return Err(None);
        }

        if self.everything.contains(&HostInterface::Processes)
            && (verb != super::CHECK || self.is_without_policy)
        {
            return Ok(());
        }

        let mut missing = None;
        for pattern in self
            .commands
            .get(verb)
            .into_iter()
            .flatten()
            .filter(|pattern| pattern.matches(arguments))
        {
            match pattern.inputs().missing(inputs) {
                None => return Ok(()),
                input => missing = input,
            }
        }
        Err(missing)
    }

    /// Returns true if policy may grant some command line of `program`. Always true for
    /// [`super::ANY`]: the program is checked when the guest runs it.
    pub fn may_grant_program(&self, verb: &str, program: &str) -> bool {
        let some = |pattern: &ArgumentsPattern| pattern.program().matches(program);
        program == super::ANY
            || self.denies(Domain::Process, program).is_none()
                && (self.everything.contains(&HostInterface::Processes)
                    || self.commands.get(verb).is_some_and(|patterns| patterns.iter().any(some)))
    }

    /// Returns true if the shared action is granted.
    pub fn grants_maintenance(&self, interface: HostInterface, verb: &'static str) -> bool {
        self.everything.contains(&interface) || self.maintenance.contains(&(interface, verb))
    }
}

/// Returns true if `pattern` and `server` are equal, except for the port at their end.
fn names_host(pattern: &NamePattern, server: &str) -> bool {
    let without_port = |text| str::rsplit_once(text, ':').map(|(host, _)| host);
    without_port(pattern.as_str()) == without_port(server)
}
