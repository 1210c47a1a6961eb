//! The newest report of each member, and the rollout. It lives in memory, and the broker can give all of it again.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use runtime_distribution::{ReleaseId, unix_time};
use runtime_signing::SignedDocument as _;
use serde::Serialize;

use crate::broker::{Entry, MAX_REPORTS, PARALLEL_REQUESTS, ROLLOUT};
use crate::gate::{GATE_KEY, HOLD_KEY};
use crate::{Broker, Enrolment, FleetDirectory, Gate, Hold, NodeReport, Result, labels_digest};

/// Time after which a view reads the newest report of each node again, since a stream may have been replaced.
const RELOAD_INTERVAL: Duration = Duration::from_secs(300);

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
    /// It keeps to its release, and may miss a newer one.
    Stale,
    Ok,
}

impl NodeStatus {
    pub const ALL: [Self; 4] = [Self::Failed, Self::Silent, Self::Stale, Self::Ok];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Silent => "silent",
            Self::Stale => "stale",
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
    /// True if the broker has a gate that no signer of the fleet has signed.
    pub has_invalid_gate: bool,
    pub hold: Option<Hold>,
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

impl NodeView {
    pub(crate) fn new(enrolment: Enrolment) -> Self {
        let (report, causes, revision, search_text) = Default::default();
        Self {
            enrolment: Arc::new(enrolment),
            report,
            status: NodeStatus::Silent,
            causes,
            revision,
            search_text,
        }
    }

    pub fn name(&self) -> &str {
        &self.enrolment.name
    }

    pub fn release(&self) -> Option<ReleaseId> {
        self.report.as_ref()?.state.release
    }

    pub fn release_text(&self) -> String {
        self.release().map_or("no release".to_owned(), |it| format!("release {}", it.number))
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

    /// Sets the status. `complete` is a release that all nodes should have.
    pub(crate) fn assess(&mut self, now: i64, silent_after: u64, complete: Option<ReleaseId>) {
        let missed_secrets =
            self.report.as_ref().map(|it| it.state.missed_secrets(&self.enrolment));
        let missed_secrets = missed_secrets.unwrap_or_default();
        let (status, causes) = match &self.report {
            None => (NodeStatus::Silent, &vec!["has never reported".to_owned()]),
            Some(it) if it.time > now + MAX_CLOCK_LEAD => {
                (NodeStatus::Silent, &vec!["has a clock that is ahead".to_owned()])
            }
            Some(it) if it.time.saturating_add_unsigned(silent_after) < now => {
                (NodeStatus::Silent, &vec!["has stopped reporting".to_owned()])
            }
            Some(it) if !it.state.failures.is_empty() => (NodeStatus::Failed, &it.state.failures),
            Some(it) if !it.state.source_errors.is_empty() => {
                (NodeStatus::Stale, &it.state.source_errors)
            }
            Some(_) if self.release().map(|it| it.pushed_at) < complete.map(|it| it.pushed_at) => {
                (NodeStatus::Stale, &vec!["has not taken the last complete release".to_owned()])
            }
            Some(it)
                if it
                    .state
                    .labels_digest
                    .is_some_and(|it| it != labels_digest(&self.enrolment.labels)) =>
            {
                (
                    NodeStatus::Stale,
                    &vec!["has other labels than its file in `nodes`; enrol it again".to_owned()],
                )
            }
            Some(_) if !missed_secrets.is_empty() => (NodeStatus::Stale, &missed_secrets),
            Some(_) => (NodeStatus::Ok, &Vec::new()),
        };
        if status == self.status && !self.search_text.is_empty() {
            return;
        }
        self.causes = causes
            .iter()
            .map(|it| host_access::text::replace_word(it, self.name(), "NODE"))
            .collect();
        self.causes.dedup();
        self.status = status;
        let state = self.report.as_ref().map(|it| &it.state);
        let release = state.and_then(|it| it.release).map(|it| format!("\trelease={}", it.number));
        let drift = state.filter(|it| it.has_drift).map(|_| "drift".to_owned());
        let values = [format!("\tname={}", self.name()), format!("\tstatus={}", status.as_str())]
            .into_iter()
            .chain(self.enrolment.labels.iter().map(|it| format!("\tlabel={it}")))
            .chain(release.into_iter().chain(drift))
            .chain(state.into_iter().flat_map(|it| [it.system.clone(), it.version.clone()]))
            .chain(self.causes.iter().cloned());
        self.search_text = values.map(|it| it.to_lowercase() + "\n").collect();
    }
}

impl FleetView {
    pub async fn load(fleet: FleetDirectory, broker: &Broker) -> Result<Self> {
        let (nodes, gate, hold, refreshed, indices, cursor, loaded) = Default::default();
        let mut view = Self {
            fleet,
            nodes,
            gate,
            has_invalid_gate: false,
            hold,
            refreshed,
            indices,
            cursor,
            loaded,
        };
        view.refresh(broker).await.map(|()| view)
    }

