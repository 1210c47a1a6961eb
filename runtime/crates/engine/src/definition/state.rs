//! State of the store for definition calls, and the declaration that the guest reads.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::text::{escape, truncate};
use host_functions::bindings::runtime::host::log;
use host_functions::log::{MAX_MESSAGE_BYTES, Panic};
use runtime_model::description::Attribute;
use runtime_model::ids::TypeName;

use super::{DEFINITION_MEMORY_BYTES, PeerQuery, Peers};
use crate::bindings::runtime::module::parameters;
use crate::bindings::runtime::module::parameters::ParameterError as WitParameterError;
use crate::contract::{ChildBlock, ParameterError, Parameters};
use crate::convert;
use crate::error::Fault;
use crate::instance::HostState;
use crate::limits::Limiter;
use crate::worker::protocol::{InstanceKind, serve_definition};
use crate::worker::wire::{Decoder, Encoder};

/// Time from which the evaluation of an attribute does not count for the module.
const SLOW_EVALUATION: Duration = Duration::from_millis(10);

/// Returns true if a definition may read an attribute. Takes the name of the child block (`None`
/// for the declaration itself) and of the attribute. Unknown attributes are allowed.
pub(crate) type AttributeFilter = Rc<dyn Fn(Option<&str>, &str) -> bool>;

/// State of the store for definition calls.
pub(crate) struct DefinitionState {
    /// Attributes whose evaluation is in `evaluation_time`.
    excused: std::collections::BTreeSet<String>,
    /// Time of the slow evaluations of attributes, which is not that of the module.
    evaluation_time: Duration,
    pub(crate) limiter: Limiter,
    declaration: Option<VisibleDeclaration>,
    /// The catalog, and the type whose desired states the guest sees.
    pub(super) catalog: Option<(Arc<Peers>, TypeName)>,
    /// Queries of the catalog in the last call. `None` if they are too many or too long.
    pub(crate) peer_queries: Option<Vec<PeerQuery>>,
}

/// The declaration of the current call.
struct VisibleDeclaration {
    parameters: Rc<dyn Parameters>,
    /// Child blocks that the guest has asked for, by name.
    children: BTreeMap<String, Vec<ChildBlock>>,
    /// Attributes that the call may read. `None` allows all.
    readable: Option<AttributeFilter>,
}

impl DefinitionState {
    pub(crate) fn new() -> Self {
        Self {
            excused: Default::default(),
            evaluation_time: Duration::ZERO,
            limiter: Limiter::strict(DEFINITION_MEMORY_BYTES),
            declaration: None,
            catalog: None,
            peer_queries: None,
        }
    }

    /// Hides the declaration and the catalog of the last call.
    pub(super) fn hide_inputs(&mut self) {
        self.declaration = None;
        self.catalog = None;
    }

    /// Shows a declaration to the current call. With `readable`, only some of its attributes.
    pub(crate) fn show_declaration(
        &mut self,
        parameters: Rc<dyn Parameters>,
        readable: Option<AttributeFilter>,
    ) {
        self.declaration =
            Some(VisibleDeclaration { parameters, children: BTreeMap::new(), readable });
    }

    /// Shows `peers` to the current call, with the desired state of those of type `own_type`.
    pub(crate) fn show_peers(&mut self, own_type: TypeName, peers: Arc<Peers>) {
        self.catalog = Some((peers, own_type));
        self.peer_queries = Some(Vec::new());
    }

    fn declaration(&mut self) -> wasmtime::Result<&mut VisibleDeclaration> {
        self.declaration.as_mut().ok_or_else(|| unavailable("parameters", "declaration"))
    }

    /// Returns the result of `ask` for the attribute at `path`.
    fn with_attribute<T>(
        &mut self,
        path: String,
        ask: impl FnOnce(&dyn Parameters, &str) -> Result<T, ParameterError>,
    ) -> wasmtime::Result<Result<T, WitParameterError>> {
        let declaration = self.declaration()?;
        let (block, name) = split_path(&path);
        let is_readable =
            |readable: &AttributeFilter| readable(block.map(|(block_name, _)| block_name), name);
        if !declaration.readable.as_ref().is_none_or(is_readable) {
            return Err(wasmtime::Error::new(Fault::NotIdentity { attribute: name.to_owned() }));
        }
        let started = Instant::now();
        let answer = match block {
            None => ask(&*declaration.parameters, name),
            Some((block, index)) => declaration.children(block).and_then(|children| {
                ask(&*children.get(index).ok_or(ParameterError::Unknown)?.parameters, name)
            }),
        };
        // A value is evaluated once, so a module cannot gain time by reading it again and again.
        if !matches!(answer, Err(ParameterError::Unknown))
            && started.elapsed() >= SLOW_EVALUATION
            && self.excused.insert(path.clone())
        {
            self.evaluation_time += started.elapsed();
        }
        Ok(answer.map_err(|error| parameter_error(error, path)))
    }
}

