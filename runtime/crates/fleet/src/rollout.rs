//! Opens wave after wave while the reports are good. Its only state is the gate, so any operator can go on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use runtime_distribution::{Assignment, DistributionError, unix_time};
use runtime_signing::SecretKey;
use serde::Serialize;

use crate::broker::PUBLISHER_SUBJECT;
use crate::gate::CANARY_LABEL;
use crate::{Broker, FleetView, Gate, NodeReport, NodeStatus, NodeView, Result, RolloutSettings};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Seconds for which a gate holds after the time that its wave may take.
const GATE_VALIDITY: u64 = 86_400;

/// Number of nodes that start each second. Each fetches from the registry.
const STARTS_PER_SECOND: usize = 50;

/// Number of kinds of nodes of which the first wave has one each.
const MAX_KINDS: usize = 32;

/// Number of failed nodes that a halt names.
const MAX_NAMES: usize = 8;

pub(crate) const SILENCE: &str = "has not reported since its wave has opened";

/// The nodes that the gate has reached. Those that were silent before the release do not count.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct WaveProgress {
    pub good: usize,
    /// Number of nodes that may still report.
    pub waiting: usize,
    /// Number of nodes that have failed, or have not reported in time.
    pub failed: usize,
    /// Number of nodes that may fail.
    pub tolerated: usize,
    /// Number of nodes whose failure an operator has accepted.
    pub accepted: usize,
    /// The position of each failed node, and whether it has taken the release.
    #[serde(skip)]
    pub failures: BTreeSet<(u32, bool)>,
    /// The names of the failed nodes.
    pub failed_nodes: Vec<String>,
    /// The positions of those that have sent no report since the wave has opened.
    #[serde(skip)]
    timed_out: BTreeSet<u32>,
    /// The most common reason of a failure.
    pub cause: Option<String>,
}

impl WaveProgress {
    pub fn of(gate: &Gate, view: &FleetView) -> Self {
        Self::at(gate, &view.nodes, view.fleet.settings.silent_after, view.refreshed)
    }

    fn at(gate: &Gate, nodes: &[NodeView], silent_after: u64, now: i64) -> Self {
        let mut progress = Self::default();
        let mut affected = 0;
        let mut causes = BTreeMap::<&str, usize>::new();
        let is_late = now
            >= gate
                .opened
                .saturating_add_unsigned(gate.settings.timeout.saturating_add(gate.spread));
        let is_counted = counts_for(gate, silent_after);
        let mut absent = 0;
        for node in
            nodes.iter().filter(|node| gate.reaches(node.enrolment.id()) && !takes_no_part(node))
        {
            let report = if is_counted(node) { node.report.as_ref() } else { None };
            absent += usize::from(report.is_none());
            // A broker can hide all reports of a node.
            if report.is_none() && absent <= gate.excused {
                continue;
            }
            let has_release = node.release() == Some(gate.release);
            let is_failed = has_release && node.status == NodeStatus::Failed;
            if let Some(report) = report.filter(|report| {
                !is_failed
                    && node.status != NodeStatus::Silent
                    && gate.is_answered_by(&report.state)
            }) {
                progress.good += 1;
                affected += usize::from(report.state.is_affected);
                continue;
            }
            let failure = (gate.position(node.enrolment.id()), is_failed);
            if gate.accepted_failures.contains(&failure) {
                progress.accepted += 1;
            } else if !is_failed && !is_late {
                progress.waiting += 1;
            } else {
                let has_reported =
                    is_failed || report.is_some_and(|report| report.time > gate.opened);
                let other = if has_reported && !has_release {
                    "has reported another release"
                } else {
                    SILENCE
                };
                let cause = if has_reported {
                    node.causes.first().map_or(other, String::as_str)
                } else {
                    other
                };
                progress.failed += 1;
                progress.failures.insert(failure);
                progress.failed_nodes.push(node.name().to_owned());
                progress.timed_out.extend((!has_reported).then_some(failure.0));
                *causes.entry(cause).or_default() += 1;
            }
        }
        // Nodes that the release leaves as they are prove nothing.
        progress.tolerated =
            (affected + progress.failed) * usize::from(gate.settings.max_failed) / 100;
        progress.cause =
            causes.into_iter().max_by_key(|(_, count)| *count).map(|(cause, _)| cause.to_owned());
        progress
    }

