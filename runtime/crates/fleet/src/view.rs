//! The newest report of each member, and the rollout. It lives in memory, and the broker can give all of it again.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use runtime_distribution::{Assignment, ReleaseId, unix_time};
use runtime_signing::SignedDocument as _;
use serde::Serialize;

use crate::broker::{
    Entry, LAST_REPORTS, MAX_REPORTS, PARALLEL_REQUESTS, PUBLISHER_SUBJECT, ROLLOUT,
};
use crate::broker::{ROLL_CALL_KEY, SECRETS};
use crate::gate::GATE_KEY;
use crate::report::printable;
use crate::rollout::SILENCE;
use crate::{Broker, Enrolment, FleetDirectory, Gate, Hold, NodeReport, Result};

/// Time after which a view reads the newest report of each node again, since a stream may have been replaced.
const RELOAD_INTERVAL: Duration = Duration::from_secs(300);

const REGISTRY_INTERVAL: Duration = Duration::from_secs(5);

/// Seconds before its expiry at which a release needs a person. One with a short validity gets half of that validity.
const EXPIRY_NOTICE: i64 = 7 * 86_400;

/// Number of releases that an overview names.
const MAX_RELEASES: usize = 8;

/// A report from further in the future than this number of seconds shows a wrong clock.
const MAX_CLOCK_LEAD: i64 = 600;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeStatus {
    Failed,
    /// It has sent no report lately.
    Silent,
    /// It keeps to its release, but needs a person.
    Warning,
    Paused,
    Ok,
}

impl NodeStatus {
    pub const ALL: [Self; 5] = [Self::Failed, Self::Silent, Self::Warning, Self::Paused, Self::Ok];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Silent => "silent",
            Self::Warning => "warning",
            Self::Paused => "paused",
            Self::Ok => "ok",
        }
    }
}

#[derive(Debug, Clone)]
pub struct NodeView {
    pub enrolment: Arc<Enrolment>,
    pub report: Option<NodeReport>,
    /// As of the last refresh.
    pub status: NodeStatus,
    /// Reasons for a status other than ok, without the name of the node.
    pub causes: Vec<String>,
    /// Revision of the newest message on its subject.
    revision: u64,
    /// All that a search finds, in lower case, with a line break after each value. Empty after a new report.
    search_text: String,
}

/// One reason for which nodes need a person.
#[derive(Debug, Serialize)]
pub struct Cause<'v> {
    pub status: NodeStatus,
    pub message: &'v str,
    pub nodes: Vec<&'v str>,
}

#[derive(Clone)]
pub struct FleetView {
    pub fleet: FleetDirectory,
    /// In the order of their names.
    pub nodes: Vec<NodeView>,
    /// The newest gate of a signer of the fleet, and its revision.
    pub gate: Option<(Gate, u64)>,
    /// True if a `publish` or `resume` is running.
    is_publishing: bool,
    /// A hold that nobody has lifted.
    pub hold: Option<Hold>,
    /// Revision of the last hold, lifted or not.
    pub hold_revision: u64,
    /// The newest release in the registry, if an operator has signed it.
    pub release: Option<Assignment>,
    /// The newest release in the registry, if no operator has signed it.
    foreign_release: Option<ReleaseId>,
    registry_problem: Option<String>,
    registry_read: Option<Instant>,
    /// Seconds since 1970.
    pub refreshed: i64,
    indices: HashMap<String, usize>,
    /// Revision up to which all reports are read.
    cursor: u64,
    loaded: Option<(Instant, Option<SystemTime>)>,
}

/// Returns the time since a moment: `5 min ago`.
pub fn age(time: i64) -> String {
    match unix_time().saturating_sub(time) {
        ..-60 => "in the future".to_owned(),
        seconds @ ..120 => format!("{} s ago", seconds.max(0)),
        seconds @ ..7_200 => format!("{} min ago", seconds / 60),
        seconds @ ..172_800 => format!("{} h ago", seconds / 3_600),
        seconds => format!("{} days ago", seconds / 86_400),
    }
}

/// Formats seconds since 1970.
pub fn utc(time: i64) -> String {
    jiff::Timestamp::from_second(time)
        .unwrap_or(jiff::Timestamp::MAX)
        .strftime("%Y-%m-%d %H:%M UTC")
        .to_string()
}

impl NodeView {
    pub(crate) fn new(enrolment: Enrolment) -> Self {
        Self {
            enrolment: Arc::new(enrolment),
            report: None,
            status: NodeStatus::Silent,
            causes: Vec::new(),
            revision: 0,
            search_text: String::new(),
        }
    }

    pub fn name(&self) -> &str {
        &self.enrolment.name
    }

