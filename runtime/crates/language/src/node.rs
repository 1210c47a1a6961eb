//! Evaluates expressions of a catalog on the node.

use std::fmt;

use runtime_model::expression::{Expression, ExpressionKind, ForForm, SourceSpan};
use runtime_model::ids::{ResourceId, SecretName, SecretSlot};
use runtime_model::kind::RedactedJson;
use runtime_model::node_query::NodeQuery;
use runtime_model::secret::is_secret_function;
use serde_json::Value as Json;

use super::evaluate::{
    Budget, EvaluationError, EvaluationResult, EvaluationScope, evaluate, reject_failed_members,
};
use super::functions::{self, FunctionBody};
use super::value::Value;

/// Values that an expression can read on the node.
pub trait NodeScope {
    /// Returns the budget that all expressions of the catalog share.
    fn budget(&self) -> &Budget;

    /// Returns the fact at a path, if it exists.
    fn fact(&self, path: &[String]) -> Option<Json>;

    /// Returns an attribute that a resource exports, or an output of a resource that was already
    /// processed.
    fn export(&self, resource: &ResourceId, name: &str) -> Result<Value, String>;

    /// Returns a value from the bundle's secrets layer.
    fn slot(&self, slot: &SecretSlot) -> Result<Json, String>;

    /// Returns a secret of this node.
    fn secret(&self, name: &SecretName) -> Result<Json, String>;

    /// Returns the answer to a question about this node.
    fn query(&self, query: NodeQuery, subject: &str) -> Result<Json, String>;
}

/// A fully known value. Debug output shows only its type and whether it is sensitive.
#[derive(Clone, PartialEq)]
pub struct NodeValue {
    /// The value with its marks.
    pub value: Value,
    /// The value as JSON.
    pub json: Json,
    /// True if any part of the value is sensitive.
    pub sensitive: bool,
}

impl fmt::Debug for NodeValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeValue")
            .field("json", &RedactedJson(&self.json))
            .field("sensitive", &self.sensitive)
            .finish()
    }
}

/// Reason why an expression has no value on this node. Quotes no value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{summary}")]
pub struct NodeEvaluationError {
    pub summary: String,
    /// Location in the manifest or in a template.
    pub span: SourceSpan,
    /// Advice on how to fix the problem.
    pub hint: Option<String>,
}

/// Evaluates an expression of a catalog.
pub fn evaluate_on_node(
    expression: &Expression,
    scope: &dyn NodeScope,
) -> Result<NodeValue, NodeEvaluationError> {
    let on_node = NodeScopeAdapter(scope);
    let value = evaluate(expression, &on_node, 0)
        .and_then(reject_failed_members)
        .map_err(|failure| to_error(failure, expression))?;
    let sensitive = value.marks().is_sensitive();
    let json = value
        .json()
        .ok_or_else(|| error(&expression.span, "the value is not known on the node"))?;
    Ok(NodeValue { value, json, sensitive })
}

fn error(span: &SourceSpan, summary: &str) -> NodeEvaluationError {
    NodeEvaluationError { summary: summary.to_owned(), span: span.clone(), hint: None }
}

fn to_error(failure: EvaluationError, expression: &Expression) -> NodeEvaluationError {
    match failure {
        EvaluationError::Catchable(message) | EvaluationError::Fatal(message) => {
            NodeEvaluationError {
                summary: message.summary,
                span: message.span.unwrap_or_else(|| expression.span.clone()),
                hint: message.hint,
            }
        }
        EvaluationError::Reported => {
            error(&expression.span, "a value that the expression reads failed")
        }
    }
}

struct NodeScopeAdapter<'n>(&'n dyn NodeScope);

