//! Settings of a run inside a throwaway machine. The process that has started the machine writes
//! them to a file there.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use host_access::{
    Access, AccessRequest, AuthorizationContext, CapabilityRequest, Permissions, authorize,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

/// Path of the settings in the machine.
pub const SETTINGS_PATH: &str = "/run/machine/rehearsal.json";

/// Message of the log for a request of a module without which a call would have been denied.
pub const REQUEST_USED: &str = "request used";

/// Starts of the lines on standard error with which a run asks for a survey, before and after a command with a secret.
/// The rest of the line is the path of a file, which the run waits for.
pub const SURVEY_REQUESTS: [&str; 2] = ["survey before a secret: ", "survey after a secret: "];

/// Settings for the runs in one machine.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RehearsalSettings {
    /// Facts of the node that its copy does not share, by the first part of their path.
    pub facts: Map<String, Json>,
    /// Address of the relay, as a proxy for package managers.
    pub proxy: String,
    /// True if all programs get the proxy.
    pub is_network_open: bool,
    /// Addresses of resources that need not run, since they have their state on the node.
    pub settled: BTreeSet<String>,
    /// Addresses of resources whose files the machine lacks, with the reason.
    pub impossible: BTreeMap<String, String>,
    /// Units that run on the node, but that have not started in the machine before any change.
    pub unstartable_units: BTreeSet<String>,
    /// Kernel parameters that the manifest names and the node has.
    pub parameters: BTreeSet<String>,
    /// True to log [`REQUEST_USED`].
    pub logs_requests: bool,
    /// True to wait for a survey before and after each command with a secret.
    pub awaits_surveys: bool,
    /// Number of changing host calls after which the run kills itself.
    pub kill_after_changes: Option<u64>,
}

static CHANGE_COUNT: AtomicU64 = AtomicU64::new(0);

/// Returns the settings. `None` on a real node, even if somebody has put the file there.
#[expect(clippy::disallowed_methods, reason = "the program's own file")]
pub fn settings() -> Option<&'static RehearsalSettings> {
    static SETTINGS: LazyLock<Option<RehearsalSettings>> = LazyLock::new(|| {
        let text = std::fs::read(SETTINGS_PATH).ok()?;
        if !runtime_machine::is_inside() {
            return None;
        }
        serde_json::from_slice(&text).ok()
    });
    SETTINGS.as_ref()
}

/// Returns the variables that lead a program to the relay.
pub fn proxy_variables(is_package_manager: bool) -> Vec<(&'static str, &'static str)> {
    let Some(settings) =
        settings().filter(|settings| is_package_manager || settings.is_network_open)
    else {
        return Vec::new();
    };
    let proxies = ["http_proxy", "https_proxy"].map(|name| (name, settings.proxy.as_str()));
    let local = (!is_package_manager).then_some(("no_proxy", "localhost,127.0.0.1,::1"));
    proxies.into_iter().chain(local).collect()
}

/// Runs a command with a secret. The rehearsal can then tell which names the command has made.
pub fn between_surveys<T>(deadline: Instant, run: impl FnOnce() -> T) -> T {
    let await_survey = |request: &str| {
        if settings().is_some_and(|settings| settings.awaits_surveys) {
            let path = format!("/run/machine/survey-{}", rustix::thread::gettid().as_raw_nonzero());
            let _ = std::io::stderr().write_all(format!("{request}{path}\n").as_bytes());
            while rustix::fs::unlink(&path).is_err() && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    };
    await_survey(SURVEY_REQUESTS[0]);
    let result = run();
    await_survey(SURVEY_REQUESTS[1]);
    result
}

pub fn count_change() {
    CHANGE_COUNT.fetch_add(1, Ordering::Relaxed);
}

/// Ends this process like a crash, if the settings ask for that by now.
pub fn kill_if_due() {
    let limit = settings().and_then(|settings| settings.kill_after_changes);
    if limit.is_some_and(|limit| CHANGE_COUNT.load(Ordering::Relaxed) >= limit) {
        let _ = nix::sys::signal::raise(nix::sys::signal::SIGKILL);
    }
}

/// Logs the number of each request of the module that an allowed call needs.
pub fn log_used_requests(context: &AuthorizationContext<'_>, request: &AccessRequest) {
    let all = &context.permissions.requested;
    if settings().is_some_and(|settings| settings.logs_requests) {
        for number in 0..all.len() {
            // Two requests for one program differ only in their arguments, which are not among these.
            let others: Vec<_> =
                all.iter().filter(|other| **other != all[number]).cloned().collect();
            // The host checks these against the policy only, so they always count as used.
            let is_for_row = match &all[number] {
                CapabilityRequest::Secret(_) | CapabilityRequest::FileRight => true,
                CapabilityRequest::Files(Access::Read, _) => {
                    request.function.starts_with("processes.")
                }
                _ => false,
            };

            let permissions =
                &Permissions { requested: others.into(), ..context.permissions.clone() };
            if is_for_row
                || authorize(&AuthorizationContext { permissions, ..*context }, request, None)
                    .is_err()
            {
                tracing::debug!(module = permissions.module.name, number, "{REQUEST_USED}");
            }
        }
    }
}
