//! Pushes, renews and finds releases. A release is a signed assignment with the blobs of its bundles.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use runtime_bundle::{Bundle, PartDigest, PartSource};
use runtime_model::builtins::Builtins;
use runtime_model::catalog::Catalog;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_signing::{PublicKey, SecretKey, SignedDocument as _};

use crate::oci::{Blob, OciManifest};
use crate::{
    Address, AssignedBundle, Assignment, DistributionError, OpenRollout, Registry, ReleaseId,
    time_after, unix_time,
};

const RELEASE_TYPE: &str = "application/vnd.runtime.release.v1";
const ASSIGNMENT_TYPE: &str = "application/vnd.runtime.assignment.v1";
const PACK_TYPE: &str = "application/vnd.runtime.pack.v1+gzip";
const PART_TYPE: &str = "application/vnd.runtime.part.v1";

const READ_BACK_DELAY: Duration = Duration::from_millis(500);

const MAX_ASSIGNMENT_BYTES: u64 = 4 << 20;

/// Number of earlier releases, and of rollbacks, that an assignment lists.
const MAX_HISTORY: usize = 20;

/// Digest of the file with an assignment and its signature.
pub type AssignmentDigest = PartDigest;

/// A bundle from the command line.
#[derive(Debug, Clone)]
pub struct BundleToPush {
    pub labels: BTreeSet<String>,
    pub path: PathBuf,
}

/// A bundle that may be published.
pub struct BundleUpload {
    /// Its pack is not known yet.
    pub assigned: AssignedBundle,
    pub(crate) parts: Arc<PartSource>,
    pub(crate) components: BTreeSet<ComponentDigest>,
}

pub struct PushOptions<'k> {
    pub key: &'k SecretKey,
    pub validity: Duration,
    /// Default: that of the address.
    pub channel: Option<String>,
    /// Default: one more than the last.
    pub number: Option<u64>,
    /// Other keys whose releases this one may follow.
    pub other_signers: &'k [PublicKey],
    /// True if a push needs a gate, and replaces a release of any other key.
    pub is_for_fleet: bool,
    pub builtins: Builtins,
}

impl Registry {
    /// Returns the newest assignment, signed by the key that it names. Returns `None` after one request if it
    /// is the `known` one.
    pub fn assignment(
        &self,
        known: Option<AssignmentDigest>,
    ) -> Result<Option<(AssignmentDigest, Assignment)>, DistributionError> {
        let manifest = self.manifest(self.tag())?.ok_or_else(|| self.no_release())?;
        let digest = manifest.config.blob.digest;
        (known != Some(digest)).then(|| Ok((digest, self.assignment_of(&manifest)?))).transpose()
    }

    /// Like [`Self::assignment`], but returns `None` before the first push.
    pub fn newest_assignment(&self) -> Result<Option<Assignment>, DistributionError> {
        Ok(self.newest()?.map(|(_, assignment)| assignment))
    }

    fn newest(&self) -> Result<Option<(Blob, Assignment)>, DistributionError> {
        let read =
            |manifest: OciManifest| Ok((manifest.config.blob, self.assignment_of(&manifest)?));
        self.manifest(self.tag())?.map(read).transpose()
    }

    fn assignment_of(&self, manifest: &OciManifest) -> Result<Assignment, DistributionError> {
        if manifest.config.media_type != ASSIGNMENT_TYPE {
            return Err(DistributionError::refused(format!("`{}` is not a release", self.address)));
        }
        self.read_assignment(&manifest.config.blob)
    }

    fn read_assignment(&self, blob: &Blob) -> Result<Assignment, DistributionError> {
        let bytes = self.read_blob(blob, "the release", MAX_ASSIGNMENT_BYTES)?;
        Assignment::verified(&bytes).map_err(|error| {
            DistributionError::refused(format!("the release `{}`: {error}", self.address))
        })
    }

