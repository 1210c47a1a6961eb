//! `runtime fleet publish`, `resume`, `rollback`, `hold` and `lift`.

use std::time::{Duration, Instant};

use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::HostsFile;
use runtime_distribution::{DistributionError, PushOptions, Registry};
use runtime_fleet::rollout::{self, Rollout, RolloutEnd, RolloutEvent, WaveProgress};
use runtime_fleet::{
    Broker, FleetDirectory, FleetView, NodeStatus, NodeView, RolloutSettings, block_on,
};
use runtime_rollout::overview::{group_by, host_list};
use runtime_signing::{PublicKey, SecretKey};
use serde_json::json;

use super::compile::{ReleaseCompiler, split_subject};
use super::usage;
use crate::cli::args::{FleetPublishArgs, FleetResumeArgs, KeyOption, RolloutOptions};
use crate::cli::commands::key;
use crate::cli::context;

/// Least time between two lines about the same wave.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

struct Publisher<'a> {
    options: &'a RolloutOptions,
    key: SecretKey,
    /// Name of the operator with that key.
    name: String,
    signers: Vec<PublicKey>,
    registry: Registry,
    output: &'a CommandOutput,
}

impl<'a> Publisher<'a> {
    /// Also returns the fleet as it is now.
    fn new(
        options: &'a RolloutOptions,
        fleet: FleetDirectory,
        environment: &Environment,
        output: &'a CommandOutput,
    ) -> Result<(Self, FleetView), CommandError> {
        let key = key::read(&options.key.key, environment)?;
        let view = super::load_view(fleet)?;
        let name = view.fleet.operator(&key.public_key())?.to_owned();
        let signers = view.fleet.keys.keys().cloned().collect();
        let registry = view.fleet.registry()?;
        Ok((Self { options, key, name, signers, registry, output }, view))
    }

    /// Connects as the process that runs the rollout, and brings the view up to date.
    async fn connect(view: &mut FleetView) -> runtime_fleet::Result<Broker> {
        let broker = view.fleet.connect().await?;
        view.refresh(&broker).await?;
        rollout::announce_publisher(&broker).await;
        Ok(broker)
    }

    fn push_options(&self) -> PushOptions<'_> {
        PushOptions {
            key: &self.key,
            validity: self.options.expires,
            channel: None,
            number: None,
            other_signers: &self.signers,
            is_for_fleet: true,
            builtins: crate::builtins::ALL,
        }
    }

    async fn roll_out(&self, mut rollout: Rollout<'_>) -> runtime_fleet::Result<CommandResult> {
        let sizes = rollout::wave_sizes(&rollout.gate, &rollout.view.nodes);
        let mut shown = Instant::now();
        let observe = |event: RolloutEvent<'_>| {
            let line = match event {
                RolloutEvent::Opened(gate) => {
                    format!("{}: open for {}", gate.wave_title(), count(sizes[gate.wave], "node"))
                }
                RolloutEvent::Progress(_) if shown.elapsed() < PROGRESS_INTERVAL => return,
                RolloutEvent::Progress(progress) => format!("  {}", progress.summary()),
                RolloutEvent::Soaking(gate, progress) => {
                    format!("  {}; the soak of {} s begins", progress.summary(), gate.settings.soak)
                }
            };
            shown = Instant::now();
            self.output.text(&(line + "\n"));
        };
        let resumable = |error: DistributionError| match error {
            DistributionError::Transfer { .. } | DistributionError::Login { .. } => {
                error.with_hint("the rollout stays in its wave; go on with `runtime fleet resume`")
            }
            error => error,
        };
        let end = rollout.run(observe).await.map_err(resumable)?;
        let release = rollout.gate.release;
        let progress = WaveProgress::of(&rollout.gate, &rollout.view);
        let (exit, text, hold) = match end {
            RolloutEnd::Done => {
                self.registry.complete_release(release, &self.push_options()).map_err(resumable)?;
                rollout.finish(None).await.map_err(resumable)?;
                let silent =
                    rollout.view.nodes.len() - progress.good - progress.failed - progress.accepted;
                let silent = (silent > 0)
                    .then(|| format!("; {silent} had no part, and take it with their next run"));
                let text = format!(
                    "release {} is complete: {}{}\n{}",
                    release.number,
                    progress.summary(),
                    silent.unwrap_or_default(),
                    super::warning(
                        "these nodes have failed",
                        progress.failed_nodes.iter().map(String::as_str)
                    )
                );
                (Exit::Done, text, None)
            }
            RolloutEnd::Stopped(reason) => {
                let text = format!(
                    "release {} has stopped in {}: {}\n  publish a correction, undo it with `runtime fleet rollback`, or go on with `runtime fleet resume`\n",
                    release.number,
                    rollout.gate.wave_title(),
                    reason
                );
                (Exit::Failed, text, Some(reason))
            }
        };
        let data = json!({ "release": release.number, "progress": progress, "hold": hold });
        let notes = grouped_lines(&rollout.view, |node| match &node.report {
            Some(report) if node.release() == Some(release) => report.state.notes.clone(),
            _ => Vec::new(),
        });
        Ok(CommandResult { exit, ..CommandResult::data(notes + &text, data) })
    }
}

