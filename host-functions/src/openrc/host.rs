//! Host functions of `openrc`.

use host_access::AccessRequest;
use host_access::text::{escape, truncate};
use host_base::error::{HostCallError, MAX_ERROR_TEXT_BYTES};
use host_drivers::openrc::{OpenrcChange, OpenrcError, OpenrcState, Service, ServiceName};

use super::requests;
use crate::shared::bindings::runtime::unstable::openrc as wit;
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectName, UndoAction};

/// Maximum size of an invalid name in an error text, in bytes.
const MAX_DISPLAY_NAME_BYTES: usize = 80;

type ChangeResult = Result<wit::ScriptResult, HostCallError>;

impl wit::Host for HostContext {
    fn status(&mut self, name: String) -> Result<Option<wit::Service>, HostCallError> {
        let name = service_name(&name)?;
        self.authorize(&requests::status(&name))?;
        Ok(self.node().openrc().service(&name).map_err(to_host_error)?.map(to_wit))
    }

    fn start(&mut self, name: String) -> ChangeResult {
        self.openrc(requests::start, &name, OpenrcChange::Start)
    }

    fn stop(&mut self, name: String) -> ChangeResult {
        self.openrc(requests::stop, &name, OpenrcChange::Stop)
    }

    fn restart(&mut self, name: String) -> ChangeResult {
        self.openrc(requests::restart, &name, OpenrcChange::Restart)
    }

    fn reload(&mut self, name: String) -> ChangeResult {
        self.openrc(requests::reload, &name, OpenrcChange::Reload)
    }

    fn zap(&mut self, name: String) -> ChangeResult {
        self.openrc(requests::zap, &name, OpenrcChange::Zap)
    }

    fn add(&mut self, name: String, runlevel: String) -> ChangeResult {
        let runlevel = service_name(&runlevel)?;
        self.openrc(
            |name| requests::add(name, &runlevel),
            &name,
            OpenrcChange::Add(runlevel.clone()),
        )
    }

    fn remove(&mut self, name: String, runlevel: String) -> ChangeResult {
        let runlevel = service_name(&runlevel)?;
        self.openrc(
            |name| requests::remove(name, &runlevel),
            &name,
            OpenrcChange::Remove(runlevel.clone()),
        )
    }
}

impl HostContext {
    fn openrc(
        &mut self,
        request: impl FnOnce(&ServiceName) -> AccessRequest,
        name: &str,
        change: OpenrcChange,
    ) -> ChangeResult {
        let name = service_name(name)?;
        self.authorize(&request(&name))?;
        let service = ObjectName::OpenrcService(name.as_str().to_owned());
        self.record_object(service.clone(), Extent::Whole)?;
        if matches!(change, OpenrcChange::Restart | OpenrcChange::Reload) {
            self.record_action(UndoAction::Refresh {
                service,
                is_reload: matches!(change, OpenrcChange::Reload),
            })?;
        }
        self.mark_change();
        let result = self.node().openrc().change(&change, &name, self.deadline());
        // Scripts of the service may have changed packages.
        self.node().packages().invalidate();
        Ok(result.map_err(to_host_error)?.map_or(Ok(()), |text| Err(escape(&text))))
    }
}

pub(super) fn service_name(name: &str) -> Result<ServiceName, HostCallError> {
    ServiceName::parse(name).map_err(|error| {
        let display_name: String = truncate(name, MAX_DISPLAY_NAME_BYTES);
        HostCallError::invalid(format!(
            "invalid service or runlevel name `{}`: {error}",
            escape(&display_name)
        ))
    })
}

fn to_wit(service: Service) -> wit::Service {
    let state = match service.state {
        OpenrcState::Stopped => wit::State::Stopped,
        OpenrcState::Started => wit::State::Started,
        OpenrcState::Starting => wit::State::Starting,
        OpenrcState::Stopping => wit::State::Stopping,
        OpenrcState::Inactive => wit::State::Inactive,
        OpenrcState::Crashed => wit::State::Crashed,
    };
    wit::Service { state, runlevels: service.runlevels }
}

pub(super) fn to_host_error(error: OpenrcError) -> HostCallError {
    match error {
        OpenrcError::Unsupported(why) => HostCallError::Unsupported(why.to_owned()),
        OpenrcError::Deadline => HostCallError::Deadline,
        OpenrcError::System { failed_step, source } => HostCallError::Other(truncate(
            format!("{failed_step}: {}", escape(&source.to_string())),
            MAX_ERROR_TEXT_BYTES,
        )),
    }
}
