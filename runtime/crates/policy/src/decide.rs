//! Decides if a component may run on this node, and what it may do.
use std::collections::BTreeSet;

use host_access::text::{escape, truncate};
use host_access::{
    Access, CHECK, CONNECT, Domain, EnvironmentVariable, FILE_FLAGS, FileGrant, ForeignWriter,
    Grant, GrantedLimits, HostInterface, JOIN, KERNEL_DIRECTORIES, KILL, MAKE_DIRECTORY,
    ObjectGrant, ObjectRule, PATH, PathPattern, ProgramInputs, is_read_only, needs_code,
};
use runtime_model::catalog::{Claim, DeclaredProgram, Effect, Semantics};
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use runtime_model::key::Key;
use runtime_signing::{ModuleMetadata, PublicKey};

use super::rule::rule_that_would_allow;
use super::{Line, ModuleRule, Policy, executable};

/// Version of a built-in module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuiltinVersion {
    /// The component is the built-in module.
    Same,
    /// The component comes from another version of the program, and `builtins` lists its digest in
    /// this line.
    Other(Line),
}

/// Access that the resources of a module declare.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequiredAccess {
    Path {
        access: Access,
        /// A path, or a directory followed by `/**` for everything below it.
        path: Key,
    },
    /// Access to an object other than a path.
    Object {
        domain: Domain,
        /// Operation on the object, such as `install`.
        verb: &'static str,
        name: String,
    },
    /// Exclusive use of an object other than a path.
    Hold { domain: Domain, name: String },
    /// A program with these arguments and inputs.
    Program {
        /// `run`, `query` or `check`.
        verb: &'static str,
        /// Path, then the arguments. `None` is a sensitive argument.
        line: Vec<Option<String>>,
        inputs: Box<ProgramInputs>,
    },
    /// A flag of `files`, such as `chown`.
    Flag(&'static str),
    /// A shared action, such as `daemon-reload`.
    Maintenance { interface: HostInterface, verb: &'static str },
    /// Joining the group that has the name of a new user.
    OwnGroup(String),
}

impl RequiredAccess {
    /// Returns the access that an effect requires. Empty if the host does not know this type of
    /// object.
    pub fn of_effect(effect: &Effect) -> Vec<Self> {
        match Domain::parse(&effect.domain) {
            Some(domain) => {
                let name = String::from_utf8_lossy(&effect.key.0).into_owned();
                let verbs =
                    effect.actions.iter().filter_map(|action| domain.interface().verb(action));
                verbs.map(|verb| Self::Object { domain, verb, name: name.clone() }).collect()
            }
            None if effect.domain == PATH => {
                // Creating a directory counts as writing, because policy has no separate word for
                // it.
                let access = effect.actions.iter().filter_map(|action| match action.as_str() {
                    MAKE_DIRECTORY => Some(Access::Write),
                    word => Access::parse(word),
                });
                access.map(|access| Self::Path { access, path: effect.key.clone() }).collect()
            }
            None => Vec::new(),
        }
    }

    /// Returns the access that a claim requires, or `None` if the host does not know this type of
    /// object. A claim excludes others from the object, so it requires permission to change it.
    pub fn of_claim(claim: &Claim) -> Option<Self> {
        match Domain::parse(&claim.domain) {
            Some(domain) => Some(Self::Hold {
                domain,
                name: String::from_utf8_lossy(&claim.key.0).into_owned(),
            }),
            None => (claim.domain == PATH)
                .then(|| Self::Path { access: Access::Write, path: claim.key.clone() }),
        }
    }

    /// Returns the access that a desired state requires, besides its effects.
    pub fn of_semantics(semantics: &Semantics) -> impl Iterator<Item = Self> {
        let is_listed = |flag: &&str| {
            semantics.capabilities.iter().any(|name| name.strip_prefix("files.") == Some(flag))
        };
        let flags = FILE_FLAGS.into_iter().filter(is_listed).map(Self::Flag);

        // The key of a shared action has the form `systemd.daemon_reload.v1`.
        let is_requested = |verb: &str| {
            semantics
                .prerequisites
                .iter()
                .any(|key| key.split('.').nth(1) == Some(&verb.replace('-', "_")))
        };
        let actions = HostInterface::ALL.into_iter().flat_map(|interface| {
            interface.maintenance().iter().map(move |verb| (interface, *verb))
        });
        let actions = actions
            .filter(move |(_, verb)| is_requested(verb))
            .map(|(interface, verb)| Self::Maintenance { interface, verb });

        let has_checks = semantics.capabilities.iter().any(|name| name == "processes.check");
        let programs = semantics.programs.iter().flat_map(move |program| {
            let verbs: &[&str] = match (program.changes, has_checks) {
                (true, _) => &["run"],
                (false, true) => &["query", CHECK],
                (false, false) => &["query"],
            };
            verbs.iter().map(|verb| Self::of_program(program, verb))
        });

        programs.chain(flags).chain(actions).chain(semantics.uses.iter().flat_map(Self::of_effect))
    }

    fn of_program(program: &DeclaredProgram, verb: &'static str) -> Self {
        let DeclaredProgram {
            changes,
            line,
            environment,
            directory,
            user,
            group,
            stdin,
            open_umask,
            confined,
            writes,
        } = program;
        let variables =
            environment.iter().cloned().map(|(name, value)| EnvironmentVariable { name, value });

        // The run usually belongs to root.
        let is_other = |account: &String| !matches!(account.as_str(), "root" | "0");
        let user = user.clone().filter(is_other);

        let inputs = ProgramInputs {
            environment: variables.filter(|variable| !variable.is_harmless()).collect(),
            directory: directory.clone().filter(|path| path != "/"),
            group: group.clone().filter(|group| is_other(group) || user.is_some()),
            user,
            ids: [None; 2],
            stdin: *stdin,
            open_umask: *open_umask,
            writes: writes.clone(),
            unconfined: *changes && !confined,
        };
        Self::Program { verb, line: line.clone(), inputs: Box::new(inputs) }
    }

    /// Returns false if only the state of the node shows whether the access is needed. Its absence
    /// then refuses the host call, and not the bundle.
    fn is_certain(&self) -> bool {
        !matches!(
            self,
            Self::Program { verb: CHECK, .. }
                | Self::Object { verb: KILL, .. }
                | Self::Flag(_)
                | Self::Maintenance { .. }
                | Self::OwnGroup(_)
        )
    }

    fn is_for_builtins(&self) -> bool {
        matches!(self, Self::Object { domain, .. } if domain.interface().is_for_builtins())
    }

    /// Describes the access for people: "to read `/etc/motd`".
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Path { access, path } => format!("to {} `{path}`", access.as_str()),
            Self::Object { verb: host_access::objects::PRIVILEGED, name, .. } => {
                format!("to give the container `{}` privileged settings", escape(name))
            }
            Self::Object { domain, verb, name } => {
                format!("to {verb} the {} `{}`", domain.as_str().replace('-', " "), escape(name))
            }
            Self::Hold { domain, name } => {
                format!("to claim the {} `{}`", domain.as_str(), escape(name))
            }
            Self::Flag(flag) => format!("to use `{flag}`"),
            Self::Maintenance { verb, .. } => format!("to {verb}"),
            Self::OwnGroup(name) => format!("to join the group `{}`", escape(name)),
            Self::Program { verb, line, .. } => {
                let words = line
                    .iter()
                    .map(|word| word.as_deref().unwrap_or("(sensitive)"))
                    .collect::<Vec<_>>()
                    .join(" ");
                format!("to {verb} `{}`", escape(&truncate(words, 200)))
            }
        }
    }
}

