//! The HTML of the page. `maud` escapes every value, and each list has a limit. Links are relative, for a proxy.

use maud::{DOCTYPE, Html, html};
use runtime_distribution::unix_time;

use crate::gate::wave_name;
use crate::rollout::WaveProgress;
use crate::{FleetView, Gate, NodeReport, NodeStatus, NodeView, Result, age};

const MAX_CAUSES: usize = 30;
const NAMES_PER_CAUSE: usize = 4;
const NODES_PER_PAGE: usize = 100;

/// Age of the view in seconds at which the page warns.
const MAX_VIEW_AGE: i64 = 10;

fn link(path: &str, fields: &[(&str, &str)]) -> String {
    let fields = fields.iter().filter(|(_, value)| !value.is_empty());
    format!(
        "{path}?{}",
        url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
    )
}

fn node_link(name: &str) -> Html {
    html! { a href=(link("node", &[("name", name)])) { (name) } }
}

fn badge(status: NodeStatus) -> Html {
    html! { span.badge.(status.as_str()) { (status.as_str()) } }
}

fn node_count(count: usize) -> String {
    format!("{count} node{}", if count == 1 { "" } else { "s" })
}

fn layout(view: &FleetView, title: &str, query: Option<&str>, content: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · runtime fleet" }
                link rel="stylesheet" href="style.css";
                @if query.is_none() { meta http-equiv="refresh" content="10"; }
            }
            body {
                header {
                    a.home href="." { "runtime fleet" }
                    span.quiet { (view.fleet.settings.from) }
                    @if let Some(query) = query {
                        form action="nodes" role="search" {
                            input type="search" name="q" value=(query) aria-label="Search nodes"
                                placeholder="web debian, label=db, release=7, drift";
                            button { "Search" }
                        }
                    } @else {
                        a.search href="nodes" { "Search nodes" }
                    }
                }
                main {
                    @if unix_time() - view.refreshed > MAX_VIEW_AGE {
                        p.alert role="alert" { "The broker does not answer. This is the state of " (age(view.refreshed)) "." }
                    }
                    (content)
                }
            }
        }
    }
}

pub(super) fn overview(view: &FleetView) -> Html {
    let problems = view.problems();
    let causes = view.causes();
    let content = html! {
        nav.counts aria-label="Nodes by status" {
            @for status in NodeStatus::ALL {
                @let count = view.count(status);
                a.(if count > 0 { status.as_str() } else { "none" }) href=(link("nodes", &[("q", &format!("status={}", status.as_str()))])) {
                    strong { (count) } (status.as_str())
                }
            }
        }
        h1 { "What needs you" }
        @for problem in &problems { p.alert { (problem) } }
        @if causes.is_empty() && problems.is_empty() {
            p.quiet { "Nothing. " (node_count(view.nodes.len())) " report, and none has a problem." }
        }
        ul.causes {
            @for cause in causes.iter().take(MAX_CAUSES) {
                li {
                    (badge(cause.status))
                    div {
                        p.message { (cause.message) }
                        p.names {
                            a href=(link("nodes", &[("cause", cause.message)])) { strong { (node_count(cause.nodes.len())) } }
                            @for name in cause.nodes.iter().take(NAMES_PER_CAUSE) { (node_link(name)) }
                            @if cause.nodes.len() > NAMES_PER_CAUSE { "…" }
                        }
                    }
                }
            }
        }
        @if causes.len() > MAX_CAUSES { p.quiet { (causes.len() - MAX_CAUSES) " rarer causes are not shown." } }
        h1 { "Rollout" }
        p.quiet { (view.releases()) }
        @match &view.gate {
            Some((gate, _)) => (rollout(view, gate)),
            None => p.quiet { "No rollout is open." },
        }
        @if view.hold.is_none() { p { a href="hold" { "Stop all rollouts" } } }
        h1 { "Releases" }
        table {
            @for (number, description) in view.history() {
                tr {
                    td { a href=(link("nodes", &[("q", &format!("release={number}"))])) { "Release " (number) } }
                    td { (description) }
                }
            }
        }
    };
    layout(view, "Overview", None, &content)
}

/// The form has a page of its own, since the overview reloads itself.
pub(super) fn hold(view: &FleetView, token: &str) -> Html {
    let content = html! {
        p { "No node takes a new release until an operator runs " code { "runtime fleet lift" } "." }
        form method="post" action="stop" {
            input type="hidden" name="token" value=(token);
            input name="reason" required maxlength="100" aria-label="Reason" placeholder="Your name, and the reason";
            button #stop { "Stop" }
        }
    };
    layout(view, "Stop all rollouts", Some(""), &content)
}

