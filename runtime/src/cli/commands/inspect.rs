//! `runtime inspect`.

use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_controller::CompileRequest;
use runtime_language::suggest;
use runtime_model::catalog::Catalog;
use runtime_model::digest::BundleDigest;
use serde_json::json;

use crate::cli::args::{GraphFormat, InspectArgs};
use crate::cli::context;
use crate::cli::render::catalog;
use crate::cli::render::graph::Graph;

#[expect(clippy::disallowed_methods, reason = "a scratch directory, not a node")]
pub(super) fn run(
    args: &InspectArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let (digest, catalog) = if context::is_manifest(&args.subject) {
        let scratch = tempfile::tempdir_in(&environment.scratch)
            .map_err(|source| CommandError::Write { path: environment.scratch.clone(), source })?;
        let request = CompileRequest {
            output: scratch.path().join("site.wasm.tar"),
            ..context::validate_request(&args.subject, &args.options, environment)?
        };
        runtime_controller::compile(&request, output.download_bar())?;
        runtime_controller::inspect_bundle(&request.output)?
    } else {
        runtime_controller::inspect_bundle(&args.subject)
            .map_err(CommandError::with_bundle(&args.subject))?
    };
    match args.graph {
        Some(format) => draw(args, format, digest, &catalog),
        None => Ok(CommandResult::data(
            catalog::render(&digest, &catalog),
            json!({ "bundle": digest, "catalog": catalog }),
        )),
    }
}

fn draw(
    args: &InspectArgs,
    format: GraphFormat,
    digest: BundleDigest,
    catalog: &Catalog,
) -> Result<CommandResult, CommandError> {
    let graph = Graph::of(catalog, args.around.as_ref()).ok_or_else(|| {
        let address = args.around.as_ref().map(ToString::to_string).unwrap_or_default();
        let known: Vec<String> =
            catalog.resources.iter().map(|resource| resource.id.to_string()).collect();
        let hint = suggest::one_of_addresses(&address, '.', known.iter().map(String::as_str))
            .unwrap_or_else(|| "the bundle has no resources".to_owned());
        usage(format!("the bundle has no resource `{address}`"), hint)
    })?;
    let text = graph.render(format).ok_or_else(|| {
        let (resources, arrows) = graph.counts();
        usage(
            format!(
                "the graph is too large for `svg`: {} and {}",
                count(resources, "resource"),
                count(arrows, "arrow")
            ),
            "draw a part of it with `--around ADDRESS`, or use `--graph dot` with Graphviz",
        )
    })?;
    Ok(CommandResult::data(
        text.clone(),
        json!({ "bundle": digest, "catalog": catalog, "graph": text }),
    ))
}