    /// Returns the reason to halt, if the wave cannot become good.
    fn halt_reason(&self, gate: &Gate) -> Option<String> {
        let hope = (self.waiting * usize::from(gate.settings.max_failed)).div_ceil(100);
        let Self { good, failed, waiting, .. } = *self;
        match &self.cause {
            Some(cause) if failed > self.tolerated.saturating_add(hope.min(good)) => {
                let names = self.failed_nodes[..failed.min(MAX_NAMES)].join(", ");
                let more = if failed > MAX_NAMES { ", …" } else { "" };
                Some(format!(
                    "{failed} of {} nodes have failed ({names}{more}): {cause}",
                    good + failed + waiting
                ))
            }
            _ if good + waiting == 0 && self.accepted == 0 => {
                Some("no node of the wave works".to_owned())
            }
            _ => None,
        }
    }

    /// Returns `12 good, 1 failed, 3 waiting`.
    pub fn summary(&self) -> String {
        let counts = [(self.failed + self.accepted, "failed"), (self.waiting, "waiting")]
            .into_iter()
            .filter(|count| count.0 > 0);
        let counts = [(self.good, "good")].into_iter().chain(counts);
        counts.map(|(count, word)| format!("{count} {word}")).collect::<Vec<_>>().join(", ")
    }
}

/// Returns a test for the nodes that were reporting when this one was pushed, or have begun since.
fn counts_for(gate: &Gate, silent_after: u64) -> impl Fn(&NodeView) -> bool {
    let since = (gate.release.pushed_at / 1000).saturating_sub_unsigned(silent_after);
    move |node| node.report.as_ref().is_some_and(|report| report.time >= since)
}

/// Returns true for a node that says that it is paused, or only plans.
fn takes_no_part(node: &NodeView) -> bool {
    node.status != NodeStatus::Silent && !is_live(node)
}

fn is_live(node: &NodeView) -> bool {
    node.status != NodeStatus::Silent
        && node.report.as_ref().is_some_and(|report| report.state.applies())
}

fn is_canary(node: &&NodeView) -> bool {
    node.enrolment.labels.contains(CANARY_LABEL)
}

/// Fails if the fleet is on hold, or the reports of the first waves would prove nothing.
pub fn check_start(view: &FleetView) -> Result<()> {
    view.hold.as_ref().map_or(Ok(()), |hold| Err(hold.refusal()))?;
    let live = view.nodes.iter().filter(|node| is_live(node)).count();
    let canaries: Vec<_> = view.nodes.iter().filter(is_canary).collect();
    let message = if live == 0 || view.count(NodeStatus::Silent) > live {
        format!("only {live} of {} nodes report and apply", view.nodes.len())
    } else if !canaries.is_empty() && !canaries.into_iter().any(is_live) {
        "no canary reports and applies".to_owned()
    } else {
        return Ok(());
    };
    Err(DistributionError::refused(message)
        .with_hint("`runtime fleet status` names the silent and paused nodes, and `runtime fleet remove` takes out those that are gone"))
}

/// Fails if the rollout would halt again at once, after more nodes have taken the release.
pub fn check_resume(gate: &Gate, view: &FleetView) -> Result<()> {
    view.hold.as_ref().map_or(Ok(()), |hold| Err(hold.refusal()))?;
    let reopened = Gate { opened: view.refreshed, ..gate.clone() };
    WaveProgress::of(&reopened, view).halt_reason(gate).map_or(Ok(()), |reason| {
        Err(DistributionError::refused(reason).with_hint(
            "publish a correction, run `runtime fleet rollback`, or add `--accept-failures`",
        ))
    })
}

/// Returns the gate of a new release, with only the waves that add nodes.
pub fn first_gate(
    assignment: &Assignment,
    mut settings: RolloutSettings,
    view: &FleetView,
) -> Gate {
    let nodes = &view.nodes;
    if nodes.iter().any(|node| is_canary(&node)) {
        settings.waves.insert(0, 0);
    }
    let mut gate = Gate::closed(
        assignment.channel.clone(),
        assignment.release(),
        assignment.signer.clone(),
        settings,
    );
    gate.hold_revision = view.hold_revision;
    gate.canaries =
        nodes.iter().filter(is_canary).map(|node| gate.position(node.enrolment.id())).collect();

    // A node that has missed the last roll call has reported too recently to be excused. Its failure would still count.
    let silent = nodes.iter().filter(|node| node.status == NodeStatus::Silent);
    gate.accepted_failures =
        silent.map(|node| (gate.position(node.enrolment.id()), false)).collect();

    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    for node in nodes.iter().filter(|node| is_live(node)) {
        let labels: Vec<_> =
            node.enrolment.labels.iter().filter(|label| *label != CANARY_LABEL).collect();
        let rank =
            (!is_canary(&node), node.status != NodeStatus::Ok, gate.position(node.enrolment.id()));
        kinds
            .entry((labels, node.report.as_ref().map(|report| &report.state.system)))
            .or_default()
            .push(rank);
    }
    let mut kinds: Vec<_> = kinds.into_values().collect();
    kinds.sort_by_key(|kind| std::cmp::Reverse(kind.len()));
    gate.first =
        kinds.iter().take(MAX_KINDS).filter_map(|kind| Some(kind.iter().min()?.2)).collect();
    let sizes = wave_sizes(&gate, nodes);
    let adds_nodes =
        |index: usize| sizes[index] > index.checked_sub(1).map_or(0, |previous| sizes[previous]);
    let waves = gate.settings.waves.iter().enumerate().filter(|(index, _)| adds_nodes(*index));
    gate.settings.waves = waves.map(|(_, percent)| *percent).collect();
    open_wave(&gate, 0, view)
}

