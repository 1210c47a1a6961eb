//! Values that expressions and definitions of a catalog read on this node. These are facts,
//! exports of other resources, and attributes of resources that are compiled here.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use runtime_engine::{ChildBlock, DefinitionError, Module, ParameterError, Parameters};
use runtime_language::slots::{SlotPath, SlotValues};
use runtime_language::value::{Marks, Value};
use runtime_language::{Budget, NodeScope, evaluate_on_node, slots};
use runtime_model::attribute_path::AttributePath;
use runtime_model::catalog::{CatalogState, DeferredBlock, EdgeReason, ProviderOptions, Resource};
use runtime_model::description::{Attribute, Output};
use runtime_model::digest::AssetDigest;
use runtime_model::expression::Expression;
use runtime_model::ids::{ProviderName, ResourceId, SecretName, SecretSlot};
use runtime_model::node_query::NodeQuery;
use serde_json::Value as Json;

use super::error::ResolveError;
use super::outputs::UnknownOutput;
use super::resolved::EvaluatedInputs;
use super::sources::ResolveInputs;

/// Maximum nesting depth when exports read exports of other resources.
const MAX_EXPORT_DEPTH: usize = 64;

/// Facts, exports and outputs that the catalog's expressions can read while one resource is
/// resolved.
pub(super) struct NodeValues {
    pub(super) sources: Arc<ResolveInputs>,
    /// Resource being resolved, which must have permission to read a secret of the node. `None` for
    /// a gate.
    pub(super) resolving: RefCell<Option<ResourceId>>,
    /// Exports being read, outermost first.
    reading: RefCell<Vec<String>>,
    /// First output that was read but is not known.
    pub(super) first_unknown_output: RefCell<Option<UnknownOutput>>,
    /// Number of outputs that were assumed. `None` if none may be.
    assumed: Cell<Option<usize>>,
    pub(super) inputs: RefCell<EvaluatedInputs>,
}

impl NodeValues {
    pub(super) fn new(sources: &Arc<ResolveInputs>) -> Self {
        Self {
            sources: Arc::clone(sources),
            resolving: RefCell::default(),
            reading: RefCell::default(),
            first_unknown_output: RefCell::default(),
            assumed: Cell::new(None),
            inputs: RefCell::default(),
        }
    }

    /// Returns values with which attributes can read the outputs that a plan does not know.
    pub(super) fn assuming(sources: &Arc<ResolveInputs>) -> Self {
        Self { assumed: Cell::new(Some(0)), ..Self::new(sources) }
    }

    pub(super) fn module(&self, id: &ResourceId) -> &Module {
        &self.sources.module(id).module
    }

    fn resource(&self, id: &ResourceId) -> Option<&Resource> {
        self.sources.resource(id)
    }

    fn read_output(&self, id: &ResourceId, output: &Output) -> Result<Value, String> {
        let read = self.sources.outputs.read(id, output);
        // A gate decides if there is anything to compare, so it assumes nothing.
        if let (Err(_), Some(count), true) =
            (&read, self.assumed.get(), self.resolving.borrow().is_some())
            && let Some(value) = self.sources.outputs.assume(id, output)
        {
            self.assumed.set(Some(count + 1));
            return Ok(value);
        }
        read.map_err(|unread| {
            let message = unread.message();
            self.first_unknown_output.borrow_mut().get_or_insert(unread);
            message
        })
    }
}

/// Scope of an expression. The reference count lets definitions read exports through the same
/// values.
pub(super) struct AttributeScope(pub(super) Rc<NodeValues>);

impl NodeScope for AttributeScope {
    fn budget(&self) -> &Budget {
        &self.0.sources.budget
    }

    fn fact(&self, path: &[String]) -> Option<Json> {
        self.0.sources.facts.get(path)
    }

    fn slot(&self, slot: &SecretSlot) -> Result<Json, String> {
        let value = self.0.sources.secrets.slot(slot);
        value.map(|value| value.json()).ok_or_else(|| format!("the bundle has no secret `{slot}`"))
    }

