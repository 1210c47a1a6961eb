//! Attributes of a declaration.

use runtime_sdk::{DefinitionResult, Parameters, ResourceId};
use service_provider::{Desired, Ensure, OnRefresh, ServiceName};

/// Attributes of a declaration. They determine what the resource may do with the service, so all
/// of them must be known on the controller.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the service, as `nginx`, or of a unit with its type, as `nginx.service` or
    /// `certbot.timer`. A name without a type means a service.
    #[attribute(identity, exported)]
    pub name: ServiceName,
    /// Desired activity of the service. If omitted, it is neither started nor stopped.
    #[attribute(ensure, alias = "state", identity, exported)]
    pub ensure: Option<Ensure>,
    /// If true, the service starts at boot. If false, it does not.
    #[attribute(identity, exported)]
    pub enabled: Option<bool>,
    /// If true, the service is masked: nobody can start it, neither by hand nor as a dependency. If
    /// false, a mask is removed.
    #[attribute(identity, exported)]
    pub masked: Option<bool>,
    /// Action when a resource that the service subscribes to has changed: `restart`, `reload`, or
    /// `reload_or_restart`. A refresh never starts a service that does not run.
    #[attribute(identity, default = "restart")]
    pub on_refresh: OnRefresh,
    /// Resources whose changes need only a reload, such as `[file.site]`. The service subscribes to
    /// them. It restarts instead if another subscribed resource has changed too.
    #[attribute(identity)]
    pub reload_on: Option<Vec<ResourceId>>,
    /// If true, changed service definitions are loaded (`systemctl daemon-reload`) before the
    /// service is started or enabled, and the service comes after the resources that write such
    /// definitions.
    #[attribute(identity, default = true)]
    pub daemon_reload: bool,
}

pub fn desired(parameters: &Parameters) -> DefinitionResult<Desired> {
    let desired = Desired {
        name: Attributes::name(parameters)?,
        ensure: Attributes::ensure(parameters)?,
        enabled: Attributes::enabled(parameters)?,
        masked: Attributes::masked(parameters)?,
        on_refresh: Attributes::on_refresh(parameters)?,
        reload_on: Attributes::reload_on(parameters)?,
        daemon_reload: Attributes::daemon_reload(parameters)?,
    };
    desired.check()?;
    Ok(desired)
}
