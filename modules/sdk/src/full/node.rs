//! Failures on the node, and helpers that track how much has changed.
//!
//! Every failure states how much may have changed, because the host uses this to decide if a retry
//! is safe. Use [`HostCall::before_change`] for host calls that only read, and [`Progress`] for
//! host calls that make changes.

use serde::Serialize;
use serde_json::Value;

use crate::files::{Content, Detail, Object, Observation};
use crate::json::{self, JsonError};
use crate::{
    Change, ContentChange, Diagnostic, EffectClass, Failure, HostError, LifecycleError, Outcome,
};

/// Result of a lifecycle function.
pub type NodeResult<T> = Result<T, LifecycleError>;

/// Returns the error for a function that the type does not support on this node.
pub fn not_supported(message: String) -> LifecycleError {
    LifecycleError::Unsupported(Diagnostic::new(message))
}

/// Returns the error for a failure that has changed nothing.
pub fn unchanged(diagnostic: Diagnostic) -> LifecycleError {
    LifecycleError::Failed(Failure { effect_class: EffectClass::BeforeChange, diagnostic })
}

impl From<JsonError> for LifecycleError {
    /// Converts the error for a state that does not have the module's format. Nothing has changed
    /// at that point.
    fn from(error: JsonError) -> Self {
        unchanged(Diagnostic::new(error.to_string()))
    }
}

/// Describes a host error, as the end of a sentence.
pub fn explain(error: &HostError) -> String {
    match error {
        HostError::Denied(rule) => format!("denied: {rule}"),
        HostError::NotFound => "not found".into(),
        HostError::AlreadyExists => "already exists".into(),
        HostError::WrongKind(text) => format!("wrong type of object: {text}"),
        HostError::NotEmpty => "the directory is not empty".into(),
        HostError::UnsafePath(text) => format!("unsafe path: {text}"),
        HostError::Changed(text) => format!("unexpected change: {text}"),
        HostError::Busy(text) => format!("busy: {text}"),
        HostError::PermissionDenied(text) => format!("the operating system refused: {text}"),
        HostError::NoSpace => "the disk or a quota is full".into(),
        HostError::TooLarge(text) => format!("limit exceeded: {text}"),
        HostError::Deadline => "the deadline has passed".into(),
        HostError::Unsupported(text) => format!("not supported on this node: {text}"),
        // These texts are complete. An invalid argument usually comes from the declaration, such as
        // a group that the node does not have.
        HostError::InvalidArgument(text) | HostError::Other(text) => text.clone(),
    }
}

fn lifecycle_error(error: &HostError, doing: &str, effect_class: EffectClass) -> LifecycleError {
    let diagnostic = Diagnostic::new(format!("cannot {doing}: {}", explain(error)));
    let failure = Failure { effect_class, diagnostic };
    match error {
        HostError::Denied(_) => LifecycleError::Denied(failure),
        _ => LifecycleError::Failed(failure),
    }
}

/// Converts the result of a host call to that of a lifecycle function.
pub trait HostCall<T> {
    /// For calls that only read, before anything has changed. `doing` completes the sentence
    /// "cannot …".
    fn before_change(self, doing: &str) -> NodeResult<T>;
}

impl<T> HostCall<T> for Result<T, HostError> {
    fn before_change(self, doing: &str) -> NodeResult<T> {
        self.map_err(|error| lifecycle_error(&error, doing, EffectClass::BeforeChange))
    }
}

/// Tracks the changes of an application, so that each failure states how much has changed. In
/// every method `doing` completes the sentence "cannot …".
#[derive(Debug, Default)]
pub struct Progress {
    changed: bool,
}

impl Progress {
    /// Starts without any change.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a failure of the module itself. Assumes that nothing has changed since the last
    /// successful host call.
    pub fn failed(&self, diagnostic: Diagnostic) -> LifecycleError {
        LifecycleError::Failed(Failure { effect_class: self.class(true), diagnostic })
    }

