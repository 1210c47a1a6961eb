//! Marks a resource as not rehearsed if a copy of the node cannot run it.

use host_access::Domain;
use host_functions::kernel::ParameterName;
use host_functions::rehearsal::settings;
use runtime_model::catalog::Resource;
use runtime_model::report::{Action, Outcome, ResourceReport};

const KERNEL: &str = "it changes the kernel, which the copy shares with the node";
const DEVICE: &str = "it needs a block device";
const NETWORK: &str = "it needs the network";

/// Words with which programs fail because of the walls of the copy, in lower case. A failure without such words
/// counts as a failure.
const SYMPTOMS: [(&str, &[&str]); 16] = [
    (KERNEL, &["modprobe", "operation not permitted"]),
    (KERNEL, &["sysctl: permission denied"]),
    (DEVICE, &["failed to setup loop device"]),
    (DEVICE, &["special device /dev/", "does not exist"]),
    (DEVICE, &["swapon failed"]),
    (NETWORK, &["could not resolve host"]),
    (NETWORK, &["could not translate host name"]),
    (NETWORK, &["host not found in"]),
    (NETWORK, &["name or service not known"]),
    (NETWORK, &["network is unreachable"]),
    (NETWORK, &["network unreachable"]),
    (NETWORK, &["no network in a rehearsal"]),
    (NETWORK, &["temporary failure in name resolution"]),
    (NETWORK, &["temporary failure resolving"]),
    (NETWORK, &["failed to lookup address"]),
    (NETWORK, &["unable to resolve host address"]),
];

/// Returns the report of a resource that must not run in this copy.
pub(super) fn decided_report(resource: &Resource) -> Option<ResourceReport> {
    let (settings, address) = (settings()?, resource.id.to_string());
    let untouched = ResourceReport::untouched(resource.id.clone());
    match settings.impossible.get(&address) {
        Some(reason) => Some(not_rehearsed(untouched, reason.clone())),
        None if settings.settled.contains(&address) => {
            Some(ResourceReport { outcome: Outcome::Unchanged, ..untouched })
        }
        None => None,
    }
}

/// Marks a failure that the copy has caused. Returns true if other resources can do without this one.
pub(super) fn excuse(resource: &Resource, report: &mut ResourceReport) -> bool {
    let Some(settings) =
        settings().filter(|_| matches!(report.outcome, Outcome::Failed | Outcome::CannotPlan))
    else {
        return false;
    };
    let failure = report.failure.iter().flat_map(|it| std::iter::once(&it.message).chain(&it.hint));
    let health = report.health.iter().filter_map(|it| it.message.as_ref());
    let texts = failure.chain(health).chain(&report.reason).chain(&report.log);
    let text = Vec::from_iter(texts.map(String::as_str)).join("\n");
    let parameters = resource.effects.iter().filter(|it| it.domain == Domain::Parameter.as_str());
    let is_parameter = parameters.map(|it| it.key.display()).any(|name| {
        text.contains(&name)
            && settings.parameters.contains(&name)
            && ParameterName::parse(&name).is_ok_and(|it| !it.is_writable())
    });
    let has_words =
        |line: &str, words: &[&str]| words.iter().all(|it| line.to_lowercase().contains(it));
    let line_with = |words: &[&str]| text.lines().find(|line| has_words(line, words));
    let mut other_failure = None;
    let reason = match SYMPTOMS.iter().find_map(|(reason, words)| Some((reason, line_with(words)?)))
    {
        _ if is_parameter => KERNEL.to_owned(),
        Some((reason, line)) => {
            // The symptom may be a mere warning, so the operator also gets the last line.
            let message = report.failure.as_ref().map(|it| it.message.as_str());
            let others = text.lines().filter(|it| *it != line && Some(*it) != message);
            let last = others.map(str::trim).rfind(|it| !it.is_empty());
            if last.is_some_and(|last| !SYMPTOMS.iter().any(|(_, words)| has_words(last, words))) {
                other_failure.clone_from(&report.failure);
            }
            format!(
                "{reason} ({}{})",
                line.trim(),
                last.map(|it| format!("; {it}")).unwrap_or_default()
            )
        }
        None => return false,
    };
    *report = ResourceReport { failure: other_failure, ..not_rehearsed(report.clone(), reason) };
    is_parameter
}

fn not_rehearsed(report: ResourceReport, reason: String) -> ResourceReport {
    let (outcome, action, reason) = (Outcome::NotRehearsed, Action::Skip, Some(reason));
    ResourceReport { outcome, action, reason, failure: None, health: None, ..report }
}
