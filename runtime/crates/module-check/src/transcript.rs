//! Digests of all results of a component, by function and declaration. Two transcripts of one
//! component must be equal, in any process. They contain no values.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::{
    DefinitionError, GuestCallError, Module, Parameters, Peer, Peers, TypeSession, canonical_json,
};
use runtime_model::digest::ComponentDigest;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use sha2::{Digest as _, Sha256};

use super::parameters::SampleParameters;
use super::sample::Sample;
use super::subject::asset_for;
use super::to_json::{ToJson, result_to_json};

/// Another process that makes the same calls to the same component.
pub trait OtherProcess {
    /// Returns the result of [`transcribe`](super::transcribe) in that process.
    fn transcript(&self) -> Result<Transcript, String>;
}

/// Instances that the functions are called on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InstanceReuse {
    /// A new instance for each call.
    Fresh,
    /// One instance for all calls.
    One,
}

/// Digests of results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transcript {
    pub component: ComponentDigest,
    /// Digests by function, then by declaration. The key is empty for `describe`.
    pub answers: BTreeMap<String, BTreeMap<String, String>>,
    /// Functions with a failed call. They are not called again, because each call can take until
    /// the deadline.
    pub failed: BTreeSet<String>,
}

impl Transcript {
    /// Creates an empty transcript.
    pub(super) fn empty(component: ComponentDigest) -> Self {
        Self { component, answers: BTreeMap::new(), failed: BTreeSet::new() }
    }

    /// Adds the digest of a result.
    pub(super) fn add(&mut self, function: &str, key: &str, result: &Json) {
        let digest = hex::encode(Sha256::digest(result.to_string()));
        self.answers.entry(function.to_owned()).or_default().insert(key.to_owned(), digest);
    }

    /// Calls all functions, in the order of `samples`, which must be canonical.
    pub(super) fn of(module: &Module, samples: &[Sample], instances: InstanceReuse) -> Self {
        let transcript = Self::empty(module.digest());
        let mut recorder = TranscriptRecorder { module, instances, session: None, transcript };
        recorder.record_call("describe", "", |session| Ok(session.describe()?));
        samples.iter().for_each(|sample| recorder.record_sample(sample));
        recorder.transcript
    }

    /// Returns the function and declaration of each difference. A result that only one transcript
    /// has is a difference, unless calls failed.
    pub(super) fn differences(&self, other: &Self) -> Vec<(String, String)> {
        let failed = !self.failed.is_empty() || !other.failed.is_empty();
        let differs = |function: &String, key: &String| {
            let one = self.answer(function, key);
            let other = other.answer(function, key);
            one != other && !(failed && (one.is_none() || other.is_none()))
        };
        let keys = |transcript: &Self| -> BTreeSet<(String, String)> {
            let of = |(function, answers): (&String, &BTreeMap<String, String>)| {
                answers.keys().map(|key| (function.clone(), key.clone())).collect::<Vec<_>>()
            };
            transcript.answers.iter().flat_map(of).collect()
        };
        keys(self)
            .union(&keys(other))
            .filter(|(function, key)| differs(function, key))
            .cloned()
            .collect()
    }

    fn answer(&self, function: &str, key: &str) -> Option<&String> {
        self.answers.get(function)?.get(key)
    }
}

struct TranscriptRecorder<'a> {
    module: &'a Module,
    instances: InstanceReuse,
    session: Option<TypeSession>,
    transcript: Transcript,
}

impl TranscriptRecorder<'_> {
    fn record_sample(&mut self, sample: &Sample) {
        let module = self.module;
        let description = module.description();
        let id = sample.id(description);
        let parameters = || SampleParameters::new(sample, description, &[]).0 as Rc<dyn Parameters>;
        self.record_call("identity", &sample.name, |session| session.footprint(&id, parameters()));
        for attribute in description.attributes.iter().filter(|attribute| attribute.exported) {
            let key = format!("{} {}", sample.name, attribute.name);
            self.record_call("resolve-export", &key, |session| {
                session.resolve_export(&id, &attribute.name, parameters())
            });
        }
        let Some(compiled) =
            self.record_call("compile", &sample.name, |session| session.compile(&id, parameters()))
        else {
            return;
        };
        let mut desired = compiled.desired;
        for request in &compiled.assets {
            let key = format!("{} {}", sample.name, host_access::text::escape(&request.slot));
            let assigned = self.record_call("assign-asset", &key, |session| {
                session.assign_asset(&desired, &request.slot, &asset_for(&request.slot))
            });
            let Some(assigned) = assigned else { return };
            desired = assigned;
        }
        self.record_state(sample, &desired);
    }

    fn record_state(&mut self, sample: &Sample, desired: &Json) {
        let id = sample.id(self.module.description());
        self.record_call("test-view", &sample.name, |session| session.test_view(desired));
        let Some(validated) =
            self.record_call("validate", &sample.name, |session| session.validate(desired))
        else {
            return;
        };
        let peer = Peer {
            id: id.clone(),
            desired: canonical_json(desired).ok(),
            claims: validated.footprint.claims,
            effects: validated.footprint.effects,
            affected_paths: validated.footprint.affected_paths,
        };
        let peers = Arc::new(Peers::new(vec![peer]));
        self.record_call("relationships", &sample.name, |session| {
            session.relationships(&id, Some(desired), peers)
        });
    }

    /// Calls one function and stores the digest of its result. Returns `None` if there is no
    /// result.
    fn record_call<T: ToJson>(
        &mut self,
        function: &'static str,
        key: &str,
        call: impl FnOnce(&mut TypeSession) -> Result<T, DefinitionError>,
    ) -> Option<T> {
        if self.transcript.failed.contains(function) {
            return None;
        }
        let answer = match self.take_session(function) {
            Ok(mut session) => {
                let answer = call(&mut session);
                let is_usable = !matches!(answer, Err(DefinitionError::Call(_)));
                self.session = if is_usable && self.instances == InstanceReuse::One {
                    Some(session)
                } else {
                    None
                };
                answer
            }
            Err(error) => Err(error.into()),
        };
        if matches!(answer, Err(DefinitionError::Call(_))) {
            // The kind of failure can depend on the speed of the machine. Other checks report that
            // the call fails.
            self.transcript.failed.insert(function.to_owned());
            return None;
        }
        self.transcript.add(function, key, &result_to_json(&answer));
        answer.ok()
    }

    fn take_session(&mut self, function: &'static str) -> Result<TypeSession, GuestCallError> {
        self.session.take().map_or_else(|| self.module.session(function), Ok)
    }
}
