//! The node and its locked state, for one command. An apply and the undos that it starts share
//! them.

use runtime_model::report::RunMode;
use runtime_state::{CheckedPages, StateSnapshot, StateView, Store};

use crate::context::RunContext;
use crate::error::NodeError;
use crate::request::NodeRequest;

/// The state of the node under a lock.
pub(crate) enum LockedState {
    /// For a plan, which writes nothing.
    Shared(StateSnapshot),
    /// `None` while the thread of the journal has the store.
    Exclusive(Option<Store>),
}

impl LockedState {
    /// Takes the lock that the mode of `request` needs.
    pub(crate) fn open(
        request: &NodeRequest,
        checked: Option<CheckedPages>,
    ) -> Result<Self, NodeError> {
        Ok(match request.mode {
            RunMode::Noop => Self::Shared(StateSnapshot::open_checked(
                &request.location(),
                &request.scratch,
                checked,
            )?),
            RunMode::Apply => {
                Self::Exclusive(Some(Store::open_checked(&request.location(), checked)?))
            }
        })
    }

    pub(crate) fn view(&self) -> &StateView {
        match self {
            Self::Shared(snapshot) => snapshot.view(),
            Self::Exclusive(store) => {
                store.as_ref().expect("the journal has returned the store").view()
            }
        }
    }

    /// Returns the store. `None` in a plan.
    pub(crate) fn store(&mut self) -> Option<&mut Store> {
        match self {
            Self::Shared(_) => None,
            Self::Exclusive(store) => store.as_mut(),
        }
    }

    /// Takes the store for a journal, until [`put_back`](Self::put_back). `None` in a plan.
    pub(crate) fn take_store(&mut self) -> Option<Store> {
        match self {
            Self::Shared(_) => None,
            Self::Exclusive(store) => store.take(),
        }
    }

    pub(crate) fn put_back(&mut self, store: Store) {
        *self = Self::Exclusive(Some(store));
    }
}

pub(crate) struct Session<'r> {
    pub(crate) request: &'r NodeRequest,
    pub(crate) context: RunContext,
    // Declared after the context, so that the lock outlasts the programs of the run.
    pub(crate) state: LockedState,
}

impl<'r> Session<'r> {
    pub(crate) fn new(request: &'r NodeRequest, state: LockedState) -> Result<Self, NodeError> {
        Ok(Self { request, context: RunContext::open(request)?, state })
    }
}
