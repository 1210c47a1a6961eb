//! Finds the resources whose outcome in the copy may not hold on the node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use host_access::{Domain, PATH};
use runtime_model::catalog::{Catalog, EdgeReason, Effect, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::properties::Properties;
use runtime_model::report::{Action, Note, Outcome, Report, ResourceReport, Severity};

use super::copy::NodeCopy;
use super::imitate::list;
use super::note;
use crate::builtins;

/// Words in the sockets of databases. Their built-in types read only what lies in files, which the copy has.
const DATABASES: [&str; 2] = ["mysql", "postgres"];

/// Words in the addresses of servers on the same machine.
const LOCAL_HOSTS: [&str; 4] = ["127.0.0.1", "[::1]", "localhost", "unix:"];

/// Directories in which every copy differs from its node.
const DIFFERING_DIRECTORIES: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/log"];

/// Domains whose objects lie in files only.
const STORED_DOMAINS: [Domain; 3] = [Domain::Group, Domain::Package, Domain::User];

/// A plan on the node, and one in the unchanged copy.
pub(super) struct PlanComparison<'a> {
    catalog: &'a Catalog,
    on_node: BTreeMap<ResourceId, Outcome>,
    in_copy: BTreeMap<ResourceId, Outcome>,
    differing_directories: Vec<PathBuf>,
    /// Addresses of the mounts and swap areas that only the plan on the node has checked.
    settled: BTreeSet<String>,
}

impl<'a> PlanComparison<'a> {
    pub(super) fn of(
        node_plan: &Report,
        copy_plan: &Report,
        catalog: &'a Catalog,
        copy: &NodeCopy,
    ) -> Self {
        let outcomes =
            |plan: &Report| plan.resources.iter().map(|it| (it.id.clone(), it.outcome)).collect();
        let mut differing_directories = Vec::from(DIFFERING_DIRECTORIES.map(PathBuf::from));
        differing_directories.extend(copy.machine.left_out().iter().map(|it| (&it.point).into()));
        let (on_node, in_copy) = (outcomes(node_plan), outcomes(copy_plan));
        let settled = copy.settings.borrow().settled.clone();
        Self { catalog, on_node, in_copy, differing_directories, settled }
    }

    /// Marks an unchanged or skipped resource as not rehearsed, unless the node confirms that outcome.
    /// Returns notes on the resources that only the copy would change, and on unconfirmed checks.
    pub(super) fn correct(&self, report: &mut Report) -> Vec<Note> {
        let declarations =
            BTreeMap::from_iter(self.catalog.resources.iter().map(|it| (&it.id, it)));
        let mut needless = Vec::new();
        for resource in &mut report.resources {
            let Some(on_node) = self.differing_outcome(resource) else { continue };
            if is_idle(resource.outcome) {
                let (in_copy, on_node) =
                    (resource.outcome.as_str(), on_node.as_str().replace('-', " "));
                let reason =
                    format!("it is {in_copy} in the copy, but a plan on the node says `{on_node}`");
                mark_not_rehearsed(resource, reason);
            } else if is_idle(on_node) && resource.outcome != Outcome::NotRehearsed {
                needless.push(format!("`{}`", resource.id));
            }
        }
        let mut has_unconfirmed = false;
        // What is not rehearsed may change the node, which can affect checks that the first round has confirmed.
        for _round in 0..2 {
            let may_change = report.summary().changed + report.summary().not_rehearsed > 0;
            for resource in
                report.resources.iter_mut().filter(|it| it.outcome == Outcome::Unchanged)
            {
                let declaration = declarations.get(&resource.id).copied();
                if let Some(reason) = self.why_unconfirmed(resource, declaration, may_change) {
                    mark_not_rehearsed(resource, reason);
                    has_unconfirmed |= !self.is_settled(&resource.id);
                }
            }
        }
        has_unconfirmed |= self.mark_dependents(report, &declarations);
        let mut notes = Vec::new();
        if !needless.is_empty() {
            let names = list(needless.into_iter());
            let message =
                format!("a plan leaves these alone on the node, but not in the copy: {names}");
            let hint = Some("the apply may not do what the rehearsal shows for them");
            notes.push(note(Severity::Warning, message, hint));
        }
        if has_unconfirmed {
            let message = "no plan can confirm what a command does on the node, or what a check answers \
                after a change or from a server";
            let hint = Some(
                "if it reads only files or stored data, set `meta { trust_rehearsal = true }`",
            );
            notes.push(note(Severity::Info, message.to_owned(), hint));
        }
        notes
    }

