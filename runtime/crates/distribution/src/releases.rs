//! Pushes, renews and finds releases. A release is a signed assignment with the blobs of its bundles.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use runtime_bundle::{Bundle, PartDigest};
use runtime_signing::{PublicKey, SecretKey, SignedDocument as _};

use crate::assignment::ASSIGNMENT_VERSION;
use crate::oci::{Blob, OciManifest};
use crate::{
    Address, AssignedBundle, Assignment, Carrier, DistributionError, OpenRollout, ReleaseId,
    unix_time,
};

const RELEASE_TYPE: &str = "application/vnd.runtime.release.v1";
const ASSIGNMENT_TYPE: &str = "application/vnd.runtime.assignment.v1";
const PACK_TYPE: &str = "application/vnd.runtime.pack.v1+gzip";
const PART_TYPE: &str = "application/vnd.runtime.part.v1";

const READ_BACK_DELAY: Duration = Duration::from_millis(500);

const MAX_ASSIGNMENT_BYTES: u64 = 1 << 20;

/// Digest of the file with an assignment and its signature.
pub type AssignmentDigest = PartDigest;

/// A bundle from the command line.
#[derive(Debug, Clone)]
pub struct BundleToPush {
    pub labels: BTreeSet<String>,
    pub path: PathBuf,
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
    /// True if a push needs a gate.
    pub has_rollout: bool,
}

impl Carrier {
    /// Returns the newest assignment, signed by the key that it names. Returns `None` after one request if it
    /// is the `known` one.
    pub fn assignment(
        &self,
        known: Option<AssignmentDigest>,
    ) -> Result<Option<(AssignmentDigest, Assignment)>, DistributionError> {
        let manifest = self.manifest(self.tag())?.ok_or_else(|| self.no_release())?;
        let digest = manifest.config.blob.digest;
        (known != Some(digest)).then(|| Ok((digest, self.read_assignment(&manifest)?))).transpose()
    }

    fn read_assignment(&self, manifest: &OciManifest) -> Result<Assignment, DistributionError> {
        if manifest.config.media_type != ASSIGNMENT_TYPE {
            return Err(DistributionError::refused(format!("`{}` is not a release", self.address)));
        }
        let bytes =
            self.read_blob(&manifest.config.blob, "the assignment", MAX_ASSIGNMENT_BYTES)?;
        Assignment::verified(&bytes).map_err(|error| {
            DistributionError::refused(format!("the release `{}`: {error}", self.address))
        })
    }

    /// Publishes bundles as the next release. `adjust` changes the assignment before it is signed. Also
    /// returns the bundles of the last release whose manifest and labels this one lacks.
    pub fn push_release(
        &self,
        bundles: &[BundleToPush],
        options: &PushOptions<'_>,
        adjust: impl FnOnce(&mut Assignment),
    ) -> Result<(Assignment, Vec<AssignedBundle>), DistributionError> {
        self.require_writable()?;
        // Nothing leaves this computer before all bundles are checked.
        let mut opened: Vec<(Bundle, AssignedBundle)> = Vec::new();
        for bundle in bundles {
            let (file, new) = open(bundle)?;
            if opened
                .iter()
                .any(|(_, it)| it.owner == new.owner && it.is_within(&new) && new.is_within(it))
            {
                return Err(DistributionError::Usage {
                    message: format!("two bundles of `{}` are for the same nodes: {}", new.owner, new.nodes()),
                    hint: "name the label of each, as in `web=web.wasm.tar`, or compile each with `--target`".to_owned(),
                });
            }
            opened.push((file, new));
        }
        if self.tag().rsplit_once('-').is_some_and(|(_, end)| end.parse::<u64>().is_ok()) {
            let message = format!("a tag such as `{}` keeps an earlier release", self.tag());
            return Err(DistributionError::Usage {
                message,
                hint: "choose a tag that does not end in a number".to_owned(),
            });
        }
        let last = match self.last_release(options) {
            Err(DistributionError::Refused { .. }) if options.number.is_some() => None,
            Err(error @ DistributionError::Refused { .. }) => {
                let hint = error.hint().map(|it| format!("{it}; or, ")).unwrap_or_default();
                return Err(error
                    .with_hint(format!("{hint}to replace it, pass a `--number` above your last")));
            }
            last => last?,
        };
        let number = self.next_number(last.as_ref(), options)?;
        let store = |(bundle, assigned): (Bundle, AssignedBundle)| {
            self.put_bundle(&bundle).map(|(pack, blobs)| AssignedBundle { pack, blobs, ..assigned })
        };
        let mut assignment = Assignment {
            assignment_version: ASSIGNMENT_VERSION,
            channel: self.channel(options),
            number,
            pushed_as: number,
            // The clock of the last push may have been ahead.
            pushed_at: jiff::Timestamp::now()
                .as_millisecond()
                .max(last.as_ref().map_or(0, |it| it.pushed_at.saturating_add(1))),
            expires: expiry(options),
            signer: options.key.public_key(),
            allow_older: false,
            allow_removals: false,
            bundles: opened.into_iter().map(store).collect::<Result<_, _>>()?,
            rollout: options.has_rollout.then(|| OpenRollout {
                earlier: last
                    .clone()
                    .and_then(|it| it.rollout.clone().map_or(Some(Box::new(it)), |it| it.earlier)),
            }),
        };
        adjust(&mut assignment);
        let mut dropped = last.map(|it| it.bundles).unwrap_or_default();
        dropped.retain(|old| {
            !assignment.bundles.iter().any(|new| new.owner == old.owner && new.labels == old.labels)
        });
        Ok((self.publish(assignment, options.key)?, dropped))
    }

