//! Revoked access returns only on purpose. The node remembers each right that a run has revoked, and refuses an apply
//! that would give it back by accident.
//!
//! Before a resource changes, all rights that it could revoke are written down. The end of the run strikes out those
//! that are still there. So a killed run forgets nothing, and no undo log is needed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use host_access::{Domain, PATH};
use host_base::assets::AssetSource;
use host_base::native::PlannedKind;
use host_functions::accounts::rights::{Right, RightSource, declared_rights};
use host_functions::accounts::ways_in::key_data;
use host_functions::{HostContext, Node};
use runtime_engine::{Attempt, CheckResult, GuestChange, LifecycleContext, RequiredChanges};
use runtime_model::author::{Commit, RunAuthor};
use runtime_model::catalog::{Access, Catalog, Effect};
use runtime_model::ids::OwnerName;
use runtime_model::report::{Note, Severity};
use runtime_state::undo_logs::{read_json, write_json};
use runtime_state::{FingerprintKey, StoreError};
use serde::{Deserialize, Serialize};

use crate::context::RunContext;
use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::resolve::{NodeResource, ResolvedCatalog, ResolvedResource};
use crate::time::unix_ms_to_rfc3339;

/// It has a directory of its own, because other threads write files of the state at the same time.
const FILE: &str = "access/revoked";

/// A user can put new keys into a file before each run. Beyond this number, only declared keys are remembered.
const MAX_RECORDS_OF_SOURCE: usize = 10_000;

const MAX_NAMED_RIGHTS: usize = 5;

/// By the keyed digest of the right.
type Records = BTreeMap<String, RevokedRight>;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct RevokedRight {
    source: RightSource,
    /// For a state of an account: digests of the values that the revoking change has replaced.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    earlier_settings: BTreeSet<String>,
    by: Applier,
}

/// The origin of an apply.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Applier {
    owner: OwnerName,
    /// Identity of the manifest with its files and variables.
    release: String,
    author: Option<RunAuthor>,
    /// Start of the run, in RFC 3339 format.
    began: String,
    /// For a run of the agent: [`AgentRevision::published_at`](crate::AgentRevision::published_at).
    #[serde(default)]
    published_at: Option<i64>,
}

impl Applier {
    fn commit(&self) -> Option<&Commit> {
        self.author.as_ref()?.commit.as_ref()
    }

    /// Returns true if the author of a revision that was published at this time could know of this apply.
    fn precedes(&self, published_at: i64) -> bool {
        match self.published_at {
            // The node may have applied its revision long after the next one was published.
            Some(own) => own <= published_at,
            None => unix_ms_to_rfc3339(published_at).is_some_and(|time| self.began <= time),
        }
    }

    /// Returns true if this apply knows that `revoker` has revoked a right. `contained` are commits of its checkout.
    fn knows_of(&self, revoker: &Self, contained: &BTreeSet<String>) -> bool {
        // A run that has failed halfway may have taken away what its own manifest declares.
        if self.release == revoker.release {
            return true;
        }

        // No checkout can show that it has an edit which was never committed.
        let Some(revoking) = revoker.commit().filter(|commit| !commit.is_modified) else {
            return false;
        };
        // If one commit both revokes and gives, the revocation came from a variable or an untracked file.
        let is_same_source = self.owner == revoker.owner && self.commit() == Some(revoking);
        contained.contains(&revoking.id) && !is_same_source
    }

    /// Returns true if this apply comes from a commit that was made after the uncommitted edit of `revoker`.
    fn follows_edit_of(&self, revoker: &Self, contained: &BTreeSet<String>) -> bool {
        let Some((own, edited)) = self.commit().zip(revoker.commit()) else { return false };
        self.owner == revoker.owner
            && edited.is_modified
            && !own.is_modified
            && own.id != edited.id
            && contained.contains(&edited.id)
    }
}

/// Returns true if the request may give back what `revoker` has revoked, whatever its checkout contains.
fn may_overrule(request: &NodeRequest, revoker: &Applier) -> bool {
    match request.provenance.agent_revision {
        None => request.waivers.allow_older,
        Some(revision) => revoker.precedes(revision.published_at),
    }
}

/// Returns the ids of the commits from which runs have revoked access on this node.
pub fn revoking_commits(state_dir: &Path) -> BTreeSet<String> {
    let records: Records = read_json(&state_dir.join(FILE)).unwrap_or_default();
    records.values().filter_map(|record| Some(record.by.commit()?.id.clone())).collect()
}

