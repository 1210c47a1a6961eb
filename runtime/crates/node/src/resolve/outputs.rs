//! Outputs of ended resources, for the resources that wait for them.
//!
//! Values may be sensitive. They stay in memory until the run ends, and the types that hold them
//! have no `Debug`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock};

use runtime_language::value::{Marks, Value};
use runtime_model::catalog::Resource;
use runtime_model::description::{Output, Selectors};
use runtime_model::expression::{Expression, ExpressionKind};
use runtime_model::ids::ResourceId;
use runtime_model::report::ResourceReport;
use serde_json::{Value as Json, json};

use super::error::ResolveError;
use crate::ending::Ending;

/// Outputs of a resource that has ended successfully.
pub enum AvailableOutputs {
    /// Outputs as a JSON object.
    Known(Json),
    /// A dry run (noop) would change the resource. Only the `lasting` outputs stay the same.
    WouldChange { lasting: Option<Json>, recorded: Option<Json> },
    /// The resource was skipped, and no earlier run recorded its outputs.
    Skipped,
    /// The module returned no outputs, and no earlier run recorded any.
    NoneReturned,
}

/// Outputs of one run, as they become known. Clones share the same data.
#[derive(Clone, Default)]
pub struct RunOutputs(Arc<RwLock<BTreeMap<ResourceId, Arc<AvailableOutputs>>>>);

impl RunOutputs {
    /// Publishes the outputs of a resource.
    pub fn note(&self, id: ResourceId, available: AvailableOutputs) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(id, Arc::new(available));
    }

    /// Returns a value for an output that may change: the recorded one, or else any of its type.
    /// With it, a plan can compare the other attributes of a resource that reads the output.
    pub(super) fn assume(&self, id: &ResourceId, output: &Output) -> Option<Value> {
        let available = self.0.read().unwrap_or_else(PoisonError::into_inner).get(id).cloned()?;
        let AvailableOutputs::WouldChange { recorded, .. } = &*available else { return None };
        let any = [json!("not-known-yet"), json!(0), json!(false), json!([]), json!({})];
        let mut values =
            recorded.iter().filter_map(|recorded| recorded.get(&output.name)).chain(&any);
        let value =
            Value::from_json(values.find(|value| output.output_type.accepts(value))?).ok()?;
        Some(if output.sensitive { value.marked(&Marks::sensitive()) } else { value })
    }

    /// Returns the value of an output.
    pub(super) fn read(&self, id: &ResourceId, output: &Output) -> Result<Value, UnknownOutput> {
        let available = self.0.read().unwrap_or_else(PoisonError::into_inner).get(id).cloned();
        let unread = |why| UnknownOutput { resource: id.clone(), output: output.name.clone(), why };

        let json = match available.as_deref() {
            None => return Err(unread(UnknownReason::NotFinished)),
            Some(AvailableOutputs::WouldChange { lasting, .. }) => lasting
                .as_ref()
                .and_then(|lasting| lasting.get(&output.name))
                .ok_or_else(|| unread(UnknownReason::WouldChange))?,
            Some(AvailableOutputs::Skipped) => return Err(unread(UnknownReason::Skipped)),
            Some(AvailableOutputs::NoneReturned) => {
                return Err(unread(UnknownReason::NoneReturned));
            }
            Some(AvailableOutputs::Known(outputs)) => {
                outputs.get(&output.name).ok_or_else(|| unread(UnknownReason::NotRecorded))?
            }
        };

        // Outputs of this run have been checked. Recorded ones may come from another version of
        // the module.
        if !output.output_type.accepts(json) {
            return Err(unread(UnknownReason::OtherType));
        }

        let value = Value::from_json(json).map_err(|_| unread(UnknownReason::OtherType))?;
        Ok(if output.sensitive { value.marked(&Marks::sensitive()) } else { value })
    }
}

/// An output that cannot be read, and the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct UnknownOutput {
    resource: ResourceId,
    output: String,
    why: UnknownReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnknownReason {
    NotFinished,
    WouldChange,
    Skipped,
    NoneReturned,
    NotRecorded,
    OtherType,
}

impl UnknownOutput {
    /// Returns the error message for the expression that reads the output.
    pub(super) fn message(&self) -> String {
        format!("`{}.{}` is not known yet", self.resource, self.output)
    }

