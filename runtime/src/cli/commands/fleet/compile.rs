//! Compiles the bundles of a release: for each member, as `--on` does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandOutput;
use runtime_controller::manifest::{Host, Inventory, OtherHosts as _};
use runtime_controller::{HostBundle, HostsFile, KnownFacts, Preparation};
use runtime_distribution::{BundleUpload, DistributionError};
use runtime_fleet::FleetView;
use runtime_model::catalog::Catalog;
use runtime_rollout::estate::select_decrypted;
use runtime_rollout::overview::{group_by, host_list, message};
use serde_json::Value as Json;

use super::{usage, warning};
use crate::cli::args::FleetPublishArgs;
use crate::cli::context;

/// Splits `[HOSTS=]PATH`.
pub(super) fn split_subject(text: &str) -> (&str, &Path) {
    let (hosts, path) = text
        .split_once('=')
        .filter(|(hosts, _)| !hosts.contains(['/', '\\']))
        .unwrap_or(("all", text));
    (hosts, Path::new(path))
}

pub(super) struct ReleaseCompiler<'a> {
    pub(super) args: &'a FleetPublishArgs,
    pub(super) file: &'a HostsFile,
    pub(super) view: &'a FleetView,
    pub(super) environment: &'a Environment,
    pub(super) output: &'a CommandOutput,
    /// They keep the temporary downloads that the bundles read.
    pub(super) preparations: Vec<Preparation>,
}

