//! Writes the state of the agent for the node exporter of Prometheus. No metric is about one resource.

use std::fmt::{Display, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use runtime_command::error::CommandError;
use runtime_command::files;
use serde_json::json;

use crate::state::{AgentState, RunRecord};

pub(crate) fn write(
    path: &Path,
    state: &AgentState,
    unsent_reports: usize,
) -> Result<(), CommandError> {
    let is_foreign_link = |path: &&Path| {
        let is_trusted = |owner| owner == 0 || owner == rustix::process::geteuid().as_raw();
        path.symlink_metadata()
            .is_ok_and(|metadata| metadata.is_symlink() && !is_trusted(metadata.uid()))
    };
    if let Some(link) = path.ancestors().skip(1).find(is_foreign_link) {
        let source =
            std::io::Error::other(format!("`{}` is a link of another user", link.display()));
        return Err(CommandError::Write { path: path.to_owned(), source });
    }
    // The exporter may not be installed yet. Its package gives the directory to its user.
    path.parent().map_or(Ok(()), files::make_directory)?;
    files::write(path, render(state, unsent_reports).as_bytes())
}

#[derive(Default)]
struct Exposition(String);

impl Exposition {
    /// Adds a gauge. Each sample has its labels and its value.
    fn gauge<V: Display>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (String, V)>,
    ) {
        let _ = writeln!(self.0, "# HELP runtime_{name} {help}\n# TYPE runtime_{name} gauge");
        for (labels, value) in samples {
            let labels = if labels.is_empty() { labels } else { format!("{{{labels}}}") };
            let _ = writeln!(self.0, "runtime_{name}{labels} {value}");
        }
    }
}

fn label(name: &str, value: impl Display) -> String {
    format!(
        "{name}=\"{}\"",
        value.to_string().replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
    )
}

fn render(state: &AgentState, unsent_reports: usize) -> String {
    let mut all = Exposition::default();
    let none = String::new;
    all.gauge(
        "build_info",
        "Version of the program.",
        [(label("version", env!("CARGO_PKG_VERSION")), 1)],
    );
    let last = state.last_agent_run.as_ref();
    all.gauge(
        "agent_run_timestamp_seconds",
        "End of the last run of the agent.",
        last.map(|run| (none(), run.ended)),
    );
    all.gauge(
        "agent_run_exit_code",
        "Exit code of the last run of the agent.",
        last.map(|run| (none(), run.exit)),
    );
    all.gauge(
        "source_ok",
        "1 if the last run of the agent has read and accepted its source.",
        last.map(|run| (none(), u8::from(run.is_source_ok))),
    );
    all.gauge(
        "paused",
        "1 while the agent is paused.",
        [(none(), u8::from(state.pause.is_some()))],
    );
    let accepted = state
        .accepted
        .as_ref()
        .map(|(_, assignment)| (label("channel", &assignment.channel), assignment));
    all.gauge(
        "release_number",
        "Number of the accepted release.",
        accepted.clone().map(|(labels, assignment)| (labels, assignment.number)),
    );
    all.gauge(
        "release_expires_timestamp_seconds",
        "End of its validity.",
        accepted.map(|(labels, assignment)| (labels, assignment.expires)),
    );
    let runs = || {
        state
            .manifests
            .iter()
            .filter(|manifest| manifest.is_assigned)
            .filter_map(|manifest| manifest.last_run.as_ref())
            .map(|run| (label("owner", &run.owner), run))
    };
    all.gauge(
        "last_run_timestamp_seconds",
        "End of the last run of a manifest.",
        runs().map(|(owner, run)| (owner, run.ended)),
    );
    all.gauge(
        "last_success_timestamp_seconds",
        "End of its last run that has converged.",
        runs().map(|(owner, run)| (owner, run.succeeded.unwrap_or(0))),
    );
    all.gauge(
        "run_duration_seconds",
        "Duration of its last run.",
        runs().map(|(owner, run)| (owner, run.seconds)),
    );
    let outcomes = |(owner, run): (String, &RunRecord)| {
        let counts = json!(run.counts);
        let counts = counts.as_object().cloned().unwrap_or_default().into_iter();
        let counts = counts.filter(|(name, _)| {
            !["total", "drifted", "unresolved", "left_out"].contains(&name.as_str())
        });
        counts.map(move |(name, count)| (format!("{owner},{}", label("outcome", name)), count))
    };
    all.gauge("resources", "Resources in its last run, by outcome.", runs().flat_map(outcomes));
    all.gauge(
        "resources_drifted",
        "Resources that somebody had changed.",
        runs().map(|(owner, run)| (owner, run.counts.drifted)),
    );
    all.gauge(
        "bundle_info",
        "Bundle of its last run.",
        runs().map(|(owner, run)| (format!("{owner},{}", label("digest", run.bundle)), 1)),
    );
    all.gauge(
        "open_intents",
        "Interrupted changes that are not recovered.",
        [(none(), runs().map(|(_, run)| run.counts.unresolved).sum::<usize>())],
    );
    all.gauge(
        "reports_unsent",
        "Reports that wait for the broker of its fleet.",
        [(none(), unsent_reports)],
    );
    all.0
}
