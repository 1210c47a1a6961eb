//! Permissions for the functions of `openrc`: the same as for the systemd unit of that name.

use host_access::{AccessRequest, Domain, Operation};
use host_drivers::openrc::ServiceName;

pub(crate) fn status(service: &ServiceName) -> AccessRequest {
    AccessRequest::new("openrc.status", Operation::Content, service).needs_object(
        Domain::Unit,
        "read",
        &service.unit(),
    )
}

pub(crate) fn start(service: &ServiceName) -> AccessRequest {
    change("openrc.start", "start", service)
}

pub(crate) fn stop(service: &ServiceName) -> AccessRequest {
    change("openrc.stop", "stop", service)
}

pub(crate) fn restart(service: &ServiceName) -> AccessRequest {
    change("openrc.restart", "restart", service)
}

pub(crate) fn reload(service: &ServiceName) -> AccessRequest {
    change("openrc.reload", "reload", service)
}

pub(crate) fn zap(service: &ServiceName) -> AccessRequest {
    change("openrc.zap", "start", service)
}

pub(crate) fn add(service: &ServiceName, runlevel: &ServiceName) -> AccessRequest {
    in_runlevel(change("openrc.add", "enable", service), runlevel)
}

pub(crate) fn remove(service: &ServiceName, runlevel: &ServiceName) -> AccessRequest {
    in_runlevel(change("openrc.remove", "disable", service), runlevel)
}

fn in_runlevel(request: AccessRequest, runlevel: &ServiceName) -> AccessRequest {
    AccessRequest { subject: format!("{} in the runlevel {runlevel}", request.subject), ..request }
}

fn change(function: &'static str, verb: &'static str, service: &ServiceName) -> AccessRequest {
    AccessRequest::new(function, Operation::Change, service).needs_object(
        Domain::Unit,
        verb,
        &service.unit(),
    )
}