/// A component that the policy decides on.
#[derive(Debug, Clone, Copy)]
pub struct ModuleIdentity<'a> {
    /// Resource type that the component serves.
    pub name: &'a TypeName,
    pub digest: ComponentDigest,
    /// `None` for a module that is not built in, even if it has the name of one.
    pub builtin: Option<BuiltinVersion>,
    /// Key whose signature the caller has verified.
    pub signer: Option<&'a PublicKey>,
    /// Access that its resources declare.
    pub required: &'a BTreeSet<RequiredAccess>,
}

impl Policy {
    /// Returns the type of a built-in provider.
    fn served_type(&self, module: &ModuleIdentity<'_>) -> Option<&'static str> {
        module.builtin.and_then(|_| self.builtins.type_of_provider(module.name.as_str()))
    }
}

/// Decision of the policy on a component.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "a component that is refused must not be loaded"]
pub enum Decision {
    /// The component may run.
    Granted {
        /// Permissions of the component. A host call must also be among the capabilities that the
        /// module requests.
        grant: Box<Grant>,
        /// Rules that allow it, for the receipt.
        by: String,
    },
    /// The component must not run.
    Refused(Refusal),
}

/// Reason for a refusal by the policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Refusal {
    pub reason: String,
    /// Rule that would allow it, if one can. It can be copied into the policy.
    pub rule: Option<String>,
}