/// The revoked rights of the node, during one plan or apply.
pub(crate) struct Revocations {
    path: PathBuf,
    /// `None` in a plan on a node without runs.
    key: Option<FingerprintKey>,
    applier: Applier,
    /// The records whose rights this run must not give back.
    binding: Records,
    records: Mutex<Records>,
}

impl Revocations {
    pub(crate) fn open(
        request: &NodeRequest,
        node: &Node,
        owner: &OwnerName,
        release: String,
        began: String,
    ) -> Result<Self, NodeError> {
        let mut revocations = Self {
            path: request.state_dir.join(FILE),
            key: FingerprintKey::find(&request.state_dir)?,
            applier: Applier {
                owner: owner.clone(),
                release,
                author: request.provenance.author.clone(),
                began,
                published_at: request
                    .provenance
                    .agent_revision
                    .map(|revision| revision.published_at),
            },
            binding: Records::new(),
            records: Mutex::default(),
        };

        // An undo or a person may have given a right back, and a killed run may not have got to it.
        let mut records = revocations.read(request)?;
        let present = revocations.present_rights(node, &records);
        records.retain(|digest, _| !present.contains(digest));

        if !request.walk.health_only {
            let mut binding = records.clone();
            binding.retain(|_, record| {
                !may_overrule(request, &record.by)
                    && !revocations
                        .applier
                        .knows_of(&record.by, &request.provenance.contained_commits)
            });
            revocations.binding = binding;
        }

        revocations.records = Mutex::new(records);
        Ok(revocations)
    }

    /// Fails if the records exist and cannot be read. The run could then give any access back.
    fn read(&self, request: &NodeRequest) -> Result<Records, NodeError> {
        if let Some(records) = read_json(&self.path) {
            return Ok(records);
        }

        let is_waived = request.waivers.allow_older && request.provenance.agent_revision.is_none();
        if self.has_no_file() || is_waived || request.walk.health_only {
            return Ok(Records::new());
        }
        Err(NodeError::needs_option(
            "--allow-older",
            format!("cannot read `{}`, which lists the revoked access", self.path.display()),
            "restore the file from a backup, or check that the manifest is the newest one, and",
        ))
    }

    #[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
    fn has_no_file(&self) -> bool {
        matches!(self.path.try_exists(), Ok(false))
    }

