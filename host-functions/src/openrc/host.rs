//! Host functions of `openrc`.

use host_access::AccessRequest;
use host_access::text::{escape, truncate};

use super::{Change, OpenrcError, Service, ServiceName, State, requests};
use crate::bindings::runtime::host::openrc as wit;
use crate::context::HostContext;
use crate::error::{CallError, MAX_ERROR_TEXT};
use crate::undo::{Action, Extent, ObjectName};

/// Maximum size of an invalid name in an error text, in bytes.
const MAX_SHOWN: usize = 80;

/// Error output of the tool, if it failed.
type Said = Result<Option<String>, CallError>;

impl wit::Host for HostContext {
    fn status(&mut self, name: String) -> Result<Option<wit::Service>, CallError> {
        let name = service_name(&name)?;
        self.authorize(&requests::status(&name))?;
        Ok(self.node().openrc().service(&name).map_err(failed)?.map(told))
    }

    fn start(&mut self, name: String) -> Said {
        self.openrc(requests::start, &name, Change::Start)
    }

    fn stop(&mut self, name: String) -> Said {
        self.openrc(requests::stop, &name, Change::Stop)
    }

    fn restart(&mut self, name: String) -> Said {
        self.openrc(requests::restart, &name, Change::Restart)
    }

    fn reload(&mut self, name: String) -> Said {
        self.openrc(requests::reload, &name, Change::Reload)
    }

    fn zap(&mut self, name: String) -> Said {
        self.openrc(requests::zap, &name, Change::Zap)
    }

    fn add(&mut self, name: String, runlevel: String) -> Said {
        let runlevel = service_name(&runlevel)?;
        self.openrc(|name| requests::add(name, &runlevel), &name, Change::Add(runlevel.clone()))
    }

    fn remove(&mut self, name: String, runlevel: String) -> Said {
        let runlevel = service_name(&runlevel)?;
        self.openrc(|name| requests::remove(name, &runlevel), &name, Change::Remove(runlevel.clone()))
    }
}

impl HostContext {
    fn openrc(&mut self, request: impl FnOnce(&ServiceName) -> AccessRequest, name: &str, change: Change) -> Said {
        let name = service_name(name)?;
        self.authorize(&request(&name))?;
        let service = ObjectName::OpenrcService(name.as_str().to_owned());
        self.record_object(service.clone(), Extent::Whole)?;
        if matches!(change, Change::Restart | Change::Reload) {
            self.record_action(Action::Refresh { service, is_reload: matches!(change, Change::Reload) })?;
        }
        self.mark_change();
        let said = self.node().openrc().change(&change, &name, self.deadline());
        // Scripts of the service may have changed packages.
        self.node().packages().invalidate();
        Ok(said.map_err(failed)?.map(|text| escape(&text)))
    }
}

pub(super) fn service_name(name: &str) -> Result<ServiceName, CallError> {
    ServiceName::parse(name).map_err(|error| {
        let shown: String = truncate(name, MAX_SHOWN);
        CallError::invalid(format!("invalid service or runlevel name `{}`: {error}", escape(&shown)))
    })
}

fn told(service: Service) -> wit::Service {
    let state = match service.state {
        State::Stopped => wit::State::Stopped,
        State::Started => wit::State::Started,
        State::Starting => wit::State::Starting,
        State::Stopping => wit::State::Stopping,
        State::Inactive => wit::State::Inactive,
        State::Crashed => wit::State::Crashed,
    };
    wit::Service { state, runlevels: service.runlevels }
}

pub(super) fn failed(error: OpenrcError) -> CallError {
    match error {
        OpenrcError::Unsupported(why) => CallError::Unsupported(why.to_owned()),
        OpenrcError::Deadline => CallError::Deadline,
        OpenrcError::System { doing, source } => {
            CallError::Other(truncate(format!("{doing}: {}", escape(&source.to_string())), MAX_ERROR_TEXT))
        }
    }
}
