//! The agent's state between runs, in a directory of the node's state.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Instant;

use runtime_command::error::CommandError;
use runtime_distribution::{Assignment, AssignmentDigest, ReleaseId};
use runtime_fleet::Pause;
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::ids::{OwnerName, RunId};
use runtime_model::report::Summary;
use runtime_node::NodeError;
use runtime_signing::PublicKey;
use runtime_state::StoreError;
use serde::{Deserialize, Serialize};

use crate::run::{LOCK_RETRY_INTERVAL, LOCK_TIMEOUT};

/// Returns the directory with the keys and the membership of a node in its fleet.
pub fn fleet_directory(state_dir: &Path) -> PathBuf {
    AgentDirectory::of(state_dir).fleet()
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct AgentState {
    /// The last assignment that was accepted, by channel and key.
    pub(crate) positions: BTreeMap<String, BTreeMap<PublicKey, AssignmentPosition>>,
    pub(crate) accepted: Option<(AssignmentDigest, Assignment)>,
    /// The release of the wanted revisions. During a rollout, it may be older than the accepted one.
    pub(crate) taken: Option<TakenRelease>,
    /// In the order in which they are applied.
    pub(crate) manifests: Vec<ManifestState>,
    /// Manifests that have their new revision, while others of the release do not.
    #[serde(default)]
    pub(crate) unsettled: Vec<UnsettledRun>,
    /// The runs that a rollback may have to undo, the newest last.
    #[serde(default)]
    pub(crate) runs: Vec<ReleaseRun>,
    pub(crate) pause: Option<Pause>,
    /// Further manifests that a person has applied during a pause, and that still have objects.
    #[serde(default)]
    pub(crate) hotfixes: BTreeSet<OwnerName>,
    /// Warnings about what a run by hand has added, and the agent cannot delete, such as data. A person dismisses them.
    #[serde(default)]
    pub(crate) leftovers: BTreeSet<String>,
    pub(crate) last_agent_run: Option<AgentRunRecord>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ReleaseRun {
    pub(crate) manifest: String,
    pub(crate) release: ReleaseId,
    pub(crate) signer: PublicKey,
    /// [`Revision::file_name`] of its bundle.
    pub(crate) content: String,
    pub(crate) run: RunId,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct UnsettledRun {
    pub(crate) manifest: String,
    /// `None` if the release has added the manifest.
    pub(crate) earlier: Option<Revision>,
    /// `None` if it has changed nothing.
    pub(crate) run: Option<RunId>,
    /// True if no repair towards `earlier` was allowed before the release.
    #[serde(default)]
    pub(crate) was_repair_paused: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct TakenRelease {
    pub(crate) id: ReleaseId,
    /// True if it has brought another bundle.
    pub(crate) has_changes: bool,
    /// Time of the newest gate that has let the node pass.
    pub(crate) answered_gate: Option<i64>,
    /// A failure during its rollout. It counts even if a repair has mended it.
    pub(crate) soak_failure: Option<String>,
    /// One message for each run that a rollback could not undo completely.
    pub(crate) not_undone: Vec<String>,
    pub(crate) notes: Vec<String>,
}

/// The members of an assignment that give it its place in a channel.
#[derive(Serialize, Deserialize)]
pub(crate) struct AssignmentPosition {
    pub(crate) release: ReleaseId,
    pub(crate) signed_at: i64,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AgentRunRecord {
    /// Seconds since 1970.
    pub(crate) ended: i64,
    pub(crate) exit: u8,
    /// False if the source could not be read, or was refused.
    pub(crate) is_source_ok: bool,
    pub(crate) errors: Vec<String>,
    /// The errors before the first run.
    pub(crate) source_errors: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ManifestState {
    /// Its owner, or its path in a repository.
    pub(crate) name: String,
    /// The newest revision from the source.
    pub(crate) wanted: Revision,
    /// True if `wanted` has failed here and was rolled back, so that no run tries it again.
    pub(crate) is_held: bool,
    /// End of the hold, in seconds since 1970. Only the hold of a release that seemed to cut the node off has one.
    #[serde(default)]
    pub(crate) held_until: Option<i64>,
    /// The revision towards which the node repairs drift.
    pub(crate) current: Option<Revision>,
    /// True if somebody has rolled `current` back, so that no run applies it again.
    pub(crate) is_current_undone: bool,
    /// False once the node has settled on a release that lacks it.
    pub(crate) is_assigned: bool,
    /// True if the wanted release lacks it.
    #[serde(default)]
    pub(crate) is_leaving: bool,
    /// True if another revision has run since the last run of `current`.
    #[serde(default)]
    pub(crate) has_tried_other: bool,
    /// True if a failed revision has revoked access, which a repair towards `current` would give back.
    #[serde(default)]
    pub(crate) is_repair_paused: bool,
    /// Runs of a new revision whose agents were killed, the newest last.
    pub(crate) unfinished: Vec<RunId>,
    pub(crate) last_run: Option<RunRecord>,
    /// Reason why the last run of `wanted` has not converged.
    pub(crate) failure: Option<String>,
}

impl ManifestState {
    pub(crate) fn new(name: String, wanted: Revision) -> Self {
        Self {
            name,
            wanted,
            is_held: false,
            held_until: None,
            current: None,
            is_current_undone: false,
            is_assigned: true,
            is_leaving: false,
            has_tried_other: false,
            is_repair_paused: false,
            unfinished: Vec::new(),
            last_run: None,
            failure: None,
        }
    }

    pub(crate) fn keeps_to_wanted(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.has_same_content(&self.wanted))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct RunRecord {
    pub(crate) owner: OwnerName,
    pub(crate) bundle: BundleDigest,
    /// Seconds since 1970.
    pub(crate) ended: i64,
    /// End of the last run that has succeeded.
    pub(crate) succeeded: Option<i64>,
    pub(crate) has_failed: bool,
    /// True if nothing but health checks has failed.
    #[serde(default)]
    pub(crate) is_only_unhealthy: bool,
    pub(crate) seconds: f64,
    pub(crate) counts: Summary,
    pub(crate) summary: String,
    /// The note about a reboot that the node needs.
    pub(crate) reboot: Option<String>,
}

/// A version of a manifest that lies on the node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Revision {
    Bundle {
        digest: BundleDigest,
        owner: OwnerName,
        signer: PublicKey,
        channel: String,
        release: ReleaseId,
        builtins: BTreeSet<ComponentDigest>,
        allow_older: bool,
        allow_removals: bool,
    },
    Commit {
        id: String,
        source: String,
        /// Id that the branch or tag has. That of a tag may differ from the commit's.
        target: String,
        /// Path below the directory of the commit.
        manifest: PathBuf,
        /// In milliseconds since 1970. 0 if an earlier version has fetched the commit.
        #[serde(default)]
        committed_at: i64,
    },
}

impl Revision {
    /// Describes it to a run.
    pub(crate) fn for_run(&self) -> runtime_node::AgentRevision {
        let published_at = match self {
            Self::Bundle { release, .. } => release.pushed_at,
            Self::Commit { committed_at, .. } => *committed_at,
        };
        runtime_node::AgentRevision { published_at }
    }

    /// Returns the name of its file or directory.
    pub(crate) fn file_name(&self) -> String {
        match self {
            Self::Bundle { digest, .. } => digest.hex(),
            // The roles and modules in the directory depend on the manifest.
            Self::Commit { id, manifest, .. } => {
                format!(
                    "{id}-{}",
                    &BundleDigest::of(manifest.as_os_str().as_encoded_bytes()).hex()[..12]
                )
            }
        }
    }

    pub(crate) fn has_same_content(&self, other: &Self) -> bool {
        self.file_name() == other.file_name()
    }

    /// Returns true if `other` is this one, or a renewal of it.
    fn is_same_push(&self, other: &Self) -> bool {
        let push = |revision: &Self| {
            if let Self::Bundle { release, .. } = revision { release.pushed_at } else { 0 }
        };
        self.has_same_content(other) && push(self) == push(other)
    }

    pub(crate) fn title(&self) -> String {
        host_access::terminal::line(&match self {
            Self::Bundle { channel, release, .. } => {
                format!("release {} of `{channel}`", release.number)
            }
            Self::Commit { id, .. } => format!("commit {}", &id[..id.len().min(12)]),
        })
    }
}

impl AgentState {
    pub(crate) fn warnings_about_hotfixes(&self) -> impl Iterator<Item = String> {
        let of_manifest = |owner| {
            format!(
                "during a pause, somebody has applied the manifest `{owner}`; undo that run of `runtime history`, or keep its objects with `runtime disown {owner}`"
            )
        };
        self.leftovers.iter().cloned().chain(self.hotfixes.iter().map(of_manifest))
    }

    /// Replaces what the source wants.
    pub(crate) fn want(&mut self, wanted: Vec<(String, Revision)>) {
        let mut earlier: BTreeMap<_, _> =
            self.manifests.drain(..).map(|manifest| (manifest.name.clone(), manifest)).collect();
        for (name, wanted) in wanted {
            // A manifest may move within a repository, or between git and releases.
            let is_moved = |state: &&ManifestState| match wanted {
                Revision::Bundle { .. } => {
                    state.last_run.as_ref().is_some_and(|run| run.owner.as_str() == name)
                }
                Revision::Commit { .. } => state.is_assigned,
            };
            let key = earlier
                .get(&name)
                .or(earlier.values().find(is_moved))
                .map(|manifest| manifest.name.clone());
            self.manifests.push(match key.and_then(|key| earlier.remove(&key)) {
                Some(it) => ManifestState {
                    name,
                    failure: if it.wanted.has_same_content(&wanted) { it.failure } else { None },
                    is_held: it.is_held && it.wanted.is_same_push(&wanted),
                    // Another key may have signed the same bundle.
                    current: it.current.map(|current| {
                        if current.has_same_content(&wanted) { wanted.clone() } else { current }
                    }),
                    wanted,
                    is_assigned: true,
                    is_leaving: false,
                    ..it
                },
                None => ManifestState::new(name, wanted),
            });
        }
        self.manifests.extend(earlier.into_values().map(|manifest| ManifestState {
            is_leaving: true,
            is_assigned: manifest.is_assigned && manifest.current.is_some(),
            wanted: manifest.current.clone().unwrap_or(manifest.wanted),
            ..manifest
        }));
    }

    pub(crate) fn taken_release(&self) -> Option<ReleaseId> {
        self.taken.as_ref().map(|taken| taken.id)
    }

    pub(crate) fn not_undone(&self) -> impl Iterator<Item = &String> {
        self.taken.iter().flat_map(|taken| &taken.not_undone)
    }

    /// Returns true if the node has taken a release whose rollout was open at the last run.
    pub(crate) fn is_soaking(&self) -> bool {
        let open = self.accepted.as_ref().filter(|(_, assignment)| assignment.rollout.is_some());
        open.is_some_and(|(_, assignment)| Some(assignment.release()) == self.taken_release())
    }

    /// Returns true if each manifest keeps to the wanted release.
    pub(crate) fn is_settled(&self) -> bool {
        self.manifests.iter().all(|manifest| !manifest.is_assigned || manifest.keeps_to_wanted())
    }

    pub(crate) fn revisions(&self) -> impl Iterator<Item = &Revision> {
        let earlier = self.unsettled.iter().flat_map(|unsettled| &unsettled.earlier);
        self.manifests
            .iter()
            .flat_map(|manifest| manifest.current.iter().chain([&manifest.wanted]))
            .chain(earlier)
    }
}

pub(crate) struct AgentDirectory(PathBuf);

impl AgentDirectory {
    pub(crate) fn of(state_directory: &Path) -> Self {
        Self(state_directory.join("agent"))
    }

    /// Returns the directory with the keys and reports of a member of a fleet.
    pub(crate) fn fleet(&self) -> PathBuf {
        self.0.join("fleet")
    }

    /// Returns the file that exists from `agent disable` until the next run starts. A run that is still working
    /// would overwrite a mark in the state.
    pub(crate) fn disabled_mark(&self) -> PathBuf {
        self.0.join("disabled")
    }

    /// Returns the directory of all bundles and commits.
    pub(crate) fn revisions(&self) -> PathBuf {
        self.0.join("revisions")
    }

    pub(crate) fn path_of(&self, revision: &Revision) -> PathBuf {
        self.revisions().join(revision.file_name())
    }

    /// Creates the directory, and keeps other runs out while the file is open. Waits for one that runs.
    pub(crate) fn lock(&self) -> Result<File, CommandError> {
        private_directory::create_private(&self.revisions())
            .map_err(|error| NodeError::from(StoreError::from(error)))?;
        let path = self.0.join("lock");
        let failed = |source| CommandError::Write { path: path.clone(), source };
        let file = File::create(&path).map_err(failed)?;
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(fs::TryLockError::WouldBlock) if Instant::now() < deadline => {
                    std::thread::sleep(LOCK_RETRY_INTERVAL)
                }
                Err(fs::TryLockError::WouldBlock) => {
                    return Err(runtime_model::error::ErrorKind::Locked
                        .error("another run of the agent has not ended")
                        .into());
                }
                Err(fs::TryLockError::Error(error)) => return Err(failed(error)),
            }
        }
    }

    /// A damaged file is an error, since a new state would accept any older release.
    pub(crate) fn read_state(&self) -> Result<AgentState, CommandError> {
        let path = self.0.join("state.json");
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(AgentState::default()),
            Err(source) => Err(CommandError::Read { path, source }),
            Ok(bytes) => {
                serde_json::from_slice(&bytes).map_err(|error| CommandError::InvalidFile {
                    path,
                    reason: format!("{error}; delete it to start anew"),
                })
            }
        }
    }

    pub(crate) fn write_state(&self, state: &AgentState) -> Result<(), CommandError> {
        Ok(runtime_state::undo_logs::write_json(&self.0.join("state.json"), state)
            .map_err(NodeError::from)?)
    }

    /// Deletes the revisions that the state does not name, and what a killed run has left.
    pub(crate) fn prune(&self, state: &AgentState) {
        let kept: BTreeSet<_> = state.revisions().map(|revision| self.path_of(revision)).collect();
        for entry in fs::read_dir(self.revisions()).into_iter().flatten().flatten() {
            if !kept.contains(&entry.path()) {
                let _ = fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path()));
            }
        }
    }
}
