//! Components that implement a resource type, and their definition functions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use runtime_model::asset::AssetRef;
use runtime_model::catalog::Footprint;
use runtime_model::description::Description;
use runtime_model::ids::{ResourceId, TypeName};
use serde_json::Value as Json;

use super::bindings::exports::runtime::module::lifecycle;
use super::component::{Component, ComponentWorld};
use super::contract::{
    CompiledDeclaration, DerivedEdge, Parameters, RecordedState, TestedState, ValidatedState,
};
use super::definition::{OneInstance, Peers, Session, is_identity};
use super::error::{DefinitionError, GuestCallError};
use super::server::Server;
use super::worker::protocol::Export;
use super::worker::protocol::exports::{
    content, definition, exports, orders, records, removal, test_view,
};
use super::{convert, foreign_types, registration, server};

pub type Module = Component<ResourceTypeWorld>;

/// An instance of a resource type's component, for calls of definition functions.
pub type TypeSession = Session<ResourceTypeWorld>;

/// The world `resource-type` of `wit/`.
pub enum ResourceTypeWorld {}

impl ComponentWorld for ResourceTypeWorld {
    type Description = Description;

    fn type_name(description: &Description) -> &TypeName {
        &description.type_name
    }

    fn module_name(description: &Description) -> TypeName {
        description.type_name.clone()
    }