    pub fn release(&self) -> Option<ReleaseId> {
        self.report.as_ref()?.state.release
    }

    pub fn release_text(&self) -> String {
        self.release()
            .map_or("no release".to_owned(), |release| format!("release {}", release.number))
    }

    /// Returns true if each word is its status or a label, or is a part of its name, system or causes.
    /// `name=`, `label=`, `release=` and `status=` compare the whole value.
    pub fn matches(&self, query: &str) -> bool {
        query.split_whitespace().all(|word| match word.split_once('=') {
            Some(("name" | "label" | "release" | "status", _)) => {
                self.search_text.contains(&format!("\t{word}\n"))
            }
            _ => self.search_text.contains(word),
        })
    }

    /// Returns the status, and its causes.
    fn judge(&self, view: &FleetView, complete: Option<ReleaseId>) -> (NodeStatus, Vec<String>) {
        let silent = |cause: &str| (NodeStatus::Silent, vec![cause.to_owned()]);
        let Some(NodeReport { time, state, .. }) = &self.report else {
            return silent("has never reported");
        };
        let has_timed_out = |(gate, _): &(Gate, u64)| {
            *time <= gate.opened
                && !gate.timed_out.is_empty()
                && gate.timed_out.contains(&gate.position(self.enrolment.id()))
        };
        if *time > view.refreshed + MAX_CLOCK_LEAD {
            return silent("has a clock that is ahead");
        } else if time.saturating_add_unsigned(view.fleet.settings.silent_after) < view.refreshed {
            return silent("has stopped reporting");
        } else if view.gate.as_ref().is_some_and(has_timed_out) {
            return silent(SILENCE);
        } else if let Some(pause) = &state.pause {
            return (NodeStatus::Paused, vec![pause.message()]);
        } else if !state.failures.is_empty() {
            return (NodeStatus::Failed, state.failures.clone());
        }
        let is_behind = self.release().map(|release| release.pushed_at)
            < complete.map(|release| release.pushed_at);
        let is_ahead = self.release().is_some_and(|own| {
            !view.is_publishing
                && view.release.as_ref().is_some_and(|newest| newest.pushed_at < own.pushed_at)
        });
        let differences = [
            (
                is_ahead,
                "runs a release that is no longer in the registry; find out who has published it",
            ),
            (
                view.foreign_releases_of(self).next().is_some(),
                "has changes from a removed operator",
            ),
            (is_behind && state.warnings.is_empty(), "has not taken the last complete release"),
            (
                state.key_list < view.fleet.keys.number,
                "has an older list of operators; the next `publish` brings the new list",
            ),
            (
                !view.fleet.labels.contains_key(self.name()),
                "is not in the inventory; add it, or run `runtime fleet remove`",
            ),
        ];
        let differences =
            differences.into_iter().filter(|(holds, _)| *holds).map(|(_, cause)| cause.to_owned());
        let causes: Vec<_> = state
            .warnings
            .iter()
            .cloned()
            .chain(differences)
            .chain(state.missed_secrets(&self.enrolment))
            .chain(self.enrolment.secrets_of_lost_labels())
            .collect();
        (if causes.is_empty() { NodeStatus::Ok } else { NodeStatus::Warning }, causes)
    }

    fn set_status(&mut self, (status, causes): (NodeStatus, Vec<String>)) {
        let mut causes: Vec<_> = causes
            .iter()
            .map(|cause| host_access::text::replace_word(cause, self.name(), "NODE"))
            .collect();
        causes.dedup();
        if (status, &causes) == (self.status, &self.causes) && !self.search_text.is_empty() {
            return;
        }
        self.status = status;
        self.causes = causes;
        let state = self.report.as_ref().map(|report| &report.state);
        let release = state
            .and_then(|state| state.release)
            .map(|release| format!("\trelease={}", release.number));
        let drift = state.filter(|state| state.has_drift).map(|_| "drift".to_owned());
        let values = [format!("\tname={}", self.name()), format!("\tstatus={}", status.as_str())]
            .into_iter()
            .chain(self.enrolment.labels.iter().map(|label| format!("\tlabel={label}")))
            .chain(release.into_iter().chain(drift))
            .chain(
                state.into_iter().flat_map(|state| [state.system.clone(), state.version.clone()]),
            )
            .chain(self.causes.iter().cloned());
        self.search_text = values.map(|value| value.to_lowercase() + "\n").collect();
    }
}

