//! Policy of the node's owner: which modules may run on this node, and what they may do.
//!
//! [`Policy::load`] reads a policy file and rejects everything unknown in it. [`Policy::decide`]
//! returns the grant of a component, or the reason for a refusal and the rule that would allow it.
//! Everything is denied by default, and a `deny` rule overrides all others. Host functions check
//! every call against the grant. docs/reference/policy.md is the manual.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

mod decide;
#[cfg(unix)]
mod error;
mod executable;
mod explain;
mod health;
#[cfg(unix)]
mod load;
mod old_rules;
mod parse;
mod providers;
mod queries;
mod reach;
mod requested;
mod rule;
mod secrets;
mod signers;
mod suggest;
mod units;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use decide::{
    BuiltinVersion, Decision, ModuleIdentity, Refusal, RequiredAccess, UnusedRule, covers,
    is_denied, refuse_outside_grant,
};
#[cfg(unix)]
pub use error::PolicyError;
use host_access::{
    ArgumentsPattern, Domain, HostInterface, NamePattern, ObjectRule, PathPattern, RequestPattern,
    SecretForm,
};
#[cfg(unix)]
pub use load::MAX_POLICY_BYTES;
pub use parse::parse;
pub use reach::{Reach, can_change_server_in_plan};
pub use requested::{at_servers, refuse_ungranted, requested_rule, requested_secret_rule};
pub use rule::rule_that_would_allow;
use runtime_model::builtins::Builtins;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::ids::{OwnerName, ProviderName, SecretName, TypeName};
use runtime_model::undo_limits::UndoLimits;
use runtime_signing::PublicKey;
pub use secrets::{FileAttributes, SecretReaders, SecretUses, secret_paths};
pub use signers::{SignerUse, signer_advice, signer_rule};
pub use suggest::{ModuleNeeds, suggest};

/// Policy of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Policy {
    /// Components of this program.
    builtins: Builtins,
    is_from_file: bool,
    modules: Vec<ModuleRule>,
    /// `builtins { digests }`: other versions of built-in modules that may run.
    other_versions: BTreeMap<ComponentDigest, Line>,
    /// The built-in modules of the program that has made a signed release.
    released_builtins: BTreeSet<ComponentDigest>,
    /// `builtins { allow }`: the built-in types that may do whatever no rule limits. `None` is all.
    unrestricted_builtins: Option<BTreeSet<TypeName>>,
    secrets: Vec<SecretRule>,
    signers: BTreeMap<String, signers::SignerRule>,
    /// `agent { unsigned_sources }`.
    unsigned_sources: BTreeSet<String>,
    providers: BTreeMap<TypeName, ProviderRule>,
    /// Command lines that health checks may run. `None` without a policy file: all may run.
    health: Option<Vec<ArgumentsPattern>>,
    /// Paths that manifests may ask about. `None` without a policy file: all.
    queries: Option<Vec<PathPattern>>,
    /// `checks { full }`.
    full: Option<bool>,
    deny: DenyRule,
    /// The rule `undo`.
    undo: Option<UndoLimits>,
}

impl Policy {
    /// Returns the policy of a node without a policy file. It allows the built-in modules only.
    pub fn without_file(builtins: Builtins) -> Self {
        Self { builtins, ..Self::default() }
    }

    /// Returns which version of the built-in module `name` a component is. `None` if it is none.
    pub fn builtin_version(
        &self,
        name: &TypeName,
        digest: ComponentDigest,
    ) -> Option<BuiltinVersion> {
        let own = self.builtins.named(name.as_str());
        if own.is_some_and(|own| own.digest == digest) || self.released_builtins.contains(&digest) {
            return Some(BuiltinVersion::Same);
        }
        own.and(self.other_versions.get(&digest)).copied().map(BuiltinVersion::Other)
    }

    /// Lets the components that a signed release names count as built in, if nothing limits built-in modules. The
    /// signer can then run any command as root anyway. Otherwise only the known modules of earlier versions count.
    #[must_use]
    pub fn with_released_builtins(mut self, digests: &BTreeSet<ComponentDigest>) -> Self {
        let denies_only_keys =
            DenyRule { signers: BTreeMap::new(), ..self.deny.clone() } == DenyRule::default();
        if self.unrestricted_builtins.is_none()
            && denies_only_keys
            && self.modules.iter().all(|rule| self.is_foreign(rule) || rule.limits_nothing())
        {
            self.released_builtins.clone_from(digests);
        } else {
            let is_known = |digest: &&ComponentDigest| {
                include_str!("released_modules.txt").contains(&digest.to_string())
            };
            self.released_builtins = digests.iter().filter(is_known).copied().collect();
        }
        self
    }

