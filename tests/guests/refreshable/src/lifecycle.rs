//! The half that accesses the node.

use std::cell::RefCell;

use runtime_sdk::bindings::exports::runtime::module;
use runtime_sdk::bindings::exports::runtime::module::definition as pure;
use runtime_sdk::bindings::exports::runtime::module::lifecycle::{
    CheckResult, Guest, GuestWork, Needed, Reading, Verification, Work,
};
use runtime_sdk::bindings::exports::runtime::module::safety::{Conflict, Declared};
use runtime_sdk::files::{Attributes, Content, Detail, Object};
use runtime_sdk::node::{not_supported, unchanged};
use runtime_sdk::{
    Action, Adapter, AssetRef, Change, Claim, Context, DefinitionResult, Diagnostic, Edge,
    Footprint, HostCall, InterruptedOperation, NodeResult, Outcome, Prior, Progress, RecordedState,
    ResourceId, Safety, Semantics, TestedState, json,
};

use crate::{Desired, RELOAD, Refreshable};

/// The adapter implements the pure half.
type DefinitionAdapter = Adapter<Refreshable>;

fn parse(text: &str) -> NodeResult<Desired> {
    Ok(json::parse_canonical(text)?)
}

fn open(path: &str) -> NodeResult<Object> {
    Object::open(path.as_bytes()).before_change("look at the path")
}

fn is_there(path: &str) -> NodeResult<bool> {
    Ok(open(path)?.observe(Detail::empty()).before_change("look at the path")?.is_some())
}