impl ReleaseCompiler<'_> {
    /// Returns each different bundle once, with the members that get it.
    pub(super) fn bundles(&mut self) -> Result<Vec<BundleUpload>, CommandError> {
        let Self { args, view, .. } = *self;
        let mut uploads = Vec::new();
        let mut owners = BTreeSet::new();
        for subject in &args.subjects {
            for upload in self.of_subject(subject)? {
                let owner = &upload.assigned.owner;
                if let Some(host) = upload
                    .assigned
                    .hosts
                    .iter()
                    .find(|host| !owners.insert(((*host).clone(), owner.clone())))
                {
                    return Err(usage(
                        format!("`{host}` would get two manifests with the name `{owner}`"),
                        "select the hosts of each, as in `web=web.hcl`",
                    ));
                }
                uploads.push(upload);
            }
        }
        let served: BTreeSet<_> = owners.iter().map(|(host, _)| host.as_str()).collect();
        match host_list(
            view.nodes.iter().map(|node| node.name()).filter(|name| !served.contains(name)),
        ) {
            list if list.is_empty() => Ok(uploads),
            list => Err(usage(
                format!("these members would get no manifest: {list}"),
                "a release replaces the last one as a whole: add them to the inventory, name their manifest, or run `runtime fleet remove`",
            )),
        }
    }

    fn of_subject(&mut self, subject: &str) -> Result<Vec<BundleUpload>, CommandError> {
        let Self { args, file, view, environment, output, .. } = *self;
        let (selector, path) = split_subject(subject);
        let (mut inventory, mut hosts) =
            select_decrypted(file, &[selector.to_owned()], &environment.decryption_keys())?;
        let strangers: Vec<_> =
            hosts.extract_if(.., |host| view.node(&host.name).is_none()).collect();
        if hosts.is_empty() {
            return Err(usage(
                format!("`{selector}` selects no member of the fleet"),
                "correct it, or run `runtime fleet enrol`",
            ));
        }
        output.remark(&warning(
            "these hosts are not members of the fleet, and are left out",
            strangers.iter().map(|stranger| stranger.name.as_str()),
        ));
        if !std::mem::take(&mut inventory.rollouts).is_empty() {
            output
                .remark("note: the `rollout` blocks in the inventory hold only for `apply --on`\n");
        }
        let bundles = if context::is_manifest(path) {
            let request = context::inputs_request(path, &args.inputs(file.path()), environment)?;
            let (preparation, bundles) =
                self.compile(Preparation::new(&request)?.for_release(), &hosts, &inventory)?;
            self.preparations.push(preparation);
            bundles
        } else {
            let bundle = context::bundle_file(path)?
                .open()
                .map_err(|source| DistributionError::Bundle { path: path.to_owned(), source })?;
            let bundle = Arc::new(HostBundle::open(&bundle)?);
            hosts.iter().map(|_| Arc::clone(&bundle)).collect()
        };
        refuse_secrets(path, hosts.iter().zip(bundles.iter().map(|bundle| &bundle.catalog)))?;
        let is_for_other = |(host, bundle): &(&Host, &Arc<HostBundle>)| {
            !host.is_in_audience(&bundle.catalog.audience)
                || bundle.catalog.host.as_ref().is_some_and(|name| *name != host.name)
        };
        if let Some((host, _)) = hosts.iter().zip(&bundles).find(is_for_other) {
            return Err(usage(
                format!("`{}` is not for `{}`", path.display(), host.name),
                "select its hosts, as in `web=web.hcl`",
            ));
        }
        let upload = |group: Vec<(&Host, &Arc<HostBundle>)>| {
            let mut upload =
                BundleUpload::new(path, Arc::clone(&group[0].1.parts), &group[0].1.catalog)?;
            upload.assigned.hosts = group.iter().map(|(host, _)| host.name.clone()).collect();
            Ok(upload)
        };
        group_by(hosts.iter().zip(&bundles).map(|pair| (pair.1.parts.digest(), pair)))
            .into_iter()
            .map(upload)
            .collect()
    }

    /// Returns the bundle of each host.
    fn compile(
        &self,
        preparation: Preparation,
        hosts: &[Host],
        inventory: &Inventory,
    ) -> Result<(Preparation, Vec<Arc<HostBundle>>), CommandError> {
        let Self { view, output, .. } = self;
        let facts =
            KnownFacts::new(self.file, &inventory.hosts, self.environment.cache().as_deref());
        for host in &inventory.hosts {
            let reported =
                view.node(&host.name).and_then(|node| node.report.as_ref()?.state.facts.as_ref());
            if let Some(reported) = reported
                .and_then(|reported| serde_json::from_str(reported).ok())
                .filter(Json::is_object)
            {
                facts.note(host, Ok(reported));
            }
        }
        let facts = Arc::new(facts);
        let preparation = preparation.for_hosts(inventory, Arc::clone(&facts) as _)?;
        let mut bundles = Vec::new();
        let mut errors = Vec::new();
        let mut notes = Vec::new();
        let mut without_facts = Vec::new();
        for host in hosts {
            let compile = |facts| preparation.compile_for(host, facts, output.download_bar());
            let known = facts.facts(&host.name).ok().map(|cached| cached.facts);
            without_facts.extend(
                (known.is_none() && preparation.reads_facts()).then_some(host.name.as_str()),
            );
            match compile(known.as_ref()) {
                Ok(bundle) => {
                    notes.extend(
                        runtime_rollout::warnings(&bundle)
                            .into_iter()
                            .map(|warning| (warning.message.clone(), (host, warning.message))),
                    );
                    // A node refuses a bundle once a fact in it has changed. So the node evaluates facts, where it can.
                    let lasting = (!bundle.catalog.target_facts.is_empty())
                        .then(|| compile(None).ok())
                        .flatten();
                    bundles.push(Arc::new(lasting.unwrap_or(bundle)));
                }
                Err(error) => errors.push((message(&error), (host, error))),
            }
        }
        output.remark(&warning(
            "no facts of these members are saved or reported, so they evaluate facts themselves",
            without_facts,
        ));
        for group in group_by(notes) {
            output.remark(&warning(&group[0].1, group.iter().map(|(host, _)| host.name.as_str())));
        }
        let Some(mut group) = group_by(errors).into_iter().next() else {
            return Ok((preparation, bundles));
        };
        output.remark(&format!(
            "cannot compile for {}:\n",
            host_list(group.iter().map(|(host, _)| host.name.as_str()))
        ));
        Err(group.swap_remove(0).1.into())
    }
}

/// Every node can read every bundle.
fn refuse_secrets<'c>(
    path: &Path,
    catalogs: impl Iterator<Item = (&'c Host, &'c Catalog)>,
) -> Result<(), DistributionError> {
    let mut hosts = BTreeMap::<_, Vec<_>>::new();
    for (host, catalog) in catalogs {
        catalog
            .secrets
            .iter()
            .for_each(|slot| hosts.entry(slot.as_str()).or_default().push(host.name.as_str()));
    }
    if hosts.is_empty() {
        return Ok(());
    }
    let advice = |(slot, hosts): (&str, Vec<&str>)| {
        let name = slot.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        format!(
            "\nfor `{slot}`, write `secret(\"{name}\")`, and run `runtime fleet secret put {name} --to {} --key KEY`",
            hosts.join(",")
        )
    };
    let message =
        format!("`{}` has sensitive values, and every node can read a release", path.display());
    Err(DistributionError::refused(message).with_hint(format!(
        "give each value only to its nodes:{}",
        hosts.into_iter().map(advice).collect::<String>()
    )))
}