    fn secret(&self, name: &SecretName) -> Result<Json, String> {
        self.0
            .sources
            .secrets
            .of_node(name, self.0.resolving.borrow().as_ref())
            .map(|value| value.json())
    }

    fn query(&self, query: NodeQuery, subject: &str) -> Result<Json, String> {
        self.0.sources.answers.get(query, subject)
    }

    fn export(&self, id: &ResourceId, name: &str) -> Result<Value, String> {
        if self.0.resource(id).is_none() {
            return Err(format!("the resource `{id}` does not exist"));
        }

        let description = self.0.module(id).description();
        if let Some(output) = description.output(name) {
            return self.0.read_output(id, output);
        }

        let attribute =
            description.attribute(name).map_or(name, |attribute| attribute.name.as_str());
        let name = format!("{id}.{attribute}");
        if self.0.reading.borrow().len() >= MAX_EXPORT_DEPTH
            || self.0.reading.borrow().contains(&name)
        {
            return Err(format!(
                "`{name}` depends on itself, or exports are nested more than {MAX_EXPORT_DEPTH} levels deep"
            ));
        }

        self.0.reading.borrow_mut().push(name);
        let parameters = Rc::new(DeferredAttributes::new(Rc::clone(&self.0), id.clone()));
        let read = self.0.module(id).resolve_export(
            id,
            attribute,
            Rc::clone(&parameters) as Rc<dyn Parameters>,
        );
        // A foreign module cannot change a declared value.
        let declared = if self.0.module(id).is_builtin() {
            None
        } else {
            parameters.read(attribute).ok().flatten()
        };
        self.0.reading.borrow_mut().pop();

        let json = match read {
            Ok(_) if parameters.has_failed() => {
                return Err(parameters.to_resolve_error(DefinitionError::Parameter).message);
            }
            read => read.map_err(|error| parameters.to_resolve_error(error).message)?,
        };
        let value = slots::reveal(&declared.unwrap_or(json), &parameters.slots());
        let value = value.map_err(|error| format!("cannot read `{id}.{attribute}`: {error}"))?;
        // The module may have derived the export from a sensitive value, so the export is
        // sensitive too.
        Ok(if parameters.reads.sensitive.get() { value.marked(&Marks::sensitive()) } else { value })
    }
}

/// Attributes of one deferred resource or one of its blocks. Each is evaluated on this node when
/// it is first read.
pub(super) struct DeferredAttributes {
    node: Rc<NodeValues>,
    id: ResourceId,
    /// Index of the child block that has these attributes.
    block: Option<usize>,
    /// Provider that has these attributes as its options.
    options: Option<ProviderName>,
    known: RefCell<BTreeMap<String, Option<Json>>>,
    reads: Rc<AttributeReads>,
}

/// Results of all reads for one resource, shared by its parts.
#[derive(Default)]
struct AttributeReads {
    /// Reason why a read failed.
    failure: RefCell<Option<String>>,
    /// Sensitive values that were replaced by slots.
    slots: RefCell<SlotValues>,
    /// True if a value that was read is sensitive.
    sensitive: Cell<bool>,
}

impl DeferredAttributes {
    pub(super) fn new(node: Rc<NodeValues>, id: ResourceId) -> Self {
        Self {
            node,
            id,
            block: None,
            options: None,
            known: RefCell::default(),
            reads: Rc::default(),
        }
    }

    /// Creates the options of a provider that may serve the resource.
    pub(super) fn of_options(node: Rc<NodeValues>, id: ResourceId, provider: ProviderName) -> Self {
        Self { options: Some(provider), ..Self::new(node, id) }
    }

    fn for_block(&self, block: Option<usize>) -> Self {
        let node = Rc::clone(&self.node);
        let reads = Rc::clone(&self.reads);
        Self { node, id: self.id.clone(), block, options: None, known: RefCell::default(), reads }
    }

