//! Finds out what the node should run, and brings it onto the node. Nothing is accepted in part.

use runtime_bundle::{Bundle, PartSource};
use runtime_distribution::{Assignment, Carrier, DistributionError, NodeIdentity};
use runtime_policy::{Policy, Refusal};
use serde_json::Value as Json;

use super::pass::Pass;
use super::settings::Source;
use super::state::Revision;
use crate::cli::error::CliError;

fn refused(subject: &str, refusal: &Refusal) -> CliError {
    DistributionError::Refused { message: format!("{subject}: {refusal}"), hint: refusal.hint() }
        .into()
}

/// Fails if the policy does not allow the origin of a revision, or no longer does.
pub(super) fn authorize(revision: &Revision, policy: &Policy) -> Result<(), CliError> {
    let allowed = match revision {
        Revision::Bundle { signer, owner, .. } => {
            policy.assigning_signer(signer, Some(owner)).map(drop)
        }
        Revision::Commit { source, .. } => policy.check_unsigned_source(source),
    };
    allowed.map_err(|refusal| refused(&revision.title(), &refusal))
}

impl Pass<'_> {
    /// Returns the revision of each manifest that the source has for this node.
    pub(super) fn fetch(&mut self) -> Result<Vec<(String, Revision)>, CliError> {
        match self.source {
            Source::Releases { address, channel } => {
                self.fetch_release(&self.carrier(address), channel)
            }
            Source::Git(git) => {
                self.policy
                    .check_unsigned_source(&self.settings.from)
                    .map_err(|it| refused("git", &it))?;
                self.state.accepted = None;
                Ok(vec![(git.manifest.clone(), git.fetch(self)?)])
            }
        }
    }

    /// Returns true if the source answers.
    pub(super) fn reaches_source(&self) -> bool {
        match self.source {
            Source::Releases { address, .. } => self.carrier(address).assignment(None).is_ok(),
            Source::Git(git) => git.listing(self).is_ok(),
        }
    }

    fn carrier(&self, address: &runtime_distribution::Address) -> Carrier {
        Carrier::new(address.clone(), &self.environment.client(self.settings.ca_file.as_deref()))
    }

    fn fetch_release(
        &mut self,
        carrier: &Carrier,
        channel: &str,
    ) -> Result<Vec<(String, Revision)>, CliError> {
        let newer = carrier.assignment(self.state.accepted.as_ref().map(|(digest, _)| *digest))?;
        let is_new = newer.is_some();
        let (digest, assignment) =
            newer.or_else(|| self.state.accepted.clone()).expect("only a known one is left out");
        self.policy
            .assigning_signer(&assignment.signer, None)
            .map_err(|it| refused(&assignment.title(), &it))?;
        if assignment.channel != channel {
            let error = DistributionError::refused(format!(
                "{} is not for this node, which follows `{channel}`",
                assignment.title()
            ));
            return Err(error
                .with_hint("if it was copied here on purpose, name its channel with `--channel`")
                .into());
        }
        if is_new {
            self.check_number(&assignment)?;
        }
        assignment.check_expiry()?;
        let facts = std::cell::LazyCell::new(|| runtime_node::facts(&self.request.root).ok());
        let fact = |path: &str| {
            facts
                .as_ref()
                .and_then(|it| it.get(path.split('.').filter(|_| !path.is_empty())))
                .unwrap_or(Json::Null)
        };
        let bundles =
            assignment.bundles_for(&NodeIdentity { labels: &self.settings.labels, fact: &fact })?;
        let Assignment { signer, pushed_as, allow_older, allow_removals, .. } = assignment.clone();
        let revisions = Vec::from_iter(bundles.iter().map(|it| {
            let (owner, signer, channel) = (it.owner.clone(), signer.clone(), channel.to_owned());
            Revision::Bundle {
                digest: it.digest,
                owner,
                signer,
                channel,
                pushed_as,
                allow_older,
                allow_removals,
            }
        }));
        revisions.iter().try_for_each(|it| authorize(it, &self.policy))?;
        let earlier = std::cell::LazyCell::new(|| self.stored_parts());
        for (bundle, revision) in bundles.iter().zip(&revisions) {
            let path = self.directory.path_of(revision);
            if !path.exists() {
                carrier.pull_bundle(bundle, &path, self.request.builtins, &earlier)?;
            }
        }
        let wanted = bundles.iter().map(|it| it.owner.to_string()).zip(revisions).collect();
        self.state.numbers.entry(channel.to_owned()).or_default().insert(signer, assignment.number);
        self.state.accepted = Some((digest, assignment));
        Ok(wanted)
    }

    /// Refuses a number that is not above all earlier ones. Those of a key that the policy no longer has do
    /// not count, so that a thief cannot shut out the next key.
    fn check_number(&self, assignment: &Assignment) -> Result<(), DistributionError> {
        let numbers = self.state.numbers.get(&assignment.channel).into_iter().flatten();
        let trusted = numbers.filter(|(key, _)| self.policy.assigning_signer(key, None).is_ok());
        match trusted.map(|(_, number)| *number).max() {
            Some(highest) if highest >= assignment.number => {
                let relation =
                    if highest == assignment.number { "differs from" } else { "is older than" };
                let error = DistributionError::refused(format!(
                    "{} {relation} release {highest}, which this node has accepted",
                    assignment.title()
                ));
                Err(error.with_hint(format!("to go back, push the earlier bundles as a new release, with a number above {highest}")))
            }
            _ => Ok(()),
        }
    }

    fn stored_parts(&self) -> Vec<PartSource> {
        let parts = |it: &Revision| {
            Bundle::open(&self.directory.path_of(it)).and_then(|it| it.parts()).ok()
        };
        self.state.manifests.iter().filter_map(|it| parts(it.current.as_ref()?)).collect()
    }
}