impl Refusal {
    /// Returns advice with the rule that would allow it.
    pub fn hint(&self) -> Option<String> {
        self.rule.as_ref().map(|rule| format!("to allow this, add to the policy file:\n{rule}"))
    }
}

/// A rule of the policy that a bundle does not use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnusedRule {
    pub line: Line,
    /// Description of the rule, for people.
    pub rule: String,
}

impl Policy {
    /// Decides if `module` may run, and what it may do.
    ///
    /// - A `deny` rule overrides all others.
    /// - A built-in module gets what the rules for its name grant, and a built-in provider also
    ///   those for its type.
    /// - Without a policy file, or in `builtins { allow }`, it gets all permissions that no rule
    ///   restricts.
    /// - Another version of a built-in module gets the same if `builtins` lists its digest.
    /// - Any other module gets what the rules for its name and digest grant, also if a built-in
    ///   module has its name.
    ///
    /// A module is refused if its resources declare access outside its grant.
    pub fn decide(&self, module: &ModuleIdentity<'_>) -> Decision {
        match self.grant(module) {
            Ok((grant, by)) => {
                match refuse_outside_grant(module.name, module.digest, module.required, &grant) {
                    Some(refusal) => Decision::Refused(refusal),
                    // No run selects it, but a recovery or an undo may still have a record of it.
                    None if self.is_forbidden_provider(module.name) => {
                        let Grant { builtin, signer, limits, .. } = grant;
                        let grant = Box::new(Grant { builtin, signer, limits, ..Grant::none() });
                        Decision::Granted { grant, by }
                    }
                    None => Decision::Granted { grant: Box::new(grant), by },
                }
            }
            Err(refusal) => Decision::Refused(refusal),
        }
    }

    /// Returns the rules that none of `modules` uses. Rules of `deny` are never listed, because they
    /// are meant for modules that may come later.
    pub fn unused(&self, modules: &[(TypeName, ComponentDigest)]) -> Vec<UnusedRule> {
        let is_used = |rule: &ModuleRule| {
            modules.iter().any(|(name, digest)| {
                let builtin = self.builtin_version(name, *digest);
                rule.is_for(name, *digest, builtin) || (rule.signer.is_some() && rule.name == *name)
            })
        };
        let rules = self.modules.iter().filter(|rule| !is_used(rule));
        let rules = rules
            .map(|rule| UnusedRule { line: rule.line, rule: format!("module \"{}\"", rule.name) });

        let is_in_bundle =
            |digest: &ComponentDigest| modules.iter().any(|(_, other)| other == digest);
        let digests = self.other_versions.iter().filter(|(digest, _)| !is_in_bundle(digest));
        let digests = digests
            .map(|(digest, line)| UnusedRule { line: *line, rule: format!("builtins: {digest}") });

        let mut unused: Vec<_> = rules.chain(digests).collect();
        unused.sort_by_key(|unused| unused.line);
        unused
    }

    pub(super) fn grant(&self, module: &ModuleIdentity<'_>) -> Result<(Grant, String), Refusal> {
        self.check_denied(module)?;

        let rules = self.rules(module);
        let is_open = self.is_open(module);
        let mut by = match module.builtin {
            Some(BuiltinVersion::Same) => "built in".to_owned(),
            Some(BuiltinVersion::Other(line)) => format!("`builtins`, line {line}"),
            None if rules.is_empty() => return Err(self.missing_rule_refusal(module)),
            None => String::new(),
        };

        let mut grant = Grant::requested(module.builtin.is_some());
        grant.signer = module.signer.map(ToString::to_string);
        grant.files = self.file_grant(grant.files, is_open, &rules);
        grant.objects = self.object_grant(is_open, &rules);
        grant.files.mountable = self.mountable_paths(grant.builtin);
        grant.files.foreign_writers = self.foreign_writers(module);
        if !grant.builtin {
            grant.objects.rules.retain(|rule| !rule.domain.interface().is_for_builtins());
        }

        grant.accounts &= rules.iter().all(|rule| rule.accounts != Some(false));
        grant.facts &= rules.iter().all(|rule| rule.facts != Some(false));
        grant.limits = lowest_limits(&rules);
        crate::old_rules::extend(module.name, &rules, &mut grant);

        for rule in rules {
            let comma = if by.is_empty() { "" } else { ", " };
            by += &format!("{comma}`module`, line {}", rule.line);
        }
        Ok((grant, by))
    }