/// Returns the number of members that the gate reaches with each wave.
pub fn wave_sizes(gate: &Gate, nodes: &[NodeView]) -> Vec<usize> {
    (0..gate.settings.waves.len()).map(|wave| reached(&at_wave(gate, wave, nodes), nodes)).collect()
}

fn reached(gate: &Gate, nodes: &[NodeView]) -> usize {
    nodes.iter().filter(|node| gate.reaches(node.enrolment.id())).count()
}

/// Returns the gate with a threshold that lets the share of a wave pass.
fn at_wave(gate: &Gate, wave: usize, nodes: &[NodeView]) -> Gate {
    let gate = Gate { wave, threshold: 0, ..gate.clone() };
    let others = nodes.iter().filter(|node| !gate.reaches(node.enrolment.id()));
    let mut positions: Vec<_> = others.map(|node| gate.position(node.enrolment.id())).collect();
    positions.sort_unstable();
    let share = (nodes.len() * usize::from(gate.percent())).div_ceil(100);
    let missing = share.saturating_sub(nodes.len() - positions.len());
    let threshold = match positions.get(missing) {
        _ if missing == 0 => 0,
        Some(position) => u64::from(*position),
        None => 1 << u32::BITS,
    };
    Gate { threshold, ..gate }
}

/// Returns the gate that opens a wave now.
fn open_wave(gate: &Gate, wave: usize, view: &FleetView) -> Gate {
    let next = at_wave(gate, wave, &view.nodes);
    let mut next = Gate { threshold: next.threshold.max(gate.threshold), ..next };
    let is_counted = counts_for(gate, view.fleet.settings.silent_after);
    let reached = view.nodes.iter().filter(|node| next.reaches(node.enrolment.id()));
    next.excused = reached.filter(|node| !is_counted(node)).count();
    reopen(next, &view.nodes)
}

/// Returns the gate that asks each node of its wave for a new report.
pub fn call_roll(gate: &Gate, view: &FleetView) -> Gate {
    let gate = reopen(gate.clone(), &view.nodes);
    Gate {
        roll_call: gate.opened,
        halted: None,
        timed_out: BTreeSet::new(),
        hold_revision: view.hold_revision,
        ..gate
    }
}

/// Returns the gate that wakes all nodes for a release without waves.
pub fn complete_gate(assignment: &Assignment, timeout: u64, view: &FleetView) -> Gate {
    let settings = RolloutSettings { waves: vec![100], soak: 0, timeout, max_failed: 0 };
    let gate = Gate::closed(
        assignment.channel.clone(),
        assignment.release(),
        assignment.signer.clone(),
        settings,
    );
    reopen(Gate { threshold: 1 << u32::BITS, is_complete: true, ..gate }, &view.nodes)
}

/// Lets `fleet status` see that this process is running, until it ends.
pub async fn announce_publisher(broker: &Broker) {
    let client = broker.client.clone();
    let Ok(mut questions) = client.subscribe(PUBLISHER_SUBJECT).await else { return };
    tokio::spawn(async move {
        while let Some(reply) = questions.next().await.and_then(|question| question.reply) {
            let _ = client.publish(reply, "".into()).await;
        }
    });
    let _ = broker.client.flush().await;
}

fn reopen(gate: Gate, nodes: &[NodeView]) -> Gate {
    let opened = unix_time().max(gate.opened.saturating_add(1));
    let RolloutSettings { soak, timeout, .. } = &gate.settings;
    let expires = opened.saturating_add_unsigned(GATE_VALIDITY + soak + timeout);
    Gate {
        spread: (reached(&gate, nodes) / STARTS_PER_SECOND).min(300) as u64,
        opened,
        expires,
        ..gate
    }
}

