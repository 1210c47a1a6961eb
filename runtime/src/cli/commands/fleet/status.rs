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
    lines.into_iter().map(|it| it + "\n").collect()
}

fn labels(node: &Enrolment) -> String {
    Vec::from_iter(node.labels.iter().map(String::as_str)).join(",")
}

pub(super) fn status(
    words: &[String],
    fleet: FleetDirectory,
) -> Result<CommandResult, CommandError> {
    let is_unknown = |status: &&str| NodeStatus::ALL.iter().all(|it| it.as_str() != *status);
    if let Some(status) = words.iter().filter_map(|it| it.strip_prefix("status=")).find(is_unknown)
    {
        return Err(super::usage(
            format!("no node can have the status `{status}`"),
            "write `failed`, `silent`, `warning`, `paused` or `ok`",
        ));
    }
    let view = super::load_view(fleet)?;
    let problems = view.problems();
    let nodes = view.search(&words.join(" "));
    let row = |it: &&NodeView| {
        let reported = it.report.as_ref().map_or("never".to_owned(), |it| age(it.time));
        let cause = it.causes.first().cloned().unwrap_or_default();
        vec![
            it.name().to_owned(),
            it.status.as_str().to_owned(),
            it.release_text(),
            reported,
            labels(&it.enrolment),
            cause,
        ]
    };
    let lines = match words {
        [] => overview(&view),
        _ => [table(&Vec::from_iter(nodes.iter().map(row)), ""), vec![count(nodes.len(), "node")]]
            .concat(),
    };
    let is_ok = problems.is_empty() && nodes.iter().all(|it| it.status == NodeStatus::Ok);
    let node = |it: &&NodeView| json!({ "name": it.name(), "labels": it.enrolment.labels, "status": it.status, "causes": it.causes, "report": it.report });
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
    let (mut lines, causes) = (Vec::new(), view.causes());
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
    if let Some((gate, _)) = view.gate.as_ref().filter(|_| view.is_rolling_out()) {
        let (release, wave, progress) =
            (gate.release.number, gate.wave_title(), WaveProgress::of(gate, view));
        lines.push(format!(
            "release {release} is in {wave}, opened {}: {}",
            age(gate.opened),
            progress.summary()
        ));
    }
    lines.extend(Some(view.releases()).filter(|it| it.contains(',')));
    lines.extend(
        super::warning("these hosts are not enrolled", view.unenrolled_hosts())
            .lines()
            .map(str::to_owned),
    );
    let counts =
        NodeStatus::ALL.into_iter().filter(|it| view.count(*it) > 0 || *it == NodeStatus::Ok);
    let counts = Vec::from_iter(counts.map(|it| format!("{} {}", view.count(it), it.as_str())));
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
    let about = node.report.as_ref().map(|it| {
        format!(
            ", {}, {}, runtime {}, reported {}",
            node.release_text(),
            it.state.system,
            it.state.version,
            age(it.time)
        )
    });
    let mut lines = vec![format!(
        "{name} [{}]: {}{}",
        labels(&node.enrolment),
        node.status.as_str(),
        about.unwrap_or_default()
    )];
    lines.extend(node.causes.iter().map(|it| format!("  ! {it}")));
    for report in &reports {
        let state = &report.state;
        let release =
            state.release.map_or("no release".to_owned(), |it| format!("release {}", it.number));
        let parts = [age(report.time), state.status().as_str().to_owned(), release]
            .into_iter()
            .chain(state.summaries.clone());
        lines.push(Vec::from_iter(parts).join("; "));
        lines.extend(state.failures.iter().chain(&state.notes).map(|it| format!("  ! {it}")));
        lines.extend(
            (!state.changes.is_empty()).then(|| format!("  ~ {}", state.changes.join(", "))),
        );
    }
    Ok(CommandResult::data(text(lines), json!({ "reports": reports })))
}
