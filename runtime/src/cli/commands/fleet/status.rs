//! `runtime fleet status` and `show`.

use runtime_command::count;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::CommandResult;
use runtime_fleet::rollout::WaveProgress;
use runtime_fleet::{
    Cause, Enrolment, FleetDirectory, FleetView, NodeStatus, NodeView, age, block_on,
};
use serde_json::json;

use super::host_list;
use crate::cli::render::table;

const MAX_CAUSES: usize = 20;
const NAMES_PER_CAUSE: usize = 8;

fn text(lines: Vec<String>) -> String {
    lines.into_iter().map(|line| line + "\n").collect()
}

fn labels(node: &Enrolment) -> String {
    node.labels.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

pub(super) fn status(
    words: &[String],
    mut fleet: FleetDirectory,
) -> Result<CommandResult, CommandError> {
    let is_unknown = |status: &&str| NodeStatus::ALL.iter().all(|known| known.as_str() != *status);
    if let Some(status) =
        words.iter().filter_map(|word| word.strip_prefix("status=")).find(is_unknown)
    {
        return Err(super::usage(
            format!("no node can have the status `{status}`"),
            "write `failed`, `silent`, `warning`, `paused` or `ok`",
        ));
    }
    let view = block_on(async {
        let broker = fleet.connect().await?;
        let mut view = FleetView::load(fleet, &broker).await?;
        view.call_roll(&broker).await.map(|()| view)
    })?;
    let problems = view.problems();
    let nodes = view.search(&words.join(" "));
    let row = |view: &&NodeView| {
        let reported = view.report.as_ref().map_or("never".to_owned(), |report| age(report.time));
        let cause = view.causes.first().cloned().unwrap_or_default();
        vec![
            view.name().to_owned(),
            view.status.as_str().to_owned(),
            view.release_text(),
            reported,
            labels(&view.enrolment),
            cause,
        ]
    };
    let lines = match words {
        [] => overview(&view),
        _ => [
            table(&nodes.iter().map(row).collect::<Vec<_>>(), ""),
            vec![count(nodes.len(), "node")],
        ]
        .concat(),
    };
    let is_ok = problems.is_empty() && nodes.iter().all(|node| node.status == NodeStatus::Ok);
    let node = |view: &&NodeView| json!({ "name": view.name(), "labels": view.enrolment.labels, "status": view.status, "causes": view.causes, "report": view.report });
    let data = json!({
        "nodes": Vec::from_iter(nodes.iter().map(node)), "gate": view.gate.as_ref().map(|(gate, _)| gate), "hold": view.hold,
        "problems": problems, "history": view.history(),
    });
    Ok(CommandResult {
        exit: if is_ok { Exit::Done } else { Exit::NotConverged },
        ..CommandResult::data(text([problems, lines].concat()), data)
    })
}

fn overview(view: &FleetView) -> Vec<String> {
    let mut lines = Vec::new();
    let causes = view.causes();
    for Cause { status, message, nodes } in causes.iter().take(MAX_CAUSES) {
        let more = if nodes.len() > NAMES_PER_CAUSE { ", …" } else { "" };
        lines.push(format!("{}: {message}", status.as_str()));
        lines.push(format!(
            "  {}: {}{more}",
            count(nodes.len(), "node"),
            host_list(nodes.iter().copied().take(NAMES_PER_CAUSE))
        ));
    }
    lines.extend(
        (causes.len() > MAX_CAUSES)
            .then(|| format!("and {}", count(causes.len() - MAX_CAUSES, "rarer cause"))),
    );
    lines.extend(
        view.history()
            .first()
            .map(|(number, description)| format!("release {number}: {description}")),
    );
    if let Some((gate, _)) = view.gate.as_ref()
        && view.is_rolling_out()
    {
        let release = gate.release.number;
        let wave = gate.wave_title();
        let progress = WaveProgress::of(gate, view);
        lines.push(format!(
            "release {release} is in {wave}, opened {}: {}",
            age(gate.opened),
            progress.summary()
        ));
    }
    lines.extend(Some(view.releases()).filter(|releases| releases.contains(',')));
    lines.extend(
        super::warning("these hosts are not enrolled", view.unenrolled_hosts())
            .lines()
            .map(str::to_owned),
    );
    let counts = NodeStatus::ALL
        .into_iter()
        .filter(|status| view.count(*status) > 0 || *status == NodeStatus::Ok);
    let counts: Vec<_> =
        counts.map(|status| format!("{} {}", view.count(status), status.as_str())).collect();
    lines.push(format!("{}: {}", count(view.nodes.len(), "node"), counts.join(", ")));
    lines
}

pub(super) fn show(name: &str, mut fleet: FleetDirectory) -> Result<CommandResult, CommandError> {
    let enrolment = fleet.node(name)?.ok_or_else(|| super::unknown_node(name))?;
    let (reports, view) = block_on(async {
        let broker = fleet.connect().await?;
        Ok((broker.timeline(&enrolment).await?, FleetView::load(fleet, &broker).await?))
    })?;
    let node = view.node(name).ok_or_else(|| super::unknown_node(name))?;
    let about = node.report.as_ref().map(|report| {
        format!(
            ", {}, {}, runtime {}, reported {}",
            node.release_text(),
            report.state.system,
            report.state.version,
            age(report.time)
        )
    });
    let mut lines = vec![format!(
        "{name} [{}]: {}{}",
        labels(&node.enrolment),
        node.status.as_str(),
        about.unwrap_or_default()
    )];
    lines.extend(node.causes.iter().map(|cause| format!("  ! {cause}")));
    for report in &reports {
        let state = &report.state;
        let release = state
            .release
            .map_or("no release".to_owned(), |release| format!("release {}", release.number));
        let parts = [age(report.time), state.status().as_str().to_owned(), release]
            .into_iter()
            .chain(state.summaries.clone());
        lines.push(parts.into_iter().collect::<Vec<_>>().join("; "));
        lines.extend(
            state.failures.iter().chain(&state.notes).map(|message| format!("  ! {message}")),
        );
        lines.extend(
            (!state.changes.is_empty()).then(|| format!("  ~ {}", state.changes.join(", "))),
        );
    }
    Ok(CommandResult::data(text(lines), json!({ "reports": reports })))
}