    /// Records a call that changes nothing, even if it fails: reading, or staging, which the host
    /// reverts by itself.
    pub fn harmless<T>(&self, doing: &str, result: Result<T, HostError>) -> NodeResult<T> {
        result.map_err(|error| lifecycle_error(&error, doing, self.class(true)))
    }

    /// Returns a handle for changing the object at `path`, and that object if it exists.
    pub fn open(&self, path: &str) -> NodeResult<(Object, Option<Observation>)> {
        let object = self.harmless(&format!("open `{path}`"), Object::open(path.as_bytes()))?;
        let found = self.harmless(&format!("look at `{path}`"), object.observe(Detail::empty()))?;
        Ok((object, found))
    }

    /// Records a call that makes its whole change or, if the host refuses it, no change.
    pub fn whole<T>(&mut self, doing: &str, result: Result<T, HostError>) -> NodeResult<T> {
        let is_known =
            |error: &HostError| !matches!(error, HostError::Deadline | HostError::Other(_));
        self.change(doing, result, is_known)
    }

    /// Records a call that has several steps and may fail between them.
    pub fn stepwise<T>(&mut self, doing: &str, result: Result<T, HostError>) -> NodeResult<T> {
        self.change(doing, result, precedes_any_change)
    }

    fn change<T>(
        &mut self,
        doing: &str,
        result: Result<T, HostError>,
        is_known: fn(&HostError) -> bool,
    ) -> NodeResult<T> {
        let result =
            result.map_err(|error| lifecycle_error(&error, doing, self.class(is_known(&error))));
        self.changed |= result.is_ok();
        result
    }

    /// Returns the class of a failure. `is_known` is true if the failed call has certainly changed
    /// nothing.
    fn class(&self, is_known: bool) -> EffectClass {
        match (self.changed, is_known) {
            (false, true) => EffectClass::BeforeChange,
            (true, true) => EffectClass::PartialChange,
            (false, false) => EffectClass::UnknownOutcome,
            (true, false) => EffectClass::PartialChangeUnknown,
        }
    }
}

/// Returns true if a host call with this error has not started its work.
fn precedes_any_change(error: &HostError) -> bool {
    matches!(
        error,
        HostError::Denied(_)
            | HostError::NotFound
            | HostError::AlreadyExists
            | HostError::WrongKind(_)
            | HostError::UnsafePath(_)
            | HostError::Unsupported(_)
            | HostError::InvalidArgument(_)
    )
}

impl Outcome {
    /// Creates the outcome of a change that ran no command and has no outputs.
    pub fn changed() -> Self {
        Self {
            outputs: None,
            executed: false,
            handled_refresh: false,
            unchanged: false,
            output: None,
            more: Vec::new(),
        }
    }

    /// Adds outputs for other resources. `outputs` is a struct or map with the outputs that
    /// [`Definition::outputs`](crate::Definition::outputs) lists.
    pub fn outputs<T: Serialize + ?Sized>(
        mut self,
        outputs: &T,
        progress: &Progress,
    ) -> NodeResult<Self> {
        let text = json::canonical(outputs).map_err(|error| {
            progress.failed(Diagnostic::new(format!("invalid outputs: {error}")))
        })?;
        self.outputs = Some(text);
        Ok(self)
    }
}

impl Change {
    /// Creates the change of one attribute from the observed value, the desired value and an
    /// explanation of the difference.
    pub fn new(
        attribute: &str,
        before: Option<Value>,
        after: Option<Value>,
        reason: impl Into<String>,
    ) -> NodeResult<Self> {
        let text = |value: Option<Value>| value.as_ref().map(json::canonical).transpose();
        let before = text(before)?;
        let after = text(after)?;
        Ok(Self {
            attribute: attribute.into(),
            before,
            after,
            reason: reason.into(),
            content: None,
        })
    }

    /// Adds the new content of the file at `path`, so that the host can show a text diff.
    #[must_use]
    pub fn content(mut self, path: impl Into<Vec<u8>>, content: Content) -> Self {
        self.content = Some(ContentChange { path: path.into(), content });
        self
    }
}