    /// Returns the paths that containers may mount, as far as a built-in or a foreign module must not redirect them.
    /// With `privileged`, a manifest has the whole node anyway.
    pub fn mountable_paths(&self, is_for_builtin: bool) -> Vec<PathPattern> {
        let builtin_rules = self.modules.iter().filter(|rule| !self.is_foreign(rule));
        let rules: Vec<&ObjectRule> = builtin_rules.flat_map(|rule| &rule.objects.rules).collect();
        if is_for_builtin && rules.iter().any(|rule| rule.is_privileged()) {
            return Vec::new();
        }
        rules.into_iter().flat_map(ObjectRule::mountable_paths).collect()
    }

    /// Returns true if a rule lets a module write `path`, and that module may lack the flag `code`.
    pub fn has_writer_without_code(&self, path: &[u8]) -> bool {
        self.modules.iter().any(|rule| {
            rule.files.write.iter().flatten().any(|pattern| pattern.matches(path))
                && !self.always_has_code(rule)
        })
    }

    /// Returns the foreign modules besides `own` that may write files. A module with `code` is root anyway.
    fn foreign_writers(&self, own: &ModuleIdentity<'_>) -> Vec<ForeignWriter> {
        let is_own = |rule: &ModuleRule| own.builtin.is_none() && rule.name == *own.name;
        let rules = self.modules.iter().filter(|rule| self.is_foreign(rule) && !is_own(rule));
        let writer = |rule: &ModuleRule| ForeignWriter {
            module: rule.name.to_string(),
            write: rule.files.write.iter().flatten().cloned().collect(),
            secrets: self
                .rules_beside(rule)
                .flat_map(|rule| &rule.files.secrets)
                .cloned()
                .collect(),
        };
        rules.filter(|rule| !self.always_has_code(rule)).map(writer).collect()
    }

    /// Returns the rules that apply to each module of `rule`. Another digest or signer is another module.
    fn rules_beside<'p>(&'p self, rule: &'p ModuleRule) -> impl Iterator<Item = &'p ModuleRule> {
        self.modules.iter().filter(|other| {
            other.name == rule.name && other.digest == rule.digest && other.signer == rule.signer
        })
    }

    /// Returns true if each module that `rule` applies to has the flag `code`.
    fn always_has_code(&self, rule: &ModuleRule) -> bool {
        let mut same_name = self.modules.iter().filter(|other| other.name == rule.name);
        self.rules_beside(rule).any(|other| other.files.code == Some(true))
            && same_name.all(|other| other.files.code != Some(false))
    }

    pub(super) fn rules(&self, module: &ModuleIdentity<'_>) -> Vec<&ModuleRule> {
        let served = self.served_type(module);
        self.modules
            .iter()
            .filter(|rule| {
                rule.is_for(module.name, module.digest, module.builtin)
                    || (served == Some(rule.name.as_str()) && rule.signer.is_none())
                    || self.is_signed_for(rule, module)
            })
            .collect()
    }

    fn is_signed_for(&self, rule: &ModuleRule, module: &ModuleIdentity<'_>) -> bool {
        let key = rule.signer.as_ref().and_then(|name| self.module_key(name));
        rule.name == *module.name
            && module.builtin.is_none()
            && key.is_some()
            && key == module.signer
    }

    /// Returns true if the module may do whatever no rule limits.
    pub(super) fn is_open(&self, module: &ModuleIdentity<'_>) -> bool {
        let is_named = |name: &TypeName| {
            name == module.name || self.served_type(module) == Some(name.as_str())
        };
        module.builtin.is_some()
            && self.unrestricted_builtins.as_ref().is_none_or(|names| names.iter().any(is_named))
    }