    /// Signs the newest release again, with the next number and a new expiry.
    pub fn renew_release(
        &self,
        options: &PushOptions<'_>,
    ) -> Result<Assignment, DistributionError> {
        self.require_writable()?;
        let last = self.last_release(options)?.ok_or_else(|| self.no_release())?;
        let (number, signer) = (self.next_number(Some(&last), options)?, options.key.public_key());
        self.publish(Assignment { number, expires: expiry(options), signer, ..last }, options.key)
    }

    /// Returns the newest assignment, if it still has this release.
    pub fn require_release(
        &self,
        release: ReleaseId,
        options: &PushOptions<'_>,
    ) -> Result<Assignment, DistributionError> {
        let last = self.last_release(options)?.ok_or_else(|| self.no_release())?;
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
        let last = self.require_release(release, options)?;
        let (number, signer) = (self.next_number(Some(&last), options)?, options.key.public_key());
        self.publish(
            Assignment { number, expires: expiry(options), signer, rollout: None, ..last },
            options.key,
        )
    }

    fn no_release(&self) -> DistributionError {
        DistributionError::carrier(format!("`{}` has no release", self.address))
    }

    /// Returns the release that the next one follows. A carrier must not choose its number or its bundles.
    fn last_release(
        &self,
        options: &PushOptions<'_>,
    ) -> Result<Option<Assignment>, DistributionError> {
        let Some(manifest) = self.manifest(self.tag())? else { return Ok(None) };
        let last = self.read_assignment(&manifest)?;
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
        Ok(Some(last))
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
            (None, last) => last.map_or(1, |it| it.number.saturating_add(1)),
        };
        // Somebody may have moved the tag back, or deleted it.
        if matches!(self.address, Address::Registry(_))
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
        assignment: Assignment,
        key: &SecretKey,
    ) -> Result<Assignment, DistributionError> {
        let signed = assignment.sign(key);
        if signed.len() as u64 > MAX_ASSIGNMENT_BYTES {
            let error = DistributionError::refused(format!(
                "the assignment exceeds the limit of {MAX_ASSIGNMENT_BYTES} bytes"
            ));
            return Err(error.with_hint(
                "push fewer bundles, or let the nodes evaluate facts: compile without `--target`",
            ));
        }
        let config =
            self.put_blob(|file| file.write_all(signed.as_bytes()))?.with_type(ASSIGNMENT_TYPE);
        let digest = config.blob.digest;
        // A registry keeps and copies only the blobs that a manifest names.
        let earlier =
            assignment.rollout.iter().flat_map(|it| &it.earlier).flat_map(|it| &it.bundles);
        let bundles = assignment.bundles.iter().chain(earlier);
        let packs = bundles.clone().map(|it| it.pack.with_type(PACK_TYPE));
        let parts = bundles.flat_map(|it| &it.blobs).map(|it| it.with_type(PART_TYPE));
        let layers = Vec::from_iter(BTreeSet::from_iter(packs.chain(parts)));
        let manifest = OciManifest { config, layers }.to_bytes(Some(RELEASE_TYPE));
        self.put_manifest(self.tag(), &manifest)?;
        if matches!(self.address, Address::Registry(_)) {
            self.put_manifest(&self.numbered_tag(assignment.number), &manifest)?;
        }
        // No carrier can compare and swap. Of two pushes at the same time, the one that was replaced fails.
        std::thread::sleep(READ_BACK_DELAY);
        if self.manifest(self.tag())?.is_none_or(|it| it.config.blob.digest != digest) {
            let message = format!("another push has replaced {}", assignment.title());
            return Err(DistributionError::refused(message)
                .with_hint("push again, if yours is the newer one"));
        }
        Ok(assignment)
    }
}

fn expiry(options: &PushOptions<'_>) -> i64 {
    unix_time().saturating_add_unsigned(options.validity.as_secs())
}

/// Opens a bundle that may be published. Its blobs are not known yet.
fn open(
    BundleToPush { labels, path }: &BundleToPush,
) -> Result<(Bundle, AssignedBundle), DistributionError> {
    let invalid = |source| DistributionError::Bundle { path: path.clone(), source };
    let bundle = Bundle::open(path).map_err(invalid)?;
    let catalog = bundle.catalog().map_err(invalid)?;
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
            .with_hint("apply it with `--on`, or move the block to the file of hosts"));
    }
    let assigned = AssignedBundle {
        owner: catalog.owner,
        digest: bundle.digest(),
        // A bundle for one host may serve as that of its group.
        labels: if labels.is_empty() {
            catalog.host.into_iter().collect()
        } else {
            labels.iter().filter(|it| *it != "all").cloned().collect()
        },
        audience: catalog.audience.into_iter().collect(),
        facts: catalog.target_facts,
        pack: Blob { digest: PartDigest::of(b""), size: 0 },
        blobs: Vec::new(),
    };
    Ok((bundle, assigned))
}
