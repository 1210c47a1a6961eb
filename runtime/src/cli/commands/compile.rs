//! `runtime compile`.

use host_access::terminal::line;
use runtime_command::count;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::warning_note;
use runtime_controller::CompileSummary;
use runtime_report::size;
use serde_json::{Value as Json, json};

use crate::cli::args::CompileArgs;
use crate::cli::context;

pub(super) fn run(
    args: &CompileArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    super::key::refuse_as_output(&args.output)?;
    let request = context::compile_request(args, environment)?;
    let summary = runtime_controller::compile(&request, output.download_bar())?;
    let output = line(&args.output.display().to_string());
    let remark = format!(
        "compiled `{}` to `{output}`: {}\n{}",
        summary.owner,
        contents_summary(&summary),
        warnings(&summary)
    );
    let mut data = fields(&summary);
    data["output"] = json!(args.output.display().to_string());
    Ok(CommandResult { remark, ..CommandResult::data(format!("{}\n", summary.bundle), data) })
}

/// Returns a summary of the bundle's contents on one line.
pub(super) fn contents_summary(summary: &CompileSummary) -> String {
    let mut parts = vec![count(summary.resources, "resource")];
    if summary.deferred > 0 {
        parts.push(format!("{} of them evaluated on the node", summary.deferred));
    }
    parts.push(count(summary.assets, "asset"));
    if summary.secrets > 0 {
        parts.push(count(summary.secrets, "secret"));
    }
    parts.push(count(summary.modules.len(), "module"));
    parts.push(size(summary.size));
    parts.join(", ")
}

/// Returns the warnings of the compilation, and one if the manifest declares no resources. This is rarely
/// intended, but it is the way to retire a manifest.
pub(super) fn warnings(summary: &CompileSummary) -> String {
    let notes = summary.warnings.iter().map(warning_note);
    let lines =
        notes.flat_map(|note| runtime_report::note_lines(&note, &runtime_report::Palette::plain()));
    let empty = (summary.resources == 0).then(|| {
        format!(
            "  the manifest has no resources: applying it releases all claims of `{}`",
            summary.owner
        )
    });
    lines.chain(empty).map(|line| line + "\n").collect()
}

/// Returns the summary as JSON.
pub(super) fn fields(summary: &CompileSummary) -> Json {
    json!({
        "owner": summary.owner,
        "bundle": summary.bundle,
        "size": summary.size,
        "resources": summary.resources,
        "deferred": summary.deferred,
        "assets": summary.assets,
        "secrets": summary.secrets,
        "modules": summary.modules,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use runtime_model::digest::{BundleDigest, ComponentDigest};

    use super::*;

    #[test]
    fn contents_omit_absent_deferred_resources() {
        let mut summary = CompileSummary {
            bundle: BundleDigest::from_bytes([1; 32]),
            size: 204_800,
            owner: "site".parse().unwrap(),
            warnings: Vec::new(),
            resources: 1,
            deferred: 0,
            assets: 2,
            secrets: 0,
            modules: BTreeMap::from([(
                "file".parse().unwrap(),
                ComponentDigest::from_bytes([2; 32]),
            )]),
        };
        assert_eq!(contents_summary(&summary), "1 resource, 2 assets, 1 module, 200 KiB");
        summary.deferred = 1;
        assert_eq!(
            contents_summary(&summary),
            "1 resource, 1 of them evaluated on the node, 2 assets, 1 module, 200 KiB"
        );
        summary.secrets = 1;
        assert_eq!(
            contents_summary(&summary),
            "1 resource, 1 of them evaluated on the node, 2 assets, 1 secret, 1 module, 200 KiB"
        );
    }
}
