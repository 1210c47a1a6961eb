//! Reads and restores the state of a service, for an [undo](crate::undo).

use host_base::error::HostCallError;
use host_drivers::openrc::{OpenrcChange, OpenrcState};

use super::host::{service_name, to_host_error};
use crate::shared::context::HostContext;
use crate::undo::ServiceState;

impl HostContext {
    pub(crate) fn openrc_state(&self, name: &str) -> Result<ServiceState, HostCallError> {
        let service = self.node().openrc().service(&service_name(name)?).map_err(to_host_error)?;
        Ok(service.map_or_else(ServiceState::default, |service| ServiceState {
            is_active: !matches!(service.state, OpenrcState::Stopped | OpenrcState::Crashed),
            boot: service.runlevels.into_iter().collect(),
        }))
    }

    /// Takes away what the `earlier` state lacks. With `adds`, gives back what it has.
    pub(crate) fn restore_openrc_service(
        &self,
        name: &str,
        earlier: &ServiceState,
        adds: bool,
    ) -> Result<(), HostCallError> {
        let present = self.openrc_state(name)?;
        let (from, to) = if adds { (earlier, &present) } else { (&present, earlier) };
        for runlevel in from.boot.difference(&to.boot) {
            let runlevel = service_name(runlevel)?;
            self.change_openrc_service(
                name,
                &if adds { OpenrcChange::Add(runlevel) } else { OpenrcChange::Remove(runlevel) },
            )?;
        }
        match (from.is_active && !to.is_active, adds) {
            (false, _) => Ok(()),
            (true, false) => self.change_openrc_service(name, &OpenrcChange::Stop),
            (true, true) => [OpenrcChange::Zap, OpenrcChange::Start]
                .iter()
                .try_for_each(|change| self.change_openrc_service(name, change)),
        }
    }

    pub(crate) fn refresh_openrc_service(
        &self,
        name: &str,
        is_reload: bool,
    ) -> Result<(), HostCallError> {
        self.change_openrc_service(
            name,
            if is_reload { &OpenrcChange::Reload } else { &OpenrcChange::Restart },
        )
    }

    /// Does nothing if the script of the service is gone.
    fn change_openrc_service(
        &self,
        name: &str,
        change: &OpenrcChange,
    ) -> Result<(), HostCallError> {
        let openrc = self.node().openrc();
        let name = service_name(name)?;
        if openrc.service(&name).map_err(to_host_error)?.is_none() {
            return Ok(());
        }
        openrc
            .change(change, &name, self.deadline())
            .map_err(to_host_error)?
            .map_or(Ok(()), |output| Err(HostCallError::Other(output)))
    }
}
