//! `runtime fleet status` and `show`.

use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::CommandResult;
use runtime_distribution::Carrier;
use runtime_fleet::rollout::WaveProgress;
use runtime_fleet::{
    Cause, Enrolment, FleetDirectory, FleetView, NodeStatus, NodeView, age, block_on,
};
use serde_json::json;

use super::host_list;
use crate::cli::render::table;

pub(super) const INVALID_GATE: &str =
    "the broker has a gate that no signer of the fleet has signed";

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
    fleet: &FleetDirectory,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let is_unknown = |status: &&str| NodeStatus::ALL.iter().all(|it| it.as_str() != *status);
    if let Some(status) = words.iter().filter_map(|it| it.strip_prefix("status=")).find(is_unknown)
    {
        return Err(super::usage(
            format!("no node can have the status `{status}`"),
            "write `failed`, `silent`, `stale` or `ok`",
        ));
    }
    let mut view =
        block_on(async { FleetView::load(fleet.clone(), &fleet.connect().await?).await })?;
    // No gate names a release of `bundle push`. Without the registry, the reports are still worth showing.
    let newest =
        Carrier::new(fleet.releases()?, &environment.client(None)).assignment(None).ok().flatten();
    let newest = newest
        .map(|(_, it)| it)
        .filter(|it| it.rollout.is_none() && fleet.settings.signers.contains(&it.signer));
    newest.iter().for_each(|it| view.require_release(it.release()));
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
    let is_held = words.is_empty() && (view.hold.is_some() || view.has_invalid_gate);
    let is_ok = !is_held && nodes.iter().all(|it| it.status == NodeStatus::Ok);
    let node = |it: &&NodeView| json!({ "name": it.name(), "labels": it.enrolment.labels, "status": it.status, "report": it.report });
    let data = json!({
        "nodes": Vec::from_iter(nodes.iter().map(node)), "gate": view.gate.as_ref().map(|(gate, _)| gate), "hold": view.hold,
    });
    Ok(CommandResult {
        exit: if is_ok { Exit::Done } else { Exit::NotConverged },
        ..CommandResult::data(text(lines), data)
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
    lines.extend(view.has_invalid_gate.then(|| INVALID_GATE.to_owned()));
    if let Some((gate, _)) = &view.gate {
        let (release, wave) = (gate.release.number, gate.wave_title());
        lines.push(match &view.hold {
            _ if gate.is_complete => format!("the rollout of release {release} is complete"),
            Some(hold) => format!("release {release} has stopped in {wave}: {}", hold.reason),
            None => format!(
                "release {release} is in {wave}, opened {}: {}",
                age(gate.opened),
                WaveProgress::of(gate, view).summary()
            ),
        });
    }
    lines.extend(Some(view.releases()).filter(|it| it.contains(',')));
    let counts =
        NodeStatus::ALL.into_iter().filter(|it| view.count(*it) > 0 || *it == NodeStatus::Ok);
    let counts = Vec::from_iter(counts.map(|it| format!("{} {}", view.count(it), it.as_str())));
    lines.push(format!("{}: {}", count(view.nodes.len(), "node"), counts.join(", ")));
    lines
}

pub(super) fn show(
    node: &Enrolment,
    fleet: &FleetDirectory,
) -> Result<CommandResult, CommandError> {
    let reports = block_on(async { fleet.connect().await?.timeline(node).await })?;
    let about = reports.first().map_or("has never reported".to_owned(), |it| {
        format!("{}, runtime {}", it.state.system, it.state.version)
    });
    let mut lines = vec![format!("{} [{}]: {about}", node.name, labels(node))];
    for report in &reports {
        let state = &report.state;
        let release =
            state.release.map_or("no release".to_owned(), |it| format!("release {}", it.number));
        let parts = [age(report.time), state.status().as_str().to_owned(), release]
            .into_iter()
            .chain(state.summaries.clone());
        lines.push(Vec::from_iter(parts).join("; "));
        lines.extend(
            state.failures.iter().chain(&state.source_errors).map(|it| format!("  ! {it}")),
        );
        lines.extend(
            (!state.changes.is_empty()).then(|| format!("  ~ {}", state.changes.join(", "))),
        );
    }
    Ok(CommandResult::data(text(lines), json!({ "reports": reports })))
}
