//! `runtime validate --on`: compiles a manifest for hosts, without connecting to them.

use std::path::Path;
use std::sync::Arc;

use host_access::terminal::paragraph;
use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::ControllerError;
use runtime_controller::git::ExportedTree;
use runtime_controller::manifest::{COPIES_DIRECTORY, Host};
use runtime_controller::{CompileRequest, HostBundle, KnownFacts, Preparation, manifest_directory};
use runtime_model::catalog::CatalogState;
use runtime_rollout::estate::select_decrypted;
use runtime_rollout::overview::{group_by, host_list, message};
use runtime_rollout::{steps, warnings};
use serde_json::json;

use crate::cli::args::ValidateArgs;
use crate::cli::context;

/// A manifest with its hosts, in the working tree or in a revision.
struct Version {
    preparation: Preparation,
    hosts: Vec<Host>,
}

impl Version {
    fn open(
        request: &CompileRequest,
        selectors: &[String],
        facts: &Arc<KnownFacts>,
    ) -> Result<Self, CommandError> {
        let (inventory, hosts) = select_decrypted(&request.hosts_file(), selectors, &request.keys)?;
        Ok(Self {
            preparation: Preparation::new(request)?
                .for_hosts(&inventory, Arc::clone(facts) as _)?,
            hosts,
        })
    }
}

pub(in crate::cli::commands) fn run(
    args: &ValidateArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let request = context::with_optional_keys(context::validate_request(
        &args.subject,
        &args.options,
        environment,
    )?);
    let file = request.hosts_file();
    let inventory = file.read()?;
    // A mistyped label would pass as a destination.
    inventory.select_known(&args.on.join(","))?;
    let facts = Arc::new(KnownFacts::new(&file, &inventory.hosts, request.cache.as_deref()));
    let current = Version::open(&request, &args.on, &facts)?;
    let tree = args.since.as_ref().map(|revision| export(&request, revision)).transpose()?;
    let earlier = tree.as_ref().map(|tree| {
        let request = request_in(tree, &request);
        let known = request.hosts_file().read()?.hosts;
        let names = current.hosts.iter().map(|host| host.name.clone());
        let names: Vec<_> =
            names.filter(|name| known.iter().any(|host| host.name == *name)).collect();
        Version::open(&request, &names, &facts)
    });
    let compile = |version: &Version, host: &Host| {
        let facts = facts.saved(host).map(|saved| saved.facts);
        version.preparation.compile_for(host, facts.as_ref(), output.download_bar())
    };
    let mut records = Vec::new();
    let mut texts = Vec::new();
    let mut exit = Exit::Done;
    for host in &current.hosts {
        let bundle = compile(&current, host);
        let changes = bundle.as_ref().ok().zip(earlier.as_ref()).map(|(bundle, earlier)| {
            let earlier = earlier.as_ref().ok().and_then(|version| {
                compile(version, version.hosts.iter().find(|listed| listed.name == host.name)?).ok()
            });
            differences(bundle, earlier.as_ref())
        });
        let text = match (&bundle, &changes) {
            (Err(verdict @ ControllerError::PartlyValidated), _) => verdict.to_string(),
            (Err(error), _) => {
                exit = error.kind().into();
                format!("error: {}", message(error))
            }
            (Ok(bundle), changes) => verdict(bundle, changes.as_deref()),
        };
        let error = bundle.err().filter(|error| !matches!(error, ControllerError::PartlyValidated));
        records.push(json!({ "host": host.name, "error": error.map(|error| message(&error)), "changes": changes }));
        texts.push((text.clone(), (host.name.as_str(), text)));
    }
    let row = |group: Vec<(&str, String)>| {
        let hosts = format!("{}:", host_list(group.iter().map(|(host, _)| *host)));
        paragraph(&hosts, &group[0].1, "  ").join("\n") + "\n"
    };
    let text = group_by(texts).into_iter().map(row).collect();
    Ok(CommandResult { exit, ..CommandResult::data(text, json!({ "hosts": records })) })
}

fn verdict(bundle: &HostBundle, changes: Option<&[String]>) -> String {
    let managed =
        bundle.catalog.resources.iter().filter(|resource| resource.state != CatalogState::Skipped);
    let verdict = match changes {
        None => format!("valid, {}", count(managed.count(), "resource")),
        Some([]) => "valid, and not reached".to_owned(),
        Some(changes) => format!("valid, and reached by {}", changes.join(", ")),
    };
    warnings(bundle).iter().fold(verdict, |text, note| text + "\nwarning: " + &note.message)
}

fn differences(bundle: &HostBundle, earlier: Option<&HostBundle>) -> Vec<String> {
    let Some(earlier) = earlier else {
        return vec!["everything, since the revision does not compile for it".to_owned()];
    };
    let [steps, earlier_steps] = [bundle, earlier]
        .map(|bundle| bundle.steps.iter().map(steps::describe).collect::<Vec<_>>());
    let resources = bundle.differences(earlier).into_iter().map(|id| id.to_string());
    resources.chain((steps != earlier_steps).then(|| "its steps".to_owned())).collect()
}

fn export(request: &CompileRequest, revision: &str) -> Result<ExportedTree, CommandError> {
    let failed = |reason: String| {
        usage(
            format!("cannot read the revision `{revision}`: {reason}"),
            "name a commit, branch or tag of the git repository around the manifest",
        )
    };
    let checkout = context::checkout(&request.manifest)
        .ok_or_else(|| failed("there is no repository".to_owned()))?;
    let tree = checkout.export(revision, &request.scratch).map_err(failed)?;
    let copies = [COPIES_DIRECTORY, runtime_controller::MODULES_DIRECTORY]
        .map(|name| manifest_directory(&request.manifest).join(name));
    let modules = request.modules.iter().map(|(_, path)| path);
    for path in copies.iter().chain(&request.variable_files).chain(modules) {
        tree.add_untracked(path).map_err(|error| failed(error.to_string()))?;
    }
    Ok(tree)
}

fn request_in(tree: &ExportedTree, request: &CompileRequest) -> CompileRequest {
    let moved = |path: &Path| tree.counterpart(path);
    let hosts = request.hosts_file();
    let hosts = if hosts.is_stream() { hosts.path().to_owned() } else { moved(hosts.path()) };
    let mut request = CompileRequest { hosts: Some(hosts), ..request.clone() };
    let modules = request.modules.iter_mut().map(|(_, path)| path);
    let paths =
        [&mut request.manifest].into_iter().chain(&mut request.variable_files).chain(modules);
    paths.chain(&mut request.sources.directories).for_each(|path| *path = moved(path));
    request
}