impl crate::Context {
    /// Returns the desired state of the last run. It may name another object.
    pub fn last_desired<D: serde::de::DeserializeOwned>(&self) -> Option<D> {
        json::parse(&self.prior.as_ref()?.inputs).ok()
    }

    /// Returns true if the check only asks whether a person has changed an object that is about to be deleted.
    pub fn precedes_removal(&self) -> bool {
        self.more.iter().any(|(key, _)| key == "precedes-removal")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn class(error: LifecycleError) -> EffectClass {
        match error {
            LifecycleError::Denied(failure) | LifecycleError::Failed(failure) => {
                failure.effect_class
            }
            other => panic!("{other:?}"),
        }
    }

    fn fail(error: HostError) -> Result<(), HostError> {
        Err(error)
    }

    #[test]
    fn invalid_argument_keeps_host_message() {
        let error = lifecycle_error(
            &HostError::InvalidArgument("the group `x` does not exist on this node".into()),
            "create the user",
            EffectClass::BeforeChange,
        );
        let LifecycleError::Failed(failure) = error else { panic!("another error") };
        assert_eq!(
            failure.diagnostic.message,
            "cannot create the user: the group `x` does not exist on this node"
        );
    }

    #[test]
    fn first_failure_may_have_unknown_outcome() {
        let mut progress = Progress::new();
        assert_eq!(
            class(progress.whole("x", fail(HostError::NoSpace)).unwrap_err()),
            EffectClass::BeforeChange
        );
        assert_eq!(
            class(progress.whole("x", fail(HostError::Deadline)).unwrap_err()),
            EffectClass::UnknownOutcome
        );
        assert_eq!(
            class(progress.stepwise("x", fail(HostError::NotFound)).unwrap_err()),
            EffectClass::BeforeChange
        );
        let denied = HostError::PermissionDenied(String::new());
        assert_eq!(
            class(progress.stepwise("x", fail(denied)).unwrap_err()),
            EffectClass::UnknownOutcome
        );
    }

    #[test]
    fn failure_after_change_is_partial() {
        let mut progress = Progress::new();
        progress.whole("x", Ok(())).unwrap();
        assert_eq!(
            class(progress.harmless("x", fail(HostError::NoSpace)).unwrap_err()),
            EffectClass::PartialChange
        );
        assert_eq!(
            class(progress.whole("x", fail(HostError::NotEmpty)).unwrap_err()),
            EffectClass::PartialChange
        );
        let other = HostError::Other(String::new());
        assert_eq!(
            class(progress.whole("x", fail(other)).unwrap_err()),
            EffectClass::PartialChangeUnknown
        );
    }

    #[test]
    fn denial_message_names_operation() {
        let error =
            fail(HostError::Denied("no rule".into())).before_change("read the file").unwrap_err();
        let LifecycleError::Denied(failure) = error else { panic!() };
        assert_eq!(failure.diagnostic.message, "cannot read the file: denied: no rule");
    }

    #[test]
    fn invalid_outputs_are_partial_change() {
        let mut progress = Progress::new();
        progress.whole("x", Ok(())).unwrap();
        let outcome =
            Outcome::changed().outputs(&serde_json::json!({"b": 1, "a": "x"}), &progress).unwrap();
        assert_eq!(outcome.outputs.as_deref(), Some(r#"{"a":"x","b":1}"#));
        let error =
            Outcome::changed().outputs(&serde_json::json!({"a": u64::MAX}), &progress).unwrap_err();
        assert_eq!(class(error), EffectClass::PartialChange);
    }

    #[test]
    fn changes_contain_canonical_json() {
        let change =
            Change::new("mode", None, Some(serde_json::json!({"b": 1.0, "a": "x"})), "it differs")
                .unwrap();
        assert_eq!(change.before, None);
        assert_eq!(change.after.as_deref(), Some(r#"{"a":"x","b":1}"#));
        assert!(Change::new("n", Some(serde_json::json!(u64::MAX)), None, "").is_err());
    }
}
