//! State of the store for definition calls, and the handles of its guest.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use runtime_model::description::{Attribute, MAX_CHILD_BLOCKS};
use runtime_model::ids::TypeName;
use wasmtime::component::{Resource, ResourceTable, ResourceTableError};

use super::{DEFINITION_MEMORY_BYTES, Peers};
use crate::bindings::runtime::module::parameters;
use crate::bindings::runtime::module::parameters::{
    Child as WitChild, ParameterError as WitParameterError,
};
use crate::contract::{ChildBlock, ParameterError, Parameters};
use crate::convert;
use crate::error::Fault;
use crate::limits::Limiter;

/// Maximum number of open handles of a definition. Enough to read all child blocks twice.
const MAX_HANDLES: usize = 2 * MAX_CHILD_BLOCKS + 100;

/// Host side of a `parameters` handle. Holds the number of its [`OpenParameters`].
pub struct ParametersHandle(u64);

/// Attributes behind a `parameters` handle.
struct OpenParameters {
    parameters: Rc<dyn Parameters>,
    /// Name of the child block that has these attributes. `None` for the declaration itself.
    block: Option<String>,
}

/// Host side of a `catalog-view` handle.
pub struct CatalogViewHandle;

/// Returns true if a definition may read an attribute. Takes the name of the child block (`None`
/// for the declaration itself) and of the attribute. Unknown attributes are allowed.
pub(crate) type AttributeFilter = Rc<dyn Fn(Option<&str>, &str) -> bool>;

/// State of the store for definition calls.
pub(crate) struct DefinitionState {
    pub(crate) limiter: Limiter,
    pub(super) table: ResourceTable,
    /// Attributes behind the guest's handles, by number.
    open_parameters: BTreeMap<u64, OpenParameters>,
    /// Number of the next handle.
    next_number: u64,
    pub(super) peers: Option<Arc<Peers>>,
    pub(super) own_type: Option<TypeName>,
    /// Attributes that the call may read. `None` allows all.
    readable: Option<AttributeFilter>,
}

impl DefinitionState {
    /// Creates the state of a call that may read all attributes and sees no peers.
    pub(crate) fn new() -> Self {
        let mut table = ResourceTable::new();
        table.set_max_capacity(MAX_HANDLES);
        Self {
            limiter: Limiter::strict(DEFINITION_MEMORY_BYTES),
            table,
            open_parameters: BTreeMap::new(),
            next_number: 0,
            peers: None,
            own_type: None,
            readable: None,
        }
    }

    /// Forgets the attributes and peers of earlier calls.
    pub(super) fn close_handles(&mut self) {
        self.limiter = std::mem::replace(self, Self::new()).limiter;
    }

    /// Restricts the next call to the attributes that `readable` accepts. `None` lifts the
    /// restriction.
    pub(crate) fn restrict(&mut self, readable: Option<AttributeFilter>) {
        self.readable = readable;
    }

    /// Shows `peers` to the next call, with the desired state of those of type `own_type`.
    pub(crate) fn show_peers(&mut self, own_type: TypeName, peers: Arc<Peers>) {
        (self.own_type, self.peers) = (Some(own_type), Some(peers));
    }

    /// Creates a guest handle for the catalog view.
    pub(crate) fn new_view_handle(
        &mut self,
    ) -> Result<Resource<CatalogViewHandle>, ResourceTableError> {
        self.table.push(CatalogViewHandle)
    }

    /// Returns the attributes behind a guest's handle. Fails if the call may not read the
    /// attribute `name`.
    fn readable_parameters(
        &self,
        handle: &Resource<ParametersHandle>,
        name: &str,
    ) -> wasmtime::Result<&Rc<dyn Parameters>> {
        let parameters = self.open_parameters(handle)?;
        if let Some(readable) = &self.readable
            && !readable(parameters.block.as_deref(), name)
        {
            return Err(wasmtime::Error::new(Fault::NotIdentity { attribute: name.to_owned() }));
        }
        Ok(&parameters.parameters)
    }

    /// Creates a guest handle for attributes. `block` names their child block, and is `None` for
    /// the declaration itself.
    pub(crate) fn new_parameters_handle(
        &mut self,
        parameters: Rc<dyn Parameters>,
        block: Option<String>,
    ) -> wasmtime::Result<Resource<ParametersHandle>> {
        let number = self.next_number;
        let handle = self.table.push(ParametersHandle(number))?;
        self.next_number += 1;
        self.open_parameters.insert(number, OpenParameters { parameters, block });
        Ok(handle)
    }

    fn open_parameters(
        &self,
        handle: &Resource<ParametersHandle>,
    ) -> wasmtime::Result<&OpenParameters> {
        let number = self.table.get(handle)?.0;
        self.open_parameters
            .get(&number)
            .ok_or_else(|| wasmtime::Error::msg("unknown `parameters` handle"))
    }
}

/// Returns true if `name` is flagged identity, or is not among `attributes`.
pub(crate) fn is_identity(attributes: &[Attribute], name: &str) -> bool {
    !attributes.iter().any(|attribute| attribute.name == name && !attribute.identity)
}

impl parameters::Host for DefinitionState {}

impl parameters::HostParameters for DefinitionState {
    fn has(
        &mut self,
        handle: Resource<ParametersHandle>,
        name: String,
    ) -> wasmtime::Result<Result<bool, WitParameterError>> {
        let parameters = self.readable_parameters(&handle, &name)?;
        Ok(parameters.has(&name).map_err(|error| parameter_error(error, name)))
    }

    fn read(
        &mut self,
        handle: Resource<ParametersHandle>,
        name: String,
    ) -> wasmtime::Result<Result<Option<String>, WitParameterError>> {
        let parameters = self.readable_parameters(&handle, &name)?;
        match parameters.read(&name) {
            Ok(value) => Ok(Ok(value
                .as_ref()
                .map(convert::canonical)
                .transpose()
                .map_err(wasmtime::Error::msg)?)),
            Err(error) => Ok(Err(parameter_error(error, name))),
        }
    }

    fn children(
        &mut self,
        handle: Resource<ParametersHandle>,
        block: String,
    ) -> wasmtime::Result<Result<Vec<WitChild>, WitParameterError>> {
        let parameters = self.open_parameters(&handle)?;
        if parameters.block.is_some() {
            return Ok(Err(WitParameterError::Unknown(block)));
        }
        match parameters.parameters.children(&block) {
            Ok(children) => {
                let to_wit_child = |child: ChildBlock| {
                    Ok(WitChild {
                        parameters: self
                            .new_parameters_handle(child.parameters, Some(block.clone()))?,
                        label: child.label,
                    })
                };
                Ok(Ok(children.into_iter().map(to_wit_child).collect::<wasmtime::Result<_>>()?))
            }
            Err(error) => Ok(Err(parameter_error(error, block))),
        }
    }

    fn drop(&mut self, handle: Resource<ParametersHandle>) -> wasmtime::Result<()> {
        let ParametersHandle(number) = self.table.delete(handle)?;
        self.open_parameters.remove(&number);
        Ok(())
    }
}

fn parameter_error(error: ParameterError, name: String) -> WitParameterError {
    match error {
        ParameterError::Deferred => WitParameterError::Deferred,
        ParameterError::Failed => WitParameterError::Failed,
        ParameterError::Unknown => WitParameterError::Unknown(name),
    }
}
