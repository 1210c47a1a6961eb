//! Renders Jinja templates in a subprocess with limits. A few lines of Jinja can take all memory or
//! overflow the stack, and a role can bring them.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use runtime_engine::{CompileLimits, SubprocessJob};
use runtime_language::jinja;
use runtime_language::jinja::{RenderOutput, RenderRequest};

const RENDER_JOB: SubprocessJob =
    SubprocessJob { argument: "\u{1}jinja", max_input: 256 << 20, max_result: |_| 512 << 20 };

/// Time that all templates of a manifest may take together.
const TOTAL_RENDER_TIMEOUT: Duration = Duration::from_secs(120);

/// Renders one template and returns the exit code, if `arguments` select the renderer. Call this in
/// `main`.
pub fn renderer(arguments: &[OsString]) -> Option<ExitCode> {
    RENDER_JOB.serve(arguments, |input| {
        let request =
            serde_json::from_slice(input).map_err(|_| "the variables are too large".to_owned())?;
        serde_json::to_vec(&jinja::render(&request)).map_err(|error| error.to_string())
    })
}

/// Renders a template. `spent` is the time that the earlier ones of the manifest took.
///
/// # Errors
/// Returns a message that names the exceeded limit.
pub(super) fn render(request: &RenderRequest, spent: Duration) -> Result<RenderOutput, String> {
    let limits = CompileLimits {
        cpu_seconds: 20,
        memory_bytes: 512 << 20,
        wall: TOTAL_RENDER_TIMEOUT.saturating_sub(spent),
    };
    let input = serde_json::to_vec(request).map_err(|error| error.to_string())?;
    match RENDER_JOB.run(limits, &input) {
        Some(output) => serde_json::from_slice(&output?).map_err(|error| error.to_string()),
        None => Ok(jinja::render(request)),
    }
}
