//! Finds out what the node should run, and brings it onto the node. Nothing is accepted in part.

use runtime_bundle::{Bundle, PartSource};
use runtime_command::error::CommandError;
use runtime_distribution::{AssignedBundle, Assignment, DistributionError, NodeIdentity, Registry};
use runtime_fleet::Gate;
use runtime_model::ids::OwnerName;
use runtime_policy::{Policy, Refusal};
use runtime_signing::PublicKey;
use serde_json::Value as Json;

use crate::run::AgentRun;
use crate::settings::Source;
use crate::state::{AssignmentPosition, Revision, TakenRelease};

fn refused(subject: &str, refusal: &Refusal) -> CommandError {
    DistributionError::Refused { message: format!("{subject}: {refusal}"), hint: refusal.hint() }
        .into()
}

/// Fails if the policy does not allow the origin of a revision, or no longer does.
pub(crate) fn authorize(revision: &Revision, policy: &Policy) -> Result<(), CommandError> {
    let allowed = match revision {
        Revision::Bundle { signer, owner, .. } => {
            policy.assigning_signer(signer, Some(owner)).map(drop)
        }
        Revision::Commit { source, .. } => policy.check_unsigned_source(source),
    };
    allowed.map_err(|refusal| refused(&revision.title(), &refusal))
}

