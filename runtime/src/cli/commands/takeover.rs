//! `runtime unmanaged` and `runtime export`. Both ask the command `discover` of this machine, or of each host.

use std::collections::BTreeMap;
use std::path::Path;

use findings::{Discovery, LISTING_TYPES, Request};
use host_access::terminal::line;
use private_directory::Durability;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::HostsFile;
use runtime_controller::remote::{Login, RemoteError};
use runtime_model::error::ErrorKind;
use runtime_rollout::estate::{Estate, PARALLEL_HOSTS, QUERY_TIMEOUT, invocation, map_parallel};
use runtime_rollout::overview::{conclusion, message};
use runtime_takeover::baseline::Baseline;
use runtime_takeover::project::Project;
use serde_json::json;

use crate::cli::args::{
    DiscoverArgs, ExportArgs, NodeCommand, NodeOptions, QueryOptions, UnmanagedArgs,
};
use crate::cli::scaffold;

const REVIEW: &str = "Read all of it before you commit: an export recognises only some secrets.\n";

/// The name of a host, and its answer.
type Answer = (String, Result<Discovery, CommandError>);

fn discover(
    request: &Request,
    node: &NodeOptions,
    options: &QueryOptions,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<Vec<Answer>, CommandError> {
    let parse = |text: &str| {
        serde_json::from_str::<Discovery>(text)
            .map_err(|_| CommandError::from(RemoteError::Invalid))
    };
    let question = json!(request).to_string();
    if options.on.is_empty() {
        let command = NodeCommand::Discover(DiscoverArgs { request: question, node: node.clone() });
        let found = parse(&super::run_on_node(&command, environment, output)?.text)?;
        return Ok(vec![(found.host.clone(), Ok(found))]);
    }
    let inventory = HostsFile::find(options.hosts.as_deref(), None).read()?;
    let hosts = inventory.select(&options.on)?;
    if request.exports && hosts.len() != 1 {
        return Err(usage("an export describes one host", "name one host after `--on`"));
    }
    let estate =
        Estate::open(inventory, &options.connection.login(environment), environment, output)?;
    let arguments: Vec<_> =
        ["discover".to_owned(), question].into_iter().chain(node.arguments()).collect();
    let answers = map_parallel(&hosts, options.batch.unwrap_or(PARALLEL_HOSTS), |host| {
        let (end, stdout) =
            estate.connect(host, Login::MayShare)?.output(invocation(&arguments), QUERY_TIMEOUT)?;
        match Exit::of_code(end.code) {
            Exit::Done => parse(&stdout),
            exit => Err(CommandError::InCopy {
                exit,
                message: end.stderr.trim().trim_start_matches("error: ").to_owned(),
                hint: None,
            }),
        }
    });
    Ok(hosts.into_iter().map(|host| host.name).zip(answers).collect())
}

#[expect(clippy::disallowed_methods, reason = "reads a file of the project")]
fn read_baselines(path: &Path) -> Result<BTreeMap<String, Baseline>, CommandError> {
    match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(source) => Err(CommandError::Read { path: path.to_owned(), source }),
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
            let invalid =
                ErrorKind::BadData.error(format!("`{}` is invalid: {error}", path.display()));
            invalid.hint("correct the file, or delete it and pass `--accept`").into()
        }),
    }
}

pub(super) fn unmanaged(
    args: &UnmanagedArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mut baselines = read_baselines(&args.baseline)?;
    let answers = discover(
        &Request { lists: true, ..Request::default() },
        &args.node,
        &args.hosts,
        environment,
        output,
    )?;
    let mut text = String::new();
    let mut remark = String::new();
    let mut exits = Vec::new();
    for (host, answer) in &answers {
        let found = match answer {
            Ok(discovery) => &discovery.findings,
            Err(error) => {
                remark += &format!("{host}: error: {}\n", line(&message(error)));
                output.record("unmanaged", || {
                    [("host", json!(host)), ("error", json!(message(error)))]
                });
                exits.push((host.as_str(), Some(error.exit())));
                continue;
            }
        };
        let comparison =
            baselines.insert(host.clone(), Baseline::of(found)).unwrap_or_default().compare(found);
        output.record("unmanaged", || [("host", json!(host)), ("report", json!(comparison))]);
        let indent = if answers.len() > 1 { "  " } else { "" };
        text.extend((answers.len() > 1).then(|| format!("{host}:\n")));
        text.extend(comparison.text(args.all).lines().map(|line| format!("{indent}{line}\n")));
        let exit = match comparison {
            _ if args.accept => Exit::Done,
            comparison if comparison.has_new_gap => Exit::NotConverged,
            comparison if comparison.has_changes() && args.detailed_exitcode => Exit::Changed,
            _ => Exit::Done,
        };
        exits.push((host, Some(exit)));
    }
    if args.accept {
        let path = &args.baseline;
        let content = format!("{:#}\n", json!(baselines));
        private_directory::replace(path, content.as_bytes(), 0o644, Durability::Synced)
            .map_err(|source| CommandError::Write { path: path.clone(), source })?;
        remark += &format!("these findings are now accepted in {}\n", path.display());
    }
    let (exit, data) = conclusion(exits.into_iter());
    Ok(CommandResult { exit, text, remark, data })
}