    /// Reads what has happened since the last call.
    pub async fn refresh(&mut self, broker: &Broker) -> Result<()> {
        let (modified, last) = (self.fleet.nodes_modified(), broker.last_report_revision().await?);
        let is_current = self
            .loaded
            .is_some_and(|(time, known)| time.elapsed() < RELOAD_INTERVAL && known == modified);
        // No flood of reports takes longer to read than one of each node.
        if is_current
            && last
                .checked_sub(self.cursor)
                .is_some_and(|new| new <= (self.nodes.len() + MAX_REPORTS) as u64)
        {
            self.add_all((self.cursor..last).map(|it| broker.report_at(it + 1))).await?;
        } else {
            self.reload(broker).await?;
            self.loaded = Some((Instant::now(), modified));
        }
        self.cursor = last;
        let entry = broker.get(&ROLLOUT.get_subject(GATE_KEY)).await?;
        let gate = Gate::verified(&entry.value)
            .ok()
            .filter(|it| self.fleet.settings.signers.contains(&it.signer));
        let (now, silent_after) = (unix_time(), self.fleet.settings.silent_after);
        let complete =
            gate.as_ref().and_then(|it| if it.is_complete { Some(it.release) } else { it.earlier });
        self.nodes.iter_mut().for_each(|it| it.assess(now, silent_after, complete));
        self.has_invalid_gate = gate.is_none() && !entry.value.is_empty();
        self.gate = gate.filter(|it| !self.is_replaced(it.release)).map(|it| (it, entry.revision));
        let hold = broker.get(&ROLLOUT.get_subject(HOLD_KEY)).await?.value;
        self.hold = self.gate.as_ref().and_then(|(gate, _)| Hold::of(&hold, gate));
        self.refreshed = now;
        Ok(())
    }

    async fn reload(&mut self, broker: &Broker) -> Result<()> {
        let enrolments = self.fleet.nodes()?;
        let mut earlier = HashMap::<_, _>::from_iter(
            self.nodes.drain(..).map(|it| (it.enrolment.id().clone(), it.report)),
        );
        let node = |it: Enrolment| NodeView {
            report: earlier.remove(it.id()).flatten(),
            ..NodeView::new(it)
        };
        self.nodes = enrolments.into_iter().map(node).collect();
        let ids = Vec::from_iter(self.nodes.iter().map(|it| it.enrolment.id().clone()));
        self.indices =
            ids.iter().enumerate().map(|(index, id)| (id.as_str().to_owned(), index)).collect();
        self.add_all(ids.iter().map(|it| broker.last_report(it))).await
    }

    async fn add_all(
        &mut self,
        requests: impl Iterator<Item = impl Future<Output = Result<Option<Entry>>>>,
    ) -> Result<()> {
        let mut entries = stream::iter(requests).buffered(PARALLEL_REQUESTS);
        while let Some(entry) = entries.try_next().await? {
            entry.iter().for_each(|it| self.add(it));
        }
        Ok(())
    }