    /// Returns the report of `resource`, which cannot be resolved without the output. `selectors`
    /// are those of its type.
    pub(super) fn report(&self, resource: &Resource, selectors: &Selectors) -> Box<ResourceReport> {
        let Self { resource: read, output, why } = self;
        let name = format!("`{read}.{output}`");
        let ended = |ending: Ending| Box::new(ending.into_report(resource.id.clone()));
        let failed = |message: String, hint: &str| {
            ResolveError::failed(message).with_hint(hint).report(resource)
        };
        let again = "the outputs are recorded when the module changes the object";

        match why {
            UnknownReason::WouldChange => {
                let may_replace = pending_replacing_attributes(resource, selectors);
                let mut reason =
                    format!("reads {name}, which is known only after the change of `{read}`");
                if !may_replace.is_empty() {
                    let names: Vec<String> =
                        may_replace.iter().map(|name| format!("`{name}`")).collect();
                    reason +=
                        &format!("; another value of {} replaces the object", names.join(" or "));
                }
                let report = ended(Ending::CannotPlan(reason));
                Box::new(ResourceReport { may_replace, ..*report })
            }
            UnknownReason::Skipped => {
                let reason = format!(
                    "reads {name}, but `{read}` is skipped, and no earlier run recorded its outputs"
                );
                ended(Ending::Unmet(reason))
            }
            UnknownReason::NotFinished => {
                let message = format!("reads {name}, but the bundle does not order `{read}` first");
                let error = ResolveError::failed(message).into_refusal();
                error.with_hint("compile the manifest again").report(resource)
            }
            UnknownReason::NoneReturned => failed(
                format!(
                    "reads {name}, but `{read}` returned no outputs, and no earlier run recorded any"
                ),
                again,
            ),
            UnknownReason::NotRecorded => failed(
                format!("reads {name}, which no earlier run recorded"),
                "sensitive outputs, and outputs with the text of a secret, are never recorded; another version of the module may have recorded fewer outputs",
            ),
            UnknownReason::OtherType => failed(
                format!(
                    "reads {name}, but the value that an earlier run recorded has the wrong type"
                ),
                "another version of the module recorded the value",
            ),
        }
    }
}

/// Returns the attributes that wait for another resource, and may then replace the object.
fn pending_replacing_attributes(resource: &Resource, selectors: &Selectors) -> BTreeSet<String> {
    let reads = |value: &Expression| {
        let mut reads = false;
        value.walk(&mut |part| reads |= matches!(part.kind, ExpressionKind::Export { .. }));
        reads
    };
    let mut names = BTreeSet::new();
    for (block, attributes) in resource.state.deferred_parts() {
        let prefix = block.map(|block| format!("{}.", block.name)).unwrap_or_default();
        let waiting = attributes
            .iter()
            .filter(|(_, value)| reads(value))
            .map(|(name, _)| format!("{prefix}{name}"));
        names.extend(waiting.filter(|name| selectors.replaces(name)));
    }
    names
}

#[cfg(test)]
mod tests {
    use runtime_model::description::AttributeType;

    use super::*;

    #[test]
    fn read_requires_known_output_and_type() {
        let output = |name: &str, sensitive| Output {
            name: name.into(),
            output_type: AttributeType::String,
            sensitive,
            doc: String::new(),
        };
        let id = |name: &str| format!("exec.{name}").parse::<ResourceId>().unwrap();
        let outputs = RunOutputs::default();
        outputs.note(id("a"), AvailableOutputs::Known(json!({"id": "x", "token": "t", "size": 1})));
        outputs.note(id("b"), AvailableOutputs::NoneReturned);
        let read = |name: &str, output: &Output| outputs.clone().read(&id(name), output);
        assert_eq!(read("a", &output("id", false)), Ok(Value::text("x").unwrap()));
        assert!(read("a", &output("token", true)).unwrap().marks().is_sensitive());
        assert_eq!(read("a", &output("size", false)).unwrap_err().why, UnknownReason::OtherType);
        assert_eq!(read("a", &output("more", false)).unwrap_err().why, UnknownReason::NotRecorded);
        assert_eq!(read("b", &output("id", false)).unwrap_err().why, UnknownReason::NoneReturned);
        let early = read("c", &output("id", false)).unwrap_err();
        assert!(early.why == UnknownReason::NotFinished && early.message().contains("`exec.c.id`"));
    }
}
