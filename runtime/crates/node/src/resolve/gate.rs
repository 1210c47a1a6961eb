//! Evaluates `control { if, unless }`, which decides if a resource is managed on this node.

use std::rc::Rc;

use runtime_language::{NodeValue, evaluate_on_node};
use runtime_model::catalog::Resource;
use runtime_model::expression::Expression;
use runtime_model::report::ResourceReport;
use serde_json::Value as Json;

use super::attributes::{AttributeScope, NodeValues};
use crate::ending::Ending;

/// Returns the reason why the gate of `resource` is closed, or `None` if it is open.
///
/// # Errors
/// Returns a message if a condition cannot be evaluated, is sensitive, or is not a boolean.
pub(super) fn closed_reason(
    resource: &Resource,
    node: &Rc<NodeValues>,
) -> Result<Option<String>, String> {
    let Some(control) = &resource.control else { return Ok(None) };
    if let Some(condition) = &control.if_
        && !evaluate_condition("if", condition, node)?
    {
        return Ok(Some("`control { if }` is false on this node".into()));
    }
    if let Some(condition) = &control.unless
        && evaluate_condition("unless", condition, node)?
    {
        return Ok(Some("`control { unless }` is true on this node".into()));
    }
    Ok(None)
}

/// Returns the report of a resource whose gate is closed.
pub(super) fn skipped_report(resource: &Resource, reason: String) -> Box<ResourceReport> {
    Box::new(Ending::Unselected(reason).into_report(resource.id.clone()))
}

fn evaluate_condition(
    word: &str,
    condition: &Expression,
    node: &Rc<NodeValues>,
) -> Result<bool, String> {
    match evaluate_on_node(condition, &AttributeScope(Rc::clone(node))) {
        Ok(evaluated) if evaluated.sensitive => Err(format!(
            "`control {{ {word} }}` cannot depend on a sensitive value ({})",
            condition.span
        )),
        Ok(NodeValue { json: Json::Bool(holds), .. }) => Ok(holds),
        Ok(_) => Err(format!("`control {{ {word} }}` must be true or false ({})", condition.span)),
        Err(error) => Err(format!("cannot evaluate `control {{ {word} }}`: {error}")),
    }
}
