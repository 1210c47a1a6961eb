//! Converts between the lifecycle types of the contract and ours. Checks texts and lists of guests
//! like [`crate::convert`].

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use host_base::native::{PlannedKind, PlannedObject};
use host_functions::bindings::runtime::host::{files, results};
use host_functions::files::FileContent;
use runtime_model::key::Key;
use runtime_model::report::{Action, EffectClass};

use super::MAX_LIST_ITEMS;
use super::answers::{
    CompositionConflict, ContentChange, GuestChange, LifecycleContext, LifecycleError,
    OperationReason, PriorState, ValidationCommand,
};
use crate::bindings::exports::runtime::module::{lifecycle as wit, safety};
use crate::convert;
use crate::error::ModuleDiagnostic;

pub(super) fn context(
    remaining_ms: u64,
    live: bool,
    reason: &LifecycleContext,
) -> Result<wit::Context, String> {
    Ok(wit::Context {
        remaining_ms,
        reason: operation_reason(reason.reason.unwrap_or(OperationReason::Converge)),
        staging_name: reason.staging_name.clone(),
        prior: reason.prior.as_ref().map(prior).transpose()?,
        changed: reason.changed.iter().map(convert::resource_id).collect(),
        follows_failure: reason.follows_failure,
        is_removal: reason.is_removal,
        performed: reason.performed.clone(),
        live,
        more: reason
            .precedes_removal
            .then(|| ("precedes-removal".to_owned(), "true".to_owned()))
            .into_iter()
            .collect(),
    })
}

pub(super) fn prior(from: &PriorState) -> Result<wit::Prior, String> {
    Ok(wit::Prior {
        inputs: from.inputs.text().to_owned(),
        outputs: from.outputs.as_ref().map(convert::canonical).transpose()?,
        observed: from.observed.as_ref().map(|observed| observed.text().to_owned()),
    })
}

pub(super) fn operation_reason(from: OperationReason) -> wit::OperationReason {
    match from {
        OperationReason::Converge => wit::OperationReason::Converge,
        OperationReason::Refresh => wit::OperationReason::Refresh,
    }
}

pub(super) fn action(from: wit::Action) -> Action {
    match from {
        wit::Action::Create => Action::Create,
        wit::Action::Update => Action::Update,
        wit::Action::Replace => Action::Replace,
        wit::Action::Delete => Action::Delete,
    }
}

pub(super) fn change(from: wit::Change) -> Result<GuestChange, String> {
    let json = |text: Option<String>| text.as_deref().map(convert::parse_json).transpose();
    let content = from.content.map(|change| {
        Ok::<_, String>(ContentChange { path: Key(change.path), content: content(change.content)? })
    });
    Ok(GuestChange {
        attribute: convert::message(&from.attribute),
        before: json(from.before)?,
        after: json(from.after)?,
        reason: convert::message(&from.reason),
        content: content.transpose()?,
    })
}

fn content(from: files::Content) -> Result<FileContent, String> {
    FileContent::try_from(from).map_err(|error| error.to_string())
}

pub(super) fn conflict(from: safety::Conflict) -> Result<CompositionConflict, String> {
    let resources = from.resources.iter().take(MAX_LIST_ITEMS).map(convert::parse_resource_id);
    Ok(CompositionConflict {
        resources: resources.collect::<Result<_, _>>()?,
        message: convert::message(&from.message),
    })
}

pub(super) fn effect_class(from: results::EffectClass) -> EffectClass {
    match from {
        results::EffectClass::BeforeChange => EffectClass::BeforeChange,
        results::EffectClass::PartialChange => EffectClass::PartialChange,
        results::EffectClass::UnknownOutcome => EffectClass::UnknownOutcome,
        results::EffectClass::PartialChangeUnknown => EffectClass::PartialChangeUnknown,
    }
}

/// Keeps line breaks, because the text can be the output of a program.
fn diagnostic(from: results::Diagnostic) -> ModuleDiagnostic {
    let hint = from.hint.as_deref().map(convert::lines);
    ModuleDiagnostic {
        message: convert::lines(&from.message),
        hint,
        attribute: from.attribute.as_deref().map(convert::message),
    }
}

pub(super) fn planned_object(
    from: wit::PlannedObject,
) -> Result<PlannedObject<FileContent>, String> {
    Ok(PlannedObject {
        path: path(from.path),
        kind: match from.kind {
            wit::PlannedKind::Absent => PlannedKind::Absent,
            wit::PlannedKind::Directory => PlannedKind::Directory,
            wit::PlannedKind::Symlink(target) => PlannedKind::Symlink(path(target)),
            wit::PlannedKind::File(new) => PlannedKind::File(new.map(content).transpose()?),
        },
        owner: from.owner,
        group: from.group,
        mode: from.mode,
    })
}

fn path(bytes: Vec<u8>) -> PathBuf {
    PathBuf::from(OsString::from_vec(bytes))
}

pub(super) fn validation(from: wit::Validation) -> ValidationCommand {
    ValidationCommand { attribute: convert::message(&from.attribute), command: from.command }
}

pub(super) fn lifecycle_error(from: wit::LifecycleError) -> LifecycleError {
    let failure = |failure: results::Failure, denied| LifecycleError {
        effect: effect_class(failure.effect_class),
        diagnostic: diagnostic(failure.diagnostic),
        denied,
        unsupported: false,
    };
    match from {
        wit::LifecycleError::Denied(denied) => failure(denied, true),
        wit::LifecycleError::Failed(failed) => failure(failed, false),
        wit::LifecycleError::Unsupported(text) => LifecycleError {
            effect: EffectClass::BeforeChange,
            diagnostic: diagnostic(text),
            denied: false,
            unsupported: true,
        },
        wit::LifecycleError::Other(text) => LifecycleError {
            effect: EffectClass::UnknownOutcome,
            diagnostic: ModuleDiagnostic {
                attribute: None,
                message: convert::message(&text),
                hint: None,
            },
            denied: false,
            unsupported: false,
        },
    }
}
