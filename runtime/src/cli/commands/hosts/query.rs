//! Runs a command on hosts, and prints what it has printed there. Equal outputs are shown once.

use std::cmp::Reverse;
use std::io;

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::program::EscapedOnTerminal;
use runtime_command::question;
use runtime_controller::manifest::Host;
use runtime_controller::remote::protocol::{CommandInput, Invocation};
use runtime_controller::remote::{Login, RemoteError, RunRecords};
use runtime_controller::{HostsFile, KnownFacts};
use runtime_model::report::NoteKind;
use runtime_rollout::estate::{
    APPLY_TIMEOUT, Estate, PARALLEL_HOSTS, QUERY_TIMEOUT, invocation, map_parallel,
};
use runtime_rollout::overview::{conclusion, group_by, host_list, message, safe_text};
use serde_json::{Value as Json, json};

use super::drain::Drain;
use crate::cli::args::{NodeCommand, QueryOptions};
use crate::cli::stdin;

struct Answer {
    code: u8,
    stdout: String,
    stderr: String,
}

pub(in crate::cli::commands) fn run(
    command: &NodeCommand,
    options: &QueryOptions,
    arguments: &[String],
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let file = HostsFile::find(options.hosts.as_deref(), None);
    let inventory = file.read()?;
    let mut hosts = inventory.select(&options.on)?;
    let (input, timeout) = match command {
        NodeCommand::Run(args) => {
            (args.stdin.then(stdin::text).transpose()?, args.timeout + QUERY_TIMEOUT)
        }
        NodeCommand::Undo(_) | NodeCommand::Recover(_) | NodeCommand::Status(_) => {
            (None, APPLY_TIMEOUT)
        }
        _ => (None, QUERY_TIMEOUT),
    };
    let estate =
        Estate::open(inventory, &options.connection.login(environment), environment, output)?;
    if let (NodeCommand::Run(_), [host], false) = (command, &hosts[..], output.options().json) {
        let call = Invocation {
            stdin: input.map(CommandInput::Text).unwrap_or_default(),
            ..invocation(arguments)
        };
        let mut stdout = EscapedOnTerminal(io::stdout());
        let mut stderr = EscapedOnTerminal(io::stderr());
        let code = estate.connect(host, Login::MayShare)?.stream(
            call,
            timeout,
            [&mut stdout, &mut stderr],
        )?;
        let exit = if estate.is_interrupted() { Exit::Interrupted } else { Exit::of_code(code) };
        return Ok(CommandResult { exit, ..CommandResult::data(String::new(), Json::Null) });
    }
    let drain = match command {
        NodeCommand::Undo(args) if !args.noop && !args.forget => {
            Some(Drain::new(args, &estate, &file, environment))
        }
        _ => None,
    };
    let is_status = matches!(command, NodeCommand::Status(_));
    let ask_host = |host: &Host, arguments: &[String]| {
        if estate.is_interrupted() {
            return Err(RemoteError::Interrupted);
        }
        let mut session = estate.connect(host, Login::MayShare)?;
        estate.progress.update(&host.name, "runs");
        let json = (output.options().json || is_status).then(|| "--json".to_owned());
        let stdin = input.clone().map(CommandInput::Text).unwrap_or_default();
        let call = Invocation { stdin, ..invocation(json.iter().chain(arguments)) };
        let drain = if !arguments.iter().any(|argument| argument == "--dry-run") {
            drain.as_ref()
        } else {
            None
        };
        match drain {
            Some(drain) => drain.undo(host, &mut session, call, timeout),
            None => session.output(call, timeout),
        }
    };
    let ask = |hosts: &[Host], arguments: &[String], batch: usize| {
        let answer = |host: &Host| match estate
            .progress
            .track(&host.name, "connects", || ask_host(host, arguments))
        {
            Ok((end, stdout)) => {
                Answer { code: Exit::of_code(end.code).code(), stdout, stderr: end.stderr }
            }
            Err(error) => {
                let error = CommandError::from(error);
                let stderr = format!("error: {}", message(&error));
                Answer { code: error.exit().code(), stdout: String::new(), stderr }
            }
        };
        let threads = options.batch.unwrap_or(batch);
        estate
            .progress
            .show((command.name(), hosts.len()), output, || map_parallel(hosts, threads, answer))
    };
    let mut arguments = arguments.to_vec();
    let mut batch = PARALLEL_HOSTS;
    if matches!(command, NodeCommand::Run(_)) {
        arguments.insert(1, "--collect".to_owned());
    }
    if let NodeCommand::Undo(args) = command
        && !args.forget
    {
        let directory = crate::cli::context::working_directory(args);
        arguments.insert(1, format!("--directory={}", json!(directory)));

        let asks = !args.noop && !args.yes && question::can_ask(environment, output);
        if asks || hosts.len() > 1 {
            let noop = (!args.noop).then(|| "--dry-run".to_owned());
            let plan: Vec<_> = ["undo".to_owned()]
                .into_iter()
                .chain(noop)
                .chain(arguments[1..].to_vec())
                .collect();
            let json = (!output.options().json).then(|| "--json".to_owned());
            let plans =
                ask(&hosts, &json.into_iter().chain(plan.clone()).collect::<Vec<_>>(), batch);
            if let Some(run) = common_run(&hosts, &plans)? {
                let has_no_log = |plan: &Answer| plan.code == Exit::Usage.code();
                let (others, changed): (Vec<_>, Vec<_>) =
                    hosts.into_iter().zip(plans).partition(|(_, plan)| has_no_log(plan));
                let others = host_list(others.iter().map(|(host, _)| host.name.as_str()));
                if !others.is_empty() {
                    output.remark(&format!("{others}: no recorded changes of run {run}\n"));
                }
                if !args.noop {
                    refuse_partial_undo(&changed)?;
                }
                hosts = changed.into_iter().map(|(host, _)| host).collect();
                if args.run.is_none() {
                    arguments.retain(|argument| !argument.starts_with("--owner="));
                    arguments.extend(["--".to_owned(), run]);
                }
            }
            if asks {
                let (text, remark) = fold(&hosts, &ask(&hosts, &plan, batch));
                let question = || question::ask(&(text + &remark), "Roll this run back?");
                estate.interrupts.with_default_effect(question)?;
            }
        }
        arguments.insert(
            1,
            format!("--author={}", json!(crate::cli::context::author_of_undo(environment))),
        );
        // An undo may restart a service.
        batch = if args.noop { batch } else { 1 };
    }
    let answers = if drain.is_some() {
        hosts.sort_by_key(|host| Reverse(host.stage));
        undo_by_stage(&hosts, |stage| ask(stage, &arguments, batch))
    } else {
        ask(&hosts, &arguments, batch)
    };
    let facts = KnownFacts::new(&file, &[], environment.cache().as_deref());
    for (host, answer) in hosts.iter().zip(&answers) {
        let records = || {
            answer
                .stdout
                .lines()
                .filter_map(|line| serde_json::from_str::<Json>(line).ok())
                .collect::<Vec<_>>()
        };
        if arguments == ["facts"]
            && let Ok(json @ Json::Object(_)) = serde_json::from_str(&answer.stdout)
        {
            facts.note(host, Ok(json.pointer("/data/facts").unwrap_or(&json).clone()));
        }
        output.record("host", || {
            let records = records();
            let error = records.is_empty().then(|| answer.stderr.trim());
            [
                ("host", json!(host.name)),
                ("exit", json!(answer.code)),
                ("error", json!(error)),
                ("records", json!(records)),
            ]
        });
    }
    let exits = hosts
        .iter()
        .zip(&answers)
        .map(|(host, answer)| (host.name.as_str(), Some(Exit::of_code(Some(answer.code.into())))));
    let (exit, data) = conclusion(exits);
    let (text, remark) = if is_status {
        (status_table(&hosts, &answers), String::new())
    } else {
        fold(&hosts, &answers)
    };
    Ok(CommandResult {
        exit: if estate.is_interrupted() { Exit::Interrupted } else { exit },
        text,
        remark,
        data,
    })
}