    /// Returns the sensitive values for which the module received slots.
    pub(super) fn slots(&self) -> Ref<'_, SlotValues> {
        self.reads.slots.borrow()
    }

    /// Returns the path of an attribute in the catalog.
    fn path(&self, name: &str) -> AttributePath {
        if let Some(provider) = &self.options {
            return AttributePath {
                block: Some((provider.to_string(), 0)),
                name: Some(name.to_owned()),
            };
        }
        let blocks = self.blocks();
        let block = self.block.and_then(|index| {
            let own = &blocks.get(index)?.name;
            Some((own.clone(), blocks[..index].iter().filter(|block| block.name == *own).count()))
        });
        AttributePath { block, name: Some(name.to_owned()) }
    }

    /// Returns the value of the attribute at `path`.
    pub(super) fn read_path(&self, path: &str) -> Result<Option<Json>, ParameterError> {
        let unknown = || {
            self.fail(format!(
                "the module reads `{}`, which is not an attribute",
                host_access::text::escape(path)
            ))
        };

        let path: AttributePath = path.parse().map_err(|_| unknown())?;
        if self.options.is_some() {
            let name = if path.block.is_none() { path.name.as_deref() } else { None };
            return self.read(name.ok_or_else(unknown)?);
        }

        let block = match &path.block {
            None => None,
            Some((name, index)) => {
                let mut named =
                    self.blocks().iter().enumerate().filter(|(_, block)| block.name == *name);
                Some(named.nth(*index).ok_or_else(unknown)?.0)
            }
        };
        self.for_block(block).read(path.name.as_deref().ok_or_else(unknown)?)
    }

    fn blocks(&self) -> &[DeferredBlock] {
        match self.node.resource(&self.id).map(|resource| &resource.state) {
            Some(CatalogState::Deferred { blocks, .. }) => blocks,
            _ => &[],
        }
    }

    /// Returns the descriptor of an attribute, and its expression if the manifest sets it.
    fn attribute(&self, name: &str) -> Result<(&Attribute, Option<&Expression>), ParameterError> {
        let resource = self.node.resource(&self.id).ok_or(ParameterError::Unknown)?;
        if let Some(provider) = &self.options {
            return self.option(resource, provider, name);
        }

        let CatalogState::Deferred { attributes, blocks, .. } = &resource.state else {
            return Err(self.fail(format!(
                "the bundle does not contain the attributes of `{}`, which was compiled or skipped on the controller",
                self.id
            )));
        };
        let block = self.block.and_then(|index| blocks.get(index));
        let descriptors = self
            .node
            .module(&self.id)
            .description()
            .attributes_of(block.map(|block| block.name.as_str()));
        let descriptor = descriptors
            .iter()
            .find(|attribute| attribute.name == name)
            .ok_or(ParameterError::Unknown)?;
        Ok((descriptor, block.map_or(attributes, |block| &block.attributes).get(name)))
    }

    /// Returns the descriptor of an option, and its expression if the manifest sets it.
    fn option<'r>(
        &'r self,
        resource: &'r Resource,
        provider: &ProviderName,
        name: &str,
    ) -> Result<(&'r Attribute, Option<&'r Expression>), ParameterError> {
        let admitted = self.node.sources.providers(&self.id).and_then(|known| known.get(provider));
        let options = &admitted.ok_or(ParameterError::Unknown)?.provider.description().options;
        let descriptor =
            options.iter().find(|option| option.name == name).ok_or(ParameterError::Unknown)?;
        let candidate =
            resource.providers.as_ref().and_then(|providers| providers.candidates.get(provider));
        Ok((
            descriptor,
            candidate
                .and_then(ProviderOptions::deferred)
                .and_then(|attributes| attributes.get(name)),
        ))
    }

    fn evaluate(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        let (attribute, expression) = self.attribute(name)?;
        let Some(expression) = expression else { return Ok(None) };

        let value = evaluate_on_node(expression, &AttributeScope(Rc::clone(&self.node)));
        let evaluated =
            value.map_err(|error| self.fail(format!("{} ({})", error.summary, error.span)))?;
        let sensitive = evaluated.sensitive || attribute.sensitive;
        self.reads.sensitive.set(self.reads.sensitive.get() || sensitive);

        // Check the real value. The module receives a slot in place of each sensitive part.
        let converted = evaluated.value.converted_for(attribute);
        let value = attribute
            .check(converted.json().unwrap_or(evaluated.json))
            .map_err(|mismatch| self.fail(mismatch.to_string()))?;
        let mut addresses =
            value.iter().flat_map(|value| attribute.attribute_type.addresses(value));
        if addresses.any(|address| !self.is_ordered_after(address)) {
            return Err(self.fail(format!(
                "`{name}` names a resource that the bundle does not order before this one"
            )));
        }
        if value.is_none() {
            return Ok(None);
        }

        let path = SlotPath::attribute(&self.id, &self.path(name));
        let concealed = slots::conceal(
            &converted,
            attribute.sensitive,
            &path,
            &mut self.reads.slots.borrow_mut(),
        );
        concealed.map_err(|_| {
            self.fail(format!(
                "a sensitive part of `{name}` is nested too deep, or its keys are too long"
            ))
        })
    }

    fn note_input(&self, name: &str, value: Option<&Json>, is_assumed: bool) {
        if self.node.resolving.borrow().as_ref() != Some(&self.id) {
            return;
        }
        let path = self.path(name);
        let mut inputs = self.node.inputs.borrow_mut();
        if is_assumed {
            inputs.pending.insert(
                path.block.map_or_else(|| name.to_owned(), |(block, _)| format!("{block}.{name}")),
            );
        } else if let Some(value) = value {
            inputs
                .digests
                .insert(path.to_string(), AssetDigest::of(value.to_string().as_bytes()).hex());
        }
    }

    /// Returns true if the resource at `address` precedes this one. The controller ensures this
    /// for all references that it can know.
    fn is_ordered_after(&self, address: &str) -> bool {
        self.node.sources.catalog.edges.iter().any(|edge| {
            edge.dependent == self.id
                && edge.reason == EdgeReason::Reference
                && edge.prerequisite.to_string() == address
        })
    }

    fn fail(&self, message: String) -> ParameterError {
        *self.reads.failure.borrow_mut() = Some(message);
        ParameterError::Failed
    }

    /// Returns true if a read failed, even if the module ignored the failure.
    pub(super) fn has_failed(&self) -> bool {
        self.reads.failure.borrow().is_some()
    }

    /// Converts the error of a definition. After a failed read, the message is the reason of that
    /// failure.
    pub(super) fn to_resolve_error(&self, error: DefinitionError) -> ResolveError {
        match error {
            DefinitionError::Parameter => {
                let why = self.reads.failure.borrow_mut().take();
                ResolveError::failed(why.unwrap_or_else(|| "cannot read an attribute".into()))
            }
            DefinitionError::Invalid { first: diagnostic, .. } => {
                ResolveError { hint: diagnostic.hint, ..ResolveError::failed(diagnostic.message) }
            }
            DefinitionError::Call(call) => ResolveError {
                hint: call.definition_hint(),
                ..ResolveError::failed(call.to_string())
            },
            other => ResolveError::failed(other.to_string()),
        }
    }
}

impl Parameters for DeferredAttributes {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        if let Some(value) = self.known.borrow().get(name) {
            return Ok(value.clone());
        }
        let assumed = self.node.assumed.get();
        let value = self.evaluate(name)?;
        self.note_input(name, value.as_ref(), self.node.assumed.get() != assumed);
        self.known.borrow_mut().insert(name.to_owned(), value.clone());
        Ok(value)
    }

    fn children(&self, block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        self.node.module(&self.id).description().block(block).ok_or(ParameterError::Unknown)?;
        if self.block.is_some() || self.options.is_some() {
            return Err(ParameterError::Unknown);
        }
        let named =
            self.blocks().iter().enumerate().filter(|(_, child_block)| child_block.name == block);
        let child = |(index, child_block): (usize, &DeferredBlock)| ChildBlock {
            label: child_block.label.clone(),
            parameters: Rc::new(self.for_block(Some(index))),
        };
        Ok(named.map(child).collect())
    }
}
