//! Policy grants for packages, units, accounts and programs.

use std::collections::{BTreeMap, BTreeSet};

use super::{ArgumentsPattern, Domain, HostInterface, NamePattern, ProgramInputs};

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
    pub rows: Vec<ObjectRow>,
    /// Granted shared actions.
    pub maintenance: BTreeSet<(HostInterface, &'static str)>,
    /// Granted command lines for `query` and `run`, and sockets for `connect`.
    pub commands: BTreeMap<&'static str, Vec<ArgumentsPattern>>,
    /// Allows queries to run unconfined where the node cannot confine them.
    pub unconfined_queries: bool,
    /// Names without any access. They override every grant.
    pub deny: BTreeMap<Domain, Vec<NamePattern>>,
}

/// Object names of one domain, and the verbs granted on them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectRow {
    /// Kind of object.
    pub domain: Domain,
    /// Patterns of the object names.
    pub names: Vec<NamePattern>,
    /// Granted verbs. Each includes reading.
    pub verbs: BTreeSet<&'static str>,
}

/// Returns the files that these command lines run. A query runs its program, but reads its
/// arguments: `nginx -t -c FILE` tests a file that the module writes.
pub fn files_run(
    commands: &BTreeMap<&'static str, Vec<ArgumentsPattern>>,
) -> impl Iterator<Item = NamePattern> {
    let run = commands.get("run").into_iter().flatten().flat_map(ArgumentsPattern::files);
    let others = commands.iter().filter(|(verb, _)| **verb != "run").flat_map(|(_, lines)| lines);
    run.chain(others.map(|line| line.program().clone()))
}

impl ObjectGrant {
    /// Grants everything that the module requests.
    pub fn requested() -> Self {
        Self { everything: HostInterface::ALL.into(), unconfined_queries: false, ..Self::default() }
    }

    /// Returns the pattern in `deny` that matches `name`.
    pub fn denies(&self, domain: Domain, name: &str) -> Option<&NamePattern> {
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
        let matches = |pattern: &NamePattern| match super::needs_exact_pattern(domain, name) {
            true => pattern.as_str() == name,
            false => pattern.matches(name),
        };
        let has_verb = |row: &ObjectRow| verb == "read" || row.verbs.contains(verb);
        let row = |row: &ObjectRow| {
            row.domain == domain && has_verb(row) && row.names.iter().any(matches)
        };
        let interface = domain.interface();
        (verb == "read" && interface.is_public())
            || self.everything.contains(&interface)
            || self.rows.iter().any(row)
    }

    /// Returns true if policy grants `verb` (`query`, `run` or `connect`) for this command line,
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
        if self.everything.contains(&HostInterface::Processes) {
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
