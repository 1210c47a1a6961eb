//! `runtime graph`.

use clap::ValueEnum as _;
use runtime_command::count;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_language::suggest;
use serde_json::json;

use crate::cli::args::{GraphArgs, GraphFormat};
use crate::cli::render::graph::Graph;

pub(super) fn run(args: &GraphArgs) -> Result<CommandResult, CommandError> {
    let (digest, catalog) = runtime_controller::inspect_bundle(&args.bundle)
        .map_err(CommandError::with_bundle(&args.bundle))?;
    let graph = Graph::of(&catalog, args.around.as_ref()).ok_or_else(|| {
        let address = args.around.as_ref().map(ToString::to_string).unwrap_or_default();
        let known: Vec<String> =
            catalog.resources.iter().map(|resource| resource.id.to_string()).collect();
        let hint = suggest::one_of_addresses(&address, '.', known.iter().map(String::as_str))
            .unwrap_or_else(|| "the bundle has no resources".to_owned());
        CommandError::Usage { message: format!("the bundle has no resource `{address}`"), hint }
    })?;
    let text = graph.render(args.format).ok_or_else(|| {
        let (resources, arrows) = graph.counts();
        CommandError::Usage {
            message: format!(
                "the graph is too large for `svg`: {} and {}",
                count(resources, "resource"),
                count(arrows, "arrow")
            ),
            hint: "draw a part of it with `--around ADDRESS`, or use `--format dot` with Graphviz"
                .to_owned(),
        }
    })?;
    Ok(CommandResult::data(
        text.clone(),
        json!({ "bundle": digest, "owner": catalog.owner, "format": format_name(args.format), "graph": text }),
    ))
}

/// Returns the name of the format on the command line.
fn format_name(format: GraphFormat) -> String {
    format.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}
