//! `runtime bundle`: pushes, renews and pulls releases.

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_distribution::{
    AssignedBundle, Assignment, BundleUpload, DistributionError, PushOptions,
};
use runtime_signing::SecretKey;
use serde_json::json;

use super::key;
use crate::cli::args::{BundlePullArgs, BundlePushArgs, BundleRenewArgs, SigningOptions};
use crate::cli::render::table;

fn push_options<'k>(options: &'k SigningOptions, key: &'k SecretKey) -> PushOptions<'k> {
    PushOptions {
        key,
        validity: options.expires,
        channel: options.channel.clone(),
        number: options.number,
        other_signers: &options.signers,
        is_for_fleet: false,
        builtins: crate::builtins::ALL,
    }
}

pub(super) fn push(
    args: &BundlePushArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let key = key::read(&args.signing.key.key, environment)?;
    let registry = args.signing.registry.open(args.address.clone(), environment);
    let bundles = args.bundles.iter().map(BundleUpload::open).collect::<Result<Vec<_>, _>>()?;
    let description =
        format!("by {}", crate::cli::context::author(&args.bundles[0].path, environment));
    let (assignment, dropped) = registry.push_release(
        &bundles,
        description,
        &push_options(&args.signing, &key),
        |options| {
            options.allow_older = args.allow_older;
            options.allow_removals = args.allow_removals;
        },
    )?;
    Ok(CommandResult { remark: dropped_warnings(&dropped), ..answer("pushed", &assignment) })
}

fn dropped_warnings(dropped: &[AssignedBundle]) -> String {
    let warning = |bundle: &AssignedBundle| {
        format!(
            "warning: the last release had a bundle of `{}` for {}, and this one has none\n",
            bundle.owner,
            bundle.nodes()
        )
    };
    dropped.iter().map(warning).collect()
}

pub(super) fn renew(
    args: &BundleRenewArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let key = key::read(&args.signing.key.key, environment)?;
    let registry = args.signing.registry.open(args.address.clone(), environment);
    let assignment = registry.renew_release(&push_options(&args.signing, &key))?;
    Ok(answer("renewed", &assignment))
}

pub(super) fn pull(
    args: &BundlePullArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let registry = args.registry.open(args.address.clone(), environment);
    let (_, assignment) = registry.assignment(None)?.expect("no assignment is known");
    if assignment.signer != args.signer {
        let message =
            format!("{} is signed by another key, {}", assignment.title(), assignment.signer);
        return Err(DistributionError::refused(message).into());
    }
    let mut result = answer("verified", &assignment);
    let channel = args.address.channel();
    let numbered = format!("{}-{}", assignment.channel, assignment.number);
    match assignment.check_expiry() {
        // Whoever names the number wants an earlier release.
        Err(error) if channel == numbered => result.remark = format!("warning: {error}\n"),
        checked => checked?,
    }
    if channel != assignment.channel && channel != numbered {
        result.remark += &format!(
            "warning: this is {}, not one of `{channel}`: an agent needs `--channel` for it\n",
            assignment.title()
        );
    }
    if assignment.rollout.is_some() {
        result.remark += "warning: the rollout of this release is not complete\n";
    }
    let Some(path) = &args.output else { return Ok(result) };
    key::refuse_as_output(path)?;
    let is_selected = |bundle: &&AssignedBundle| {
        args.owner.as_ref().is_none_or(|owner| *owner == bundle.owner)
            && args.digest.as_ref().is_none_or(|start| {
                bundle.digest.hex().starts_with(start.trim_start_matches("sha256:"))
            })
    };
    let selected: Vec<_> = assignment.bundles.iter().filter(is_selected).collect();
    match selected
        .first()
        .filter(|first| selected.iter().all(|bundle| bundle.digest == first.digest))
    {
        Some(bundle) => {
            registry.pull_bundle(&assignment, bundle, path, crate::builtins::ALL, &[])?
        }
        None => {
            let message = format!(
                "{} bundles fit:\n{}",
                selected.len(),
                bundle_lines(&assignment).trim_end()
            );
            return Err(usage(message, "select one with `--owner` or `--digest`"));
        }
    }
    result.remark += &format!("wrote `{}`\n", path.display());
    Ok(result)
}

fn bundle_lines(assignment: &Assignment) -> String {
    let row = |bundle: &AssignedBundle| {
        vec![bundle.owner.to_string(), bundle.digest.short(), format!("for {}", bundle.nodes())]
    };
    table(&assignment.bundles.iter().map(row).collect::<Vec<_>>(), "  ")
        .into_iter()
        .map(|line| line + "\n")
        .collect()
}

fn answer(verb: &str, assignment: &Assignment) -> CommandResult {
    let text = format!(
        "{verb} {}, valid until {}\n{}",
        assignment.title(),
        assignment.expiry(),
        bundle_lines(assignment)
    );
    CommandResult::data(text, json!({ "assignment": assignment }))
}