pub enum RolloutEvent<'a> {
    Opened(&'a Gate),
    Progress(&'a WaveProgress),
    /// All nodes of the wave have reported, and its soak begins.
    Soaking(&'a Gate, &'a WaveProgress),
}

pub enum RolloutEnd {
    /// All waves are good.
    Done,
    /// The rollout has halted for this reason, or somebody has stopped it.
    Stopped(String),
}

pub struct Rollout<'a> {
    pub broker: &'a Broker,
    pub view: FleetView,
    pub key: &'a SecretKey,
    pub gate: Gate,
    /// Revision of the gate that the next write replaces. `None` for any.
    pub revision: Option<u64>,
}

fn taken_over() -> DistributionError {
    DistributionError::refused("somebody else has taken over the rollout, or has started another")
        .with_hint("`runtime fleet status` shows it")
}

impl Rollout<'_> {
    pub async fn write_gate(&mut self) -> Result<()> {
        self.gate.signer = self.key.public_key();
        self.revision = Some(
            self.broker
                .set_gate(&self.gate, self.key, self.revision)
                .await?
                .ok_or_else(taken_over)?,
        );
        Ok(())
    }

    /// Writes the last gate of the rollout. `None` completes it.
    pub async fn finish(&mut self, halted: Option<String>) -> Result<()> {
        self.gate.timed_out = WaveProgress::of(&self.gate, &self.view).timed_out;
        self.gate.is_complete = halted.is_none();
        self.gate.halted = halted;
        self.write_gate().await
    }

    /// Waits until each node that applies releases has reported that of the gate, or the timeout is over.
    pub async fn await_all(&mut self) -> Result<()> {
        let deadline =
            Instant::now() + Duration::from_secs(self.gate.settings.timeout + self.gate.spread);
        let Gate { release, opened, .. } = self.gate;
        let has_answered = |report: &NodeReport| {
            report.state.release == Some(release)
                || (report.time > opened && !report.state.warnings.is_empty())
        };
        while Instant::now() < deadline
            && self
                .view
                .nodes
                .iter()
                .any(|node| is_live(node) && !node.report.as_ref().is_some_and(has_answered))
        {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.view.refresh(self.broker).await?;
        }
        Ok(())
    }

    /// Opens the wave of the gate, and then the others.
    pub async fn run(&mut self, mut observe: impl FnMut(RolloutEvent<'_>)) -> Result<RolloutEnd> {
        loop {
            self.write_gate().await?;
            observe(RolloutEvent::Opened(&self.gate));
            // After the last wave, none is left that a soak could protect.
            let is_last = self.gate.wave + 1 >= self.gate.settings.waves.len();
            let soak = (!is_last).then_some(self.gate.settings.soak);
            let end = self.watch_wave(soak, &mut observe).await?;
            if is_last || matches!(end, RolloutEnd::Stopped(_)) {
                return Ok(end);
            }
            // A node may have lost its network during the soak.
            self.gate = call_roll(&self.gate, &self.view);
            self.write_gate().await?;
            if let end @ RolloutEnd::Stopped(_) = self.watch_wave(None, &mut observe).await? {
                return Ok(end);
            }
            self.gate = open_wave(&self.gate, self.gate.wave + 1, &self.view);
        }
    }

    /// Waits for the reports of the wave, and then for `soak` seconds.
    async fn watch_wave(
        &mut self,
        soak: Option<u64>,
        observe: &mut impl FnMut(RolloutEvent<'_>),
    ) -> Result<RolloutEnd> {
        let mut complete_since = None;
        let mut shown = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.view.refresh(self.broker).await?;
            if self.view.gate.as_ref().is_some_and(|(_, revision)| Some(*revision) > self.revision)
            {
                return Err(taken_over());
            }
            if self.view.is_replaced(self.gate.release) {
                return Err(DistributionError::refused("a later push has replaced the release"));
            }
            if self.view.hold_revision > self.gate.hold_revision {
                return Ok(RolloutEnd::Stopped(
                    self.view
                        .hold
                        .as_ref()
                        .map_or("somebody has held it".to_owned(), crate::Hold::message),
                ));
            }
            let progress = WaveProgress::of(&self.gate, &self.view);
            if shown.replace(progress.clone()).as_ref() != Some(&progress) {
                observe(RolloutEvent::Progress(&progress));
            }
            if let Some(reason) = progress.halt_reason(&self.gate) {
                return self
                    .finish(Some(reason.clone()))
                    .await
                    .map(|()| RolloutEnd::Stopped(reason));
            }
            if progress.waiting == 0 {
                let Some(soak) = soak else { return Ok(RolloutEnd::Done) };
                let since = complete_since.get_or_insert_with(|| {
                    observe(RolloutEvent::Soaking(&self.gate, &progress));
                    Instant::now()
                });
                if since.elapsed().as_secs() >= soak {
                    return Ok(RolloutEnd::Done);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use runtime_distribution::ReleaseId;

    use super::*;
    use crate::{NodeKeys, NodeState, Pause};

    const NOW: i64 = 1_000_000;
    const RELEASE: ReleaseId = ReleaseId { number: 2, pushed_at: NOW * 1000 };

    fn gate(waves: &[u8]) -> Gate {
        let signer = format!("RWQ{}", "1".repeat(53)).parse().unwrap();
        let settings =
            RolloutSettings { waves: waves.to_vec(), soak: 0, timeout: 60, max_failed: 10 };
        Gate {
            threshold: 1 << 32,
            opened: NOW,
            roll_call: NOW,
            excused: 2,
            ..Gate::closed(String::new(), RELEASE, signer, settings)
        }
    }

    /// `g` is good, `u` unaffected, `f` failed, `w` waiting, `p` paused, `o` has answered an older gate, and `d` was down before the release.
    fn nodes(letters: &str) -> Vec<NodeView> {
        let node = |letter| {
            let keys = NodeKeys {
                id: nkeys::KeyPair::new_user().public_key().try_into().unwrap(),
                recipient: String::new(),
            };
            let state = NodeState {
                release: "gufo".contains(letter).then_some(RELEASE),
                answered_gate: Some(if letter == 'o' { NOW - 1 } else { NOW }),
                is_affected: letter != 'u',
                pause: (letter == 'p').then(|| Pause { reason: String::new(), until: i64::MAX }),
                failures: (letter == 'f').then(|| "broken".to_owned()).into_iter().collect(),
                ..NodeState::default()
            };
            let report = NodeReport {
                node: keys.id.clone(),
                count: 1,
                time: if letter == 'd' { 0 } else { NOW - 1 },
                state,
            };
            let enrolment = serde_json::json!({ "name": "a", "keys": keys, "token": "" });
            let mut node = NodeView::new(serde_json::from_value(enrolment).unwrap());
            node.status = if letter == 'd' { NodeStatus::Silent } else { report.state.status() };
            node.causes = report.state.failures.clone();
            node.report = Some(report);
            node
        };
        letters.chars().map(node).collect()
    }

    #[test]
    fn failures_and_silence_halt() {
        let gate = gate(&[100]);
        let halts = |letters: &str, elapsed| {
            WaveProgress::at(&gate, &nodes(letters), 3_600, NOW + elapsed).halt_reason(&gate)
        };
        assert_eq!(halts("ggww", 59), None);
        assert_eq!(halts("ggddp", 60), None);
        assert_eq!(halts("gggggggggf", 0), None);
        assert_eq!(halts("fwwwwwwwwwww", 0).unwrap(), "1 of 12 nodes have failed (a): broken");
        assert!(halts("uuuuuuuugf", 0).is_some());
        assert!(halts("ggww", 60).unwrap().ends_with(SILENCE));
        assert_eq!(halts("dd", 0).unwrap(), "no node of the wave works");
        assert!(halts("go", 60).is_some() && halts("gddd", 60).is_some());
    }

    #[test]
    fn only_reached_nodes_and_accepted_failures_count() {
        let mut gate = gate(&[100]);
        let nodes = nodes("gf");
        let [good, failed] = [0, 1].map(|index: usize| gate.position(nodes[index].enrolment.id()));
        let halts =
            |gate: &Gate| WaveProgress::at(gate, &nodes, 3_600, NOW).halt_reason(gate).is_some();
        assert!(!halts(&Gate { threshold: 0, first: [good].into(), ..gate.clone() }));
        gate.accepted_failures.extend([(good, true), (failed, false)]);
        assert!(halts(&gate));
        gate.accepted_failures.insert((failed, true));
        assert!(!halts(&gate));
    }

    #[test]
    fn waves_have_their_share() {
        let mut gate = gate(&[0, 1, 10, 50, 100]);
        let nodes = nodes(&"w".repeat(300));
        gate.canaries.insert(gate.position(nodes[7].enrolment.id()));
        assert_eq!(wave_sizes(&gate, &nodes), [1, 3, 30, 150, 300]);
    }
}
