//! Host function of `facts`.

use host_access::text::truncate;
use host_access::{Access, DenialRule};
use host_drivers::facts::CUSTOM_DIRECTORY;
use serde_json::Value as Json;

use super::requests;
use crate::shared::bindings::runtime::host::facts;
use crate::shared::context::HostContext;
use crate::shared::context::into_trap;
use crate::shared::trace::Call;

/// Maximum size of a fact name in the audit trail, in bytes.
const MAX_FACT_NAME_BYTES: usize = 255;

impl facts::Host for HostContext {
    fn get(&mut self, name: String) -> wasmtime::Result<Option<String>> {
        let display_name: String = truncate(&name, MAX_FACT_NAME_BYTES);
        // The WIT function has no error type, so a refusal traps.
        self.authorize(&requests::get(&display_name)).map_err(into_trap)?;
        if name.split('.').next() == Some("custom") && !self.may_read_custom_facts() {
            let rule = DenialRule::NotGranted {
                access: Access::Read,
                path: CUSTOM_DIRECTORY.into(),
                beneath: true,
            };
            return Err(into_trap(self.deny(&requests::get(&display_name), rule)));
        }

        let found = self.node().facts().get(name.split('.')).as_ref().map(Json::to_string);
        if name.len() <= MAX_FACT_NAME_BYTES {
            self.trace_answer(&found, || Call::Fact { name });
        }
        Ok(found)
    }
}

impl HostContext {
    /// Root reads the files and runs the programs of these facts, so they may have more than every user can see.
    fn may_read_custom_facts(&self) -> bool {
        let grant = &self.permissions().grant;
        let directory = CUSTOM_DIRECTORY.as_bytes();
        grant.builtin
            || (grant.files.read.iter().any(|pattern| pattern.covers_beneath(directory))
                && !grant.files.deny.iter().any(|pattern| pattern.touches_beneath(directory)))
    }
}