    /// Returns the outcome of the plan on the node, if neither the plan nor the apply in the copy has it.
    fn differing_outcome(&self, resource: &ResourceReport) -> Option<Outcome> {
        let on_node = *self.on_node.get(&resource.id)?;
        (self.in_copy.get(&resource.id) != Some(&on_node) && resource.outcome != on_node)
            .then_some(on_node)
    }

    /// Returns why the plan on the node cannot confirm that the resource is unchanged. A removal has no declaration.
    fn why_unconfirmed(
        &self,
        report: &ResourceReport,
        declaration: Option<&Resource>,
        may_change: bool,
    ) -> Option<String> {
        let id = &report.id;
        let has_open_check = match declaration {
            Some(resource) if resource.trusts_rehearsal => return None,
            Some(_) if self.is_settled(id) => {
                return may_change.then(|| "the copy cannot check it after a change".to_owned());
            }
            Some(resource) if report.ran_without_change && self.has_open_change(resource) => {
                let reason =
                    "it has run without a change in the copy, but may make one on the node";
                return Some(reason.to_owned());
            }
            Some(resource) => self.has_open_check(resource),
            None => builtins::ALL.named(id.type_name.as_str()).is_none(),
        };
        // Types such as `git` name a remote server, and are unchanged without it.
        let may_differ = |server: &String| {
            let has_any = |words: &[&str]| words.iter().any(|it| server.contains(it));
            has_open_check
                || ((server.starts_with('/') || has_any(&LOCAL_HOSTS)) && !has_any(&DATABASES))
        };
        let mut servers =
            declaration.into_iter().flat_map(Resource::servers).map(|it| it.display());
        if let Some(server) = servers.find(may_differ) {
            return Some(format!(
                "it has asked `{server}` in the copy, and the node may answer otherwise"
            ));
        }
        let is_confirmed = !may_change && self.on_node.get(id) == Some(&Outcome::Unchanged);
        (has_open_check && !is_confirmed).then(|| {
            "it is unchanged in the copy, but its check may answer otherwise on the changed node".to_owned()
        })
    }

    fn is_settled(&self, id: &ResourceId) -> bool {
        self.settled.contains(&id.to_string())
    }

    /// Returns true if the manifest or a foreign module chooses what the check reads, and the copy may differ in that.
    fn has_open_check(&self, resource: &Resource) -> bool {
        let type_name = &resource.id.type_name;
        let providers = resource.providers.iter().flat_map(|it| it.candidates.keys());
        let providers =
            providers.filter_map(|name| self.catalog.providers.get(type_name)?.get(name));
        let mut modules = providers.chain(self.catalog.modules.get(type_name));
        let is_foreign = modules.any(|it| builtins::ALL.with_digest(&it.component).is_none());
        if is_foreign || type_name.as_str() == "query" {
            return !resource.all_effects().all(|it| self.copy_shares(it));
        }
        let properties = Properties::of(resource);
        properties.declares("only_if") || properties.declares("unless")
    }