/// Returns each line of the nodes once, with the names of the nodes that have it.
fn grouped_lines(view: &FleetView, lines_of: impl Fn(&NodeView) -> Vec<String>) -> String {
    let all = view.nodes.iter().flat_map(|node| {
        lines_of(node).into_iter().map(|line| (line.clone(), (node.name(), line)))
    });
    let row = |group: Vec<(&str, String)>| {
        format!("{}: {}\n", host_list(group.iter().map(|(name, _)| *name)), group[0].1)
    };
    group_by(all).into_iter().map(row).collect()
}

pub(super) fn publish(
    args: &FleetPublishArgs,
    fleet: FleetDirectory,
    file: &HostsFile,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    if args.waves.contains(&0) || !args.waves.is_sorted_by(|earlier, later| earlier < later) {
        return Err(usage("the waves must rise from at least 1", "write `--waves 1,10,50`"));
    }
    let settings = RolloutSettings {
        waves: args.waves.iter().copied().filter(|wave| *wave < 100).chain([100]).collect(),
        soak: args.soak.as_secs(),
        timeout: args.timeout.as_secs(),
        max_failed: args.max_failed,
    };
    let (publisher, mut view) = Publisher::new(&args.rollout, fleet, environment, output)?;
    rollout::check_start(&view)?;
    // A new release would hide it, while the nodes keep all that it has added.
    let foreign = view.foreign_releases();
    if foreign.last().is_some_and(|last| Some(last.number) != args.trust_release) {
        return Err(CommandError::Refused(view.foreign_problem().unwrap_or_default()));
    }
    output.text(&super::warning(
        "these hosts are not enrolled, and get nothing",
        view.unenrolled_hosts(),
    ));
    let mut compiler =
        ReleaseCompiler { args, file, view: &view, environment, output, preparations: Vec::new() };
    let bundles = compiler.bundles()?;
    let _downloads = compiler.preparations;
    output.text(&format!(
        "compiled {} for {}\n",
        count(bundles.len(), "bundle"),
        count(view.nodes.len(), "node")
    ));
    let checkout = context::checkout(split_subject(&args.subjects[0]).1);
    let commit = checkout.and_then(|checkout| {
        Some(format!(", commit {} ({})", checkout.head()?, checkout.head_summary()?.trim()))
    });
    let description = host_access::text::truncate(
        format!("by {}{}", publisher.name, commit.unwrap_or_default()),
        200,
    );
    Ok(block_on(async {
        let broker = Publisher::connect(&mut view).await?;
        // A hold may have come during the compilation.
        rollout::check_start(&view)?;
        let (assignment, _) = publisher.registry.push_release(
            &bundles,
            description,
            &publisher.push_options(),
            |options| {
                options.allow_older = args.allow_older;
                options.allow_removals = args.allow_removals;
                options.trusted.extend(foreign);
                options.keys = Some(view.fleet.signed_keys.clone());
            },
        )?;
        output.text(&format!(
            "pushed {}, valid until {}\n",
            assignment.title(),
            assignment.expiry()
        ));
        let gate = rollout::first_gate(&assignment, settings, &view);
        publisher
            .roll_out(Rollout { broker: &broker, view, key: &publisher.key, gate, revision: None })
            .await
    })?)
}

