//! Derives the two halves of a resource type from a [`Simple`] one.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::marker::PhantomData;

use super::order::claim_key;
use super::{Error, Need, Result, Simple, host, require};
use crate::bindings::exports::runtime::module::definition::Description;
use crate::definition::recompile;
use crate::parameters::{Values, with_parameters};
use crate::values::{masked, secret_slot};
use crate::{
    Action, Attribute, Capability, Catalog, Change, CheckResult, Claim, Compiled, Context,
    Definition, DefinitionError, DefinitionResult, Diagnostic, Edge, EffectClass, Ensure as _,
    EnsureVocabulary, Failure, Footprint, InterruptedOperation, LifecycleError, Needed, NodeResult,
    Outcome, Output, Parameters, Presence, Reading, ResourceId, ResourceType, Semantics, Value,
    Verification, json,
};

/// The [`Definition`] and [`ResourceType`] of a [`Simple`] type, for the functions of
/// [`testing`](crate::testing).
pub struct SimpleType<T>(PhantomData<T>);

/// Maximum length of the key of a claim, in bytes.
const MAX_KEY_BYTES: usize = 4096;

impl<T: Simple> Definition for SimpleType<T> {
    const TYPE: &'static str = T::TYPE;
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = T::SUMMARY;
    const HOLDS_DATA: bool = T::HOLDS_DATA;

    type Attributes = T;
    type Desired = Values;

    fn attributes() -> Vec<Attribute> {
        let ensure = Attribute::ensure::<Presence>().exported().doc("Existence of the object.");
        T::attributes().into_iter().chain([ensure]).collect()
    }

    fn outputs() -> Vec<Output> {
        T::describe_outputs()
    }

    fn ensure() -> Option<EnsureVocabulary> {
        Some(Presence::vocabulary())
    }

    fn capabilities() -> Vec<Capability> {
        let mut unique = Vec::new();
        for capability in T::needs().iter().flat_map(Need::capabilities) {
            if !unique.contains(&capability) {
                unique.push(capability);
            }
        }
        unique
    }