    /// Publishes bundles as the next release. `description` says who has made it from what. `adjust` changes the
    /// assignment before it is signed. Also returns the bundles of the last release whose manifest and labels this
    /// one lacks.
    pub fn push_release(
        &self,
        bundles: &[BundleUpload],
        description: String,
        options: &PushOptions<'_>,
        adjust: impl FnOnce(&mut Assignment),
    ) -> Result<(Assignment, Vec<AssignedBundle>), DistributionError> {
        self.require_writable()?;
        for (index, BundleUpload { assigned: new, .. }) in bundles.iter().enumerate() {
            let mut earlier = bundles[..index].iter().map(|bundle| &bundle.assigned);
            if earlier.any(|bundle| {
                bundle.owner == new.owner && bundle.is_within(new) && new.is_within(bundle)
            }) {
                return Err(DistributionError::Usage {
                    message: format!("two bundles of `{}` are for the same nodes: {}", new.owner, new.nodes()),
                    hint: "name the label of each, as in `web=web.wasm.tar`, or compile each with `--target`".to_owned(),
                });
            }
        }
        if self.tag().rsplit_once('-').is_some_and(|(_, end)| end.parse::<u64>().is_ok()) {
            let message = format!("a tag such as `{}` keeps an earlier release", self.tag());
            return Err(DistributionError::Usage {
                message,
                hint: "choose a tag that does not end in a number".to_owned(),
            });
        }
        let (mut assignment, last) = self.next_release(description, options)?;
        for bundle in bundles {
            let pack = self.put_bundle(bundle, &mut assignment.parts)?;
            assignment.bundles.push(AssignedBundle { pack, ..bundle.assigned.clone() });
            let builtins = bundle
                .components
                .iter()
                .filter(|component| options.builtins.with_digest(component).is_some());
            assignment.builtins.extend(builtins);
        }
        assignment.rollout = options.is_for_fleet.then(|| OpenRollout {
            earlier: last.clone().and_then(|last| {
                last.rollout.clone().map_or(Some(Box::new(last)), |rollout| rollout.earlier)
            }),
        });
        adjust(&mut assignment);
        let mut dropped = last.map(|release| release.bundles).unwrap_or_default();
        dropped.retain(|old| {
            !assignment.bundles.iter().any(|new| new.owner == old.owner && new.labels == old.labels)
        });
        Ok((self.publish(assignment, options)?, dropped))
    }

    /// Publishes the bundles of the last complete release before the newest one, and makes the nodes undo all
    /// releases since. Also returns the number of that release.
    pub fn roll_back(
        &self,
        author: &str,
        keys: String,
        options: &PushOptions<'_>,
    ) -> Result<(Assignment, u64), DistributionError> {
        let (_, newest) = self.newest()?.ok_or_else(|| self.no_release())?;
        let (_, target) = self.last_trusted(newest.previous, options)?.ok_or_else(|| {
            DistributionError::refused(format!(
                "no complete release of a trusted key precedes {}",
                newest.title()
            ))
            .with_hint("publish a corrected manifest, or run `runtime undo --on HOSTS`")
        })?;
        let description = format!("rollback to release {}, by {author}", target.number);
        let (mut next, _) = self.next_release(description, options)?;
        next.rolled_back.insert(0, (target.pushed_at, next.pushed_at));
        next.rolled_back.truncate(MAX_HISTORY);
        let Assignment { number, bundles, parts, builtins, previous, .. } = target;
        let next = Assignment {
            bundles,
            parts,
            builtins,
            previous,
            keys: Some(keys),
            allow_older: true,
            ..next
        };
        Ok((self.publish(next, options)?, number))
    }

    /// Returns the next release without bundles, and the release that it follows.
    fn next_release(
        &self,
        description: String,
        options: &PushOptions<'_>,
    ) -> Result<(Assignment, Option<Assignment>), DistributionError> {
        let mut next = Assignment::empty(self.channel(options), options.key.public_key());
        let newest = match self.newest() {
            Err(DistributionError::Refused { .. })
                if options.number.is_some() || options.is_for_fleet =>
            {
                None
            }
            newest => newest?,
        };
        let refusal = newest
            .as_ref()
            .and_then(|(_, assignment)| self.check_origin(assignment, options).err());
        if let Some(error) = refusal.as_ref()
            && options.number.is_none()
            && !options.is_for_fleet
        {
            let hint = error.hint().unwrap_or_default();
            return Err(DistributionError::refused(error.to_string()).with_hint(format!(
                "{hint}; or, to replace it, pass a `--number` above your last"
            )));
        }
        let counted =
            if refusal.is_none() || options.is_for_fleet { newest.as_ref() } else { None };
        next.number = self.next_number(counted.map(|(_, assignment)| assignment), options)?;
        let last = self.last_trusted(counted.map(|(blob, _)| *blob), options)?;
        next.pushed_at =
            time_after(last.as_ref().map_or(0, |(_, assignment)| assignment.pushed_at));
        next.history.push((next.release(), description));
        if let Some((blob, last)) = &last {
            next.history.extend(last.history.iter().take(MAX_HISTORY).cloned());
            // Another key may assign fewer manifests. Its rollback must not get the power of ours.
            if options.is_for_fleet || last.signer == options.key.public_key() {
                next.rolled_back.clone_from(&last.rolled_back);
            }
            next.keys.clone_from(&last.keys);
            next.trusted.clone_from(&last.trusted);
            next.previous = if last.rollout.is_none() { Some(*blob) } else { last.previous };
        }
        Ok((next, last.map(|(_, assignment)| assignment)))
    }