pub(super) fn resume(
    args: &FleetResumeArgs,
    fleet: FleetDirectory,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let (publisher, mut view) = Publisher::new(&args.rollout, fleet, environment, output)?;
    Ok(block_on(async {
        let broker = Publisher::connect(&mut view).await?;
        let (mut gate, revision) =
            view.gate.clone().filter(|(gate, _)| !gate.is_complete).ok_or_else(|| {
                DistributionError::Usage {
                    message: "no rollout is open".to_owned(),
                    hint: "`runtime fleet publish` starts one".to_owned(),
                }
            })?;
        publisher.registry.require_release(gate.release, &publisher.push_options())?;
        if args.accept_failures {
            let failures = WaveProgress::of(&gate, &view).failures;
            gate.accepted_failures.extend(failures);
        }
        rollout::check_resume(&gate, &view)?;
        let gate = rollout::call_roll(&gate, &view);
        publisher
            .roll_out(Rollout {
                broker: &broker,
                view,
                key: &publisher.key,
                gate,
                revision: Some(revision),
            })
            .await
    })?)
}

pub(super) fn rollback(
    options: &RolloutOptions,
    timeout: Duration,
    fleet: FleetDirectory,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let (publisher, mut view) = Publisher::new(options, fleet, environment, output)?;
    let (release, view) = block_on(async {
        let broker = Publisher::connect(&mut view).await?;
        let keys = view.fleet.signed_keys.clone();
        let (assignment, target) =
            publisher.registry.roll_back(&publisher.name, keys, &publisher.push_options())?;
        output.text(&format!(
            "release {} rolls the nodes back to release {target}\n",
            assignment.number
        ));
        let gate = rollout::complete_gate(&assignment, timeout.as_secs(), &view);
        let mut rollout =
            Rollout { broker: &broker, view, key: &publisher.key, gate, revision: None };
        rollout.write_gate().await?;
        rollout.await_all().await.map(|()| (assignment.release(), rollout.view))
    })?;
    let is_done =
        |node: &&NodeView| node.release() == Some(release) && node.status != NodeStatus::Failed;
    let lines =
        |node: &NodeView| match node.report.as_ref().filter(|_| node.release() == Some(release)) {
            Some(report) => [&report.state.notes[..], &report.state.failures].concat(),
            None => vec![format!(
                "has not rolled back yet ({})",
                node.causes.first().map_or("no report", String::as_str)
            )],
        };
    let done: Vec<_> = view.nodes.iter().filter(is_done).map(NodeView::name).collect();
    let text = grouped_lines(&view, lines)
        + &format!("{} of {} are rolled back\n", done.len(), count(view.nodes.len(), "node"));
    let exit = if done.len() == view.nodes.len() { Exit::Done } else { Exit::NotConverged };
    Ok(CommandResult {
        exit,
        ..CommandResult::data(text, json!({ "release": release.number, "done": done }))
    })
}

pub(super) fn hold(
    reason: &str,
    mut fleet: FleetDirectory,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let user = context::author("-".as_ref(), environment).user;
    let hold = block_on(async { fleet.connect().await?.set_hold(&user, reason).await })?;
    let text = "the fleet is on hold: no further node takes a release until `runtime fleet lift`\n"
        .to_owned();
    Ok(CommandResult::data(text, json!({ "hold": hold })))
}

pub(super) fn lift(
    key: &KeyOption,
    mut fleet: FleetDirectory,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let key = key::read(&key.key, environment)?;
    let hold = block_on(async {
        let broker = fleet.connect().await?;
        fleet.operator(&key.public_key())?;
        broker.lift_hold(&fleet.keys, &key).await
    })?;
    let text = hold.as_ref().map_or("the fleet is not on hold\n".to_owned(), |hold| {
        format!("lifted this hold: {}\n", hold.message())
    });
    Ok(CommandResult::data(text, json!({ "hold": hold })))
}