    fn amend(description: &mut Description) {
        if !T::RIGHTS.is_empty() {
            description.more.push(("rights".to_owned(), Value::from(T::RIGHTS).to_string()));
        }
        T::amend(description);
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        let read = |attribute: Attribute| {
            Ok((attribute.name().to_owned(), Self::resolve_export(attribute.name(), parameters)?))
        };
        let identity = T::attributes().into_iter().filter(Attribute::is_identity).map(read);
        let identity = identity.collect::<DefinitionResult<Vec<_>>>()?;
        let naming = identity.iter().filter(|(name, _)| !T::UNNAMING.contains(&name.as_str()));
        let key = claim_key(&naming.map(|(_, value)| value.clone()).collect::<Vec<_>>());
        require(
            key.len() <= MAX_KEY_BYTES,
            &identity[0].0,
            "and the rest of the identity are too long",
        )?;
        let mut footprint = Footprint::empty();
        for need in T::needs() {
            need.add_to(&mut footprint, &identity, &key)?;
        }
        footprint.claims.push(Claim::new("name", key));
        Ok(footprint)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Values>> {
        let mut desired = normalized(&T::read(parameters)?)?;
        desired.insert("ensure".to_owned(), Presence::required(parameters)?.as_str().into());
        let declared = with_parameters(&desired, T::read)?;
        declared.check_attributes()?;
        let is_name = |key: &[u8]| {
            key.len() <= MAX_KEY_BYTES
                && key.split(|byte| *byte == b'/').all(|part| part.len() <= 255)
                && !key.iter().any(u8::is_ascii_control)
        };
        if !declared.uses().iter().all(|effect| is_name(&effect.key)) {
            return Err(
                Diagnostic::new("a name or path is too long, or has a control character").into()
            );
        }
        with_parameters(&desired, Self::footprint)?;
        let mut compiled = Compiled::new(desired);
        for (name, source) in take_sources::<T>(&mut compiled.desired) {
            compiled = compiled.source_file(&name, source, None)?;
        }
        Ok(compiled)
    }

    fn assign_asset(
        desired: &mut Values,
        slot: &str,
        asset: crate::AssetRef,
    ) -> DefinitionResult<()> {
        if !T::attributes()
            .iter()
            .any(|attribute| attribute.is_source() && attribute.name() == slot)
        {
            return Err(DefinitionError::Unsupported(format!(
                "`{}` has no slot `{slot}`",
                T::TYPE
            )));
        }
        desired.insert(slot.to_owned(), asset.into());
        Ok(())
    }

    fn validate(desired: &Values) -> DefinitionResult<Semantics> {
        let mut declared = desired.clone();
        let assets = take_sources::<T>(&mut declared);
        let mut semantics = Semantics::new(recompile::<Self>(&declared, &declared)?, T::TIMEOUT);
        for (name, asset) in assets {
            require(crate::values::is_digest(&asset), &name, "has no asset")?;
            semantics.assets.push(asset);
        }
        let flags: BTreeSet<&str> = T::needs().iter().flat_map(Need::flags).copied().collect();
        semantics.accepts_refresh = T::ACCEPTS_REFRESH;
        semantics.may_end_login |= T::MAY_END_LOGIN;
        let declared = with_parameters(desired, T::read)?;
        semantics.needs = declared.facilities();
        semantics.runs = declared.commands();
        let mut uses = declared.uses();
        if !is_absent(desired) {
            uses.extend(
                declared
                    .servers()
                    .iter()
                    .map(|server| crate::Effect::program(server, &["connect"])),
            );
        }
        if !uses.is_empty() {
            let as_json = |effect: &crate::Effect| serde_json::json!({ "domain": effect.domain, "key": String::from_utf8_lossy(&effect.key), "actions": effect.actions });
            semantics
                .more
                .push(("uses".to_owned(), Value::from_iter(uses.iter().map(as_json)).to_string()));
        }
        Ok(flags.into_iter().fold(semantics, Semantics::capability).impacts(declared.impacts()))
    }

    /// Keeps the secrets, since one may be the login to the server. The host would drop an optional one.
    fn absent_state(mut recorded: Values, _: &[String]) -> DefinitionResult<Values> {
        if recorded.values().all(|value| secret_slot(value).is_none()) {
            return Err(DefinitionError::Unsupported("the identity is enough".to_owned()));
        }
        for attribute in T::attributes().iter().filter(|attribute| attribute.is_destructive()) {
            recorded.remove(attribute.name());
        }
        recorded.insert("ensure".to_owned(), Presence::Absent.as_str().into());
        Ok(with_parameters(&recorded, Self::compile)?.desired)
    }

    fn resolve_export(attribute: &str, parameters: &Parameters) -> DefinitionResult<Value> {
        match attribute {
            "ensure" => Presence::export(parameters),
            _ => Ok(T::normalize(attribute, T::export(attribute, parameters)?)),
        }
    }

    fn relationships(
        id: &ResourceId,
        desired: Option<&Values>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let mut edges = catalog.edges_of_directory(id);
        if let Some(desired) = desired {
            let orders = with_parameters(desired, T::read)?.orders();
            edges.extend(
                orders.iter().flat_map(|order| order.edges(id, is_absent(desired), catalog)),
            );
        }
        Ok(edges)
    }
}

/// Removes the optional attributes with the flag `source`. In a desired state, each has the name of its asset.
fn take_sources<T: Simple>(values: &mut Values) -> Vec<(String, String)> {
    let sources = T::attributes().into_iter().filter(Attribute::is_source);
    sources
        .filter_map(|source| values.remove_entry(source.name()))
        .map(|(name, value)| (name, value.as_str().unwrap_or_default().to_owned()))
        .collect()
}

/// Returns the attributes of `resource` that have a value, in their one spelling.
fn normalized<T: Simple>(resource: &T) -> DefinitionResult<Values> {
    let values = resource.values()?.into_iter();
    let values = values.map(|(name, value)| (name.to_owned(), T::normalize(name, value)));
    Ok(values.filter(|(_, value)| !value.is_null()).collect())
}

thread_local! {
    static IS_LIVE: Cell<bool> = const { Cell::new(true) };
    static IS_REMOVAL: Cell<bool> = const { Cell::new(false) };
    static LAST_DECLARED: std::cell::RefCell<Option<Values>> = const { std::cell::RefCell::new(None) };
}

/// Returns false if the run manages another root than `/`, which has no kernel and no servers.
pub fn is_live() -> bool {
    IS_LIVE.get()
}

/// Returns true if the object is deleted because its resource has left the manifest, and not for `ensure = "absent"`.
pub fn is_removal() -> bool {
    IS_REMOVAL.get()
}

/// Returns the value that the last run has declared for an attribute of this object.
/// `None` if that run has omitted the attribute, or has not declared the object.
pub fn last_declared(attribute: &str) -> Option<Value> {
    LAST_DECLARED.with_borrow(|last| last.as_ref()?.get(attribute).cloned())
}

/// Returns the desired state of the last run, if both states want the same object to exist.
fn last_state<T: Simple>(desired: &Values, context: &Context) -> Option<Values> {
    let last = context.last_desired::<Values>()?;
    let is_other = |attribute: &Attribute| {
        attribute.is_identity() && last.get(attribute.name()) != desired.get(attribute.name())
    };
    if is_absent(desired) || is_absent(&last) || T::attributes().iter().any(is_other) {
        return None;
    }
    Some(last)
}

/// Returns `desired`, with an empty value for each of the [`Simple::RIGHTS`] that only the last run has declared.
fn without_dropped_rights<T: Simple>(desired: &Values) -> Values {
    let mut desired = desired.clone();
    for name in T::RIGHTS {
        let nothing = match last_declared(name).filter(|value| !is_empty(value)) {
            Some(Value::Bool(true)) => Value::Bool(false),
            Some(Value::Array(_)) => serde_json::json!([]),
            Some(Value::Object(_)) => serde_json::json!({}),
            _ => continue,
        };
        desired.entry((*name).to_owned()).or_insert(nothing);
        // The account through which the type works cannot lose its rights.
        if !declaration::<T>(&desired).is_ok_and(|declared| declared.check_attributes().is_ok()) {
            desired.remove(*name);
        }
    }
    desired
}

/// The object on the node, compared with its declaration.
struct Comparison<T> {
    found: Option<T>,
    /// Its values, with sensitive ones masked.
    observed: Value,
    changes: Vec<Change>,
}

fn is_absent(desired: &Values) -> bool {
    desired.get("ensure").is_some_and(|ensure| ensure == Presence::Absent.as_str())
}

fn declaration<T: Simple>(desired: &Values) -> Result<T> {
    with_parameters(desired, T::read).map_err(|_| Error::new("the desired state is invalid"))
}

/// With `precedes_removal`, finds only what a person has changed.
fn compare<T: Simple>(desired: &Values, precedes_removal: bool) -> Result<Comparison<T>> {
    let invalid = || Error::new("the object has a value that JSON cannot hold");
    let declared = declaration::<T>(desired)?;
    let found =
        if is_absent(desired) { declared.exists()?.then_some(declared) } else { declared.get()? };
    let values = found.as_ref().map(normalized).transpose().map_err(|_| invalid())?;
    let change = |name: &str, before: Option<&Value>, after: &Value, reason| {
        let before = before.filter(|value| !value.is_null()).cloned().map(masked);
        Change::new(name, before, Some(masked(after.clone())), reason).map_err(|_| invalid())
    };
    // Through the canonical form, so that 1.0 equals 1.
    let differs =
        |left: &Value, right: &Value| json::canonical(left).ok() != json::canonical(right).ok();
    let attributes = T::attributes();
    let declared = attributes
        .iter()
        .filter(|attribute| !attribute.is_identity() || T::UNNAMING.contains(&attribute.name()));
    let declared =
        declared.filter_map(|attribute| Some((attribute.name(), desired.get(attribute.name())?)));
    let present = Presence::Present.as_str().into();
    let absent = Presence::Absent.as_str().into();
    let declared = declared.filter(|(name, _)| !(precedes_removal && T::VOLATILE.contains(name)));
    let mut changes = match (&values, is_absent(desired)) {
        (None, true) => Vec::new(),
        (Some(_), true) => vec![change("ensure", Some(&present), &absent, "the object exists")],
        (None, false) => declared
            .filter(|(_, value)| !is_empty(value))
            .map(|(name, value)| change(name, None, value, "the object is missing"))
            .chain([change("ensure", Some(&absent), &present, "the object is missing")])
            .collect(),
        (Some(values), false) => declared
            .filter(|(name, value)| values.get(*name).is_none_or(|found| differs(found, value)))
            .map(|(name, value)| {
                let replaces = T::REPLACING.contains(&name);
                change(
                    name,
                    values.get(name),
                    value,
                    if replaces { "forces replacement" } else { "the value differs" },
                )
            })
            .collect(),
    };
    if found.is_some() && !is_absent(desired) && !precedes_removal {
        let problems = declaration::<T>(desired)?.problems()?.join(", ");
        if !problems.is_empty() {
            changes.push(change(
                "condition",
                Some(&problems.into()),
                &"as declared".into(),
                "the value differs",
            ));
        }
    }
    let observed = masked(json::value(&values).map_err(|_| invalid())?);
    Ok(Comparison { found, observed, changes: changes.into_iter().collect::<Result<_>>()? })
}

/// Returns true for an empty text, list or map, which the plan of a new object leaves out.
fn is_empty(value: &Value) -> bool {
    value == ""
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(|members| members.is_empty())
}

impl From<Error> for LifecycleError {
    /// Converts an error from before any change.
    fn from(error: Error) -> Self {
        before_change(error)
    }
}

/// Returns the outputs of an object, if the type has any.
fn outputs<T: Simple>(found: Option<&T>) -> Result<Option<Value>> {
    if !T::describe_outputs().is_empty() { found.map(T::outputs).transpose() } else { Ok(None) }
}

fn lifecycle_error(error: Error, effect_class: EffectClass) -> LifecycleError {
    let failure = |diagnostic| Failure { effect_class, diagnostic };
    match error {
        Error::Failed(diagnostic) => LifecycleError::Failed(failure(diagnostic)),
        Error::Denied(diagnostic) => LifecycleError::Denied(failure(diagnostic)),
        Error::NotReady(reason) | Error::Skipped(reason) => {
            LifecycleError::Failed(failure(Diagnostic::new(reason)))
        }
    }
}

fn before_change(error: Error) -> LifecycleError {
    lifecycle_error(error, EffectClass::BeforeChange)
}

impl Error {
    /// Converts the error of a change, of which nobody knows how far it has got.
    pub fn during_change(self) -> LifecycleError {
        lifecycle_error(self, EffectClass::UnknownOutcome)
    }
}

/// What the check of a [`Simple`] type passes to its change.
pub struct SimpleWork<T> {
    /// The desired state, which also ends the dropped rights.
    desired: Values,
    found: Option<T>,
    /// True if the change makes a new object, which needs no refresh.
    is_new: bool,
}

impl<T: Simple> ResourceType for SimpleType<T> {
    type Work = SimpleWork<T>;
    type Applied = ();