    /// Returns the assignment in `blob`, or else the first one before it that a trusted key has signed.
    fn last_trusted(
        &self,
        mut blob: Option<Blob>,
        options: &PushOptions<'_>,
    ) -> Result<Option<(Blob, Assignment)>, DistributionError> {
        for _ in 0..MAX_HISTORY {
            let Some(current) = blob else { break };
            let assignment = self.read_assignment(&current)?;
            if self.check_origin(&assignment, options).is_ok() {
                return Ok(Some((current, assignment)));
            }
            blob = assignment.previous;
        }
        Ok(None)
    }

    /// Signs the newest release again, with a new expiry.
    pub fn renew_release(
        &self,
        options: &PushOptions<'_>,
    ) -> Result<Assignment, DistributionError> {
        self.require_writable()?;
        let mut last = self.last_release(options)?;
        if !options.is_for_fleet && last.signer != options.key.public_key() {
            last.rolled_back.clear();
        }
        self.publish(last, options)
    }

    /// Returns the newest assignment, if it still has this release.
    pub fn require_release(
        &self,
        release: ReleaseId,
        options: &PushOptions<'_>,
    ) -> Result<Assignment, DistributionError> {
        let last = self.last_release(options)?;
        if last.release() == release {
            return Ok(last);
        }
        Err(DistributionError::refused(format!(
            "`{}` has {}, not release {}",
            self.address,
            last.title(),
            release.number
        )))
    }

    /// Signs a release again without its rollout, so that every node takes it without a gate.
    pub fn complete_release(
        &self,
        release: ReleaseId,
        options: &PushOptions<'_>,
    ) -> Result<Assignment, DistributionError> {
        self.publish(
            Assignment { rollout: None, ..self.require_release(release, options)? },
            options,
        )
    }

    fn no_release(&self) -> DistributionError {
        DistributionError::transfer(format!("`{}` has no release", self.address))
    }

    fn last_release(&self, options: &PushOptions<'_>) -> Result<Assignment, DistributionError> {
        let last = self.newest_assignment()?.ok_or_else(|| self.no_release())?;
        self.check_origin(&last, options).map(|()| last)
    }

    /// Fails unless a new signature may build on a release. A registry must not choose its bundles.
    fn check_origin(
        &self,
        last: &Assignment,
        options: &PushOptions<'_>,
    ) -> Result<(), DistributionError> {
        if last.signer != options.key.public_key() && !options.other_signers.contains(&last.signer)
        {
            let error = DistributionError::refused(format!(
                "{} is signed by another key, {}",
                last.title(),
                last.signer
            ));
            return Err(
                error.with_hint("if that key is yours or a colleague's, name it with `--signer`")
            );
        }
        if last.channel != self.channel(options) {
            let error = DistributionError::refused(format!(
                "`{}` has {}, which is another channel",
                self.address,
                last.title()
            ));
            return Err(error.with_hint("if that is right, name it with `--channel`"));
        }
        Ok(())
    }

    fn channel(&self, options: &PushOptions<'_>) -> String {
        options.channel.clone().unwrap_or_else(|| self.address.channel())
    }

    fn next_number(
        &self,
        last: Option<&Assignment>,
        options: &PushOptions<'_>,
    ) -> Result<u64, DistributionError> {
        let refused = |message: String| {
            Err(DistributionError::refused(message).with_hint("pass a `--number` above your last"))
        };
        let number = match (options.number, last) {
            (Some(number), Some(last)) if number <= last.number => {
                return refused(format!("{} exists already", last.title()));
            }
            (Some(number), _) => number,
            (None, last) => last.map_or(1, |last| last.number.saturating_add(1)),
        };
        // Somebody may have moved the tag back, or deleted it.
        if matches!(self.address, Address::Registry(_))
            && !options.is_for_fleet
            && self.manifest(&self.numbered_tag(number))?.is_some()
        {
            return refused(format!(
                "`{}` is behind its tag `{}`",
                self.address,
                self.numbered_tag(number)
            ));
        }
        Ok(number)
    }

    fn numbered_tag(&self, number: u64) -> String {
        format!("{}-{number}", self.tag())
    }

