//! Reads the values on the node that differ from a manifest, so that the manifest can take them
//! over.

use runtime_model::ids::ResourceId;
use runtime_model::report::{Action, Change, Outcome, ResourceReport};
use serde_json::{Value as Json, json};

use crate::apply::RunObserver;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::queries::export::ExportError;
use crate::removals::history::own_claim;
use crate::request::NodeRequest;

/// State of an object, compared with its declaration.
#[derive(Debug, Clone, PartialEq)]
pub struct ObservedResource {
    pub outcome: Outcome,
    pub action: Action,
    /// Attributes that differ, with their value on the node. An object has only the members that
    /// differ. Null if it has none, or a sensitive one. Empty if the object would not be updated,
    /// but created or replaced.
    pub values: Vec<(String, Json)>,
}

/// Compares a resource of the bundle with the node. Returns `None` if the bundle does not have it.
pub fn observe(
    request: &NodeRequest,
    id: &ResourceId,
) -> Result<Option<ObservedResource>, NodeError> {
    let report = crate::apply(
        &NodeRequest { mode: runtime_model::report::RunMode::Noop, ..request.clone() },
        &SilentObserver,
        None,
    )?;
    let Some(resource) = report.resources.into_iter().find(|resource| resource.id == *id) else {
        return Ok(None);
    };
    if resource.action != Action::Update {
        return Ok(Some(ObservedResource {
            outcome: resource.outcome,
            action: resource.action,
            values: Vec::new(),
        }));
    }
    let catalog = request.open_bundle()?.catalog()?;
    let declared = catalog.resources.iter().find(|resource| resource.id == *id);
    // A resource that manages a part of a file must not take over the rest.
    let claim = declared
        .and_then(|resource| own_claim(id, &resource.claims))
        .filter(|claim| claim.qualifier.is_empty());
    let is_known = |value: &Json| !is_masked(&value.to_string());
    let mut values = Vec::new();
    for Change { attribute, before, diff, .. } in &resource.changes {
        match (diff, before.clone().filter(is_known)) {
            // The type has read these attributes from its file.
            (Some(diff), Some(Json::Object(attributes))) if !is_masked(diff) => {
                values.extend(attributes)
            }
            (Some(diff), _) => {
                let text = claim
                    .filter(|_| attribute == "content")
                    .map(|claim| content(request, diff, &claim.key.0));
                values.push((attribute.clone(), text.transpose()?.unwrap_or_default()));
            }
            // The time follows from the schedule.
            (None, None) if attribute == "next_run" => {}
            (None, before) => values.push(match (attribute.split_once('.'), before) {
                (Some((name, member)), Some(before)) => {
                    (name.to_owned(), json!({ member: before }))
                }
                (_, before) => (attribute.clone(), before.unwrap_or_default()),
            }),
        }
    }
    Ok(Some(ObservedResource { outcome: resource.outcome, action: resource.action, values }))
}

/// Returns the text of the file at `path`, if its difference can be shown.
fn content(request: &NodeRequest, diff: &str, path: &[u8]) -> Result<Json, NodeError> {
    if !diff.starts_with("@@") || is_masked(diff) {
        return Ok(Json::Null);
    }
    let found = RunContext::open(request)?
        .inspect(request, path)
        .map_err(|error| NodeError::from(ExportError::from(error)))?;
    Ok(found.and_then(|found| String::from_utf8(found.content?).ok()).into())
}

fn is_masked(text: &str) -> bool {
    text.contains("(sensitive)") || text.contains("\"$secret\"")
}

/// Observer that reports nothing.
struct SilentObserver;

impl RunObserver for SilentObserver {
    fn run_started(&self, _: usize) {}

    fn resource_finished(&self, _: &ResourceReport) {}
}