    fn check(desired: &Values, context: &Context) -> NodeResult<CheckResult<SimpleWork<T>>> {
        IS_LIVE.set(context.live);
        IS_REMOVAL.set(context.is_removal);
        LAST_DECLARED.set(last_state::<T>(desired, context));
        let desired = &without_dropped_rights::<T>(desired);
        let Comparison { found, observed, changes } =
            match compare::<T>(desired, context.precedes_removal()) {
                Err(Error::NotReady(reason)) => return Ok(CheckResult::CannotPlan(reason)),
                Err(Error::Skipped(reason)) => return Ok(CheckResult::Skipped(reason)),
                compared => compared.map_err(before_change)?,
            };
        if changes.is_empty() {
            return Ok(CheckResult::InSync(Reading {
                observed: Some(observed),
                outputs: outputs(found.as_ref()).map_err(before_change)?,
                refreshable: found.is_some(),
                validation: None,
            }));
        }
        let action = match found {
            None => Action::Create,
            Some(_) if is_absent(desired) => Action::Delete,
            Some(_)
                if changes
                    .iter()
                    .any(|change| T::REPLACING.contains(&change.attribute.as_str())) =>
            {
                Action::Replace
            }
            Some(_) => Action::Update,
        };
        let is_new = T::ACCEPTS_REFRESH && matches!(action, Action::Create | Action::Replace);
        let mut requests: Vec<_> =
            T::needs_of(action).iter().flat_map(Need::capabilities).collect();
        requests.retain(|request| matches!(request.action.as_str(), "run" | "change"));
        // The plan then fails if the policy allows the program only for other users.
        let user = T::attributes()
            .iter()
            .find(|attribute| attribute.names_needed_user())
            .and_then(|attribute| desired.get(attribute.name())?.as_str());
        for program in requests
            .iter_mut()
            .filter_map(|request| request.program.as_mut())
            .filter(|program| program.user.as_deref() == Some("*"))
        {
            program.user = Some(user.unwrap_or("*").to_owned());
        }

        // The host finds no drift in an object that is as the last run has observed it.
        let declared = declaration::<T>(desired)?;
        let is_outdated = match &found {
            Some(found) if action == Action::Update => declared.is_outdated(found)?,
            _ => false,
        };
        let recorded = || json::parse(context.prior.as_ref()?.observed.as_ref()?).ok();

        Ok(CheckResult::NeedsApply(Needed {
            requests,
            handles_refresh: is_new,
            irreversible: declared.why_no_undo(action),
            observed: is_outdated.then(recorded).flatten(),
            ..Needed::new(action, changes, SimpleWork { desired: desired.clone(), found, is_new })
        }))
    }