    /// Fails if `deny` lists the name, the digest or the signer of the module in this file.
    pub fn check_denied_file(&self, name: &str, module: &[u8]) -> Result<(), Refusal> {
        // The caller rejects a malformed name and a false signature itself.
        let name: TypeName =
            name.parse().unwrap_or_else(|_| "module".parse().expect("a valid name"));
        let metadata = ModuleMetadata::verified(module).ok().flatten();
        self.check_denied(&ModuleIdentity {
            name: &name,
            digest: ComponentDigest::of(module),
            builtin: None,
            signer: metadata.as_ref().map(|metadata| &metadata.signer),
            required: &BTreeSet::new(),
        })
    }

    fn check_denied(&self, module: &ModuleIdentity<'_>) -> Result<(), Refusal> {
        let by_name = self.deny.modules.get(module.name);
        let Some(line) = by_name
            .or_else(|| self.deny.digests.get(&module.digest))
            .or_else(|| self.deny.signers.get(module.signer?))
        else {
            return Ok(());
        };
        let reason = format!(
            "the policy denies the module `{}` ({}) in line {line}",
            module.name, module.digest
        );
        Err(Refusal { reason, rule: None })
    }

    /// Combines the file permissions of several rules. A path is granted if any rule lists it. A
    /// flag is granted if a rule sets it to `true` and none to `false`. An open module has all
    /// permissions, unless a rule lists paths.
    fn file_grant(&self, requested: FileGrant, is_open: bool, rules: &[&ModuleRule]) -> FileGrant {
        let lists_paths =
            rules.iter().any(|rule| rule.files.read.is_some() || rule.files.write.is_some());
        let everything = is_open && !lists_paths;

        let paths = |of: fn(&ModuleRule) -> &Option<Vec<PathPattern>>| {
            rules.iter().filter_map(|rule| of(rule).as_ref()).flatten().cloned().collect()
        };
        let word = |of: fn(&ModuleRule) -> Option<bool>| {
            let any_rule_sets = |value| rules.iter().any(|rule| of(rule) == Some(value));
            !any_rule_sets(false) && (everything || any_rule_sets(true))
        };

        let denied = rules.iter().flat_map(|rule| &rule.files.deny).chain(&self.deny.files);
        FileGrant {
            read: if everything { requested.read } else { paths(|rule| &rule.files.read) },
            write: if everything { requested.write } else { paths(|rule| &rule.files.write) },
            deny: denied.cloned().collect(),
            secrets: rules.iter().flat_map(|rule| &rule.files.secrets).cloned().collect(),
            setuid: word(|rule| rule.files.setuid),
            chown: word(|rule| rule.files.chown),
            links: word(|rule| rule.files.links),
            code: word(|rule| rule.files.code),
            mountable: Vec::new(),
            foreign_writers: Vec::new(),
        }
    }

    /// Combines the object permissions of several rules. An open module gets full access to each
    /// interface that no rule mentions.
    fn object_grant(&self, is_open: bool, rules: &[&ModuleRule]) -> ObjectGrant {
        let mut grant = ObjectGrant { deny: self.deny.objects.clone(), ..ObjectGrant::default() };
        if is_open {
            grant.is_without_policy = !self.is_from_file;
            grant.everything = HostInterface::ALL
                .into_iter()
                .filter(|interface| is_unmentioned(rules, interface))
                .collect();
        }

        for rule in rules.iter().map(|rule| &rule.objects) {
            grant.rules.extend(rule.rules.iter().cloned());
            grant.maintenance.extend(&rule.maintenance);
            for (verb, commands) in &rule.commands {
                grant.commands.entry(verb).or_default().extend(commands.iter().cloned());
            }
            for (verb, requests) in &rule.requests {
                grant.requests.entry(verb).or_default().extend(requests.iter().cloned());
            }
        }

        let any_rule_sets =
            |value| rules.iter().any(|rule| rule.objects.unconfined_queries == Some(value));
        grant.unconfined_queries = any_rule_sets(true) && !any_rule_sets(false);
        grant
    }