    /// Returns true if `rule` is for a module that is not built in.
    fn is_foreign(&self, rule: &ModuleRule) -> bool {
        rule.signer.is_some()
            || rule.digest.is_some_and(|digest| self.builtin_version(&rule.name, digest).is_none())
    }

    /// Lets the rules of the module `name` apply to this component, in place of the one that they name.
    #[must_use]
    pub fn with_rebuilt_module(mut self, name: &TypeName, digest: ComponentDigest) -> Self {
        let is_foreign: Vec<_> =
            self.modules.iter().map(|rule| rule.name == *name && self.is_foreign(rule)).collect();
        for (rule, _) in
            self.modules.iter_mut().zip(is_foreign).filter(|(_, is_foreign)| *is_foreign)
        {
            rule.digest = Some(digest);
            rule.signer = None;
        }
        self
    }

    /// Returns true if every run reads all files, as with `--full`.
    pub fn reads_all_files(&self) -> bool {
        self.full == Some(true)
    }

    /// Returns how much the node keeps for `runtime undo`.
    pub fn undo_limits(&self) -> UndoLimits {
        self.undo.unwrap_or_default()
    }

    /// Returns the paths that no module may read or change.
    pub fn denied_files(&self) -> &[PathPattern] {
        &self.deny.files
    }

    /// Returns a grant without rights, which knows the names that no module may use.
    pub fn denied_objects(&self) -> host_access::ObjectGrant {
        host_access::ObjectGrant { deny: self.deny.objects.clone(), ..Default::default() }
    }
}

/// All `provider "TYPE" { … }` rules of one type.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct ProviderRule {
    /// Provider to use.
    use_: Option<(ProviderName, Line)>,
    /// Providers that must not be used.
    forbid: BTreeMap<ProviderName, Line>,
}

/// `secret "NAME" { … }`: the manifests and resource types that may use a secret of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SecretRule {
    name: SecretName,
    /// Names of manifests.
    owners: BTreeSet<OwnerName>,
    /// Resource types.
    modules: BTreeSet<TypeName>,
    /// Bundles. Empty allows all.
    bundles: BTreeSet<BundleDigest>,
    /// Files that may hold the secret. `None` allows all.
    paths: Option<Vec<PathPattern>>,
    /// Widest mode of such a file. `None` allows all.
    mode: Option<u32>,
    /// Users and groups that may own such a file.
    accounts: BTreeSet<String>,
    /// Forms in `as`. `None` allows all to built-in modules, and none to others.
    forms: Option<Vec<SecretForm>>,
    /// `None` for a generated secret on a node without a policy file. Such a rule is for all manifests and types.
    line: Option<Line>,
}

/// Line number in the policy file, from 1.
type Line = usize;

/// `module "NAME" { … }`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ModuleRule {
    name: TypeName,
    digest: Option<ComponentDigest>,
    /// Name of a `signer` rule, in place of the digest.
    signer: Option<String>,
    files: FileRule,
    objects: ObjectRules,
    /// Permission to look up names of users and groups. `None` allows it.
    accounts: Option<bool>,
    /// Permission to read facts. `None` allows it.
    facts: Option<bool>,
    limits: LimitRule,
    line: Line,
}

/// All `files { … }` blocks of a module.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct FileRule {
    read: Option<Vec<PathPattern>>,
    write: Option<Vec<PathPattern>>,
    deny: Vec<PathPattern>,
    secrets: Vec<PathPattern>,
    setuid: Option<bool>,
    chown: Option<bool>,
    links: Option<bool>,
    code: Option<bool>,
}

/// All `packages`, `systemd`, `accounts` and `processes` blocks of a module.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct ObjectRules {
    rules: Vec<ObjectRule>,
    maintenance: BTreeSet<(HostInterface, &'static str)>,
    /// Command lines by verb.
    commands: BTreeMap<&'static str, Vec<ArgumentsPattern>>,
    /// HTTP requests by verb.
    requests: BTreeMap<&'static str, Vec<RequestPattern>>,
    unconfined_queries: Option<bool>,
    /// Interfaces that a rule mentions. For these, even a type in `builtins { allow }` gets only
    /// what the rules grant.
    mentioned_interfaces: BTreeSet<HostInterface>,
}

/// `limits { … }`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct LimitRule {
    memory: Option<u64>,
    deadline: Option<Duration>,
}

/// `deny { … }`: applies to every module, including built-in ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct DenyRule {
    files: Vec<PathPattern>,
    objects: BTreeMap<Domain, Vec<NamePattern>>,
    modules: BTreeMap<TypeName, Line>,
    digests: BTreeMap<ComponentDigest, Line>,
    signers: BTreeMap<PublicKey, Line>,
}
