//! Components that implement a resource type, and their definition functions.

use std::rc::Rc;
use std::sync::Arc;

use runtime_model::asset::AssetRef;
use runtime_model::catalog::Footprint;
use runtime_model::description::Description;
use runtime_model::ids::{ResourceId, TypeName};
use serde_json::Value as Json;
use wasmtime::component::InstancePre;

use super::bindings::exports::runtime::module::{
    actions, content, definition, exports, lifecycle, orders, records, recovery, refresh, removal,
    safety, test_view,
};
use super::component::{Component, ComponentWorld, ExportedInterface, interface};
use super::contract::{
    CompiledDeclaration, DerivedEdge, Parameters, RecordedState, TestedState, ValidatedState,
};
use super::definition::{OneInstance, Peers, Session, is_identity};
use super::error::{DefinitionError, GuestCallError};
use super::{convert, registration, version};

pub type Module = Component<ResourceTypeWorld>;

/// An instance of a resource type's component, for calls of definition functions.
pub type TypeSession = Session<ResourceTypeWorld>;

/// The world `resource-type` of `wit/`.
pub enum ResourceTypeWorld {}

interface!(definition);
interface!(lifecycle);

/// Declares the optional interfaces, each with its name in the contract.
macro_rules! optional_exports {
    ($($interface:ident $name:literal)*) => {
        $(interface!($interface);)*

        /// The optional interfaces that a resource type exports.
        pub struct OptionalExports {
            $(pub(super) $interface: Option<$interface::GuestIndices>,)*
        }

        impl OptionalExports {
            fn find<T>(instance: &InstancePre<T>) -> wasmtime::Result<Self> {
                let has = |name: &str| {
                    version::has_export(instance.component(), &format!("runtime:module/{name}"))
                };
                Ok(Self {
                    $($interface: has($name).then(|| ExportedInterface::find(instance)).transpose()?,)*
                })
            }

            /// Fails if a function of these interfaces has another signature than in the contract.
            fn check(&self, session: &mut TypeSession) -> wasmtime::Result<()> {
                $(if let Some(indices) = &self.$interface {
                    indices.load(&mut session.store, &session.instance)?;
                })*
                Ok(())
            }
        }
    };
}

optional_exports! {
    content "content"
    orders "orders"
    exports "exports"
    test_view "test-view"
    records "records"
    removal "removal"
    refresh "refresh"
    actions "actions"
    safety "safety"
    recovery "recovery"
}

impl ComponentWorld for ResourceTypeWorld {
    type Description = Description;
    type Definition = definition::GuestIndices;
    type Lifecycle = lifecycle::GuestIndices;
    type Optional = OptionalExports;

    fn find_optional<T>(instance: &InstancePre<T>) -> wasmtime::Result<OptionalExports> {
        OptionalExports::find(instance)
    }

    fn type_name(description: &Description) -> &TypeName {
        &description.type_name
    }

    fn module_name(description: &Description) -> TypeName {
        description.type_name.clone()
    }

    fn describe(
        session: &mut Session<Self>,
    ) -> Result<Result<Description, String>, GuestCallError> {
        if let Err(error) = session.component.clone().optional_exports().check(session) {
            return Ok(Err(convert::message(&format!("{error:#}"))));
        }
        let answer = session.guest.call_describe(&mut session.store);
        let described = convert::description(session.returned(answer)?);
        Ok(described.and_then(|description| {
            registration::check(&description)?;
            if description.selectors.stable_id.is_some() && session.lacks_read() {
                Err("a type with a stable id must implement `read` (in the SDK: `read_recorded`)"
                    .into())
            } else {
                Ok(description)
            }
        }))
    }
}

impl TypeSession {
    /// Returns the functions of an optional interface, or `None` if the component lacks it.
    fn optional<I: ExportedInterface>(
        &mut self,
        select: fn(&OptionalExports) -> &Option<I>,
    ) -> Result<Option<I::Guest>, GuestCallError> {
        let indices = select(self.component.optional_exports()).as_ref();
        let guest = indices.map(|indices| indices.load(&mut self.store, &self.instance));
        self.returned(guest.transpose())
    }

    /// Returns the functions of the optional interface `name`, which are unsupported without it.
    fn required<I: ExportedInterface>(
        &mut self,
        name: &str,
        select: fn(&OptionalExports) -> &Option<I>,
    ) -> Result<I::Guest, DefinitionError> {
        self.optional(select)?.ok_or_else(|| DefinitionError::Unsupported {
            type_name: self.component.type_name().clone(),
            message: format!("the module does not export `{name}`"),
        })
    }