    fn lock(&self) -> MutexGuard<'_, Records> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn digest(&self, right: &Right) -> String {
        let source = serde_json::to_vec(&right.source).expect("a source is plain data");
        let parts = [source.as_slice(), right.identity.as_bytes()];
        self.key.as_ref().map(|key| hex::encode(key.digest("rights", parts))).unwrap_or_default()
    }

    /// Returns the digests of the rights that the sources of `records` give now.
    fn present_rights(&self, node: &Node, records: &Records) -> BTreeSet<String> {
        let sources: BTreeSet<_> = records.values().map(|record| &record.source).collect();
        let mut present = BTreeSet::new();
        for source in sources {
            let rights = node.rights(source);
            if rights.is_empty() && source.is_open_if_empty() {
                let of_source = records.iter().filter(|(_, record)| record.source == *source);
                present.extend(of_source.map(|(digest, _)| digest.clone()));
            }
            present.extend(rights.iter().map(|right| self.digest(right)));
        }
        present
    }

    /// Returns the refusal of a run that would give revoked access back. Checks only the resources that could do so.
    pub(crate) fn refusal_of_run(
        &self,
        request: &NodeRequest,
        context: &RunContext,
        catalog: &Catalog,
        resolved: &ResolvedCatalog,
    ) -> Option<NodeError> {
        if self.binding.is_empty() {
            return None;
        }

        let sources: BTreeSet<_> = self.binding.values().map(|record| &record.source).collect();
        let left_out = request.walk.selection.left_out(catalog);
        let assets = Arc::clone(&resolved.assets) as Arc<dyn AssetSource>;

        let mut rights = Vec::new();
        for resource in &resolved.resources {
            // A resource that reads the outputs of others is judged at its turn, and so is one whose check fails now.
            if let NodeResource::Resolved(resource) = resource
                && !left_out.contains_key(resource.id())
                && sources.iter().any(|source| may_write(&context.node, resource, source))
            {
                let host = resource.host(&context.node, &assets, Instant::now());
                let planned = context.runtime.handle().block_on(check_rights(resource, host));
                rights.extend(planned.unwrap_or_default());
            }
        }

        self.refusal(&rights, &context.node)
    }

    /// Returns the refusal of a change that would give revoked access back.
    pub(crate) fn refusal_of_change(
        &self,
        resource: &ResolvedResource,
        needed: &RequiredChanges,
        host: &HostContext,
        node: &Node,
    ) -> Option<NodeError> {
        if !self.binding.values().any(|record| may_write(node, resource, &record.source)) {
            return None;
        }
        self.refusal(&planned_rights(resource, needed, host), node)
    }

    fn refusal(&self, planned: &[Right], node: &Node) -> Option<NodeError> {
        let mut by_digest = BTreeMap::new();
        for (digest, record) in &self.binding {
            let digests = record.earlier_settings.iter().chain([digest]);
            by_digest.extend(digests.map(|digest| (digest, &record.by)));
        }

        let returning: BTreeMap<&str, &Applier> = planned
            .iter()
            .filter_map(|right| Some((&*right.description, *by_digest.get(&self.digest(right))?)))
            .collect();
        let revoker = *returning.values().max_by_key(|revoker| &revoker.began)?;

        let mut names: Vec<String> =
            returning.keys().take(MAX_NAMED_RIGHTS).map(|name| (*name).to_owned()).collect();
        if returning.len() > MAX_NAMED_RIGHTS {
            names.push(format!("and {} more", returning.len() - MAX_NAMED_RIGHTS));
        }
        let day = revoker.began.split('T').next().unwrap_or_default();
        let author = revoker.author.as_ref().map(|author| format!(" by {author}"));
        let mut message = format!(
            "this manifest gives back access that was revoked on {day}{}: {}",
            author.unwrap_or_default(),
            names.join(", ")
        );
        node.known_secrets().mask(&mut message);

        let advice = match revoker.commit() {
            Some(commit) if commit.is_modified => {
                "that edit was not committed, so get it, or revoke the access here too; to give the access back on purpose,"
            }
            Some(_) => {
                "pull that commit (in a shallow clone, with `git fetch --unshallow`); to give the access back on purpose,"
            }
            None => "revoke the access in this manifest too; to give the access back on purpose,",
        };
        Some(NodeError::needs_option("--allow-older", message, advice))
    }

    /// Writes down the rights that a change could revoke. Call it before the change. `written_files` are the files that
    /// it replaces or deletes, and `declared` is the access that the resource has given so far. Returns false if there are none.
    pub(crate) fn note_rights_at_stake<'p>(
        &self,
        node: &Node,
        resource: &ResolvedResource,
        changes: &[GuestChange],
        written_files: impl Iterator<Item = &'p [u8]>,
        declared: Option<&Access>,
    ) -> bool {
        let gives_access = declared.is_some() || resource.access().is_some();

        let paths: BTreeSet<&[u8]> =
            written_files.filter(|path| gives_access || node.may_list_rights(path)).collect();
        let mut sources: BTreeSet<_> = paths.iter().map(|path| node.right_source(path)).collect();
        if may_write(node, resource, &RightSource::Sudo) {
            sources.insert(RightSource::Sudo);
        }

        let accounts = changed_objects(resource, Domain::User);
        sources.extend(accounts.iter().flat_map(|name| node.sources_of_account(name)));
        for name in changed_objects(resource, Domain::Group) {
            let members =
                node.group(&name).ok().flatten().into_iter().flat_map(|group| group.members);
            sources.extend(members.map(RightSource::Account));
        }

        // The owner of a file may have deleted a declared key first, or have hidden it behind many others.
        let mut rights = Vec::new();
        for entry in declared.iter().flat_map(|access| &access.entries) {
            rights.extend(
                paths
                    .iter()
                    .flat_map(|path| declared_rights(&node.right_source(path), path, entry)),
            );
        }
        // Without a change, these are gone already. An older record may still name the run that has given them back.
        if changes.is_empty() {
            for right in &rights {
                self.lock().remove(&self.digest(right));
            }
        }

        for source in &sources {
            let count = self.lock().values().filter(|record| record.source == *source).count();
            let room = match source {
                // Only root chooses the number of these rules.
                RightSource::Sudo => usize::MAX,
                _ => MAX_RECORDS_OF_SOURCE.saturating_sub(count),
            };
            rights.extend(node.rights(source).into_iter().take(room));
        }
        if rights.is_empty() {
            return false;
        }

        let mut records = self.lock();
        let mut has_news = false;
        for right in &rights {
            let record = records.entry(self.digest(right)).or_insert_with(|| {
                has_news = true;
                RevokedRight {
                    source: right.source.clone(),
                    earlier_settings: BTreeSet::new(),
                    by: self.applier.clone(),
                }
            });
            if let RightSource::Account(name) = &right.source
                && right.is_state
                && accounts.contains(name)
            {
                for change in changes {
                    let Some(before) = &change.before else { continue };
                    let setting = Right::setting(name, &change.attribute, &before.to_string());
                    has_news |= record.earlier_settings.insert(self.digest(&setting));
                }
            }
        }

        // A full disk must not keep access from ending. The end of the run tries again, and warns.
        if has_news && let Err(error) = write_json(&self.path, &*records) {
            tracing::info!(%error, "cannot write down the rights at stake");
        }
        true
    }

    /// Keeps the rights that are gone at the end of an apply. Returns a warning if they cannot be stored.
    pub(crate) fn finish(&self, request: &NodeRequest, node: &Node) -> Option<Note> {
        let mut records = self.lock();
        let present = self.present_rights(node, &records);
        records.retain(|digest, record| record.by != self.applier || !present.contains(digest));

        for (digest, record) in records.iter_mut() {
            if present.contains(digest) {
                // The record stays until the next apply, since a rollback may still take the right away again.
                record.by.release.clone_from(&self.applier.release);
            } else if !request.waivers.allow_older
                && request.walk.selection.is_everything()
                && self.applier.follows_edit_of(&record.by, &request.provenance.contained_commits)
            {
                // This commit does not give the right, so it has the revoking edit.
                record.by.author.clone_from(&self.applier.author);
            }
        }

        let error = self.store(&records).err()?;
        Some(Note {
            kind: None,
            severity: Severity::Warning,
            message: format!("an old checkout could give back what this run has revoked: {error}"),
            hint: Some("make sure that each checkout has this version of the manifest".to_owned()),
        })
    }

    fn store(&self, records: &Records) -> Result<(), StoreError> {
        let is_stored = match read_json::<Records>(&self.path) {
            Some(stored) => stored == *records,
            None => records.is_empty() && self.has_no_file(),
        };
        if is_stored {
            return Ok(());
        }
        write_json(&self.path, records)
    }
}