    fn apply(_: &Values, work: &SimpleWork<T>, _: &Context) -> NodeResult<(Outcome, ())> {
        let desired = &work.desired;
        let declared = declaration::<T>(desired).map_err(before_change)?;
        if is_absent(desired) {
            return declared
                .delete()
                .map(|()| (Outcome::changed(), ()))
                .map_err(Error::during_change);
        }
        let set = || {
            declared.set(work.found.as_ref())?;
            let has_outputs = !T::describe_outputs().is_empty();
            let outputs =
                outputs(has_outputs.then(|| declared.get()).transpose()?.flatten().as_ref())?;
            let outputs = outputs.as_ref().map(Value::to_string);
            Ok(Outcome { outputs, handled_refresh: work.is_new, ..Outcome::changed() })
        };
        Ok((set().map_err(Error::during_change)?, ()))
    }

    fn verify(_: &Values, work: &SimpleWork<T>, (): &(), _: &Context) -> NodeResult<Verification> {
        let Comparison { observed, changes, .. } =
            compare::<T>(&work.desired, false).map_err(Error::during_change)?;
        Ok(if changes.is_empty() {
            Verification::Converged(Some(observed))
        } else {
            Verification::NotConverged(changes)
        })
    }

    fn refresh(desired: &Values, _: &Context) -> NodeResult<Outcome> {
        declaration::<T>(desired)
            .map_err(before_change)?
            .refresh()
            .map_err(Error::during_change)?;
        Ok(Outcome { executed: true, ..Outcome::changed() })
    }

    fn recover(desired: &Values, operation: &InterruptedOperation, _: &Context) -> NodeResult<()> {
        let recover = || {
            let declared = declaration::<T>(desired)?;
            for path in with_parameters(desired, Self::footprint)
                .iter()
                .flat_map(|footprint| &footprint.affected_paths)
            {
                host::files::discard_staged(path, &operation.staging_name)?;
            }
            declared.recover()
        };
        recover().map_err(Error::during_change)
    }
}