    /// Returns true if the lifecycle function `read` answers `unsupported`. One that is implemented
    /// traps here, or rejects its input.
    fn lacks_read(&mut self) -> bool {
        use lifecycle::{Context, LifecycleError, OperationReason, Prior};
        type Answer = (Result<Option<String>, LifecycleError>,);
        let interface =
            self.instance.get_export_index(&mut self.store, None, "runtime:module/records@1.0.0");
        let Some(index) =
            self.instance.get_export_index(&mut self.store, interface.as_ref(), "read")
        else {
            return true;
        };
        let prior = Prior { inputs: "{}".into(), outputs: None, observed: None };
        let reason = OperationReason::Converge;
        let context = Context {
            remaining_ms: 0,
            reason,
            staging_name: None,
            prior: None,
            changed: Vec::new(),
            follows_failure: false,
            performed: Vec::new(),
            is_removal: false,
            live: true,
            more: Vec::new(),
        };
        let read = self.instance.get_typed_func::<(Prior, Context), Answer>(&mut self.store, index);
        matches!(
            read.and_then(|read| read.call(&mut self.store, (prior, context))),
            Ok((Err(LifecycleError::Unsupported(_)),))
        )
    }
}

impl Module {
    /// Returns the claims and effects of a declaration, based on its identity attributes.
    pub fn footprint(
        &self,
        id: &ResourceId,
        parameters: Rc<dyn Parameters>,
    ) -> Result<Footprint, DefinitionError> {
        OneInstance::new(self).call("identity", |session| session.footprint(id, parameters))
    }

    /// Compiles a declaration to its desired state.
    pub fn compile(
        &self,
        id: &ResourceId,
        parameters: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        OneInstance::new(self).call("compile", |session| session.compile(id, parameters))
    }

    /// Puts the name of an asset into the desired state.
    pub fn assign_asset(
        &self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        OneInstance::new(self)
            .call("assign-asset", |session| session.assign_asset(desired, slot, asset))
    }

    /// Checks a desired state and returns its semantics.
    pub fn validate(&self, desired: &Json) -> Result<ValidatedState, DefinitionError> {
        OneInstance::new(self).call("validate", |session| session.validate(desired))
    }

    /// Returns the orders that the type derives between a resource and its peers.
    pub fn relationships(
        &self,
        id: &ResourceId,
        desired: Option<&Json>,
        peers: Arc<Peers>,
    ) -> Result<Vec<DerivedEdge>, DefinitionError> {
        OneInstance::new(self)
            .call("relationships", |session| session.relationships(id, desired, peers))
    }

    /// Returns the value of an exported attribute.
    pub fn resolve_export(
        &self,
        id: &ResourceId,
        attribute: &str,
        parameters: Rc<dyn Parameters>,
    ) -> Result<Json, DefinitionError> {
        OneInstance::new(self)
            .call("resolve-export", |session| session.resolve_export(id, attribute, parameters))
    }

    /// Returns a desired state as manifest tests see it.
    pub fn test_view(&self, desired: &Json) -> Result<TestedState, DefinitionError> {
        OneInstance::new(self).call("test-view", |session| session.test_view(desired))
    }
}

impl TypeSession {
    /// Returns the claims and effects of a declaration. Reading an attribute that is not flagged
    /// identity ends the call.
    pub fn footprint(
        &mut self,
        id: &ResourceId,
        parameters: Rc<dyn Parameters>,
    ) -> Result<Footprint, DefinitionError> {
        self.begin("identity");
        let module = self.component.clone();
        let readable = move |block: Option<&str>, name: &str| {
            is_identity(module.description().attributes_of(block), name)
        };
        self.store.data_mut().show_declaration(parameters, Some(Rc::new(readable)));
        let answer = self.guest.call_identity(&mut self.store, &convert::resource_id(id));
        let footprint = self.answer(answer)?;
        self.checked(convert::footprint(self.component.type_name(), footprint))
    }

    /// Compiles a declaration to its desired state.
    pub fn compile(
        &mut self,
        id: &ResourceId,
        parameters: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        self.begin("compile");
        self.store.data_mut().show_declaration(parameters, None);
        let answer = self.guest.call_compile(&mut self.store, &convert::resource_id(id));
        let compiled = self.answer(answer)?;
        self.checked(convert::compiled(compiled))
    }

    /// Puts the name of an asset into the desired state.
    pub fn assign_asset(
        &mut self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        self.begin("assign-asset");
        let desired = self.argument(desired)?;
        let guest = self.required("content", |exports| &exports.content)?;
        let answer = guest.call_assign_asset(&mut self.store, &desired, slot, &asset.to_string());
        let json = self.answer(answer)?;
        self.checked(convert::parse_json(&json))
    }

    /// Checks a desired state and returns its semantics.
    pub fn validate(&mut self, desired: &Json) -> Result<ValidatedState, DefinitionError> {
        self.begin("validate");
        let desired = self.argument(desired)?;
        let answer = self.guest.call_validate(&mut self.store, &desired);
        let semantics = self.answer(answer)?;
        self.checked(convert::validated(self.component.type_name(), semantics))
    }

