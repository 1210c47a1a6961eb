//! Converts a desired state to the programs that the host runs.

use runtime_sdk::Semantics;
use runtime_sdk::processes::{Command, OUTPUT_LIMIT};
use runtime_sdk::{HostError, NodeResult, Principal};

use crate::desired::Desired;
use crate::word::Word;

/// Program for the attribute `shell`.
const SHELL: &str = "/bin/sh";

/// Default `PATH` of the command.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Least time limit of a guard, in milliseconds. A short `timeout` is meant for the command.
const MIN_GUARD_TIMEOUT_MS: u64 = 30_000;

/// Numeric ids of `user` and `group` on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ids {
    user: Option<u32>,
    group: Option<u32>,
}

impl Ids {
    /// Looks up the ids. Returns `None` if the user or group does not exist yet: another resource
    /// may create it.
    pub fn find(desired: &Desired) -> NodeResult<Option<Self>> {
        let user = desired.user.as_ref().map(|user| user.look_up_user("user")).transpose()?;
        let group = desired.group.as_ref().map(|group| group.look_up_group("group")).transpose()?;
        let is_missing = user == Some(None) || group == Some(None);
        Ok((!is_missing).then(|| Self { user: user.flatten(), group: group.flatten() }))
    }

    /// Looks up the ids.
    ///
    /// # Errors
    /// If the user or group does not exist.
    pub fn of(desired: &Desired) -> NodeResult<Self> {
        Ok(Self {
            user: desired.user.as_ref().map(|user| user.find_user("user")).transpose()?,
            group: desired.group.as_ref().map(|group| group.find_group("group")).transpose()?,
        })
    }
}

pub fn command(desired: &Desired, ids: Ids) -> Command {
    let command = if desired.shell {
        desired
            .command
            .iter()
            .fold(Command::new(SHELL).argument("-c"), |command, word| command.argument(word.text()))
    } else {
        command_from_words(&desired.command)
    };
    Command {
        stdin: desired.stdin.as_ref().map(Word::text),
        timeout_ms: Some(u64::from(desired.timeout) * 1000),
        withhold: desired.sensitive,
        ..with_shared_settings(command, desired, ids)
    }
}

/// Returns a guard as a command. It runs in the same environment as the command, but without its
/// input.
pub fn guard(words: &[Word], desired: &Desired, ids: Ids) -> Command {
    Command {
        timeout_ms: Some(MIN_GUARD_TIMEOUT_MS.max(u64::from(desired.timeout) * 1000)),
        sockets: desired.sockets.clone(),
        ..with_shared_settings(command_from_words(words), desired, ids)
    }
}

/// Returns the command that rolls the change back, if there is one.
pub fn undo(desired: &Desired, ids: Ids) -> Option<Command> {
    let command = with_shared_settings(command_from_words(desired.undo.as_ref()?), desired, ids);
    Some(Command {
        timeout_ms: Some(u64::from(desired.timeout) * 1000),
        withhold: desired.sensitive,
        ..command
    })
}

/// Adds the command, its guards and its undo, for policy.
pub fn declare_commands(semantics: &mut Semantics, desired: &Desired) {
    let nobody = Ids { user: None, group: None };
    let name = |account: &Option<Principal>| {
        account.as_ref().map(|account| match account {
            Principal::Name(name) => name.clone(),
            Principal::Id(id) => id.to_string(),
        })
    };
    let with_accounts =
        |command| Command { user: name(&desired.user), group: name(&desired.group), ..command };
    let guards = [&desired.unless, &desired.only_if].into_iter().flatten();
    semantics.queries.extend(guards.map(|words| with_accounts(guard(words, desired, nobody))));
    let runs = [command(desired, nobody)].into_iter().chain(undo(desired, nobody));
    semantics.runs.extend(runs.map(with_accounts));
}

/// Explains why a program did not start, as the end of a sentence.
pub fn describe_start_failure(program: &str, error: &HostError) -> String {
    match error {
        HostError::NotFound => {
            format!("`{program}` or the interpreter in its first line does not exist")
        }
        // The host's text already names the problem: the working directory.
        HostError::WrongKind(text) => text.clone(),
        other => runtime_sdk::node::explain(other),
    }
}

fn command_from_words(words: &[Word]) -> Command {
    let program = words.first().and_then(Word::plain).unwrap_or_default();
    words.iter().skip(1).fold(Command::new(program), |command, word| command.argument(word.text()))
}

/// Adds the settings that the command and its guards share.
fn with_shared_settings(command: Command, desired: &Desired, ids: Ids) -> Command {
    let command = if desired.variables().any(|(name, _)| name == "PATH") {
        command
    } else {
        command.variable("PATH", DEFAULT_PATH)
    };
    let command = desired
        .variables()
        .fold(command, |command, (name, value)| command.variable(name, value.text()));
    Command {
        directory: desired.directory.clone(),
        user: ids.user.map(|id| id.to_string()),
        group: ids.group.map(|id| id.to_string()),
        umask: desired.umask.map(|umask| umask.0),
        output_limit: OUTPUT_LIMIT,
        login_variables: true,
        ..command
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::processes::Text;
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;
    use crate::Exec;

    const NOBODY: Ids = Ids { user: None, group: None };

    fn desired(declaration: Declaration) -> Desired {
        testing::compile::<Exec>(&declaration.set("always", true), testing::any_digest).unwrap()
    }

    #[test]
    fn arguments_are_passed_literally() {
        let direct = command(
            &desired(Declaration::new().set("command", json!(["/bin/echo", "$HOME *"]))),
            NOBODY,
        );
        assert_eq!(
            (direct.program.as_str(), direct.arguments),
            ("/bin/echo", vec![Text::from("$HOME *")])
        );
        let shell = command(&desired(Declaration::new().set("shell", "echo $HOME")), NOBODY);
        assert_eq!(shell.program, "/bin/sh");
        assert_eq!(shell.arguments, [Text::from("-c"), Text::from("echo $HOME")]);
    }

    #[test]
    fn path_variable_has_default() {
        let variables = |declaration: Declaration| {
            command(&desired(declaration.set("shell", "x")), NOBODY).environment
        };
        assert_eq!(variables(Declaration::new()), [("PATH".to_owned(), Text::from(DEFAULT_PATH))]);
        let own = variables(
            Declaration::new().set("environment", json!({"A": {"$secret": "s"}, "PATH": "/x"})),
        );
        assert_eq!(
            own,
            [
                ("A".to_owned(), Text::empty().secret("s", runtime_sdk::Encoding::Raw)),
                ("PATH".to_owned(), Text::from("/x"))
            ]
        );
    }
}