/// Returns the text of a file, or `None` if the file does not exist.
fn read(path: &str) -> NodeResult<Option<String>> {
    let handle = open(path)?;
    if handle.observe(Detail::empty()).before_change("look at the path")?.is_none() {
        return Ok(None);
    }
    let bytes = handle.read(0, 65_536).before_change("read the file")?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Returns the outputs: the number of refreshes.
fn outputs(desired: &Desired) -> NodeResult<Option<String>> {
    let refreshes = read(&desired.beside("refreshes"))?.map_or(0, |text| text.lines().count());
    Ok(Some(format!("{{\"refreshes\":{refreshes}}}")))
}

fn put(path: &str, text: String, progress: &mut Progress) -> NodeResult<()> {
    let handle = open(path)?;
    progress.harmless("look at the path", handle.observe(Detail::empty()))?;
    let attributes = Attributes { owner: None, group: None, mode: Some(0o644) };
    let staged = progress.harmless(
        "stage the file",
        handle.stage(&Content::Inline(text.into_bytes()), attributes),
    )?;
    progress.whole("put the file in place", staged.commit())
}

fn changes(desired: &Desired) -> NodeResult<(Vec<Change>, Option<String>)> {
    let found = read(&desired.path)?;
    if found.as_deref() == Some(desired.text().as_str()) {
        return Ok((Vec::new(), found));
    }
    let before = found.clone().map(Into::into);
    Ok((vec![Change::new("note", before, Some(desired.text().into()), "the file differs")?], found))
}

/// Returns true if the change activates the resource, which counts as a refresh.
fn activates(desired: &Desired, found: Option<&str>) -> bool {
    desired.active && !found.is_some_and(|text| text.starts_with("active\n"))
}

/// The desired state that `check` got.
pub struct HeldWork(RefCell<Desired>);

impl Guest for Refreshable {
    type Work = HeldWork;

    fn check(desired: String, _context: Context) -> NodeResult<CheckResult> {
        let desired = parse(&desired)?;
        let (changes, found) = changes(&desired)?;
        let prerequisite = is_there(&desired.beside("reload"))?.then(|| RELOAD.to_owned());
        if changes.is_empty() && prerequisite.is_none() {
            return Ok(CheckResult::InSync(Reading {
                validation: None,
                observed: None,
                outputs: outputs(&desired)?,
                refreshable: desired.active,
            }));
        }
        Ok(CheckResult::NeedsApply(Needed {
            observed: None,
            requests: Vec::new(),
            irreversible: None,
            needs_reboot: false,
            more: Vec::new(),
            action: if found.is_some() { Action::Update } else { Action::Create },
            changes,
            handles_refresh: activates(&desired, found.as_deref()),
            planned: Vec::new(),
            validation: None,
            stable_id: None,
            work: Work::new(HeldWork(RefCell::new(desired))),
            incomplete_preview: None,
            prerequisite,
        }))
    }
}

impl GuestWork for HeldWork {
    fn apply(&self, _context: Context) -> NodeResult<Outcome> {
        let desired = self.0.borrow();
        let found = read(&desired.path)?;
        put(&desired.path, desired.text(), &mut Progress::new())?;
        let handled_refresh = activates(&desired, found.as_deref());
        Ok(Outcome {
            outputs: outputs(&desired)?,
            executed: false,
            handled_refresh,
            unchanged: false,
            output: None,
            more: Vec::new(),
        })
    }

    fn verify(&self, _context: Context) -> NodeResult<Verification> {
        let (changes, _) = changes(&self.0.borrow())?;
        Ok(if changes.is_empty() {
            Verification::Converged(None)
        } else {
            Verification::NotConverged(changes)
        })
    }
}

impl pure::Guest for Refreshable {
    fn describe() -> pure::Description {
        DefinitionAdapter::describe()
    }

    fn identity(id: ResourceId) -> DefinitionResult<Footprint> {
        DefinitionAdapter::identity(id)
    }

    fn compile(id: ResourceId) -> DefinitionResult<pure::Compiled> {
        <DefinitionAdapter as pure::Guest>::compile(id)
    }

    fn validate(desired: String) -> DefinitionResult<Semantics> {
        <DefinitionAdapter as pure::Guest>::validate(desired)
    }
}

impl module::safety::Guest for Refreshable {
    fn capabilities() -> Vec<String> {
        Vec::new()
    }

    fn inspect_safety(desired: String, _context: Context) -> NodeResult<Safety> {
        let desired = parse(&desired)?;
        let also = || Claim {
            domain: "path".into(),
            key: desired.beside("also").into_bytes(),
            part: None,
        };
        let claims = if is_there(&desired.beside("moved"))? { vec![also()] } else { Vec::new() };
        Ok(Safety { claims, affected_paths: Vec::new() })
    }

    fn composition_conflicts(
        _group: Vec<Declared>,
        _context: Context,
    ) -> NodeResult<Vec<Conflict>> {
        Err(not_supported("only claims conflict".into()))
    }
}

impl module::actions::Guest for Refreshable {
    fn perform(action: String, _desired: String, _context: Context) -> NodeResult<Outcome> {
        if action != RELOAD {
            return Err(not_supported(format!("the type has no shared action `{action}`")));
        }
        Ok(Outcome {
            outputs: None,
            executed: true,
            handled_refresh: false,
            unchanged: false,
            output: Some("reloaded".into()),
            more: Vec::new(),
        })
    }
}

impl module::refresh::Guest for Refreshable {
    fn refresh(desired: String, _context: Context) -> NodeResult<Outcome> {
        let desired = parse(&desired)?;
        if is_there(&desired.beside("fail"))? {
            return Err(unchanged(Diagnostic::new("the refresh fails")));
        }
        let mut progress = Progress::new();
        let refreshes = read(&desired.beside("refreshes"))?.unwrap_or_default();
        put(&desired.beside("refreshes"), format!("{refreshes}refresh\n"), &mut progress)?;
        if is_there(&desired.beside("drift"))? {
            put(&desired.path, "drifted\n".into(), &mut progress)?;
        }
        Ok(Outcome {
            outputs: None,
            executed: true,
            handled_refresh: false,
            unchanged: false,
            output: None,
            more: Vec::new(),
        })
    }
}

impl module::recovery::Guest for Refreshable {
    fn recover_interrupted(
        _desired: String,
        _operation: InterruptedOperation,
        _context: Context,
    ) -> NodeResult<()> {
        Ok(())
    }
}

impl module::removal::Guest for Refreshable {
    fn absent_state(_: String, _: Vec<String>) -> DefinitionResult<String> {
        Err(runtime_sdk::DefinitionError::Unsupported("the host derives the state".into()))
    }
}

impl module::records::Guest for Refreshable {
    fn read(_prior: Prior, _context: Context) -> NodeResult<Option<String>> {
        Err(not_supported("the type has no recorded outputs".into()))
    }

    fn migrate(_: u32, _: RecordedState) -> DefinitionResult<RecordedState> {
        no_rules()
    }

    fn equal(_: String, _: String, _: String) -> DefinitionResult<bool> {
        no_rules()
    }

    fn must_replace(_: String, _: String, _: String) -> DefinitionResult<bool> {
        no_rules()
    }

    fn must_replace_on_drift(_: String, _: String, _: String) -> DefinitionResult<bool> {
        no_rules()
    }
}

fn no_rules<T>() -> DefinitionResult<T> {
    Err(runtime_sdk::DefinitionError::Unsupported("the type has no rules for records".into()))
}

impl module::content::Guest for Refreshable {
    fn assign_asset(desired: String, slot: String, asset: AssetRef) -> DefinitionResult<String> {
        <DefinitionAdapter as module::content::Guest>::assign_asset(desired, slot, asset)
    }
}

impl module::orders::Guest for Refreshable {
    fn relationships(id: ResourceId, desired: Option<String>) -> DefinitionResult<Vec<Edge>> {
        <DefinitionAdapter as module::orders::Guest>::relationships(id, desired)
    }
}

impl module::exports::Guest for Refreshable {
    fn resolve_export(id: ResourceId, attribute: String) -> DefinitionResult<String> {
        <DefinitionAdapter as module::exports::Guest>::resolve_export(id, attribute)
    }
}

impl module::test_view::Guest for Refreshable {
    fn test_view(desired: String) -> DefinitionResult<TestedState> {
        <DefinitionAdapter as module::test_view::Guest>::test_view(desired)
    }
}