/// Runs an undo on `hosts`, which are in the reverse order of their groups. A database keeps its state while an
/// application that needs this state is not rolled back.
fn undo_by_stage(hosts: &[Host], undo: impl Fn(&[Host]) -> Vec<Answer>) -> Vec<Answer> {
    let mut answers: Vec<Answer> = Vec::new();
    for stage in hosts.chunk_by(|first, second| first.stage == second.stage) {
        let has_failed = |answer: &Answer| {
            !matches!(Exit::of_code(Some(answer.code.into())), Exit::Done | Exit::Changed)
        };
        let failed: Vec<_> = hosts
            .iter()
            .zip(&answers)
            .filter(|(_, answer)| has_failed(answer))
            .map(|(host, _)| host)
            .collect();
        let obstacle = |host: &Host| failed.iter().find(|later| later.waits_for(host));

        let ready: Vec<_> = stage.iter().filter(|host| obstacle(host).is_none()).cloned().collect();
        let mut made = undo(&ready).into_iter();
        answers.extend(stage.iter().filter_map(|host| match obstacle(host) {
            None => made.next(),
            Some(Host { name, .. }) => Some(Answer {
                code: Exit::Failed.code(),
                stdout: String::new(),
                stderr: format!(
                    "error: not undone, because {name} comes after it, and is not completely undone\n\
                     hint: to undo this host anyway, select it alone with `--on`"
                ),
            }),
        }));
    }
    answers
}