impl EvaluationScope for NodeScopeAdapter<'_> {
    fn budget(&self) -> &Budget {
        self.0.budget()
    }

    fn fact(&self, path: &[String], span: &SourceSpan) -> EvaluationResult {
        let json = self.0.fact(path);
        let json = json.ok_or_else(|| {
            EvaluationError::catchable(span, format!("the node has no fact `{}`", path.join(".")))
        })?;
        Value::from_json(&json).map_err(|error| EvaluationError::catchable(span, error.to_string()))
    }

    fn export(
        &self,
        resource: &ResourceId,
        attribute: &str,
        span: &SourceSpan,
        _depth: u32,
    ) -> EvaluationResult {
        self.0.export(resource, attribute).map_err(|message| EvaluationError::fatal(span, message))
    }

    fn secret(&self, _function: &str, name: &SecretName, span: &SourceSpan) -> EvaluationResult {
        let json = self.0.secret(name).map_err(|message| EvaluationError::fatal(span, message))?;
        Value::from_json(&json).map_err(|error| EvaluationError::catchable(span, error.to_string()))
    }

    fn query(
        &self,
        query: NodeQuery,
        subject: &str,
        span: &SourceSpan,
    ) -> Result<Option<Json>, EvaluationError> {
        self.0
            .query(query, subject)
            .map(Some)
            .map_err(|message| EvaluationError::fatal(span, message))
    }

    fn slot(&self, slot: &SecretSlot, span: &SourceSpan) -> EvaluationResult {
        let json = self.0.slot(slot).map_err(|message| EvaluationError::fatal(span, message))?;
        Value::from_json(&json).map_err(|error| EvaluationError::catchable(span, error.to_string()))
    }
}

