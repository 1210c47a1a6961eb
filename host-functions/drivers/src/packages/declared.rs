//! Package changes that the resources of a run declare, so that one transaction can make the
//! changes of several resources.
//!
//! A transaction waits until each resource that may start now has joined it or needs no change.
//! The package manager then decides about all packages together, and runs once.
//!
//! For example, installing postfix removes exim. This is allowed if another resource of the
//! manifest declares exim as absent. A declaration counts only once all requirements of its
//! resource are met, and only within the permissions of that resource.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use host_access::{AuthorizationContext, Domain, Permissions};

use super::verify_transaction::ExtraStep;
use super::{
    ConfigurationFiles, MAX_WAITING_RESOURCES, PackageChange, PackageName, PackageVerb,
    Transaction, requests,
};

/// Declared changes of one run, by resource address.
#[derive(Debug, Default)]
pub struct DeclaredPackageChanges(Mutex<BTreeMap<String, Declaration>>);

#[derive(Debug)]
struct Declaration {
    permissions: Permissions,
    /// Required resources that have not finished.
    waits_for: BTreeSet<String>,
    /// True once the resource has requested a transaction.
    has_joined: bool,
    has_ended: bool,
}

impl DeclaredPackageChanges {
    /// Adds a resource and the resources that it requires. Ignores a resource that cannot change
    /// packages.
    pub fn add(&self, permissions: Permissions, requires: impl IntoIterator<Item = String>) {
        if permissions.effects.iter().any(|effect| effect.domain == Domain::Package.as_str()) {
            let waits_for = requires.into_iter().collect();
            let declaration =
                Declaration { waits_for, has_joined: false, has_ended: false, permissions };
            self.lock().insert(declaration.permissions.resource.clone(), declaration);
        }
    }

    /// Records that a resource has finished. `is_met` is true if resources that require it may
    /// start.
    pub fn end(&self, resource: &str, is_met: bool) {
        let mut declared = self.lock();
        if is_met {
            for declaration in declared.values_mut() {
                declaration.waits_for.remove(resource);
            }
        }
        if let Some(declaration) = declared.get_mut(resource) {
            declaration.has_ended = true;
        }
    }

    /// Returns how many resources may wait for the same transaction.
    pub fn max_waiters(&self) -> usize {
        self.lock().len().min(MAX_WAITING_RESOURCES)
    }

    /// Records that a resource has requested a transaction.
    pub fn join(&self, resource: &str) {
        if let Some(declaration) = self.lock().get_mut(resource) {
            declaration.has_joined = true;
        }
    }

    /// Records that no further resource will start.
    pub fn stop(&self) {
        self.lock().values_mut().for_each(|declaration| declaration.has_joined = true);
    }

    /// Returns true if a resource may still join the next transaction.
    pub(super) fn expects_more_resources(&self) -> bool {
        let declared = self.lock();
        let waiting: Vec<_> = declared
            .values()
            .filter(|declaration| declaration.has_joined && !declaration.has_ended)
            .collect();
        let may_join = |declaration: &Declaration| {
            declaration.waits_for.is_empty() && !declaration.has_joined && !declaration.has_ended
        };

        // No other resource runs beside a foreign provider, so waiting for one would last until the deadline.
        let is_builtin = |declaration: &&Declaration| declaration.permissions.grant.builtin;
        waiting.len() < MAX_WAITING_RESOURCES
            && waiting.iter().all(is_builtin)
            && declared.values().filter(is_builtin).any(may_join)
    }

    /// Returns true if a resource of the run declares the version of this package.
    pub fn has_version(&self, name: &str) -> bool {
        let declared = self.lock();
        let mut effects =
            declared.values().flat_map(|declaration| &declaration.permissions.effects);
        effects.any(|effect| {
            effect.domain == Domain::Package.as_str()
                && effect.key == name.as_bytes()
                && effect.qualifier.is_some()
        })
    }

