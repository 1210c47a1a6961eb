//! Turns a [`Simple`] type into a table of functions, so that the logic of all such types is compiled
//! only once. The modules `definition`, `lifecycle` and `undo` have that logic.

use std::any::Any;
use std::marker::PhantomData;
use std::time::Duration;

use super::lifecycle::SimpleWork;
use super::{Need, Order, Result, Simple, host};
use crate::attribute::FieldRole;
use crate::bindings::exports::runtime::module::definition::Description;
use crate::parameters::Values;
use crate::processes::Command;
use crate::undo::Step;
use crate::{
    Action, AssetRef, Attribute, Block, Capability, Catalog, CheckResult, Compiled, Context,
    Definition, DefinitionResult, Diagnostic, Edge, Effect, Ensure as _, EnsureVocabulary,
    Facilities, Footprint, Impact, InterruptedOperation, NodeResult, Outcome, Output, Parameters,
    Presence, Prior, RecordedState, ResourceId, ResourceType, Rules, Semantics, Value,
    Verification,
};

/// The [`Definition`] and [`ResourceType`] of a [`Simple`] type, for the functions of
/// [`testing`](crate::testing).
pub struct SimpleType<T>(PhantomData<T>);

type OfferUndo = fn(&[Step]) -> host::HostResult<bool>;

/// The constants and associated functions of a [`Simple`] type.
pub(super) struct TypeTable {
    pub(super) name: &'static str,
    pub(super) timeout: Duration,
    pub(super) accepts_refresh: bool,
    pub(super) may_end_login: bool,
    pub(super) is_declared: bool,
    pub(super) unnaming: &'static [&'static str],
    pub(super) replacing: &'static [&'static str],
    pub(super) volatile: &'static [&'static str],
    pub(super) rights: &'static [&'static str],
    pub(super) fields: fn() -> Vec<Attribute>,
    pub(super) read: fn(&Parameters) -> DefinitionResult<Box<dyn Object>>,
    pub(super) export: fn(&str, &Parameters) -> DefinitionResult<Value>,
    pub(super) normalize: fn(&str, Value) -> Value,
    pub(super) needs: fn() -> &'static [Need],
    pub(super) needs_of: fn(Action) -> Vec<Need>,
    pub(super) holds_data: fn() -> bool,
    pub(super) describe_outputs: fn() -> Vec<Output>,
    pub(super) rules: fn() -> Rules,
    pub(super) migrate: fn(u32, Value) -> Result<Value>,
    /// `None` unless the type derives its undo, so that no other module imports this function.
    pub(super) offer_undo: Option<OfferUndo>,
}

/// The methods of a [`Simple`] type, which describes them.
pub(super) trait Object: Any {
    fn values(&self) -> DefinitionResult<Vec<(&'static str, Value)>>;
    fn facilities(&self) -> Facilities;
    fn servers(&self) -> Vec<String>;
    fn uses(&self) -> Vec<Effect>;
    fn commands(&self) -> Vec<Command>;
    fn impacts(&self) -> Vec<Impact>;
    fn orders(&self) -> Vec<Order>;
    fn check_attributes(&self) -> Result<(), Diagnostic>;
    fn problems(&self) -> Result<Vec<String>>;
    fn why_no_undo(&self, action: Action) -> Option<String>;
    fn is_outdated(&self, found: &dyn Object) -> Result<bool>;
    fn exists(&self) -> Result<bool>;
    fn get(&self) -> Result<Option<Box<dyn Object>>>;
    fn set(&self, found: Option<&dyn Object>) -> Result<()>;
    fn delete(&self) -> Result<()>;
    fn refresh(&self) -> Result<()>;
    fn outputs(&self) -> Result<Value>;
    fn recover(&self) -> Result<()>;
}

struct Typed<T>(T);

impl<T: Simple> Typed<T> {
    fn of(object: &dyn Object) -> &T {
        let object: &dyn Any = object;
        &object.downcast_ref::<Self>().expect("all objects of a table have one type").0
    }
}

macro_rules! forward {
    ($($method:ident -> $result:ty;)*) => {$(
        fn $method(&self) -> $result {
            self.0.$method()
        }
    )*};
}

impl<T: Simple> Object for Typed<T> {
    forward! {
        values -> DefinitionResult<Vec<(&'static str, Value)>>;
        facilities -> Facilities;
        servers -> Vec<String>;
        uses -> Vec<Effect>;
        commands -> Vec<Command>;
        impacts -> Vec<Impact>;
        orders -> Vec<Order>;
        check_attributes -> Result<(), Diagnostic>;
        problems -> Result<Vec<String>>;
        exists -> Result<bool>;
        delete -> Result<()>;
        refresh -> Result<()>;
        outputs -> Result<Value>;
        recover -> Result<()>;
    }

    fn why_no_undo(&self, action: Action) -> Option<String> {
        self.0.why_no_undo(action)
    }

    fn is_outdated(&self, found: &dyn Object) -> Result<bool> {
        self.0.is_outdated(Self::of(found))
    }

    fn get(&self) -> Result<Option<Box<dyn Object>>> {
        Ok(self.0.get()?.map(|found| Box::new(Self(found)) as _))
    }

    fn set(&self, found: Option<&dyn Object>) -> Result<()> {
        self.0.set(found.map(Self::of))
    }
}

/// A simple type, for the time of one call.
pub(super) struct ErasedType {
    pub(super) table: &'static TypeTable,
    pub(super) fields: Vec<Attribute>,
}

impl ErasedType {
    fn new(table: &'static TypeTable) -> Self {
        Self { table, fields: (table.fields)() }
    }