    fn missing_rule_refusal(&self, module: &ModuleIdentity<'_>) -> Refusal {
        if let Some(refusal) = refuse_ungrantable(module.name, module.required) {
            return refusal;
        }

        let by_signer =
            self.modules.iter().find(|rule| rule.name == *module.name && rule.signer.is_some());
        if let Some(rule) = by_signer {
            let found = module.signer.map_or("has no signature".to_owned(), |key| {
                format!("is signed by another key, {key}")
            });
            let reason = format!(
                "line {} of the policy names the signer of the module `{}`, but this one {found}",
                rule.line, module.name
            );
            return Refusal { reason, rule: None };
        }

        if let Some(ours) = self.builtins.named(module.name.as_str()) {
            return builtin_name_refusal(module, ours.digest);
        }
        if let Some(refusal) = refuse_write_and_run(module.name, &Grant::none(), module.required) {
            return refusal;
        }

        let same_name = self.modules.iter().find(|rule| rule.name == *module.name);
        let same_digest = self.modules.iter().find(|rule| rule.digest == Some(module.digest));
        let more = match (same_name, same_digest) {
            // A second rule would have none of the rights of the first.
            (Some(rule), _) => {
                let reason = format!(
                    "no policy rule allows the module `{}` ({}); line {} allows another version: put this digest \
                     there, and compare its rights with those that `runtime module inspect FILE` prints",
                    module.name, module.digest, rule.line
                );
                return Refusal { reason, rule: None };
            }
            (None, Some(rule)) => {
                format!("; line {} allows its digest under the name `{}`", rule.line, rule.name)
            }
            (None, None) => String::new(),
        };
        let reason =
            format!("no policy rule allows the module `{}` ({}){more}", module.name, module.digest);

        // Effects name only the server, and not the commands or requests.
        let names_server = |access: &RequiredAccess| matches!(access, RequiredAccess::Object { domain, verb, .. } if *domain == Domain::Http || *verb == CONNECT);
        if module.required.iter().any(names_server) {
            let reason = format!("{reason}; `runtime module inspect FILE` prints its rule");
            return Refusal { reason, rule: None };
        }

        Refusal {
            reason,
            rule: Some(rule_that_would_allow(module.name, Some(module.digest), module.required)),
        }
    }
}

fn is_unmentioned(rules: &[&ModuleRule], interface: &HostInterface) -> bool {
    // The work of these two once needed programs, and a rule that limits those must not allow more than it did.
    let was_program = matches!(interface, HostInterface::Containers | HostInterface::UserUnits);
    !rules.iter().flat_map(|rule| &rule.objects.mentioned_interfaces).any(|mentioned| {
        mentioned == interface || (was_program && *mentioned == HostInterface::Processes)
    })
}

impl ModuleRule {
    /// Returns true for a rule that only adds `check` or `kill` to a module that may do everything else.
    pub(super) fn limits_nothing(&self) -> bool {
        (self.objects.commands.contains_key(CHECK) || !self.objects.rules.is_empty())
            && self.objects.mentioned_interfaces.is_empty()
            && self.files == Default::default()
            && self.limits == Default::default()
            && self.accounts.or(self.facts).is_none()
    }

    fn is_for(
        &self,
        name: &TypeName,
        digest: ComponentDigest,
        builtin: Option<BuiltinVersion>,
    ) -> bool {
        self.name == *name
            && self.signer.is_none()
            && self.digest.map_or(builtin.is_some(), |own| own == digest)
    }
}

/// Returns a refusal if the resources of the module `name` declare access outside `grant`, or
/// `None` if all of `required` is granted.
pub fn refuse_outside_grant(
    name: &TypeName,
    digest: ComponentDigest,
    required: &BTreeSet<RequiredAccess>,
    grant: &Grant,
) -> Option<Refusal> {
    if let Some(refusal) = refuse_ungrantable(name, required) {
        return Some(refusal);
    }

    if !grant.builtin
        && let Some(access) = required.iter().find(|access| access.is_for_builtins())
    {
        let reason = format!(
            "`{name}` requires permission {}, which only built-in types get",
            access.describe()
        );
        return Some(Refusal { reason, rule: None });
    }

    if let Some((access, pattern)) =
        required.iter().find_map(|access| Some((access, matching_deny_pattern(grant, access)?)))
    {
        let reason = format!(
            "`{name}` requires permission {}, but the policy denies `{}`",
            access.describe(),
            escape(&pattern)
        );
        return Some(Refusal { reason, rule: None });
    }

    let missing: BTreeSet<RequiredAccess> =
        required.iter().filter(|access| !is_granted(grant, access)).cloned().collect();
    let mut certain = missing.iter().filter(|access| access.is_certain());
    let first = certain.next()?;
    let more = certain.count();

    if let Some(refusal) = refuse_write_and_run(name, grant, &missing) {
        return Some(refusal);
    }

    let and_more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let input =
        missing_input(grant, first).map_or_else(String::new, |input| format!(" with {input}"));
    let reason = format!(
        "`{name}` requires permission {}{input}{and_more}, which the policy does not grant",
        first.describe()
    );

    // Effects name only the server, so a rule from them would allow each path there.
    let is_http = |access: &RequiredAccess| {
        matches!(access, RequiredAccess::Object { domain: Domain::Http, .. })
    };
    if !grant.builtin && missing.iter().any(is_http) {
        let reason = format!("{reason}; `runtime policy suggest` prints the rule");
        return Some(Refusal { reason, rule: None });
    }

    Some(Refusal {
        reason,
        rule: Some(rule_that_would_allow(name, (!grant.builtin).then_some(digest), &missing)),
    })
}