impl HostState for DefinitionState {
    fn kind(&self) -> InstanceKind {
        InstanceKind::Definition
    }

    fn limiter(&mut self) -> &mut Limiter {
        &mut self.limiter
    }

    async fn serve(&mut self, number: usize, arguments: Decoder<'_>) -> wasmtime::Result<Encoder> {
        serve_definition(self, number, arguments).await
    }

    fn excused_time(&self) -> Duration {
        self.evaluation_time
    }
}

impl log::Host for DefinitionState {
    fn write(&mut self, _: log::Level, message: String) -> wasmtime::Result<()> {
        tracing::debug!(target: "guest", "{}", escape(&truncate(message, MAX_MESSAGE_BYTES)));
        Ok(())
    }

    fn panic(&mut self, message: String) -> wasmtime::Result<()> {
        Err(Panic(message).into())
    }
}

impl VisibleDeclaration {
    fn children(&mut self, block: &str) -> Result<&[ChildBlock], ParameterError> {
        if !self.children.contains_key(block) {
            let children = self.parameters.children(block)?;
            // A guest can ask for any number of names that no block has.
            if children.is_empty() {
                return Ok(&[]);
            }
            self.children.insert(block.to_owned(), children);
        }
        Ok(&self.children[block])
    }
}

/// Splits `retry[0].tries` into the child block with its index, and the name of the attribute.
fn split_path(path: &str) -> (Option<(&str, usize)>, &str) {
    let in_block = || {
        let (block, rest) = path.split_once('[')?;
        let (index, name) = rest.split_once("].")?;
        Some((Some((block, index.parse().ok()?)), name))
    };
    in_block().unwrap_or((None, path))
}

/// Returns the error for a call of `interface` from a function that does not get `input`.
pub(super) fn unavailable(interface: &str, input: &str) -> wasmtime::Error {
    let message = format!("called `{interface}` in a function that has no {input}");
    wasmtime::Error::new(Fault::ContractViolation { message })
}

/// Returns true if `name` is flagged identity, or is not among `attributes`.
pub(crate) fn is_identity(attributes: &[Attribute], name: &str) -> bool {
    !attributes.iter().any(|attribute| attribute.name == name && !attribute.identity)
}

impl parameters::Host for DefinitionState {
    fn has(&mut self, path: String) -> wasmtime::Result<Result<bool, WitParameterError>> {
        self.with_attribute(path, |parameters, name| parameters.has(name))
    }

    fn read(
        &mut self,
        path: String,
    ) -> wasmtime::Result<Result<Option<String>, WitParameterError>> {
        Ok(match self.with_attribute(path, |parameters, name| parameters.read(name))? {
            Ok(value) => {
                let text = value.as_ref().map(convert::canonical).transpose();
                Ok(text.map_err(wasmtime::Error::msg)?)
            }
            Err(error) => Err(error),
        })
    }

    fn children(
        &mut self,
        block: String,
    ) -> wasmtime::Result<Result<Vec<Option<String>>, WitParameterError>> {
        let children = self.declaration()?.children(&block);
        let labels = children.map(|found| found.iter().map(|child| child.label.clone()).collect());
        Ok(labels.map_err(|error| parameter_error(error, block)))
    }
}

fn parameter_error(error: ParameterError, name: String) -> WitParameterError {
    match error {
        ParameterError::Deferred => WitParameterError::Deferred,
        ParameterError::Failed => WitParameterError::Failed,
        ParameterError::Unknown => WitParameterError::Unknown(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct NoBlocks;

    impl Parameters for NoBlocks {
        fn has(&self, _: &str) -> Result<bool, ParameterError> {
            Ok(false)
        }

        fn read(&self, _: &str) -> Result<Option<serde_json::Value>, ParameterError> {
            Ok(None)
        }

        fn children(&self, _: &str) -> Result<Vec<ChildBlock>, ParameterError> {
            Ok(Vec::new())
        }
    }

    #[test]
    fn name_without_block_is_not_kept() {
        let parameters = Rc::new(NoBlocks);
        let mut declaration =
            VisibleDeclaration { parameters, children: BTreeMap::new(), readable: None };
        assert!(declaration.children("any").is_ok_and(<[_]>::is_empty));
        assert!(declaration.children.is_empty());
    }
}
