//! Trace of one resource.

use std::time::Duration;

use host_access::PermittedEffect;
use host_functions::trace::Trace;
use runtime_model::ids::{ProviderName, ResourceId};
use runtime_model::report::{Outcome, ReportedLimits, ResourceReport};
use runtime_state::journal::ResourceRecord;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::resolve::ResolvedResource;

/// A check that found nothing to do.
#[derive(Debug, Serialize, Deserialize)]
pub struct CheckTrace {
    /// Result of [`arguments_digest`].
    pub arguments: [u8; 32],
    pub calls: Trace,
    /// Result of the check, apart from the state on record.
    pub refreshable: bool,
}

/// A check, with the parts of the catalog that are needed to authorise and report it.
#[derive(Debug, Serialize, Deserialize)]
pub struct ResourceTrace {
    pub(super) check: CheckTrace,
    pub(super) effects: Vec<PermittedEffect>,
    /// Selected provider, with its own effects.
    pub(super) provider: Option<(ProviderName, Vec<PermittedEffect>)>,
    pub(super) reads_secret_files: bool,
    source: Option<String>,
    limits: ReportedLimits,
}

impl ResourceTrace {
    pub(super) fn new(resource: &ResolvedResource, check: CheckTrace) -> Self {
        let permissions = resource.permissions();
        Self {
            check,
            effects: permissions.effects,
            reads_secret_files: permissions.reads_secret_files,
            provider: resource
                .provider
                .as_ref()
                .map(|it| (it.name().clone(), it.permissions().effects.clone())),
            source: resource.source(),
            limits: resource.reported_limits(),
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    pub(super) fn encode(&self) -> Box<[u8]> {
        postcard::to_allocvec(self).expect("a trace is plain data").as_slice().into()
    }

    pub(super) fn deadline(&self) -> Duration {
        Duration::from_millis(self.limits.deadline_ms)
    }

    /// Returns the report of the unchanged resource.
    pub(super) fn into_report(self, id: ResourceId, duration: Duration) -> ResourceReport {
        ResourceReport {
            source: self.source,
            provider: self.provider.map(|(name, _)| name),
            outcome: Outcome::Unchanged,
            duration_us: u64::try_from(duration.as_micros()).unwrap_or(u64::MAX),
            limits: Some(self.limits),
            ..ResourceReport::untouched(id)
        }
    }
}

/// Returns a digest of the arguments of a check: the component, the state on record and the
/// remaining time.
pub fn arguments_digest(recorded: &ResourceRecord, remaining_ms: u64) -> [u8; 32] {
    let outputs = recorded.outputs.as_ref().map(ToString::to_string);
    let observed = recorded.observed.as_ref().map(|observed| observed.text());
    let mut digest = Sha256::new();
    digest.update(recorded.component.bytes());
    digest.update(remaining_ms.to_le_bytes());
    for text in
        [Some(recorded.inputs.text()), outputs.as_deref(), observed, recorded.secrets.as_deref()]
    {
        digest.update(text.map_or(u64::MAX, |text| text.len() as u64).to_le_bytes());
        digest.update(text.unwrap_or_default());
    }
    digest.finalize().into()
}
