//! Host functions of `log`.

use host_base::error::HostCallError;

use super::{Level, Panic, WITHHELD_MESSAGE, requests};
use crate::shared::bindings::runtime::host::log;
use crate::shared::context::{HostContext, into_trap};

impl log::Host for HostContext {
    fn write(&mut self, level: log::Level, message: String) -> wasmtime::Result<()> {
        let level = Level::from(level);
        // The WIT has no error for a refusal, so it traps. A message after the deadline is still
        // worth keeping.
        match self.authorize(&requests::write()) {
            Ok(()) | Err(HostCallError::Deadline) => {}
            Err(error) => return Err(into_trap(error)),
        }
        let mut message = if self.has_read_secret { WITHHELD_MESSAGE.to_owned() } else { message };
        self.node().known_secrets().mask(&mut message);
        let _entered = self.span.clone().entered();
        if let Some(line) = self.log.add(level, &message) {
            let text = &line.text;
            match line.level {
                Level::Debug => tracing::debug!(target: "guest", "{text}"),
                Level::Info => tracing::info!(target: "guest", "{text}"),
                Level::Warning => tracing::warn!(target: "guest", "{text}"),
            }
        }
        Ok(())
    }

    fn panic(&mut self, message: String) -> wasmtime::Result<()> {
        match self.authorize(&requests::panic()) {
            Ok(()) | Err(HostCallError::Deadline) => {
                Err(Panic(if self.has_read_secret { WITHHELD_MESSAGE.to_owned() } else { message })
                    .into())
            }
            Err(error) => Err(into_trap(error)),
        }
    }
}
