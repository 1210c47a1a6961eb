//! `runtime fleet publish`, `resume` and `hold`.

use std::time::{Duration, Instant};

use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_distribution::{Carrier, DistributionError, PushOptions};
use runtime_fleet::rollout::{self, Rollout, RolloutEnd, RolloutEvent, WaveProgress};
use runtime_fleet::{FleetDirectory, FleetView, Gate, Hold, RolloutSettings, block_on};
use runtime_signing::SecretKey;
use serde_json::json;

use super::usage;
use crate::cli::args::{FleetPublishArgs, FleetResumeArgs, RolloutOptions};
use crate::cli::commands::{bundle, key};

/// Least time between two lines about the same wave.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

struct Publisher<'a> {
    fleet: &'a FleetDirectory,
    options: &'a RolloutOptions,
    key: SecretKey,
    carrier: Carrier,
    output: &'a CommandOutput,
}

impl<'a> Publisher<'a> {
    fn new(
        options: &'a RolloutOptions,
        fleet: &'a FleetDirectory,
        environment: &Environment,
        output: &'a CommandOutput,
    ) -> Result<Self, CommandError> {
        let key = key::read(&options.key.key, environment)?;
        fleet.check_signer(&key.public_key())?;
        let carrier = Carrier::new(
            fleet.releases()?,
            &environment.client(options.carrier.ca_file.as_deref()),
        );
        Ok(Self { fleet, options, key, carrier, output })
    }

    fn push_options(&self) -> PushOptions<'_> {
        PushOptions {
            key: &self.key,
            validity: self.options.expires,
            channel: None,
            number: None,
            other_signers: &self.fleet.settings.signers,
            has_rollout: true,
        }
    }

    async fn roll_out(&self, mut rollout: Rollout<'_>) -> runtime_fleet::Result<CommandResult> {
        let (sizes, mut shown) =
            (rollout::wave_sizes(&rollout.gate, &rollout.view.nodes), Instant::now());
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
            DistributionError::Carrier { .. } | DistributionError::Login { .. } => {
                error.with_hint("the rollout stays in its wave; go on with `runtime fleet resume`")
            }
            error => error,
        };
        let end = rollout.run(observe).await.map_err(resumable)?;
        let (release, progress) =
            (rollout.gate.release, WaveProgress::of(&rollout.gate, &rollout.view));
        let (exit, text, hold) = match end {
            RolloutEnd::Done => {
                self.carrier.complete_release(release, &self.push_options()).map_err(resumable)?;
                rollout.gate.is_complete = true;
                rollout.write_gate().await.map_err(resumable)?;
                let silent =
                    rollout.view.nodes.len() - progress.good - progress.failed - progress.accepted;
                let silent = (silent > 0)
                    .then(|| format!("; {silent} had no part, and take it with their next pass"));
                let text = format!(
                    "release {} is complete: {}{}\n",
                    release.number,
                    progress.summary(),
                    silent.unwrap_or_default()
                );
                (Exit::Done, text, None)
            }
            RolloutEnd::Held(hold) => {
                let text = format!(
                    "release {} has stopped in {}: {}\n  publish a mend, or go on with `runtime fleet resume`\n",
                    release.number,
                    rollout.gate.wave_title(),
                    hold.reason
                );
                (Exit::Failed, text, Some(hold.reason))
            }
        };
        let data = json!({ "release": release.number, "progress": progress, "hold": hold });
        Ok(CommandResult { exit, ..CommandResult::data(text, data) })
    }
}

pub(super) fn publish(
    args: &FleetPublishArgs,
    fleet: &FleetDirectory,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    if args.waves.contains(&0) || !args.waves.is_sorted_by(|earlier, later| earlier < later) {
        return Err(usage("the waves must rise from at least 1", "write `--waves 1,10,50`"));
    }
    let settings = RolloutSettings {
        waves: args.waves.iter().copied().filter(|it| *it < 100).chain([100]).collect(),
        soak: args.soak.as_secs(),
        timeout: args.timeout.as_secs(),
        max_failed: args.max_failed,
    };
    let publisher = Publisher::new(&args.rollout, fleet, environment, output)?;
    Ok(block_on(async {
        let broker = fleet.connect().await?;
        let view = FleetView::load(fleet.clone(), &broker).await?;
        rollout::check_start(&view)?;
        let (assignment, dropped) =
            publisher.carrier.push_release(&args.bundles, &publisher.push_options(), |it| {
                (it.allow_older, it.allow_removals) = (args.allow_older, args.allow_removals);
            })?;
        output.text(&bundle::answer("pushed", &assignment).text);
        output.remark(&bundle::dropped_warnings(&dropped));
        let gate = rollout::first_gate(&assignment, settings, &view);
        publisher
            .roll_out(Rollout { broker: &broker, view, key: &publisher.key, gate, revision: None })
            .await
    })?)
}

/// Returns the gate of the rollout that is not complete, and its revision.
fn open_gate(view: &FleetView) -> runtime_fleet::Result<(Gate, u64)> {
    if view.has_invalid_gate {
        return Err(
            DistributionError::refused(super::status::INVALID_GATE).with_hint("publish again")
        );
    }
    view.gate.clone().filter(|(gate, _)| !gate.is_complete).ok_or_else(|| {
        DistributionError::Usage {
            message: "no rollout is open".to_owned(),
            hint: "`runtime fleet publish` starts one".to_owned(),
        }
    })
}

pub(super) fn resume(
    args: &FleetResumeArgs,
    fleet: &FleetDirectory,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let publisher = Publisher::new(&args.rollout, fleet, environment, output)?;
    Ok(block_on(async {
        let broker = fleet.connect().await?;
        let mut view = FleetView::load(fleet.clone(), &broker).await?;
        let (mut gate, revision) = open_gate(&view)?;
        publisher.carrier.require_release(gate.release, &publisher.push_options())?;
        if args.accept_failures {
            let failures = WaveProgress::of(&gate, &view).failures;
            gate.accepted_failures.extend(failures);
        }
        rollout::check_resume(&gate, &view)?;
        broker.set_hold(None).await?;
        view.hold = None;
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

pub(super) fn hold(reason: &str, fleet: &FleetDirectory) -> Result<CommandResult, CommandError> {
    let gate = block_on(async {
        let broker = fleet.connect().await?;
        let (gate, _) = open_gate(&FleetView::load(fleet.clone(), &broker).await?)?;
        broker
            .set_hold(Some(&Hold { release: gate.release, reason: reason.to_owned() }))
            .await
            .map(|()| gate)
    })?;
    let text = format!("release {} has stopped in {}\n", gate.release.number, gate.wave_title());
    Ok(CommandResult::data(text, json!({ "release": gate.release.number })))
}