/// Reason why an expression of a catalog was not written by this program.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeExpressionError {
    /// The function is unknown, or reads files.
    #[error("the function `{}` is not available on the node", _0.escape_debug())]
    UnavailableFunction(String),
    #[error("a call of `{0}` has the wrong number of arguments")]
    Arguments(&'static str),
    /// The argument of `secret` is not a literal name.
    #[error("the argument of `secret` must be the name of a secret, as a constant")]
    InvalidSecretName,
    /// The argument of a question such as `path_exists` is not literal, or invalid.
    #[error("the argument of `{0}` must be a valid constant")]
    InvalidQueryArgument(&'static str),
    /// A sensitive value in plain text. Catalogs never contain one.
    #[error("the expression contains a sensitive value in plain text")]
    PlainSensitiveValue,
    /// No enclosing expression binds the name.
    #[error("the name `{}` is not defined", _0.escape_debug())]
    Unbound(String),
}

/// Checks that an expression of a catalog uses only names and functions that exist on the node.
pub fn check_node_expression(expression: &Expression) -> Result<(), NodeExpressionError> {
    check(expression, &mut Vec::new())
}

pub(crate) fn check<'e>(
    expression: &'e Expression,
    bound: &mut Vec<&'e str>,
) -> Result<(), NodeExpressionError> {
    match &expression.kind {
        ExpressionKind::Iterator(name) if !bound.contains(&name.as_str()) => {
            return Err(NodeExpressionError::Unbound(name.clone()));
        }
        ExpressionKind::Hidden(_) => return Err(NodeExpressionError::PlainSensitiveValue),
        ExpressionKind::Call { name, arguments, expand } if is_secret_function(name) => {
            return match arguments.as_slice() {
                [Expression { kind: ExpressionKind::Literal(Json::String(name)), .. }]
                    if !expand =>
                {
                    name.parse::<SecretName>()
                        .map(drop)
                        .map_err(|_| NodeExpressionError::InvalidSecretName)
                }
                _ => Err(NodeExpressionError::InvalidSecretName),
            };
        }
        ExpressionKind::Call { name, arguments, expand }
            if let Some((query, subject)) = NodeQuery::of_call(name, arguments) =>
        {
            let subject = if *expand { None } else { subject };
            return subject
                .map(drop)
                .ok_or(NodeExpressionError::InvalidQueryArgument(query.as_str()));
        }
        ExpressionKind::Call { name, arguments, expand } => {
            let function = functions::find(name)
                .ok_or_else(|| NodeExpressionError::UnavailableFunction(name.clone()))?;
            if matches!(function.run, FunctionBody::Special(special) if special.needs_controller())
            {
                return Err(NodeExpressionError::UnavailableFunction(name.clone()));
            }
            function
                .check_count(arguments.len(), *expand)
                .map_err(|_| NodeExpressionError::Arguments(function.name))?;
        }
        ExpressionKind::Splat { of, name, each } => {
            check(of, bound)?;
            bound.push(name);
            check(each, bound)?;
            bound.pop();
            return Ok(());
        }
        ExpressionKind::For(each) => {
            check(&each.of, bound)?;
            let depth = bound.len();
            bound.extend(each.key.as_deref());
            bound.push(&each.value);
            let key = if let ForForm::Object { key, .. } = &each.form { Some(key) } else { None };
            for part in each.condition.iter().chain(key).chain([&each.body]) {
                check(part, bound)?;
            }
            bound.truncate(depth);
            return Ok(());
        }
        _ => {}
    }
    expression.children().into_iter().try_for_each(|child| check(child, bound))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::marks::Marks;

    struct FakeNode(Budget);

    impl NodeScope for FakeNode {
        fn budget(&self) -> &Budget {
            &self.0
        }

        fn fact(&self, path: &[String]) -> Option<Json> {
            (path == ["hostname"]).then(|| json!("web1"))
        }

        fn export(&self, resource: &ResourceId, name: &str) -> Result<Value, String> {
            match name {
                "path" => Ok(Value::text("/x").unwrap()),
                "token" => Ok(Value::text("t").unwrap().marked(&Marks::sensitive())),
                _ => Err(format!("`{resource}` failed")),
            }
        }

        fn slot(&self, slot: &SecretSlot) -> Result<Json, String> {
            if slot.as_str() == "file.a/content#0" {
                Ok(json!("hunter2"))
            } else {
                Err(format!("no `{slot}`"))
            }
        }

        fn secret(&self, name: &SecretName) -> Result<Json, String> {
            if name.as_str() == "db" { Ok(json!("hunter3")) } else { Err(format!("no `{name}`")) }
        }

        fn query(&self, _query: NodeQuery, subject: &str) -> Result<Json, String> {
            Ok(json!(subject == "/etc"))
        }
    }

    fn expression(json: Json) -> Expression {
        serde_json::from_value(json).unwrap()
    }

    fn settle(json: Json) -> Result<NodeValue, NodeEvaluationError> {
        evaluate_on_node(&expression(json), &FakeNode(Budget::new(Budget::NODE)))
    }

    #[test]
    fn facts_and_outputs_are_read() {
        let settled = settle(json!([
            "template",
            "a.hcl:1:1+1",
            ["fact", "1:3+4", "hostname"],
            ["export", "1:9+1", "file.a", "path"]
        ]));
        let settled = settled.unwrap();
        assert_eq!((settled.json, settled.sensitive), (json!("web1/x"), false));
        let settled =
            settle(json!(["call", "a.hcl:1:1+1", "sensitive", ["fact", "1:3+4", "hostname"]]));
        assert!(settled.unwrap().sensitive);
        let failed = settle(json!(["export", "a.hcl:1:9+1", "file.a", "mode"])).unwrap_err();
        assert_eq!((failed.to_string().as_str(), failed.span.column), ("`file.a` failed", 9));
        assert_eq!(
            settle(json!(["fact", "a.hcl:1:9+1", "no", "such"])).unwrap_err().to_string(),
            "the node has no fact `no.such`"
        );
        assert_eq!(
            settle(json!(["fail", "a.hcl:1:9+1", "message"])).unwrap_err().to_string(),
            "message"
        );
        assert!(
            settle(json!(["call", "a.hcl:1:1+1", "file", ["literal", "1:1+1", "/etc/shadow"]]))
                .is_err()
        );
    }

    #[test]
    fn sensitive_output_makes_value_sensitive() {
        let token = json!(["export", "1:9+1", "exec.a", "token"]);
        let rendered =
            settle(json!(["template", "a.hcl:1:1+1", token, ["literal", "1:3+4", "-x"]])).unwrap();
        assert!(rendered.sensitive && rendered.json == json!("t-x"));
        let revealed = settle(json!(["call", "a.hcl:1:1+1", "nonsensitive", token])).unwrap();
        assert!(!revealed.sensitive);
    }

    #[test]
    fn secret_makes_value_sensitive() {
        let slot = json!(["secret", "a.hcl:1:1+1", "file.a/content#0"]);
        let secret = json!(["call", "a.hcl:1:1+1", "secret", ["literal", "1:1+1", "db"]]);
        let within = |node: &Json| {
            let mut node = node.clone();
            node[1] = json!("1:1+1");
            node
        };
        for one in [&slot, &secret] {
            let settled =
                settle(json!(["template", "a.hcl:1:1+1", ["literal", "1:1+1", "x"], within(one)]))
                    .unwrap();
            assert!(settled.sensitive && settled.json.as_str().unwrap().starts_with("xhunter"));
            assert!(!format!("{settled:?}").contains("hunter"));
            let revealed =
                settle(json!(["call", "a.hcl:1:1+1", "nonsensitive", within(one)])).unwrap();
            assert!(!revealed.sensitive);
        }
        let list = settle(json!(["list", "a.hcl:1:1+1", ["literal", "1:1+1", "x"], within(&slot)]))
            .unwrap();
        assert!(list.sensitive && !list.value.own_marks().is_sensitive());
        let missing = json!(["call", "a.hcl:1:1+1", "secret", ["literal", "1:1+1", "no"]]);
        assert_eq!(settle(missing).unwrap_err().to_string(), "no `no`");
    }

    #[test]
    fn secret_name_must_be_literal() {
        let checked = |json| check_node_expression(&expression(json));
        let call = |argument: Json| json!(["call", "a:1:1+1", "secret", argument]);
        assert_eq!(checked(call(json!(["literal", "1:1+1", "db"]))), Ok(()));
        for bad in [
            json!(["literal", "1:1+1", "../db"]),
            json!(["literal", "1:1+1", 1]),
            json!(["fact", "1:1+1", "a"]),
        ] {
            assert_eq!(checked(call(bad)), Err(NodeExpressionError::InvalidSecretName));
        }
    }

    #[test]
    fn node_answers_queries() {
        let call = |argument: Json| json!(["call", "a:1:1+1", "path_exists", argument]);
        assert_eq!(settle(call(json!(["literal", "1:1+1", "/etc"]))).unwrap().json, json!(true));
        for bad in [
            json!(["literal", "1:1+1", "etc"]),
            json!(["literal", "1:1+1", 1]),
            json!(["fact", "1:1+1", "a"]),
        ] {
            assert_eq!(
                check_node_expression(&expression(call(bad))),
                Err(NodeExpressionError::InvalidQueryArgument("path_exists"))
            );
        }
    }

    #[test]
    fn expensive_expression_exceeds_budget() {
        let numbers = json!(["call", "1:1+1", "range", ["literal", "1:1+1", 60_000]]);
        let mut inner = json!(["literal", "1:1+1", 1]);
        for depth in 0..10 {
            inner = json!(["for_list", "1:1+1", null, format!("x{depth}"), numbers, null, inner]);
        }
        inner[1] = json!("a.hcl:1:1+1");
        let result = evaluate_on_node(&expression(inner), &FakeNode(Budget::new(500_000)));
        assert!(result.unwrap_err().to_string().contains("exceeds the limit of 500000 steps"));
    }

    #[test]
    fn unknown_names_are_refused() {
        let checked = |json| check_node_expression(&expression(json));
        let it = json!(["iterator", "1:1+1", "x"]);
        let fact = json!(["fact", "1:1+1", "a"]);
        assert_eq!(checked(json!(["for_list", "a:1:1+1", null, "x", fact, null, it])), Ok(()));
        assert_eq!(
            checked(json!(["for_list", "a:1:1+1", null, "y", fact, null, it])),
            Err(NodeExpressionError::Unbound("x".into()))
        );
        assert_eq!(
            checked(json!(["for_list", "a:1:1+1", null, "x", it, null, fact])),
            Err(NodeExpressionError::Unbound("x".into()))
        );
        assert_eq!(checked(json!(["splat", "a:1:1+1", fact, "x", it])), Ok(()));
        let call = |name| json!(["list", "a:1:1+1", ["call", "1:1+1", name, fact, fact]]);
        assert_eq!(
            checked(call("file")),
            Err(NodeExpressionError::UnavailableFunction("file".into()))
        );
        assert_eq!(checked(call("no")), Err(NodeExpressionError::UnavailableFunction("no".into())));
        assert_eq!(checked(call("upper")), Err(NodeExpressionError::Arguments("upper")));
    }
}