fn is_change(effect: &Effect) -> bool {
    effect.actions.iter().any(|action| ["create", "modify", "delete"].contains(&action.as_str()))
}

/// Returns the names of the users or groups on which the resource has an effect that `is_selected`.
fn objects(
    resource: &ResolvedResource,
    domain: Domain,
    is_selected: fn(&Effect) -> bool,
) -> Vec<String> {
    let effects = resource.resource().effects.iter();
    let selected = effects.filter(|effect| effect.domain == domain.as_str() && is_selected(effect));
    selected.map(|effect| effect.key.to_string()).collect()
}

fn changed_objects(resource: &ResolvedResource, domain: Domain) -> Vec<String> {
    objects(resource, domain, is_change)
}

/// Returns the accounts to which the resource may give rights: its own, or the members of its group.
fn affected_accounts(resource: &ResolvedResource) -> Vec<String> {
    if changed_objects(resource, Domain::Group).is_empty() {
        changed_objects(resource, Domain::User)
    } else {
        objects(resource, Domain::User, |_| true)
    }
}

fn may_write(node: &Node, resource: &ResolvedResource, source: &RightSource) -> bool {
    match source {
        RightSource::Account(name) => affected_accounts(resource).contains(name),
        _ => resource
            .claims()
            .any(|claim| claim.domain == PATH && source.is_claimed_by(node, &claim.key.0)),
    }
}

/// Returns the rights that the change of a resource would give. `None` if it needs no change, or its check fails.
async fn check_rights(resource: &ResolvedResource, host: HostContext) -> Option<Vec<Right>> {
    let mut attempt = Attempt::start(resource.module(), host, resource.limits()).await.ok()?;
    match attempt.check(&resource.desired, &LifecycleContext::default()).await.ok()? {
        CheckResult::NeedsApply(needed) => Some(planned_rights(resource, &needed, attempt.host())),
        _ => None,
    }
}