impl FleetView {
    pub async fn load(fleet: FleetDirectory, broker: &Broker) -> Result<Self> {
        let mut view = Self {
            fleet,
            nodes: Vec::new(),
            gate: None,
            is_publishing: false,
            hold: None,
            hold_revision: 0,
            release: None,
            foreign_release: None,
            registry_problem: None,
            registry_read: None,
            refreshed: 0,
            indices: HashMap::new(),
            cursor: 0,
            loaded: None,
        };
        view.refresh(broker).await.map(|()| view)
    }

    /// Reads what has happened since the last call.
    pub async fn refresh(&mut self, broker: &Broker) -> Result<()> {
        // A publisher answers from before its push until after its last gate, so one of two questions finds it.
        let is_publishing =
            async || broker.client.request(PUBLISHER_SUBJECT, "".into()).await.is_ok();
        let was_publishing = is_publishing().await;
        let entry = broker.get(&ROLLOUT.get_subject(GATE_KEY)).await?;
        let gate = Gate::verified(&entry.value).ok();
        let has_ended = gate.as_ref().is_some_and(|gate| gate.is_complete)
            && self.gate.as_ref().is_some_and(|(gate, _)| !gate.is_complete);
        if has_ended || self.registry_read.is_none_or(|read| read.elapsed() > REGISTRY_INTERVAL) {
            self.read_registry().await?;
        }
        self.is_publishing = was_publishing || is_publishing().await;
        let modified = self.fleet.nodes_modified();
        let last = broker.last_report_revision().await?;
        let is_current = self
            .loaded
            .is_some_and(|(time, known)| time.elapsed() < RELOAD_INTERVAL && known == modified);
        // No flood of reports takes longer to read than one of each node.
        if is_current
            && last
                .checked_sub(self.cursor)
                .is_some_and(|new| new <= (self.nodes.len() + MAX_REPORTS) as u64)
        {
            self.add_all((self.cursor..last).map(|sequence| broker.report_at(sequence + 1)))
                .await?;
        } else {
            self.reload(broker).await?;
            self.loaded = Some((Instant::now(), modified));
        }
        self.cursor = last;
        let is_valid = |gate: &Gate| {
            self.fleet.keys.name_of(&gate.signer).is_some() && !self.is_replaced(gate.release)
        };
        self.gate = gate.filter(is_valid).map(|gate| (gate, entry.revision));
        (self.hold_revision, _, self.hold) = broker.hold(&self.fleet.keys).await?;
        self.refreshed = unix_time();
        let complete = self.complete_release();
        for index in 0..self.nodes.len() {
            let verdict = self.nodes[index].judge(self, complete);
            self.nodes[index].set_status(verdict);
        }
        Ok(())
    }

    /// Asks who is there, and marks each node that does not answer as silent. A report can be an hour old.
    pub async fn call_roll(&mut self, broker: &Broker) -> Result<()> {
        const PATIENCE: Duration = Duration::from_secs(3);
        let should_answer = |node: &&NodeView| {
            node.status != NodeStatus::Silent
                && node.report.as_ref().is_some_and(|report| report.state.answers_roll_call)
        };
        let mut missing = HashSet::<_>::from_iter(
            self.nodes
                .iter()
                .filter(should_answer)
                .map(|node| node.enrolment.id().as_str().to_owned()),
        );
        if missing.is_empty() {
            return Ok(());
        }
        let mut answers = broker
            .client
            .subscribe(SECRETS.get_subject("*"))
            .await
            .map_err(crate::broker::failed)?;
        broker.put(&ROLLOUT.subject(ROLL_CALL_KEY), b"", None).await?;
        let mut deadline = tokio::time::Instant::now() + PATIENCE;
        while !missing.is_empty()
            && let Ok(Some(answer)) = tokio::time::timeout_at(deadline, answers.next()).await
        {
            if answer.subject.rsplit('.').next().is_some_and(|id| missing.remove(id)) {
                deadline = tokio::time::Instant::now() + PATIENCE;
            }
        }
        for node in
            self.nodes.iter_mut().filter(|node| missing.contains(node.enrolment.id().as_str()))
        {
            let causes = [vec!["does not answer".to_owned()], node.causes.clone()].concat();
            node.set_status((node.status.min(NodeStatus::Silent), causes));
        }
        Ok(())
    }

    async fn read_registry(&mut self) -> Result<()> {
        let registry = self.fleet.registry()?;
        let newest = tokio::task::spawn_blocking(move || registry.newest_assignment())
            .await
            .expect("the read does not panic");
        self.registry_read = Some(Instant::now());
        self.registry_problem = None;
        match newest {
            Err(error) => {
                self.registry_problem = Some(format!(
                    "cannot read the registry: {}",
                    host_access::text::error_chain(&error)
                ))
            }
            Ok(newest) => self.release = newest,
        }
        if let Some(keys) = self.release.as_ref().and_then(|release| release.keys.clone()) {
            self.fleet.learn_keys(keys.as_bytes());
        }
        let foreign = self
            .release
            .take_if(|assignment| self.fleet.keys.name_of(&assignment.signer).is_none());
        self.foreign_release = foreign.map(|assignment| assignment.release());
        Ok(())
    }