pub(super) fn export(
    args: &ExportArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let types = LISTING_TYPES.map(|(name, _)| name);
    let is_valid = |object: &str| {
        object.split_once(':').is_some_and(|(kind, name)| {
            types.contains(&kind) && (args.out.is_some() || !name.is_empty())
        })
    };
    if let Some(object) = args.objects.iter().find(|object| !is_valid(object)) {
        return Err(usage(
            format!("invalid object `{object}`"),
            format!("write `TYPE:NAME`, where the type is one of {}", types.join(", ")),
        ));
    }
    if let Some(directory) = &args.out {
        scaffold::check_empty(directory, "name a new directory after `--out`")?;
    }
    let request = Request {
        objects: args.objects.clone(),
        lists: args.out.is_some(),
        exports: true,
        reveal: args.reveal,
    };
    let found =
        discover(&request, &args.node, &args.hosts, environment, output)?.remove(0).1?.findings;
    let notes = found
        .items
        .iter()
        .filter_map(|finding| Some(format!("{}: {}", finding.id, finding.note.as_ref()?)));
    let exit = if found.gaps.is_empty() { Exit::Done } else { Exit::NotConverged };
    let mut lacking: Vec<_> = notes.chain(found.gaps).map(|note| line(&note)).collect();
    let project = Project::new(found.items, args.out.is_none()).map_err(|id| {
        ErrorKind::BadData
            .error(format!("the host has sent an invalid declaration of `{}`", line(&id)))
    })?;
    let manifest = project.variables.concat() + &project.resources;
    let Some(directory) = &args.out else {
        if manifest.is_empty() || !project.files.is_empty() {
            let reason = lacking.first().map_or("these objects as one text", String::as_str);
            return Err(usage(
                format!("cannot export {reason}"),
                "`--out DIR` writes a project with files",
            ));
        }
        let remark =
            lacking.iter().map(|note| format!("not exported: {note}\n")).collect::<String>()
                + REVIEW;
        return Ok(CommandResult {
            remark,
            ..CommandResult::data(
                manifest.clone(),
                json!({ "manifest": manifest, "lacking": lacking }),
            )
        });
    };
    lacking.push("data, such as that in /home, /var/lib and /etc/letsencrypt".to_owned());
    let notes =
        lacking.iter().fold("Not exported:\n".to_owned(), |all, note| format!("{all}  {note}\n"));
    let comment: String = notes.lines().map(|line| format!("# {line}\n")).collect();
    let name = super::project::project_name(directory);
    let site = directory.join("site.hcl");
    for (path, content) in &project.files {
        scaffold::write_file(&directory.join(path), content)?;
    }
    // The manifest comes last, so half an export cannot be applied.
    scaffold::write_file(
        &site,
        format!("{comment}\nmanifest {{\n  name = \"{name}\"\n}}\n\n{manifest}"),
    )?;
    let remark = format!(
        "{notes}Wrote {} and {} files. {} sensitive variables need a value from `--var-file`.\n{REVIEW}",
        site.display(),
        project.files.len(),
        project.variables.len()
    );
    let data = json!({ "manifest": site, "files": Vec::from_iter(project.files.keys()), "lacking": lacking });
    Ok(CommandResult {
        exit,
        remark,
        ..CommandResult::data(if args.reveal { project.values } else { String::new() }, data)
    })
}