fn planned_rights(
    resource: &ResolvedResource,
    needed: &RequiredChanges,
    host: &HostContext,
) -> Vec<Right> {
    let mut contents = BTreeMap::new();
    for change in needed.changes.iter().filter_map(|change| change.content.as_ref()) {
        contents.insert(change.path.0.as_slice(), &change.content);
    }

    let mut rights = Vec::new();
    for object in &needed.planned {
        let path = object.path.as_os_str().as_encoded_bytes();
        match &object.kind {
            PlannedKind::File(Some(content)) => {
                contents.insert(path, content);
            }
            PlannedKind::Symlink(target) => {
                rights
                    .extend(host.node().right_of_link(path, target.as_os_str().as_encoded_bytes()));
            }
            _ => {}
        }
    }

    // The owner of a file chooses its other lines, and could hide a planned key among them.
    let entries = resource.access().into_iter().flat_map(|access| &access.entries);
    let declared = entries.filter(|entry| key_data(entry).next().is_some());
    for (path, content) in contents {
        rights.extend(host.planned_rights_of_file(path, content));
        let source = host.node().right_source(path);
        rights.extend(declared.clone().flat_map(|entry| declared_rights(&source, path, entry)));
    }

    // A resource that deletes an account, or disables a missing one, gives nothing.
    let may_create = |effect: &Effect| effect.actions.iter().any(|action| action == "create");

    if !resource.has_effect(may_create) {
        return rights;
    }

    let groups = objects(resource, Domain::Group, |_| true);
    for name in affected_accounts(resource) {
        rights.extend(host.planned_rights_of_account(&name, &groups));
    }

    for name in changed_objects(resource, Domain::User) {
        for change in needed.changes.iter().filter(|change| change.before.is_some()) {
            let Some(after) = &change.after else { continue };
            rights.push(Right::setting(&name, &change.attribute, &after.to_string()));
        }
    }

    rights
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `commit` is empty outside git, and ends with `+` for uncommitted edits.
    fn applier(owner: &str, release: &str, commit: &str) -> Applier {
        let id = commit.trim_end_matches('+').to_owned();
        let commit = (!id.is_empty()).then(|| Commit { id, is_modified: commit.ends_with('+') });
        Applier {
            published_at: None,
            owner: owner.parse().unwrap(),
            release: release.to_owned(),
            author: Some(RunAuthor { user: "ann".to_owned(), commit }),
            began: String::new(),
        }
    }

    #[test]
    fn only_a_checkout_with_the_revoking_commit_knows_of_it() {
        // The history is a, b, c.
        for (revoking, own, contained, knows, follows_edit) in [
            ("b", "a", "a", false, false),
            ("b", "c", "abc", true, false),
            ("b", "b+", "ab", true, false),
            ("b", "b", "ab", false, false),
            ("b", "", "", false, false),
            ("b+", "b", "ab", false, false),
            ("b+", "c+", "abc", false, false),
            ("b+", "c", "abc", false, true),
            ("b+", "a", "a", false, false),
            ("", "c", "abc", false, false),
        ] {
            let revoker = applier("site", "one", revoking);
            let apply = applier("site", "two", own);
            let contained = contained.chars().map(String::from).collect();

            assert_eq!(apply.knows_of(&revoker, &contained), knows, "{revoking} {own}");
            assert_eq!(
                apply.follows_edit_of(&revoker, &contained),
                follows_edit,
                "{revoking} {own}"
            );
            assert!(revoker.knows_of(&revoker, &BTreeSet::new()));
        }
    }

    #[test]
    fn agent_overrules_only_what_came_before_its_revision() {
        // The revoking run began at the time 200.
        for (of_revoker, published_at, overrules) in [
            (None, 100, false),
            (None, 300, true),
            (Some(100), 50, false),
            (Some(100), 100, true),
            (Some(100), 150, true),
        ] {
            let began = unix_ms_to_rfc3339(200).unwrap();
            let revoker = Applier { began, published_at: of_revoker, ..applier("site", "one", "") };
            assert_eq!(revoker.precedes(published_at), overrules, "{of_revoker:?} {published_at}");
        }
    }

    #[test]
    fn right_moves_between_manifests_of_one_commit() {
        let contained = ["a".to_owned()].into();
        assert!(applier("new", "two", "a").knows_of(&applier("old", "one", "a"), &contained));
    }
}
