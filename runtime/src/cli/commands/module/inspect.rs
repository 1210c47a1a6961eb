//! `runtime module inspect`.

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_controller::ComponentDescription;
use runtime_distribution::Address;
use runtime_signing::ModuleMetadata;
use serde_json::json;

use super::subject;
use crate::builtins;
use crate::cli::args::ModuleInspectArgs;
use crate::cli::context;
use crate::cli::render::{description, provider};

pub(in crate::cli) fn run(
    args: &ModuleInspectArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let bytes = match args.subject.to_str().filter(|subject| subject.contains("://")) {
        Some(address) => {
            let reference = address.parse().map_err(|hint| CommandError::Usage {
                message: "invalid address".to_owned(),
                hint,
            })?;
            args.registry
                .open(Address::Registry(reference), environment)
                .pull_module()?
                .bytes
                .into()
        }
        None => subject::component(&args.subject)?,
    };
    let (digest, described) = context::describe(&bytes, environment)?;
    let builtin = builtins::ALL.with_digest(&digest).is_some();
    let as_type = described.clone().into_type();
    let (mut text, fields, rule) = match described {
        ComponentDescription::Type(description) => (
            description::render(&digest, &description, builtin),
            json!(description),
            description::policy_rule(&digest, &description),
        ),
        ComponentDescription::Provider(description) => {
            let rule = description::policy_rule(&digest, &description.options_as_type());
            (provider::render(&digest, &description, builtin), json!(description), rule)
        }
    };
    let mut data =
        json!({ "digest": digest, "description": fields, "builtin": builtin, "policy_rule": rule });
    // Loading the module has checked both the signature and the metadata.
    if let Ok(Some(ModuleMetadata { version, signer, .. })) = ModuleMetadata::verified(&bytes) {
        text = format!("version  {version}\nsigner   {signer}\n{text}");
        text.extend(
            runtime_policy::signer_advice(&signer, &as_type.capabilities)
                .map(|advice| format!("\n{advice}")),
        );
        data["version"] = json!(version);
        data["signer"] = json!(signer);
    }
    if args.markdown {
        let page = runtime_module_check::pages::type_page(&as_type, &[], "");
        text = page.split_once('\n').unwrap_or_default().1.to_owned();
    }
    Ok(CommandResult::data(text, data))
}
