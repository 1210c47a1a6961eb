//! Connects the journal's intents to the gate that host functions check before each change
//! (invariant I8).

use std::sync::Arc;

use host_access::IntentGate;
use host_functions::HostContext;
use runtime_state::journal::{IntentToken, IntentWitness};

/// Allows an attempt to make changes while its intent is open.
pub(super) fn open_gate(host: &mut HostContext, token: &IntentToken) {
    let staging = token.staging_name().as_str().parse();
    host.set_intent(
        Arc::new(WitnessGate(token.witness())),
        staging.expect("the host accepts the staging names of the journal"),
    );
}

/// Implements the host's gate with a witness from the journal.
struct WitnessGate(IntentWitness);

impl IntentGate for WitnessGate {
    fn is_open(&self) -> bool {
        self.0.is_open()
    }
}