impl AgentRun<'_> {
    /// Returns the revision of each manifest that the source has for this node. `None` if a rollout has not
    /// reached the node, so that it keeps to what it has.
    pub(crate) fn fetch(&mut self) -> Result<Option<Vec<(String, Revision)>>, CommandError> {
        match self.source {
            Source::Releases { address, channel } => {
                self.fetch_release(&self.registry(address), channel)
            }
            Source::Git(git) => {
                self.policy
                    .check_unsigned_source(&self.settings.from)
                    .map_err(|refusal| refused("git", &refusal))?;
                self.state.accepted = None;
                self.state.taken = None;
                Ok(Some(vec![(git.manifest.clone(), git.fetch(self)?)]))
            }
        }
    }

    /// Returns true if the source answers.
    pub(crate) fn reaches_source(&self) -> bool {
        match self.source {
            Source::Releases { address, .. } => self
                .registry(address)
                .assignment(self.state.accepted.as_ref().map(|(digest, _)| *digest))
                .is_ok(),
            Source::Git(git) => git.resolve(self).is_ok(),
        }
    }

    fn registry(&self, address: &runtime_distribution::Address) -> Registry {
        Registry::new(address.clone(), &self.environment.client(self.settings.ca_file.as_deref()))
    }

    fn fetch_release(
        &mut self,
        registry: &Registry,
        channel: &str,
    ) -> Result<Option<Vec<(String, Revision)>>, CommandError> {
        let newer = registry.assignment(self.state.accepted.as_ref().map(|(digest, _)| *digest))?;
        let is_new = newer.is_some();
        let (digest, assignment) =
            newer.or_else(|| self.state.accepted.clone()).expect("only a known one is left out");
        self.learn_keys(&assignment)?;
        self.policy
            .assigning_signer(&assignment.signer, None)
            .map_err(|refusal| refused(&assignment.title(), &refusal))?;
        if assignment.channel != channel {
            let error = DistributionError::refused(format!(
                "{} is not for this node, which follows `{channel}`",
                assignment.title()
            ));
            return Err(error
                .with_hint("if it was copied here on purpose, name its channel with `--channel`")
                .into());
        }
        let facts = std::cell::LazyCell::new(|| runtime_node::facts(&self.request.root).ok());
        let fact = |path: &str| {
            facts
                .as_ref()
                .and_then(|facts| facts.get(path.split_terminator('.')))
                .unwrap_or(Json::Null)
        };
        let due = self.due_release(&assignment);
        let release = due.unwrap_or(&assignment);
        let host = self.settings.host.as_ref();
        let labels = &self.settings.labels;
        let bundles = release.bundles_for(&NodeIdentity { host, labels, fact: &fact })?;
        // Whoever has published it did not know this node, and so did not mean to take its manifests away.
        if bundles.is_empty() && release.bundles.iter().any(|bundle| !bundle.hosts.is_empty()) {
            let message =
                format!("{} was not compiled for this node; publish again", release.title());
            return Err(DistributionError::refused(message).into());
        }
        let Assignment { allow_older, allow_removals, .. } = *release;
        let signer = assignment.signer.clone();
        let revisions: Vec<_> = bundles
            .iter()
            .map(|bundle| {
                let owner = bundle.owner.clone();
                let signer = signer.clone();
                let channel = channel.to_owned();
                Revision::Bundle {
                    digest: bundle.digest,
                    owner,
                    signer,
                    channel,
                    release: release.release(),
                    builtins: release.builtins.clone(),
                    allow_older,
                    allow_removals,
                }
            })
            .collect();
        // A release also decides which manifests the node no longer gets.
        let assigned =
            self.state.manifests.iter().filter(|manifest| manifest.is_assigned).filter_map(
                |manifest| match &manifest.wanted {
                    Revision::Bundle { owner, channel: same, .. }
                        if same == channel && authorize(&manifest.wanted, &self.policy).is_ok() =>
                    {
                        Some(owner)
                    }
                    _ => None,
                },
            );
        let owners: Vec<_> = bundles.iter().map(|bundle| &bundle.owner).chain(assigned).collect();
        self.check_key(&signer, &owners)
            .map_err(|refusal| refused(&assignment.title(), &refusal))?;
        if is_new {
            self.check_order(&assignment, &owners)?;
        }
        assignment.check_expiry()?;
        let earlier = std::cell::LazyCell::new(|| self.stored_parts());
        if due.is_some() {
            for (bundle, revision) in bundles.iter().zip(&revisions) {
                let path = self.directory.path_of(revision);
                if !path.exists() {
                    registry.pull_bundle(
                        release,
                        bundle,
                        &path,
                        self.request.builtins,
                        &earlier,
                    )?;
                } else if Bundle::open(&path)
                    .and_then(|stored| stored.catalog())
                    .is_ok_and(|catalog| catalog.owner != bundle.owner)
                {
                    // The node has this bundle from another release, whose key may assign other manifests.
                    let message = format!(
                        "the bundle of `{}` is not the one that its release describes",
                        bundle.owner
                    );
                    return Err(DistributionError::refused(message).into());
                }
            }
        }
        let is_known = |new: &Revision| {
            self.state.manifests.iter().any(|manifest| {
                manifest.current.as_ref().is_some_and(|current| current.has_same_content(new))
            })
        };
        let complete = assignment
            .rollout
            .iter()
            .flat_map(|rollout| &rollout.earlier)
            .flat_map(|release| &release.bundles);
        let is_proven =
            |new: &&AssignedBundle| complete.clone().any(|bundle| bundle.digest == new.digest);
        let taken = due.map(|assignment| TakenRelease {
            id: assignment.release(),
            has_changes: !revisions.iter().all(is_known)
                || (assignment.rollout.is_some() && !bundles.iter().all(is_proven)),
            answered_gate: None,
            soak_failure: None,
            // It may be a key that still logs in, so only a person dismisses it.
            not_undone: self.state.not_undone().cloned().collect(),
            notes: Vec::new(),
        });
        let wanted = due.map(|_| {
            bundles.iter().map(|bundle| bundle.owner.to_string()).zip(revisions).collect()
        });
        drop(earlier);
        if taken.as_ref().is_some_and(|new| Some(new.id) != self.state.taken_release()) {
            self.state.taken = taken;
        }
        let opened = self.open_gate(&assignment).map(|gate| gate.opened);
        self.state
            .taken
            .iter_mut()
            .for_each(|taken| taken.answered_gate = taken.answered_gate.max(opened));
        let position =
            AssignmentPosition { release: assignment.release(), signed_at: assignment.signed_at };
        let positions = self.state.positions.entry(channel.to_owned()).or_default();
        // A time in the future that has not counted now must not begin to count when it arrives.
        positions.retain(|_, earlier| earlier.release.pushed_at <= assignment.pushed_at);
        positions.insert(signer, position);
        self.state.accepted = Some((digest, assignment));
        Ok(wanted)
    }

    /// Returns the release that holds for this node: that of the assignment, or the one before its rollout.
    fn due_release<'r>(&self, assignment: &'r Assignment) -> Option<&'r Assignment> {
        let Some(rollout) = &assignment.rollout else { return Some(assignment) };
        let taken = self.state.taken_release();
        if self.open_gate(assignment).is_some() || taken == Some(assignment.release()) {
            return Some(assignment);
        }
        rollout
            .earlier
            .as_deref()
            .filter(|earlier| taken.is_none_or(|taken| taken.pushed_at <= earlier.pushed_at))
    }

    /// Returns the gate, if it holds for this assignment.
    fn open_gate(&self, assignment: &Assignment) -> Option<&Gate> {
        self.gate.as_ref().filter(|gate| self.is_gate_of(gate, assignment))
    }

    fn is_gate_of(&self, gate: &Gate, assignment: &Assignment) -> bool {
        let owners: Vec<_> = assignment.bundles.iter().map(|bundle| &bundle.owner).collect();
        (&gate.channel, gate.release) == (&assignment.channel, assignment.release())
            && (gate.signer == assignment.signer || self.check_key(&gate.signer, &owners).is_ok())
    }

    fn check_key(&self, key: &PublicKey, owners: &[&OwnerName]) -> Result<(), Refusal> {
        self.policy.assigning_signer(key, None)?;
        owners.iter().try_for_each(|owner| self.policy.assigning_signer(key, Some(owner)).map(drop))
    }

    /// Refuses an assignment that does not follow all earlier ones. A time in the future counts only for a key that may
    /// assign these `owners` now, so that neither a thief nor another team can shut out the right key.
    fn check_order(
        &self,
        assignment: &Assignment,
        owners: &[&OwnerName],
    ) -> Result<(), DistributionError> {
        let positions = self.state.positions.get(&assignment.channel).into_iter().flatten();
        let now = runtime_distribution::unix_time();
        let mut positions = positions
            .filter(|(key, position)| {
                let is_past = position.release.pushed_at / 1_000 <= now;
                is_past || self.check_key(key, owners).is_ok()
            })
            .map(|(_, assignment)| assignment);
        // A later signature does not help an earlier push: a registry may have had it renewed.
        let Some(last) = positions.find(|position| {
            (position.release.pushed_at, position.signed_at)
                > (assignment.pushed_at, assignment.signed_at)
        }) else {
            return Ok(());
        };
        let message = format!(
            "{} is older than release {}, which this node has accepted",
            assignment.title(),
            last.release.number
        );
        Err(DistributionError::refused(message)
            .with_hint("to go back, push the earlier bundles as a new release"))
    }

    fn stored_parts(&self) -> Vec<PartSource> {
        let parts = |revision: &Revision| {
            Bundle::open(&self.directory.path_of(revision)).and_then(|bundle| bundle.parts()).ok()
        };
        self.state
            .manifests
            .iter()
            .filter_map(|manifest| parts(manifest.current.as_ref()?))
            .collect()
    }
}
