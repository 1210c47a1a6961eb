//! Reads and restores the state of a service, for an [undo](crate::undo).

use super::host::{failed, service_name};
use super::{Change, State};
use crate::context::HostContext;
use crate::error::CallError;
use crate::undo::ServiceState;

impl HostContext {
    pub(crate) fn openrc_state(&self, name: &str) -> Result<ServiceState, CallError> {
        let service = self.node().openrc().service(&service_name(name)?).map_err(failed)?;
        Ok(service.map_or_else(ServiceState::default, |service| ServiceState {
            is_active: !matches!(service.state, State::Stopped | State::Crashed),
            boot: service.runlevels.into_iter().collect(),
        }))
    }

    /// Takes away what the `earlier` state lacks. With `adds`, gives back what it has.
    pub(crate) fn restore_openrc_service(&self, name: &str, earlier: &ServiceState, adds: bool) -> Result<(), CallError> {
        let present = self.openrc_state(name)?;
        let (from, to) = if adds { (earlier, &present) } else { (&present, earlier) };
        for runlevel in from.boot.difference(&to.boot) {
            let runlevel = service_name(runlevel)?;
            self.change_openrc_service(name, &if adds { Change::Add(runlevel) } else { Change::Remove(runlevel) })?;
        }
        match (from.is_active && !to.is_active, adds) {
            (false, _) => Ok(()),
            (true, false) => self.change_openrc_service(name, &Change::Stop),
            (true, true) => [Change::Zap, Change::Start].iter().try_for_each(|change| self.change_openrc_service(name, change)),
        }
    }

    pub(crate) fn refresh_openrc_service(&self, name: &str, is_reload: bool) -> Result<(), CallError> {
        self.change_openrc_service(name, if is_reload { &Change::Reload } else { &Change::Restart })
    }

    /// Does nothing if the script of the service is gone.
    fn change_openrc_service(&self, name: &str, change: &Change) -> Result<(), CallError> {
        let (openrc, name) = (self.node().openrc(), service_name(name)?);
        if openrc.service(&name).map_err(failed)?.is_none() {
            return Ok(());
        }
        openrc.change(change, &name, self.deadline()).map_err(failed)?.map_or(Ok(()), |output| Err(CallError::Other(output)))
    }
}