/// Returns a refusal if `required` has access that no rule can grant.
fn refuse_ungrantable(name: &TypeName, required: &BTreeSet<RequiredAccess>) -> Option<Refusal> {
    let access = required.iter().find(|access| is_ungrantable(access))?;
    let reason = format!(
        "`{name}` requires permission {}, which no policy can grant: modules never reach `/dev`, `/proc` and `/sys`, so use `exec` there",
        access.describe()
    );
    Some(Refusal { reason, rule: None })
}

/// Returns a refusal if `required` has access that no rule can grant in addition to `grant`.
fn refuse_write_and_run(
    name: &TypeName,
    grant: &Grant,
    required: &BTreeSet<RequiredAccess>,
) -> Option<Refusal> {
    let both = executable::write_run_conflict(grant, required)?;
    let reason = format!("`{name}` requires permission {both}, which no policy can grant together");
    Some(Refusal { reason, rule: None })
}

fn is_ungrantable(access: &RequiredAccess) -> bool {
    matches!(access, RequiredAccess::Path { path, .. } if KERNEL_DIRECTORIES.iter().any(|directory| lies_in(&path.0, directory)))
}

/// Returns true if the policy has a `deny` rule for the access.
pub fn is_denied(grant: &Grant, access: &RequiredAccess) -> bool {
    matching_deny_pattern(grant, access).is_some()
}

/// Returns the `deny` pattern that matches the access.
fn matching_deny_pattern(grant: &Grant, access: &RequiredAccess) -> Option<String> {
    match access {
        RequiredAccess::Path { path, .. } => grant
            .files
            .deny
            .iter()
            .find(|pattern| touches(pattern, &path.0))
            .map(|pattern| pattern.as_str().to_owned()),
        RequiredAccess::Object { domain: Domain::Volume, name, .. } if name.starts_with('/') => {
            let path = name.trim_end_matches(":ro").as_bytes();
            grant
                .files
                .deny
                .iter()
                .find(|pattern| pattern.matches(path) || pattern.covers_beneath(path))
                .map(ToString::to_string)
        }
        RequiredAccess::Object { domain, name, .. } | RequiredAccess::Hold { domain, name } => {
            grant.objects.denies(*domain, name).map(|pattern| pattern.as_str().to_owned())
        }
        RequiredAccess::Program { line, .. } => {
            let program = line.first()?.as_deref()?;
            grant
                .objects
                .denies(Domain::Process, program)
                .map(|pattern| pattern.as_str().to_owned())
        }
        RequiredAccess::Flag(_)
        | RequiredAccess::Maintenance { .. }
        | RequiredAccess::OwnGroup(_) => None,
    }
}

/// The node cannot tell a module of others from another version of its own. It suggests the rule
/// with fewer rights, and the other one as a comment.
fn builtin_name_refusal(module: &ModuleIdentity<'_>, ours: ComponentDigest) -> Refusal {
    let reason = format!(
        "the module `{}` ({}) differs from the built-in module of the same name ({ours})",
        module.name, module.digest
    );

    let own_rule = match refuse_write_and_run(module.name, &Grant::none(), module.required) {
        Some(refusal) => format!("# {refusal}."),
        None => format!(
            "# `secret` rules that list `{}` apply to this module too.\n{}",
            module.name,
            rule_that_would_allow(module.name, Some(module.digest), module.required)
        ),
    };

    let rule = format!(
        "{own_rule}\n# If it is built into another version of this program, add this instead:\n\
         # builtins {{ digests = [\"{}\"] }}",
        module.digest
    );
    Refusal { reason, rule: Some(rule) }
}

