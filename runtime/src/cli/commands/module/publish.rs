//! `runtime module sign` and `runtime module push`.

use std::path::Path;

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::exit::Exit;
use runtime_command::files;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_distribution::{Address, ModuleInterfaces, SignedModule};
use runtime_model::digest::ComponentDigest;
use runtime_signing::{ModuleMetadata, Version, request_lines, unsigned_module};
use serde_json::json;

use super::check;
use crate::cli::args::{ModuleCheckArgs, ModulePushArgs, ModuleSignArgs};
use crate::cli::commands::key;
use crate::cli::context;

fn signed(
    file: &Path,
    version: Version,
    key: &Path,
    environment: &Environment,
) -> Result<SignedModule, CommandError> {
    let bytes = files::read_component(file)?;
    let key = key::read(key, environment)?;
    let (_, description) = context::describe(unsigned_module(&bytes), environment)?;
    let description = description.into_type();
    let requests = request_lines(&description.capabilities);
    let metadata =
        ModuleMetadata { name: description.type_name, requests, signer: key.public_key(), version };
    let bytes = metadata.sign(&bytes, &key);
    // The signature may take the module over a limit of size.
    context::describe(&bytes, environment)?;
    Ok(SignedModule { bytes, metadata })
}

fn answer(digest: ComponentDigest, metadata: &ModuleMetadata, remark: String) -> CommandResult {
    let data = json!({ "digest": digest, "name": metadata.name, "version": metadata.version, "signer": metadata.signer });
    CommandResult { remark, ..CommandResult::data(format!("{digest}\n"), data) }
}

pub(in crate::cli) fn sign(
    args: &ModuleSignArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let SignedModule { bytes, metadata } =
        signed(&args.file, args.version.clone(), &args.key.key, environment)?;
    let path = args.output.as_ref().unwrap_or(&args.file);
    key::refuse_as_output(path)?;
    files::write(path, &bytes)?;
    let remark =
        format!("signed `{}` {} in `{}`\n", metadata.name, metadata.version, path.display());
    Ok(answer(ComponentDigest::of(&bytes), &metadata, remark))
}

pub(in crate::cli) fn push(
    args: &ModulePushArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let version = args.address.tag.parse().map_err(|_| {
        usage(
            format!("the tag `{}` is not a version", args.address.tag),
            "write all three numbers, as in `1.3.0`; the tags `1.3` and `1` follow by themselves",
        )
    })?;
    let module = signed(&args.file, version, &args.key.key, environment)?;
    let check = ModuleCheckArgs {
        // A bare name would be that of a built-in module.
        subject: Path::new(".").join(&args.file),
        declarations: args.declarations.clone(),
        ..ModuleCheckArgs::default()
    };
    let checked = check::run(&check, environment, output)?;
    let mut remark = String::new();
    match checked.exit {
        Exit::Done => {}
        Exit::NotConverged => {
            remark += "warning: `module check` could not test all rules: pass a `--declaration`\n"
        }
        _ => {
            output.text(&checked.text);
            return Err(CommandError::Refused(
                "the module fails `runtime module check`, so it is not pushed".to_owned(),
            ));
        }
    }
    let interfaces =
        component_build::interfaces(&module.bytes).map(|interfaces| ModuleInterfaces {
            exports: interfaces.exports.into_iter().collect(),
            imports: interfaces.imports.into_iter().collect(),
        });
    let registry = args.registry.open(Address::Registry(args.address.clone()), environment);
    let metadata = module.metadata.clone();
    let (digest, tags) = registry.push_module(module, &interfaces.unwrap_or_default())?;
    remark += &format!(
        "pushed `{}` with the tags {}, signed by {}\n",
        metadata.name,
        tags.join(", "),
        metadata.signer
    );
    Ok(answer(digest, &metadata, remark))
}