    /// Returns the releases of removed operators that have changed `node`. Only the node knows them, since a thief
    /// can hide a release in the registry.
    fn foreign_releases_of<'v>(&'v self, node: &'v NodeView) -> impl Iterator<Item = ReleaseId> {
        let is_trusted = |key, release| {
            self.fleet.keys.name_of(key).is_some()
                || self.release.as_ref().is_some_and(|newest| newest.trusted.contains(release))
        };
        let changes = node.report.iter().flat_map(|report| &report.state.changed_by);
        changes.filter(move |(key, release)| !is_trusted(key, release)).map(|(_, release)| *release)
    }

    /// Returns the releases of removed operators that nobody has rolled back or trusted.
    pub fn foreign_releases(&self) -> BTreeSet<ReleaseId> {
        let of_nodes = self.nodes.iter().flat_map(|node| self.foreign_releases_of(node));
        of_nodes.chain(self.foreign_release).collect()
    }

    /// Says what to do about the last of [`Self::foreign_releases`].
    pub fn foreign_problem(&self) -> Option<String> {
        let ReleaseId { number, pushed_at } = self.foreign_releases().pop_last()?;
        Some(format!(
            "release {number} of {} is signed by a key of no operator; run `runtime fleet rollback` until it is \
             undone, or keep its changes with `runtime fleet publish --trust-release {number}`",
            utc(pushed_at / 1000)
        ))
    }

    /// Returns the newest release that all nodes should have.
    fn complete_release(&self) -> Option<ReleaseId> {
        let of_gate =
            self.gate.as_ref().filter(|(gate, _)| gate.is_complete).map(|(gate, _)| gate.release);
        let release = self.release.as_ref();
        of_gate.or_else(|| {
            Some(
                release?
                    .rollout
                    .as_ref()
                    .map_or(release, |rollout| rollout.earlier.as_deref())?
                    .release(),
            )
        })
    }

    /// Returns true if a process opens the next wave when this one is good.
    pub fn is_rolling_out(&self) -> bool {
        self.is_publishing
            && self
                .gate
                .as_ref()
                .is_some_and(|(gate, _)| !gate.is_complete && gate.halted.is_none())
    }

    /// Returns each reason for which the fleet as a whole needs a person.
    pub fn problems(&self) -> Vec<String> {
        let stopped = match (&self.gate, &self.release) {
            (Some((gate, _)), _) if gate.is_complete => None,
            _ if self.is_publishing => None,
            (Some((gate, _)), _) => Some(format!(
                "release {} has stopped in {}: {}",
                gate.release.number,
                gate.wave_title(),
                gate.halted
                    .as_deref()
                    .unwrap_or("no `publish` is running; `runtime fleet resume` goes on")
            )),
            (None, Some(release)) if release.rollout.is_some() => Some(format!(
                "no operator has opened a wave of release {}; publish again",
                release.number
            )),
            (None, _) => None,
        };
        let expires_soon = |assignment: &&Assignment| {
            assignment.expires - self.refreshed
                <= EXPIRY_NOTICE.min((assignment.expires - assignment.signed_at / 1000) / 2)
        };
        let expiry = self.release.as_ref().filter(expires_soon).map(|release| {
            format!(
                "release {} is valid only until {}; publish again, or run `runtime bundle renew`",
                release.number,
                release.expiry()
            )
        });
        let registry = self.registry_problem.as_deref().map(printable);
        [self.hold.as_ref().map(Hold::message), stopped, registry, self.foreign_problem(), expiry]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the number and the description of the last releases, the newest first.
    pub fn history(&self) -> Vec<(u64, String)> {
        let Some(release) = &self.release else { return Vec::new() };
        let entry = |(id, text): &(ReleaseId, String)| {
            (
                id.number,
                format!(
                    "{}, {}{}",
                    utc(id.pushed_at / 1000),
                    printable(text),
                    if release.has_rolled_back(*id) { " (rolled back)" } else { "" }
                ),
            )
        };
        release.history.iter().map(entry).collect()
    }

    async fn reload(&mut self, broker: &Broker) -> Result<()> {
        let mut enrolments = self.fleet.nodes()?;
        broker.add_secret_numbers(&mut enrolments, &self.fleet.keys).await?;
        let mut earlier = HashMap::<_, _>::from_iter(
            self.nodes.drain(..).map(|node| (node.enrolment.id().clone(), node.report)),
        );
        let node = |enrolment: Enrolment| NodeView {
            report: earlier.remove(enrolment.id()).flatten(),
            ..NodeView::new(enrolment)
        };
        self.nodes = enrolments.into_iter().map(node).collect();
        let ids: Vec<_> = self.nodes.iter().map(|node| node.enrolment.id().clone()).collect();
        self.indices =
            ids.iter().enumerate().map(|(index, id)| (id.as_str().to_owned(), index)).collect();
        self.add_all(ids.iter().map(|id| broker.last(LAST_REPORTS, id.as_str()))).await
    }

    async fn add_all(
        &mut self,
        requests: impl Iterator<Item = impl Future<Output = Result<Option<Entry>>>>,
    ) -> Result<()> {
        let mut entries = stream::iter(requests).buffered(PARALLEL_REQUESTS);
        while let Some(entry) = entries.try_next().await? {
            entry.iter().for_each(|entry| self.add(entry));
        }
        Ok(())
    }

    fn add(&mut self, entry: &Entry) {
        let index = entry.subject.rsplit('.').next().and_then(|id| self.indices.get(id));
        let Some(node) = index
            .map(|index| &mut self.nodes[*index])
            .filter(|node| node.revision < entry.revision)
        else {
            return;
        };
        node.revision = entry.revision;
        let report = NodeReport::verified(&entry.value, node.enrolment.id());
        if let Some(report) =
            report.filter(|new| node.report.as_ref().is_none_or(|report| new.follows(report)))
        {
            node.report = Some(report);
            node.search_text.clear();
        }
    }

    /// Returns true if the registry has a later release. `bundle push` writes no gate.
    pub(crate) fn is_replaced(&self, release: ReleaseId) -> bool {
        self.release.as_ref().is_some_and(|newest| newest.pushed_at > release.pushed_at)
    }

    pub fn node(&self, name: &str) -> Option<&NodeView> {
        self.nodes.iter().find(|node| node.name() == name)
    }

    /// Returns the hosts of the inventory that are not enrolled.
    pub fn unenrolled_hosts(&self) -> Vec<&str> {
        let members = HashSet::<_>::from_iter(self.nodes.iter().map(NodeView::name));
        self.fleet
            .labels
            .keys()
            .map(String::as_str)
            .filter(|name| !members.contains(name))
            .collect()
    }

    pub fn search(&self, query: &str) -> Vec<&NodeView> {
        let query = query.to_lowercase();
        self.nodes.iter().filter(|node| node.matches(&query)).collect()
    }

    pub fn count(&self, status: NodeStatus) -> usize {
        self.nodes.iter().filter(|node| node.status == status).count()
    }

    /// Describes which releases the nodes have, the newest first: `release 7 on 3, release 5 on 297`.
    pub fn releases(&self) -> String {
        let mut counts = BTreeMap::<_, usize>::new();
        self.nodes
            .iter()
            .filter_map(NodeView::release)
            .for_each(|release| *counts.entry(release.number).or_default() += 1);
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        counts.truncate(MAX_RELEASES);
        counts.sort_by_key(|(number, _)| std::cmp::Reverse(*number));
        counts
            .iter()
            .map(|(number, count)| format!("release {number} on {count}"))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Returns each cause once, the worst and most common first.
    pub fn causes(&self) -> Vec<Cause<'_>> {
        let mut nodes = BTreeMap::<_, Vec<_>>::new();
        for node in &self.nodes {
            node.causes.iter().for_each(|cause| {
                nodes.entry((node.status, cause.as_str())).or_default().push(node.name())
            });
        }
        let mut causes: Vec<_> = nodes
            .into_iter()
            .map(|((status, message), nodes)| Cause { status, message, nodes })
            .collect();
        causes.sort_by_key(|cause| (cause.status, std::cmp::Reverse(cause.nodes.len())));
        causes
    }
}

impl Broker {
    /// Returns the reports of the runs of a node that have changed something or failed, the newest first.
    pub async fn timeline(&self, node: &Enrolment) -> Result<Vec<NodeReport>> {
        let mut reports = Vec::<NodeReport>::new();
        let mut revision = 0;
        for _ in 0..2 * MAX_REPORTS {
            let Some(entry) = self.report_after(revision, node.id()).await? else { break };
            revision = entry.revision;
            let report = NodeReport::verified(&entry.value, node.id());
            reports
                .extend(report.filter(|new| reports.last().is_none_or(|last| new.follows(last))));
        }
        reports.reverse();
        Ok(reports)
    }
}