/// Returns the lowest limits of all rules.
fn lowest_limits(rules: &[&ModuleRule]) -> GrantedLimits {
    GrantedLimits {
        memory: rules.iter().filter_map(|rule| rule.limits.memory).min(),
        deadline: rules.iter().filter_map(|rule| rule.limits.deadline).min(),
    }
}

/// Returns the directory if `path` ends in `/**`.
fn tree_root(path: &[u8]) -> Option<&[u8]> {
    let directory = path.strip_suffix(b"/**")?;
    Some(if directory.is_empty() { b"/" } else { directory })
}

/// Returns the input of a program that is not granted, if its command line is.
fn missing_input(grant: &Grant, access: &RequiredAccess) -> Option<String> {
    let RequiredAccess::Program { verb, line, inputs } = access else { return None };
    check_program(grant, verb, line, inputs).err().flatten()
}

fn check_program(
    grant: &Grant,
    verb: &str,
    line: &[Option<String>],
    inputs: &ProgramInputs,
) -> Result<(), Option<String>> {
    let line: Vec<Option<&str>> = line.iter().map(Option::as_deref).collect();
    grant.objects.check_command(verb, &line, &inputs_to_grant(inputs, grant.builtin))
}

/// Returns the inputs that a rule must name. Built-in modules need no `unconfined`.
pub(super) fn inputs_to_grant(inputs: &ProgramInputs, is_builtin: bool) -> ProgramInputs {
    ProgramInputs { unconfined: inputs.unconfined && !is_builtin, ..inputs.clone() }
}

fn is_granted(grant: &Grant, access: &RequiredAccess) -> bool {
    match access {
        RequiredAccess::Path { access, path } => is_path_granted(&grant.files, *access, &path.0),
        RequiredAccess::Object { domain: Domain::Process, verb, name } => {
            grant.objects.may_grant_program(verb, name)
        }
        RequiredAccess::Object { domain, verb, name } => grant.objects.grants(*domain, verb, name),
        RequiredAccess::Hold { domain, name } => {
            mutating_verbs(*domain).any(|verb| grant.objects.grants(*domain, verb, name))
        }
        RequiredAccess::Program { verb, line, inputs } => {
            check_program(grant, verb, line, inputs).is_ok()
        }
        RequiredAccess::Flag("chown") => grant.files.chown,
        RequiredAccess::Flag("links") => grant.files.links,
        RequiredAccess::Flag(_) => grant.files.setuid,
        RequiredAccess::Maintenance { interface, verb } => {
            grant.objects.grants_maintenance(*interface, verb)
        }
        RequiredAccess::OwnGroup(name) => grant.objects.grants(Domain::Group, JOIN, name),
    }
}

/// Returns the operations that change an object of this type.
pub(super) fn mutating_verbs(domain: Domain) -> impl Iterator<Item = &'static str> {
    domain.verbs().iter().copied().filter(|verb| !is_read_only(verb))
}

fn is_path_granted(files: &FileGrant, access: Access, path: &[u8]) -> bool {
    let patterns = match access {
        Access::Read => &files.read,
        Access::Write => &files.write,
    };
    covers(patterns, path)
        && (access == Access::Read || files.code || !changes_code(patterns, path))
}

/// Returns true if one of `patterns` matches `path`, or everything below it if it ends in `/**`.
pub fn covers(patterns: &[PathPattern], path: &[u8]) -> bool {
    patterns.iter().any(|pattern| match tree_root(path) {
        Some(directory) => pattern.covers_beneath(directory),
        None => pattern.matches(path),
    })
}

/// Returns true if the patterns in `write` need `code` for `path`, or for everything below it if it
/// ends in `/**`.
pub(super) fn changes_code(write: &[PathPattern], path: &[u8]) -> bool {
    needs_code(write, tree_root(path).unwrap_or(path), tree_root(path).is_some())
}

fn touches(pattern: &PathPattern, path: &[u8]) -> bool {
    match tree_root(path) {
        Some(directory) => pattern.touches_beneath(directory),
        None => pattern.matches(path),
    }
}

/// Returns true if `path` is `directory` or lies below it.
pub(super) fn lies_in(path: &[u8], directory: &[u8]) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.is_empty() || rest.starts_with(b"/"))
}