    fn publish(
        &self,
        mut assignment: Assignment,
        options: &PushOptions<'_>,
    ) -> Result<Assignment, DistributionError> {
        assignment.signer = options.key.public_key();
        assignment.signed_at = time_after(assignment.signed_at);
        assignment.expires = unix_time().saturating_add_unsigned(options.validity.as_secs());
        let signed = assignment.sign(options.key);
        if signed.len() as u64 > MAX_ASSIGNMENT_BYTES {
            let error = DistributionError::refused(format!(
                "the list of bundles exceeds the limit of {MAX_ASSIGNMENT_BYTES} bytes"
            ));
            return Err(error.with_hint(
                "push fewer bundles, or let the nodes evaluate facts: compile without `--target`",
            ));
        }
        let config =
            self.put_blob(|file| file.write_all(signed.as_bytes()))?.with_type(ASSIGNMENT_TYPE);
        let digest = config.blob.digest;
        // A registry keeps and copies only the blobs that a manifest names.
        let earlier = assignment.rollout.iter().filter_map(|rollout| rollout.earlier.as_deref());
        let releases = earlier.chain([&assignment]);
        let packs = releases
            .clone()
            .flat_map(|release| &release.bundles)
            .map(|bundle| bundle.pack.with_type(PACK_TYPE));
        let parts =
            releases.flat_map(|release| &release.parts).map(|part| part.with_type(PART_TYPE));
        let layers: Vec<_> = packs.chain(parts).collect::<BTreeSet<_>>().into_iter().collect();
        let manifest = OciManifest { config, layers }.to_bytes(Some(RELEASE_TYPE));
        self.put_manifest(self.tag(), &manifest)?;
        if matches!(self.address, Address::Registry(_)) {
            self.put_manifest(&self.numbered_tag(assignment.number), &manifest)?;
        }
        // No registry can compare and swap. Of two pushes at the same time, the one that was replaced fails.
        std::thread::sleep(READ_BACK_DELAY);
        if self.manifest(self.tag())?.is_none_or(|manifest| manifest.config.blob.digest != digest) {
            let message = format!("another push has replaced {}", assignment.title());
            return Err(DistributionError::refused(message)
                .with_hint("push again, if yours is the newer one"));
        }
        Ok(assignment)
    }
}

impl BundleUpload {
    /// Opens a bundle from the command line.
    pub fn open(BundleToPush { labels, path }: &BundleToPush) -> Result<Self, DistributionError> {
        let invalid = |source| DistributionError::Bundle { path: path.clone(), source };
        let bundle = Bundle::open(path).map_err(invalid)?;
        let parts = bundle.parts().map_err(invalid)?;
        let catalog = bundle.catalog().map_err(invalid)?;
        let mut upload = Self::new(path, Arc::new(parts), &catalog)?;
        // A bundle for one host may serve as that of its group.
        upload.assigned.labels = if labels.is_empty() {
            catalog.host.into_iter().collect()
        } else {
            labels.iter().filter(|label| *label != "all").cloned().collect()
        };
        upload.assigned.audience = catalog.audience.into_iter().collect();
        upload.assigned.facts = catalog.target_facts;
        Ok(upload)
    }

    /// Returns a bundle for all nodes. `path` names it in messages.
    pub fn new(
        path: &Path,
        parts: Arc<PartSource>,
        catalog: &Catalog,
    ) -> Result<Self, DistributionError> {
        if let Some(slot) = catalog.secrets.first() {
            let message = format!(
                "`{}` has sensitive values, such as `{slot}`, and every node can read a release",
                path.display()
            );
            let hint = "put each secret into `/etc/runtime/secrets` on its nodes, and read it with `secret(\"NAME\")`";
            return Err(DistributionError::refused(message).with_hint(hint));
        }
        if catalog.has_rollout {
            let message = format!(
                "the manifest of `{}` has a `rollout` block, whose steps no agent runs",
                path.display()
            );
            return Err(DistributionError::refused(message)
                .with_hint("apply it with `--on`, or move the block to the inventory"));
        }
        let (hosts, labels, audience, facts) = Default::default();
        let assigned = AssignedBundle {
            owner: catalog.owner.clone(),
            digest: BundleDigest::from_bytes(*parts.digest().bytes()),
            hosts,
            labels,
            audience,
            facts,
            pack: Blob { digest: PartDigest::of(b""), size: 0 },
        };
        let components =
            catalog.components().into_iter().map(|(_, module)| module.component).collect();
        Ok(Self { assigned, parts, components })
    }
}
