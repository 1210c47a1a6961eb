//! Commands on other machines: `--on web1`. `runtime-rollout` does the work of `plan`, `rehearse` and `apply`.

mod drain;
pub(super) mod enrol;
pub(super) mod list;
pub(super) mod module_try;
pub(super) mod query;
pub(super) mod validate;

use std::path::Path;
use std::sync::Arc;

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::set_flags;
use runtime_controller::remote::Login;
use runtime_controller::{HostsFile, KnownFacts, Preparation, manifest_directory};
use runtime_rollout::estate::{Estate, LoginOptions, gather_facts, select_decrypted};
use runtime_rollout::overview::message;
use runtime_rollout::saved_plans::HostPlans;
use runtime_rollout::{ApplyOptions, HostPayload, RolloutOptions, RunPurpose};

use crate::cli::args::{ApplyArgs, ConnectionOptions, InputOptions, RehearsalOptions, RunArgs};
use crate::cli::context;

impl ConnectionOptions {
    pub(super) fn login(&self, environment: &Environment) -> LoginOptions {
        LoginOptions {
            programs: environment.settings.programs.clone(),
            ask_sudo_password: self.ask_sudo_password,
            timeout: environment.settings.login_timeout,
        }
    }
}

pub(super) fn apply_options(
    args: &ApplyArgs,
    approved: Option<HostPlans>,
    environment: &Environment,
) -> ApplyOptions {
    let settings = &environment.settings;
    ApplyOptions {
        approved,
        fail_fast: settings.fail_fast,
        undo_on_failure: args.undo_on_failure || settings.undo_on_failure,
        confirm: args
            .confirm
            .or(settings.confirm)
            .unwrap_or(runtime_model::confirm::ConfirmMode::Auto),
        yes: args.yes,
        rehearsal: args.rehearse.then(|| RehearsalOptions::default().with(settings).arguments()),
    }
}

/// Runs `plan` or `apply` on the hosts in `args`, or on those of a saved plan.
pub(super) fn run(
    args: &RunArgs,
    purpose: &RunPurpose<'_>,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    if args.node.policy.is_some() && !args.node.is_without_policy() {
        return Err(usage("with `--on`, each host uses its own policy", "remove `--policy`"));
    }
    let approved = purpose.approved();
    let file = HostsFile::find(args.inputs.hosts.as_deref(), Some(&args.subject));
    let limiting_plans = if args.hosts.on.is_empty() { approved } else { None };
    let selectors = match limiting_plans {
        Some(plans) => plans.hosts.iter().map(|host| host.name.clone()).collect(),
        None => args.hosts.on.clone(),
    };
    let is_manifest = context::is_manifest(&args.subject);
    let (inventory, hosts) = if is_manifest {
        select_decrypted(&file, &selectors, &environment.decryption_keys())?
    } else {
        file.read()
            .map_err(CommandError::from)
            .and_then(|inventory| Ok((inventory.clone(), inventory.select(&selectors)?)))?
    };
    let request =
        is_manifest.then(|| context::run_inputs_request(args, environment)).transpose()?;
    let preparation = request.as_ref().map(Preparation::new).transpose()?;
    let estate =
        Estate::open(inventory, &args.hosts.connection.login(environment), environment, output)?;
    let facts = known_facts(
        &estate,
        &file,
        context::cache(args.node.cache_dir.as_deref(), environment).as_deref(),
    );
    let payload = match preparation {
        Some(it) => HostPayload::Manifest(Box::new(
            it.for_hosts(&estate.inventory, Arc::clone(&facts) as _)?,
        )),
        None if (InputOptions { hosts: None, ..args.inputs.clone() }).has_any() => {
            return Err(context::unused_inputs(&args.subject));
        }
        None => HostPayload::of_bundle(&context::bundle_file(&args.subject)?, &args.subject)?,
    };
    let options = RolloutOptions {
        arguments: host_arguments(args, environment),
        selection: approved.map_or_else(|| args.selection(), |plans| plans.selection.clone()),
        may_reboot: approved.map_or(args.hosts.reboot, |plans| plans.reboot),
        wait: args.wait,
        host_timeout: environment.settings.host_timeout,
        batch: args.hosts.batch.or(if args.hosts.reboot {
            None
        } else {
            environment.settings.batch
        }),
        max_failed: environment.settings.max_failed,
        allow_older: args.allow_older,
        reveal: args.reveal,
        detailed_exitcode: args.detailed_exitcode,
        author: context::author(&args.subject, environment),
        is_manifest,
        checkout: context::checkout(&args.subject),
        directory: manifest_directory(&args.subject),
    };
    runtime_rollout::run((&estate, &hosts, &facts), payload, purpose, &options, environment, output)
}

/// Returns the options that the run on each host gets as they are.
fn host_arguments(args: &RunArgs, environment: &Environment) -> Vec<String> {
    let flags = set_flags([
        ("--again", args.again),
        ("--allow-older", args.allow_older),
        ("--allow-removals", args.allow_removals),
        ("--full", args.full),
        ("--reveal", args.reveal),
        ("--policy=none", args.node.is_without_policy()),
    ]);
    let parallelism =
        environment.settings.parallelism.map(|count| format!("--set=parallelism={count}"));
    let wait = args.wait.map(|time| format!("--wait={}ms", time.as_millis()));
    let origin = context::origin(&args.subject).map(|origin| format!("--origin={origin}"));
    flags.chain(parallelism).chain(wait).chain(origin).collect()
}

/// Returns the facts for `host_facts`. A host that the run has not selected is asked on demand.
fn known_facts(estate: &Arc<Estate>, file: &HostsFile, cache: Option<&Path>) -> Arc<KnownFacts> {
    let mut facts = KnownFacts::new(file, &estate.inventory.hosts, cache);
    let estate = Arc::clone(estate);
    facts.gather = Some(Box::new(move |host| {
        let session = estate.connect(host, Login::MayShare);
        session.and_then(|mut session| gather_facts(&mut session)).map_err(|error| message(&error))
    }));
    Arc::new(facts)
}
