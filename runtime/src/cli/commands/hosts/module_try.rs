//! `runtime module try --on HOST`: the host makes the throwaway machines.

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandOutput;
use runtime_controller::HostsFile;
use runtime_controller::remote::protocol::{CommandInput, Invocation};
use runtime_controller::remote::{Login, RemoteError};
use runtime_rollout::estate::{APPLY_TIMEOUT, Estate, invocation};
use serde_json::json;

use crate::cli::args::ModuleTryArgs;
use crate::cli::commands::module::trial::{TrialInput, TrialReport};

pub(in crate::cli::commands) fn run(
    selector: &str,
    input: &TrialInput,
    args: &ModuleTryArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<TrialReport, CommandError> {
    let inventory = HostsFile::find(None, None).read()?;
    let [host] = &inventory.select(&[selector.to_owned()])?[..] else {
        let message = format!("`{selector}` names several hosts");
        return Err(usage(message, "name one"));
    };
    let estate = Estate::open(inventory, &args.connection.login(environment), environment, output)?;
    let image = args.image.iter().map(|image| format!("--image={}", image.display()));
    let words = ["module", "try", "--received"].map(str::to_owned).into_iter().chain(image);
    let stdin = CommandInput::Text(json!(input).to_string());
    let invocation = Invocation { stdin, ..invocation(words.chain(args.options.arguments())) };
    match estate.connect(host, Login::MayShare)?.output(invocation, APPLY_TIMEOUT)? {
        (end, stdout) if end.code == Some(0) => {
            Ok(serde_json::from_str(&stdout).map_err(|_| RemoteError::Invalid)?)
        }
        (end, _) => {
            Err(RemoteError::Failed(end.stderr.trim_start_matches("error: ").to_owned()).into())
        }
    }
}