    fn add(&mut self, entry: &Entry) {
        let index = entry.subject.rsplit('.').next().and_then(|id| self.indices.get(id));
        let Some(node) =
            index.map(|it| &mut self.nodes[*it]).filter(|it| it.revision < entry.revision)
        else {
            return;
        };
        node.revision = entry.revision;
        let report = NodeReport::verified(&entry.value, node.enrolment.id());
        if let Some(report) =
            report.filter(|new| node.report.as_ref().is_none_or(|it| new.follows(it)))
        {
            node.report = Some(report);
            node.search_text.clear();
        }
    }

    /// Returns true if all nodes that report have a later release. `bundle push` writes no gate.
    pub(crate) fn is_replaced(&self, release: ReleaseId) -> bool {
        let mut reporting =
            self.nodes.iter().filter(|it| it.status != NodeStatus::Silent).peekable();
        reporting.peek().is_some()
            && reporting.all(|it| it.release().is_some_and(|it| it.pushed_at > release.pushed_at))
    }

    /// Counts the nodes without this release as stale, until the next refresh.
    pub fn require_release(&mut self, complete: ReleaseId) {
        let current = self.nodes.iter_mut().filter(|it| it.status == NodeStatus::Ok);
        current.for_each(|it| {
            it.assess(self.refreshed, self.fleet.settings.silent_after, Some(complete))
        });
    }

    pub fn node(&self, name: &str) -> Option<&NodeView> {
        self.nodes.iter().find(|it| it.name() == name)
    }

    pub fn search(&self, query: &str) -> Vec<&NodeView> {
        let query = query.to_lowercase();
        self.nodes.iter().filter(|it| it.matches(&query)).collect()
    }

    pub fn count(&self, status: NodeStatus) -> usize {
        self.nodes.iter().filter(|it| it.status == status).count()
    }

    /// Describes which releases the nodes have, the newest first: `release 7 on 3, release 5 on 297`.
    pub fn releases(&self) -> String {
        let mut counts = BTreeMap::<_, usize>::new();
        self.nodes
            .iter()
            .filter_map(NodeView::release)
            .for_each(|it| *counts.entry(it.number).or_default() += 1);
        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        counts.truncate(MAX_RELEASES);
        counts.sort_by_key(|(number, _)| std::cmp::Reverse(*number));
        Vec::from_iter(counts.iter().map(|(number, count)| format!("release {number} on {count}")))
            .join(", ")
    }

    /// Returns each cause once, the worst and most common first.
    pub fn causes(&self) -> Vec<Cause<'_>> {
        let mut nodes = BTreeMap::<_, Vec<_>>::new();
        for node in &self.nodes {
            node.causes.iter().for_each(|it| {
                nodes.entry((node.status, it.as_str())).or_default().push(node.name())
            });
        }
        let mut causes =
            Vec::from_iter(nodes.into_iter().map(|((status, message), nodes)| Cause {
                status,
                message,
                nodes,
            }));
        causes.sort_by_key(|it| (it.status, std::cmp::Reverse(it.nodes.len())));
        causes
    }
}

impl Broker {
    /// Returns the stored reports of a node, the newest first.
    pub async fn timeline(&self, node: &Enrolment) -> Result<Vec<NodeReport>> {
        let mut reports = Vec::<NodeReport>::new();
        let mut revision = 0;
        for _ in 0..2 * MAX_REPORTS {
            let Some(entry) = self.report_after(revision, node.id()).await? else { break };
            revision = entry.revision;
            let report = NodeReport::verified(&entry.value, node.id());
            reports.extend(report.filter(|new| reports.last().is_none_or(|it| new.follows(it))));
        }
        reports.reverse();
        Ok(reports)
    }
}
