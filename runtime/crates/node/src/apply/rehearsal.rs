//! Marks a resource as not rehearsed if it needs something that the copy of a node lacks.

use host_access::Domain;
use host_base::rehearsal::{RehearsalSettings, settings};
use host_functions::kernel::ParameterName;
use host_functions::retire::is_service;
use runtime_model::catalog::Effect;
use runtime_model::rehearsal::Facility;
use runtime_model::report::{LogEntry, Outcome, ResourceReport};

use crate::ending::Ending;
use crate::resolve::ResolvedResource;

/// Starts of the servers that lie on the machine itself, after their scheme.
const LOCAL_HOSTS: [&str; 3] = ["127.", "[::1]", "localhost"];

/// Returns the ending of a resource that must not run in this copy.
pub(super) fn decided_ending(resolved: &ResolvedResource) -> Option<Ending> {
    let settings = settings()?;
    let address = resolved.id().to_string();

    if settings.settled.contains(&address) {
        Some(Ending::Unchanged)
    } else if has_need(resolved, Facility::Device) {
        Some(Ending::NotRehearsed("it needs a block device".to_owned()))
    } else {
        settings.impossible.get(&address).cloned().map(Ending::NotRehearsed)
    }
}

/// Marks a resource that has failed in this copy as not rehearsed, if it needs the kernel or the network.
pub(super) fn excuse_failure(resolved: &ResolvedResource, report: &mut ResourceReport) {
    let (Some(settings), Outcome::Failed | Outcome::CannotPlan) = (settings(), report.outcome)
    else {
        return;
    };
    let resource = resolved.resource();

    let is_unstartable = |effect: &Effect| {
        is_service(&effect.domain) && settings.unstartable_units.contains(&effect.key.display())
    };
    let reason = if resource.all_effects().any(is_unstartable) {
        "its service runs on the node, but does not start in the copy"
    } else if has_need(resolved, Facility::Kernel)
        || resource.effects.iter().any(|effect| is_shared_parameter(effect, settings))
    {
        "it changes the kernel, which the copy shares with the node"
    } else if has_need(resolved, Facility::Network)
        || resource.servers().any(|server| is_remote(&server.display()))
    {
        "it needs the network"
    } else {
        return;
    };

    // The failure may have another cause, so the operator still sees it.
    let failure =
        report.failure.take().into_iter().flat_map(|failure| [Some(failure.message), failure.hint]);
    let texts: Vec<_> = failure.flatten().chain(report.reason.take()).collect();
    report.log.extend(texts.into_iter().map(|text| LogEntry::Info(format!("in the copy: {text}"))));

    report.health = None;
    Ending::NotRehearsed(reason.to_owned()).write_to(report);
}

fn has_need(resolved: &ResolvedResource, facility: Facility) -> bool {
    resolved.resource().needs.contains(&facility) || resolved.semantics().needs.contains(&facility)
}

/// Returns true for a parameter that the node has, and that only the node can set.
fn is_shared_parameter(effect: &Effect, settings: &RehearsalSettings) -> bool {
    let name = effect.key.display();
    effect.domain == Domain::Parameter.as_str()
        && settings.parameters.contains(&name)
        && ParameterName::parse(&name).is_ok_and(|name| !name.is_writable())
}

/// Returns true for a TCP server or an HTTP origin on another machine.
fn is_remote(server: &str) -> bool {
    let host =
        ["tcp:", "http://", "https://"].iter().find_map(|scheme| server.strip_prefix(scheme));
    host.is_some_and(|host| {
        !host.contains('*') && !LOCAL_HOSTS.iter().any(|local| host.starts_with(local))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_servers_elsewhere_are_remote() {
        for server in ["tcp:db.example.org:5432", "https://192.0.2.1"] {
            assert!(is_remote(server), "{server}");
        }
        for server in [
            "/run/postgresql",
            "unix:/run/a.sock",
            "tcp:*",
            "tcp:localhost:80",
            "http://127.0.0.1:3000",
        ] {
            assert!(!is_remote(server), "{server}");
        }
    }
}