    fn copy_shares(&self, effect: &Effect) -> bool {
        if effect.domain != PATH {
            return STORED_DOMAINS.iter().any(|it| it.as_str() == effect.domain);
        }
        let key = effect.key.display();
        let tree = key.split_once('*').map(|(start, _)| start);
        let real = Path::new(&key).ancestors().find_map(|it| it.canonicalize().ok());
        !self.differing_directories.iter().any(|directory| {
            real.as_ref().is_some_and(|it| it.starts_with(directory))
                || tree.is_some_and(|it| directory.to_string_lossy().starts_with(it))
        })
    }

    /// Returns true if the change runs a program of the manifest or of a foreign module, without `trust_rehearsal`.
    fn has_open_change(&self, resource: &Resource) -> bool {
        !resource.trusts_rehearsal
            && (resource.any_program_effect("run").is_some() || self.has_open_check(resource))
    }

    /// Marks the idle resources that come after an open change, or after a resource that is not rehearsed. On the
    /// node, that one may refresh them, change their objects or give them other values.
    /// Returns true if an open change is the cause of a mark.
    fn mark_dependents(
        &self,
        report: &mut Report,
        declarations: &BTreeMap<&ResourceId, &Resource>,
    ) -> bool {
        let mut incoming = BTreeMap::<_, Vec<_>>::new();
        for edge in &self.catalog.edges {
            incoming.entry(&edge.dependent).or_default().push(edge);
        }
        // The first uncertain resource on the way to each one, and whether it is an open change.
        let mut causes = BTreeMap::<ResourceId, (ResourceId, bool)>::new();
        let mut has_open_cause = false;
        // The report has the order of the catalog, so prerequisites come first.
        for resource in &mut report.resources {
            let is_skipped = resource.outcome == Outcome::Skipped;
            let edges = incoming.get(&resource.id).into_iter().flatten();
            let inherited = edges
                .filter(|it| !is_skipped || it.reason == EdgeReason::Reference)
                .find_map(|it| causes.get(&it.prerequisite).cloned());
            if let Some((id, is_change)) = inherited.as_ref().filter(|_| is_idle(resource.outcome))
            {
                let reason = format!("it depends on `{id}`, which may differ on the node");
                mark_not_rehearsed(resource, reason);
                has_open_cause |= is_change;
            }
            let is_open_change = resource.outcome == Outcome::Changed
                && declarations.get(&resource.id).is_some_and(|it| self.has_open_change(it));
            let own = (is_open_change || resource.outcome == Outcome::NotRehearsed)
                .then(|| (resource.id.clone(), is_open_change));
            causes.extend(inherited.or(own).map(|cause| (resource.id.clone(), cause)));
        }
        has_open_cause
    }

    /// Marks all idle resources as idle in the copy, unless the changes only write stored files without other names.
    /// A package script, service or command can change any object of the node, even without an order to its resource.
    pub(super) fn mark_idle_in_copy(&self, report: &mut Report, has_shared_file: bool) {
        let only_writes_files = |resource: &&Resource| {
            !has_shared_file
                && resource.all_effects().all(|it| it.domain == PATH && self.copy_shares(it))
        };
        let changed_ids = report.rehearsed_changes();
        let changed = self.catalog.resources.iter().filter(|it| changed_ids.contains(&it.id));
        let file_changes = BTreeSet::from_iter(changed.filter(only_writes_files).map(|it| &it.id));
        let Some(cause) = changed_ids.iter().find(|it| !file_changes.contains(it)) else { return };
        let reason = format!(
            "`{cause}` may do more on the node; `apply --rehearse` refuses a change that this causes"
        );
        for resource in report.resources.iter_mut().filter(|it| is_idle(it.outcome)) {
            resource.incomplete_preview = Some(reason.clone());
        }
    }
}

fn is_idle(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Unchanged | Outcome::Skipped)
}

fn mark_not_rehearsed(resource: &mut ResourceReport, reason: String) {
    (resource.outcome, resource.action) = (Outcome::NotRehearsed, Action::Skip);
    (resource.reason, resource.health) = (Some(reason), None);
}