    /// Returns the orders that the type derives between a resource and its peers.
    pub fn relationships(
        &mut self,
        id: &ResourceId,
        desired: Option<&Json>,
        peers: Arc<Peers>,
    ) -> Result<Vec<DerivedEdge>, DefinitionError> {
        self.begin("relationships");
        let desired = desired.map(|desired| self.argument(desired)).transpose()?;
        self.store.data_mut().show_peers(self.component.type_name().clone(), peers);
        let Some(guest) = self.optional(|exports| &exports.orders)? else { return Ok(Vec::new()) };
        let answer =
            guest.call_relationships(&mut self.store, &convert::resource_id(id), desired.as_ref());
        let edges = self.answer(answer)?;
        self.checked(convert::derived_edges(id, edges))
    }

    /// Returns the value of an exported attribute.
    pub fn resolve_export(
        &mut self,
        id: &ResourceId,
        attribute: &str,
        parameters: Rc<dyn Parameters>,
    ) -> Result<Json, DefinitionError> {
        self.begin("resolve-export");
        let Some(guest) = self.optional(|exports| &exports.exports)? else {
            let compiled = self.compile(id, parameters)?;
            return Ok(compiled.desired.get(attribute).cloned().unwrap_or_default());
        };
        self.store.data_mut().show_declaration(parameters, None);
        let answer =
            guest.call_resolve_export(&mut self.store, &convert::resource_id(id), attribute);
        let json = self.answer(answer)?;
        self.checked(convert::parse_json(&json))
    }

    /// Returns a desired state as manifest tests see it.
    pub fn test_view(&mut self, desired: &Json) -> Result<TestedState, DefinitionError> {
        self.begin("test-view");
        let Some(guest) = self.optional(|exports| &exports.test_view)? else {
            let names = self
                .component
                .description()
                .attributes
                .iter()
                .map(|attribute| attribute.name.clone());
            let field =
                |name: String| (name.clone(), desired.get(name).cloned().unwrap_or_default());
            return Ok(TestedState { attributes: names.map(field).collect(), content: None });
        };
        let desired = self.argument(desired)?;
        let answer = guest.call_test_view(&mut self.store, &desired);
        let view = self.answer(answer)?;
        self.checked(convert::tested_state(view))
    }

    /// Converts state recorded under an older schema version to the current one.
    pub fn migrate(
        &mut self,
        from_version: u32,
        recorded: &RecordedState,
    ) -> Result<RecordedState, DefinitionError> {
        self.begin("migrate");
        let recorded = self.checked(convert::wit_recorded_state(recorded))?;
        let guest = self.required("records", |exports| &exports.records)?;
        let answer = guest.call_migrate(&mut self.store, from_version, &recorded);
        let migrated = self.answer(answer)?;
        self.checked(convert::recorded_state(migrated))
    }

    /// Returns the desired state that deletes the object of `recorded`.
    pub fn absent_state(
        &mut self,
        recorded: &Json,
        lost_secrets: &[String],
    ) -> Result<Json, DefinitionError> {
        self.begin("absent-state");
        let recorded = self.argument(recorded)?;
        let guest = self.required("removal", |exports| &exports.removal)?;
        let answer = guest.call_absent_state(&mut self.store, &recorded, lost_secrets);
        let absent = self.answer(answer)?;
        self.checked(convert::parse_json(&absent))
    }

    /// Returns true if two values of an attribute are equivalent.
    pub fn equal(
        &mut self,
        attribute: &str,
        left: &Json,
        right: &Json,
    ) -> Result<bool, DefinitionError> {
        self.begin("equal");
        let left = self.argument(left)?;
        let right = self.argument(right)?;
        let guest = self.required("records", |exports| &exports.records)?;
        let answer = guest.call_equal(&mut self.store, attribute, &left, &right);
        self.answer(answer)
    }

    /// Returns true if changing the attribute replaces the object.
    pub fn must_replace(
        &mut self,
        attribute: &str,
        prior: &Json,
        desired: &Json,
    ) -> Result<bool, DefinitionError> {
        self.begin("must-replace");
        let prior = self.argument(prior)?;
        let desired = self.argument(desired)?;
        let guest = self.required("records", |exports| &exports.records)?;
        let answer = guest.call_must_replace(&mut self.store, attribute, &prior, &desired);
        self.answer(answer)
    }

    /// Returns true if drift of the output replaces the object.
    pub fn must_replace_on_drift(
        &mut self,
        output: &str,
        recorded: &Json,
        observed: &Json,
    ) -> Result<bool, DefinitionError> {
        self.begin("must-replace-on-drift");
        let recorded = self.argument(recorded)?;
        let observed = self.argument(observed)?;
        let guest = self.required("records", |exports| &exports.records)?;
        let answer =
            guest.call_must_replace_on_drift(&mut self.store, output, &recorded, &observed);
        self.answer(answer)
    }
}