    pub(super) fn fields_in(&self, field_role: FieldRole) -> impl Iterator<Item = &Attribute> {
        self.fields.iter().filter(move |field| field.field_role == field_role)
    }

    pub(super) fn role_of(&self, name: &str) -> FieldRole {
        self.fields
            .iter()
            .find(|field| field.name() == name)
            .map_or(FieldRole::Attribute, |field| field.field_role)
    }

    pub(super) fn needs(&self) -> &'static [Need] {
        (self.table.needs)()
    }
}

impl<T: Simple> SimpleType<T> {
    const TABLE: &'static TypeTable = &TypeTable {
        name: T::TYPE,
        timeout: T::TIMEOUT,
        accepts_refresh: T::ACCEPTS_REFRESH,
        may_end_login: T::MAY_END_LOGIN,
        is_declared: T::IS_DECLARED,
        unnaming: T::UNNAMING,
        replacing: T::REPLACING,
        volatile: T::VOLATILE,
        rights: T::RIGHTS,
        fields: T::attributes,
        read: |parameters| Ok(Box::new(Typed(T::read(parameters)?))),
        export: T::export,
        normalize: T::normalize,
        needs: T::needs,
        needs_of: T::needs_of,
        holds_data: T::holds_data,
        describe_outputs: T::describe_outputs,
        rules: T::rules,
        migrate: T::migrate,
        offer_undo: if T::DERIVES_UNDO { Some(host::undo::offer) } else { None },
    };

    fn erased() -> ErasedType {
        ErasedType::new(Self::TABLE)
    }
}

impl<T: Simple> Definition for SimpleType<T> {
    const TYPE: &'static str = T::TYPE;
    const SCHEMA_VERSION: u32 = T::VERSION;
    const SUMMARY: &'static str = T::SUMMARY;
    const HOLDS_DATA: bool = T::HOLDS_DATA;

    type Attributes = T;
    type Desired = Values;

    fn attributes() -> Vec<Attribute> {
        Self::erased().attributes()
    }

    fn blocks() -> Vec<Block> {
        Self::erased().blocks()
    }

    fn outputs() -> Vec<Output> {
        Self::erased().described_outputs()
    }

    fn ensure() -> Option<EnsureVocabulary> {
        Some(Presence::vocabulary())
    }

    fn capabilities() -> Vec<Capability> {
        Self::erased().capabilities()
    }

    fn rules() -> Rules {
        T::rules()
    }

    fn amend(description: &mut Description) {
        Self::erased().amend(description);
        T::amend(description);
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Self::erased().footprint(parameters)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Values>> {
        Self::erased().compile(parameters)
    }

    fn assign_asset(desired: &mut Values, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        Self::erased().assign_asset(desired, slot, asset)
    }

    fn validate(desired: &Values) -> DefinitionResult<Semantics> {
        Self::erased().validate(desired)
    }

    fn absent_state(recorded: Values, _: &[String]) -> DefinitionResult<Values> {
        Self::erased().absent_state(recorded)
    }

    fn resolve_export(attribute: &str, parameters: &Parameters) -> DefinitionResult<Value> {
        Self::erased().resolve_export(attribute, parameters)
    }

    fn relationships(
        id: &ResourceId,
        desired: Option<&Values>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        Self::erased().relationships(id, desired, catalog)
    }

    fn migrate(from_version: u32, recorded: RecordedState) -> DefinitionResult<RecordedState> {
        Self::erased().migrate(from_version, recorded)
    }
}

impl<T: Simple> ResourceType for SimpleType<T> {
    type Work = SimpleWork;
    type Applied = ();

    fn check(desired: &Values, context: &Context) -> NodeResult<CheckResult<SimpleWork>> {
        Self::erased().check(desired, context)
    }

    fn apply(_: &Values, work: &SimpleWork, _: &Context) -> NodeResult<(Outcome, ())> {
        Ok((Self::erased().apply(work)?, ()))
    }

    fn verify(_: &Values, work: &SimpleWork, (): &(), _: &Context) -> NodeResult<Verification> {
        Self::erased().verify(work)
    }

    fn refresh(desired: &Values, _: &Context) -> NodeResult<Outcome> {
        Self::erased().refresh(desired)
    }

    fn recover(desired: &Values, operation: &InterruptedOperation, _: &Context) -> NodeResult<()> {
        Self::erased().recover(desired, operation)
    }

    fn read(prior: &Prior, context: &Context) -> NodeResult<Option<Value>> {
        Self::erased().read_recorded(prior, context)
    }
}