    fn describe(
        session: &mut Session<Self>,
    ) -> Result<Result<Description, String>, GuestCallError> {
        let mut answer = session.call(definition::DESCRIBE, ())?;
        if !session.component.is_builtin() {
            let in_blocks = answer.blocks.iter_mut().flat_map(|block| &mut block.attributes);
            let attributes =
                answer.attributes.iter_mut().chain(in_blocks).map(|it| &mut it.type_json);
            let outputs = answer.outputs.iter_mut().map(|output| &mut output.type_json);
            if let Err(reason) = foreign_types::simplify(attributes.chain(outputs)) {
                return Ok(Err(reason));
            }
        }

        let described = convert::description(answer);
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
    /// Returns true if the component exports the optional interface with this function.
    fn has<P, R>(&self, function: Export<P, R>) -> bool {
        self.component.interfaces().exports(function)
    }

    /// Fails unless the component exports the optional interface `name`, which has this function.
    fn require<P, R>(&self, name: &str, function: Export<P, R>) -> Result<(), DefinitionError> {
        if self.has(function) {
            return Ok(());
        }
        Err(DefinitionError::Unsupported {
            type_name: self.component.type_name().clone(),
            message: format!("the module does not export `{name}`"),
        })
    }

    /// Returns true if the lifecycle function `read` answers `unsupported`. One that is implemented
    /// traps here, or rejects its input.
    fn lacks_read(&self) -> bool {
        use lifecycle::{Context, LifecycleError, Prior};
        if !self.has(records::READ) {
            return true;
        }

        let prior = Prior { inputs: "{}".into(), outputs: None, observed: None };
        let context = Context::without_history(Duration::ZERO);
        // A trap here must not end the instance that its caller goes on to use.
        let Ok(mut probe) = self.component.session("read") else { return false };
        matches!(
            probe.call(records::READ, (prior, context)),
            Ok(Err(LifecycleError::Unsupported(_)))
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
        self.state().show_declaration(Rc::clone(&parameters), Some(Rc::new(readable)));
        let footprint = self.ask(definition::IDENTITY, (convert::resource_id(id),))?;
        let footprint = self.checked(convert::footprint(self.component.type_name(), footprint))?;

        if let Some(server) = Server::declared(self.component.description(), &*parameters) {
            self.checked(server.check_effects(&footprint.effects))?;
        }
        Ok(footprint)
    }

    /// Compiles a declaration to its desired state.
    pub fn compile(
        &mut self,
        id: &ResourceId,
        parameters: Rc<dyn Parameters>,
    ) -> Result<CompiledDeclaration, DefinitionError> {
        self.begin("compile");
        self.state().show_declaration(Rc::clone(&parameters), None);
        let compiled = self.ask(definition::COMPILE, (convert::resource_id(id),))?;
        let compiled = self.checked(convert::compiled(compiled))?;

        if let Some(server) = Server::declared(self.component.description(), &*parameters) {
            self.checked(server.check_state(&compiled.desired))?;
            self.checked(server::check_assets(&compiled.assets))?;
        }
        Ok(compiled)
    }

    /// Returns the state that the module has derived from `earlier`, if it has the same server.
    fn with_same_server(&self, earlier: &Json, derived: Json) -> Result<Json, DefinitionError> {
        if let Some(server) = Server::of_state(self.component.description(), earlier) {
            self.checked(server.check_state(&derived))?;
        }
        Ok(derived)
    }

    /// Puts the name of an asset into the desired state.
    pub fn assign_asset(
        &mut self,
        desired: &Json,
        slot: &str,
        asset: &AssetRef,
    ) -> Result<Json, DefinitionError> {
        self.begin("assign-asset");
        let draft = self.argument(desired)?;
        self.require("content", content::ASSIGN_ASSET)?;
        let json = self.ask(content::ASSIGN_ASSET, (draft, slot.to_owned(), asset.to_string()))?;
        self.with_same_server(desired, self.checked(convert::parse_json(&json))?)
    }

    /// Checks a desired state and returns its semantics.
    pub fn validate(&mut self, desired: &Json) -> Result<ValidatedState, DefinitionError> {
        self.begin("validate");
        let state = self.argument(desired)?;
        let semantics = self.ask(definition::VALIDATE, (state,))?;
        let validated = self.checked(convert::validated(self.component.type_name(), semantics))?;

        if let Some(server) = Server::of_state(self.component.description(), desired) {
            self.checked(server.check_effects(&validated.footprint.effects))?;
            self.checked(server.check_effects(&validated.semantics.uses))?;
        }
        Ok(validated)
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
        let own_type = self.component.type_name().clone();
        self.state().show_peers(own_type, peers);
        if !self.has(orders::RELATIONSHIPS) {
            return Ok(Vec::new());
        }

        let edges = self.ask(orders::RELATIONSHIPS, (convert::resource_id(id), desired))?;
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
        let value = self.exported_value(id, attribute, parameters)?;
        if self.component.description().server.is_some() {
            self.checked(server::check_export(&value))?;
        }
        Ok(value)
    }

    fn exported_value(
        &mut self,
        id: &ResourceId,
        attribute: &str,
        parameters: Rc<dyn Parameters>,
    ) -> Result<Json, DefinitionError> {
        if !self.has(exports::RESOLVE_EXPORT) {
            let compiled = self.compile(id, parameters)?;
            return Ok(compiled.desired.get(attribute).cloned().unwrap_or_default());
        }

        self.state().show_declaration(parameters, None);
        let json =
            self.ask(exports::RESOLVE_EXPORT, (convert::resource_id(id), attribute.to_owned()))?;
        self.checked(convert::parse_json(&json))
    }

    /// Returns a desired state as manifest tests see it.
    pub fn test_view(&mut self, desired: &Json) -> Result<TestedState, DefinitionError> {
        self.begin("test-view");
        if !self.has(test_view::TEST_VIEW) {
            let names = self
                .component
                .description()
                .attributes
                .iter()
                .map(|attribute| attribute.name.clone());
            let field =
                |name: String| (name.clone(), desired.get(name).cloned().unwrap_or_default());
            return Ok(TestedState { attributes: names.map(field).collect(), content: None });
        }

        let desired = self.argument(desired)?;
        let view = self.ask(test_view::TEST_VIEW, (desired,))?;
        self.checked(convert::tested_state(view))
    }

    /// Converts state recorded under an older schema version to the current one.
    pub fn migrate(
        &mut self,
        from_version: u32,
        recorded: &RecordedState,
    ) -> Result<RecordedState, DefinitionError> {
        self.begin("migrate");
        let old = self.checked(convert::wit_recorded_state(recorded))?;
        self.require("records", records::MIGRATE)?;
        let migrated = self.ask(records::MIGRATE, (from_version, old))?;
        let RecordedState { inputs, outputs } = self.checked(convert::recorded_state(migrated))?;
        Ok(RecordedState { inputs: self.with_same_server(&recorded.inputs, inputs)?, outputs })
    }

    /// Returns the desired state that deletes the object of `recorded`.
    pub fn absent_state(
        &mut self,
        recorded: &Json,
        lost_secrets: &[String],
    ) -> Result<Json, DefinitionError> {
        self.begin("absent-state");
        let state = self.argument(recorded)?;
        self.require("removal", removal::ABSENT_STATE)?;
        let absent = self.ask(removal::ABSENT_STATE, (state, lost_secrets.to_vec()))?;
        self.with_same_server(recorded, self.checked(convert::parse_json(&absent))?)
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
        self.require("records", records::EQUAL)?;
        self.ask(records::EQUAL, (attribute.to_owned(), left, right))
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
        self.require("records", records::MUST_REPLACE)?;
        self.ask(records::MUST_REPLACE, (attribute.to_owned(), prior, desired))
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
        self.require("records", records::MUST_REPLACE_ON_DRIFT)?;
        self.ask(records::MUST_REPLACE_ON_DRIFT, (output.to_owned(), recorded, observed))
    }
}