fn status_table(hosts: &[Host], answers: &[Answer]) -> String {
    let status = |answer: &Answer| {
        let last: Json = answer
            .stdout
            .lines()
            .last()
            .and_then(|line| serde_json::from_str(line).ok())
            .unwrap_or_default();
        let error = last["error"]["message"].as_str().unwrap_or(answer.stderr.trim());
        serde_json::from_value(last["data"].clone()).map_err(|_| error.replace('\n', " "))
    };
    crate::cli::render::status::render(
        &hosts
            .iter()
            .zip(answers)
            .map(|(host, answer)| (host.name.as_str(), status(answer)))
            .collect::<Vec<_>>(),
    )
}

/// Returns the run that the plans of an undo roll back. `None` if no host has one.
///
/// # Errors
/// If the hosts would roll back different runs, which have nothing to do with each other.
fn common_run(hosts: &[Host], plans: &[Answer]) -> Result<Option<String>, CommandError> {
    let target = |plan: &Answer| {
        let mut records = RunRecords::default();
        plan.stdout.lines().for_each(|line| records.add(line.as_bytes()));
        records.result?.ok()?.notes.into_iter().find_map(|note| match note.kind? {
            NoteKind::Undoes { run, began } => Some((
                run.to_string(),
                began.chars().take("2025-01-01T00:00:00".len()).collect::<String>(),
            )),
            _ => None,
        })
    };
    let targets = hosts.iter().zip(plans).filter_map(|(host, plan)| Some((host, target(plan)?)));
    let mut groups = group_by(targets.map(|(host, (id, time))| (id.clone(), (host, id, time))));
    groups.sort_by(|first, second| second[0].2.cmp(&first[0].2));
    if groups.len() <= 1 {
        return Ok(groups.first().map(|group| group[0].1.clone()));
    }
    let line = |group: &Vec<(&Host, String, String)>| {
        let hosts = host_list(group.iter().map(|member| member.0.name.as_str()));
        let (_, id, time) = &group[0];
        format!("\n{} of {time} on {hosts}", &id[..8])
    };
    Err(usage(
        format!(
            "the newest changes of these hosts are from different runs:{}",
            groups.iter().map(line).collect::<String>()
        ),
        format!(
            "name the run, as in `runtime undo {} --on …`; hosts that it has not changed stay as they are",
            &groups[0][0].1[..8]
        ),
    ))
}

/// Fails if the undo would roll an application back, and leave a part of its database as it is, such as the password.
fn refuse_partial_undo(plans: &[(Host, Answer)]) -> Result<(), CommandError> {
    for (host, plan) in plans {
        let mut records = RunRecords::default();
        plan.stdout.lines().for_each(|line| records.add(line.as_bytes()));
        let keeps_something = matches!(records.result, Some(Ok(plan)) if plan.summary().stuck > 0);

        if keeps_something
            && let Some((later, _)) = plans.iter().find(|(other, _)| other.waits_for(host))
        {
            return Err(usage(
                format!(
                    "{} cannot be undone completely, so it may no longer fit {}, which comes after it",
                    host.name, later.name
                ),
                "apply the earlier manifest instead, or undo each group with its own `--on`; `--dry-run` shows what stays",
            ));
        }
    }
    Ok(())
}

/// Returns the texts for standard output and standard error.
fn fold(hosts: &[Host], answers: &[Answer]) -> (String, String) {
    let stream = |text: fn(&Answer) -> &String| {
        if let [answer] = answers {
            return safe_text(text(answer));
        }
        let texts = hosts.iter().zip(answers.iter().map(text)).filter(|(_, text)| !text.is_empty());
        let section = |group: Vec<(&Host, &String)>| {
            let heading =
                format!("{}:\n", host_list(group.iter().map(|(host, _)| host.name.as_str())));
            // The indent keeps a host from writing under the name of another.
            safe_text(group[0].1)
                .lines()
                .fold(heading, |all, line| all + format!("  {line}").trim_end() + "\n")
        };
        group_by(texts.map(|pair| (pair.1, pair))).into_iter().map(section).collect()
    };
    let is_silent =
        |(_, answer): &(&Host, &Answer)| answer.stdout.is_empty() && answer.stderr.is_empty();
    let silent =
        host_list(hosts.iter().zip(answers).filter(is_silent).map(|(host, _)| host.name.as_str()));
    let silent = if silent.is_empty() || hosts.len() == 1 {
        String::new()
    } else {
        format!("{silent}: no output\n")
    };
    (stream(|answer| &answer.stdout), silent + &stream(|answer| &answer.stderr))
}