fn rollout(view: &FleetView, gate: &Gate) -> Html {
    let release = gate.release.number;
    let progress = WaveProgress::of(gate, view);
    let open_class = if view.is_rolling_out() { "open" } else { "held" };
    html! {
        section.rollout {
            h2 {
                a href=(link("nodes", &[("q", &format!("release={release}"))])) { "Release " (release) }
                @if gate.is_complete { " is complete" }
                @else if !view.is_rolling_out() { " has stopped in " (gate.wave_title()) }
                @else { " is in " (gate.wave_title()) }
            }
            ol.waves {
                @for (index, percent) in gate.settings.waves.iter().enumerate() {
                    @let is_done = gate.is_complete || index < gate.wave;
                    li.(if is_done { "done" } else if index == gate.wave { open_class } else { "closed" }) { (wave_name(*percent)) }
                }
            }
            @if !gate.is_complete {
                p { (progress.summary()) ", of " (node_count(view.nodes.len())) ". The wave opened " (age(gate.opened)) "." }
            }
        }
    }
}

pub(super) fn nodes(view: &FleetView, query: &str, cause: &str, page: usize) -> Html {
    let mut found = view.search(query);
    found.retain(|node| cause.is_empty() || node.causes.iter().any(|own| own == cause));
    let pages = found.len().div_ceil(NODES_PER_PAGE).max(1);
    let page = page.clamp(1, pages);
    let page_link =
        |page: usize| link("nodes", &[("q", query), ("cause", cause), ("page", &page.to_string())]);
    let content = html! {
        h1 { (node_count(found.len())) }
        @if !cause.is_empty() { p.message { (cause) } }
        table {
            thead { tr { @for heading in ["Node", "Status", "Release", "Last report", "Labels", "Cause"] { th { (heading) } } } }
            tbody {
                @for node in found.iter().skip((page - 1) * NODES_PER_PAGE).take(NODES_PER_PAGE) {
                    tr {
                        td { (node_link(node.name())) }
                        td { (badge(node.status)) }
                        td { (node.release_text()) }
                        td { (node.report.as_ref().map_or("never".to_owned(), |report| age(report.time))) }
                        td { (labels(node)) }
                        td.message { @if let Some(cause) = node.causes.first() { (cause) } }
                    }
                }
            }
        }
        @if pages > 1 {
            p.names {
                @if page > 1 { a href=(page_link(page - 1)) { "Previous" } }
                span { "Page " (page) " of " (pages) }
                @if page < pages { a href=(page_link(page + 1)) { "Next" } }
            }
        }
    };
    layout(view, "Nodes", Some(query), &content)
}

fn labels(node: &NodeView) -> Html {
    html! {
        @for label in &node.enrolment.labels {
            a.label href=(link("nodes", &[("q", &format!("label={label}"))])) { (label) } " "
        }
    }
}

pub(super) fn node(view: &FleetView, node: &NodeView, timeline: Result<Vec<NodeReport>>) -> Html {
    let content = html! {
        h1 { (node.name()) " " (badge(node.status)) }
        p {
            (labels(node))
            @if let Some(report) = &node.report { (report.state.system) ", runtime " (report.state.version) ", " (node.release_text()) ", last report " (age(report.time)) }
        }
        @for cause in &node.causes { p.alert { (cause) } }
        h1 { "Runs that have changed something, or have failed" }
        @match timeline {
            Err(error) => p.alert { (error) },
            Ok(reports) => ol.timeline { @for report in &reports { (timeline_entry(report)) } },
        }
        p.quiet { "Diffs stay on the node: " code { "runtime show --on " (node.name()) } }
    };
    layout(view, node.name(), Some(""), &content)
}

fn timeline_entry(NodeReport { time, state, .. }: &NodeReport) -> Html {
    let exact = jiff::Timestamp::from_second(*time)
        .map(|timestamp| timestamp.to_string())
        .unwrap_or_default();
    html! {
        li.(state.status().as_str()) {
            p {
                time datetime=(exact) title=(exact) { (age(*time)) }
                @if let Some(release) = state.release { strong { "release " (release.number) } }
                (state.summaries.join("; "))
            }
            @for cause in state.failures.iter().chain(&state.notes) { p.message { (cause) } }
            @if !state.changes.is_empty() {
                p.quiet { (if state.has_drift { "Repaired drift: " } else { "Changed: " }) (state.changes.join(", ")) }
            }
        }
    }
}