    /// Returns true if another resource of the run declares this change. That resource must not
    /// wait for any resource except the one that `context` belongs to.
    pub fn is_declared_by_other(
        &self,
        context: &AuthorizationContext<'_>,
        extra: &ExtraStep,
    ) -> bool {
        let own = &context.permissions.resource;
        // Purging a package includes removing it.
        let verbs =
            [Some(extra.verb), (extra.verb == PackageVerb::Remove).then_some(PackageVerb::Purge)];
        self.lock()
            .values()
            .filter(|declaration| declaration.waits_for.iter().all(|other| other == own))
            .any(|declaration| {
                let context =
                    AuthorizationContext { permissions: &declaration.permissions, ..*context };
                let permits = |verb| {
                    context
                        .permits(&requests::apply(&transaction_of([(extra.name.as_str(), verb)])))
                };
                verbs.into_iter().flatten().any(permits)
            })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Declaration>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates a transaction with these package names and verbs.
pub fn transaction_of<'n>(
    changes: impl IntoIterator<Item = (&'n str, PackageVerb)>,
) -> Transaction {
    let change = |(name, verb): (&str, PackageVerb)| PackageChange {
        subject: PackageName { name: name.to_owned(), architecture: None },
        verb,
        version: None,
    };
    let changes = changes.into_iter().map(change).collect();
    Transaction {
        changes,
        configuration_files: ConfigurationFiles::Keep,
        change_held: false,
        recommends: None,
        release: None,
        start_services: true,
        is_undo: false,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use host_access::{CapabilityRequest, Grant, ModuleLabel, PermittedEffect, Phase};

    use super::*;

    /// Returns the permissions of a resource that may apply one verb to one package.
    pub(in crate::packages) fn permissions(
        resource: &str,
        package: &str,
        verb: PackageVerb,
    ) -> Permissions {
        let actions = vec![verb.as_str().to_owned()];
        let effect = PermittedEffect {
            domain: "package".into(),
            key: package.as_bytes().to_vec(),
            actions,
            qualifier: None,
        };
        Permissions {
            resource: resource.into(),
            slot_prefix: resource.into(),
            module: ModuleLabel { name: "package".into(), digest: String::new() },
            requested: vec![CapabilityRequest::parse("packages", verb.as_str(), "*").unwrap()]
                .into(),
            grant: Grant::requested(true).into(),
            effects: vec![effect],
            assets: [].into(),
            reads_secret_files: false,
            secret_limit: None,
            provider: None,
            holds_data: false,
            has_server: false,
        }
    }

    #[test]
    fn foreign_provider_joins_no_batch() {
        for first in ["own", "foreign"] {
            let declared = DeclaredPackageChanges::default();
            let foreign = permissions("foreign", "b", PackageVerb::Install);
            declared.add(permissions("own", "a", PackageVerb::Install), []);
            declared.add(Permissions { grant: Grant::requested(false).into(), ..foreign }, []);

            declared.join(first);

            assert!(!declared.expects_more_resources(), "{first}");
        }
    }

    #[test]
    fn declaration_counts_once_its_requirements_are_met() {
        let declared = DeclaredPackageChanges::default();
        declared.add(
            permissions("package.exim", "exim", PackageVerb::Purge),
            ["exec.backup".to_owned(), "package.postfix".to_owned()],
        );
        let postfix = permissions("package.postfix", "postfix", PackageVerb::Install);
        let context = AuthorizationContext {
            permissions: &postfix,
            phase: Phase::Apply,
            intent_open: true,
            staging_name: None,
            run_as: (0, 0),
        };
        let removal = |name: &str| ExtraStep { name: name.to_owned(), verb: PackageVerb::Remove };
        assert!(
            !declared.is_declared_by_other(&context, &removal("exim")),
            "the backup is not made yet"
        );
        declared.end("exec.backup", false);
        assert!(!declared.is_declared_by_other(&context, &removal("exim")), "the backup failed");
        declared.end("exec.backup", true);
        assert!(declared.is_declared_by_other(&context, &removal("exim")));
        assert!(
            !declared.is_declared_by_other(&context, &removal("apache2")),
            "no resource declares it"
        );
        assert!(!declared.is_declared_by_other(
            &context,
            &ExtraStep { name: "exim".into(), verb: PackageVerb::Downgrade }
        ));
    }

    #[test]
    fn transaction_waits_for_resources_that_may_start() {
        let declared = DeclaredPackageChanges::default();
        assert!(!declared.expects_more_resources());
        for (name, requires) in [("a", None), ("b", None), ("late", Some("package.a".to_owned()))] {
            declared
                .add(permissions(&format!("package.{name}"), name, PackageVerb::Install), requires);
        }
        declared.join("package.a");
        assert!(declared.expects_more_resources(), "`b` may need a change too");
        declared.end("package.b", true);
        assert!(!declared.expects_more_resources(), "`late` starts after `a`");
        declared.end("package.a", true);
        assert!(declared.expects_more_resources());
        declared.stop();
        assert!(!declared.expects_more_resources());
    }
}
