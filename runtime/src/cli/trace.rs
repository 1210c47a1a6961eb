//! Log on stderr, enabled by `-v` or `RUNTIME_LOG`.

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::OutputOptions;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::time::uptime;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Variable that enables the audit trail, and names its format.
pub(super) const LOG_VARIABLE: &str = "RUNTIME_LOG";

/// This project's crates, and the messages of modules.
const LOG_TARGETS: [&str; 7] = [
    "runtime",
    "host_access",
    "host_base",
    "host_drivers",
    "host_functions",
    "component_build",
    "guest",
];

/// Starts the log. `RUNTIME_LOG` adds every host call.
///
/// # Errors
/// If `RUNTIME_LOG` names no format.
pub(super) fn start(options: OutputOptions, environment: &Environment) -> Result<(), CommandError> {
    let format = environment.variable(&[LOG_VARIABLE]).filter(|format| !format.is_empty());
    let level = match (format.as_deref(), options.verbosity) {
        (Some("text" | "json"), _) => LevelFilter::TRACE,
        (Some(_), _) => {
            let message = format!("`{LOG_VARIABLE}` names no format");
            return Err(usage(message, "set it to `text` or `json`"));
        }
        (None, 0) => return Ok(()),
        (None, 1) => LevelFilter::INFO,
        (None, _) => LevelFilter::DEBUG,
    };
    // The report has the messages of modules, except those for debugging.
    let has_guests = format.is_some() || level == LevelFilter::DEBUG;
    let targets = LOG_TARGETS.into_iter().filter(|target| *target != "guest" || has_guests);
    let log = tracing_subscriber::registry()
        .with(Targets::new().with_targets(targets.map(|target| (target, level))));
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    // Fails if a log was started before, as in tests that share a process. The first log remains.
    let _ = match format.as_deref() {
        Some("json") => {
            log.with(lines.json().flatten_event(true).with_current_span(false)).try_init()
        }
        Some(_) => log.with(lines.with_ansi(false)).try_init(),
        None => log.with(lines.with_ansi(false).with_timer(uptime()).with_target(false)).try_init(),
    };
    Ok(())
}
