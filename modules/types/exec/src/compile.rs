//! Compiles attributes to the desired state.

use std::collections::BTreeSet;

use runtime_sdk::{Compiled, DefinitionResult, Diagnostic, Footprint, Parameters, TestedState};
use serde_json::json;

use crate::attributes::Attributes;
use crate::desired::{self, Desired};
use crate::validate;

pub fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
    Ok(desired::footprint(
        Attributes::creates(parameters)?.as_ref().map(|path| path.0.as_str()),
        &sockets(parameters)?,
        Attributes::parallel(parameters)?,
    ))
}

/// Returns the declared sockets, sorted and without duplicates.
fn sockets(parameters: &Parameters) -> DefinitionResult<Vec<String>> {
    let sockets =
        Attributes::sockets(parameters)?.unwrap_or_default().into_iter().map(|path| path.0);
    Ok(sockets.collect::<BTreeSet<_>>().into_iter().collect())
}

pub fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
    let is_shell = parameters.has("shell")?;
    if parameters.has("command")? == is_shell {
        return Err(command_or_shell_error(is_shell).into());
    }
    let command = if is_shell {
        Attributes::shell(parameters)?.into_iter().collect()
    } else {
        Attributes::command(parameters)?.unwrap_or_default()
    };
    if Attributes::creates(parameters)?.is_some_and(|path| path.0.contains(['*', '?'])) {
        return Err(Diagnostic::at("creates", "`creates` is one path, and no pattern")
            .hint(r#"write `unless = ["/bin/sh", "-c", "ls -d PATTERN"]`"#)
            .into());
    }
    let words = serde_json::json!(command);
    // These programs take such words for their own operators, or pass them to a shell.
    let has_operators = words[0].as_str().is_some_and(|program| {
        ["/test", "/[", "/expr", "/ssh", "/dpkg"].iter().any(|name| program.ends_with(name))
    });
    if let Some(operator) = [">", ">>", "2>&1", "&&", "||"].iter().find(|operator| {
        !is_shell
            && !has_operators
            && words.as_array().is_some_and(|words| words.iter().any(|word| word == *operator))
    }) {
        return Err(Diagnostic::at(
            "command",
            format!(
                "no shell reads `command`, so the program would get `{operator}` as an argument"
            ),
        )
        .hint("write the whole line in `shell`")
        .into());
    }
    if parameters.has("try_sleep")? && !parameters.has("tries")? {
        return Err(Diagnostic::at("try_sleep", "`try_sleep` has no effect without `tries`")
            .hint("set `tries`, or remove `try_sleep`")
            .into());
    }
    let mut returns = Attributes::returns(parameters)?;
    if let Some(codes) = &mut returns {
        codes.sort_unstable();
        codes.dedup();
    }
    let desired = Desired {
        command,
        shell: is_shell,
        creates: Attributes::creates(parameters)?.map(|path| path.0),
        only_if: Attributes::only_if(parameters)?,
        unless: Attributes::unless(parameters)?,
        undo: Attributes::undo(parameters)?,
        ensure: Attributes::ensure(parameters)?,
        sockets: sockets(parameters)?,
        refresh_only: Attributes::refresh_only(parameters)?,
        always: Attributes::always(parameters)?,
        returns,
        failed_if: Attributes::failed_if(parameters)?,
        changed_if: Attributes::changed_if(parameters)?,
        environment: Attributes::environment(parameters)?,
        directory: Attributes::directory(parameters)?.map(|path| path.0),
        user: Attributes::user(parameters)?,
        group: Attributes::group(parameters)?,
        umask: Attributes::umask(parameters)?,
        stdin: Attributes::stdin(parameters)?,
        tries: Attributes::tries(parameters)?,
        try_sleep: Attributes::try_sleep(parameters)?,
        timeout: Attributes::timeout(parameters)?,
        sensitive: Attributes::sensitive(parameters)?,
        parallel: Attributes::parallel(parameters)?,
        show_output: Attributes::show_output(parameters)?,
    };
    validate::check(&desired)?;
    Ok(Compiled::new(desired))
}

fn command_or_shell_error(both: bool) -> Diagnostic {
    let message = if both {
        "`shell` cannot be combined with `command`"
    } else {
        "`command` or `shell` is required"
    };
    Diagnostic::at(if both { "shell" } else { "command" }, message)
        .hint("set `command` to a list of the program and its arguments, or `shell` to a command line for `/bin/sh -c`")
}

/// Returns the desired state as manifest tests see it.
pub fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
    let (command, shell) = if desired.shell {
        (None, desired.command.first())
    } else {
        (Some(&desired.command), None)
    };
    TestedState::new(&json!({
        "command": command, "shell": shell, "creates": desired.creates, "only_if": desired.only_if, "unless": desired.unless,
        "sockets": (!desired.sockets.is_empty()).then_some(&desired.sockets),
        "refresh_only": desired.refresh_only, "always": desired.always, "returns": desired.returns,
        "failed_if": desired.failed_if, "changed_if": desired.changed_if, "environment": desired.environment, "directory": desired.directory, "user": desired.user, "group": desired.group,
        "umask": desired.umask, "stdin": desired.stdin, "tries": desired.tries, "try_sleep": desired.try_sleep,
        "timeout": desired.timeout, "sensitive": desired.sensitive, "show_output": desired.show_output,
        "parallel": desired.parallel, "undo": desired.undo,
        "ensure": desired.ensure,
    }))
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use runtime_sdk::{Definition as _, DefinitionError, Diagnostic, Effect};
    use serde_json::json;

    use crate::{Desired, Exec};

    fn exec() -> Declaration {
        Declaration::new()
            .set("command", json!(["/usr/bin/make", "all"]))
            .set("creates", "/srv/made")
    }

    fn refusal(declaration: &Declaration) -> Diagnostic {
        match Exec::compile(&declaration.parameters()).expect_err("the declaration is refused") {
            DefinitionError::Invalid(mut all) => all.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn compiled(declaration: &Declaration) -> Desired {
        testing::compile::<Exec>(declaration, testing::any_digest).unwrap()
    }

    #[test]
    fn definition_functions_agree() {
        testing::agree::<Exec>(&exec());
        let full = exec()
            .set("only_if", json!(["/bin/true"]))
            .set("unless", json!(["/bin/false"]))
            .set("returns", json!([3, 0, 3]))
            .set("failed_if", "ERROR")
            .set("changed_if", "updated")
            .set("env", json!({"A": "b"}))
            .set("cwd", "/srv")
            .set("user", "web")
            .set("group", 33)
            .set("umask", "77")
            .set("stdin", "yes")
            .set("tries", 3)
            .set("try_sleep", 5)
            .set("timeout", 60)
            .set("show_output", "never");
        testing::agree::<Exec>(&full);
        assert_eq!(compiled(&full).success_codes(), [0, 3]);
        testing::agree::<Exec>(
            &Declaration::new().set("shell", "a | b > c").set("refresh_only", true),
        );
        testing::agree::<Exec>(&Declaration::new().set("shell", "date").set("always", true));
        testing::agree::<Exec>(
            &Declaration::new().set("shell", "date").set("always", true).set("changed_if", false),
        );
    }

    #[test]
    fn footprint_follows_from_creates() {
        let footprint = testing::footprint::<Exec>(&exec().deferred("command")).unwrap();
        assert_eq!(footprint.effects[0].key, b"*");
        assert_eq!(footprint.effects[1], Effect::read_path("/srv/made"));
        assert_eq!(footprint.affected_paths, [b"/srv/made".to_vec()]);
        assert!(footprint.claims.is_empty());
    }

    #[test]
    fn single_argument_can_be_sensitive() {
        let declaration =
            exec().set("command", json!(["/bin/login", {"$secret": "exec.a/command/1"}]));
        assert_eq!(
            crate::word::command_line(&compiled(&declaration).command),
            "/bin/login (sensitive)"
        );
        let invalid = exec().set("command", json!([{"$secret": "exec.a/command/0"}]));
        assert_eq!(refusal(&invalid).attribute.as_deref(), Some("command"));
    }

    #[test]
    fn compile_requires_unambiguous_trigger() {
        let bare = || Declaration::new().set("command", json!(["/bin/true"]));
        let diagnostic = refusal(&bare());
        assert_eq!(diagnostic.message, "no attribute defines when the command runs");
        assert!(diagnostic.hint.unwrap().contains("always = true"));
        assert_eq!(refusal(&exec().set("always", true)).attribute.as_deref(), Some("always"));
        assert_eq!(
            refusal(&bare().set("always", true).set("refresh_only", true)).attribute.as_deref(),
            Some("always")
        );
        assert!(
            Exec::compile(&exec().set("refresh_only", true).parameters()).is_ok(),
            "a guard counts for a refresh too"
        );
    }

    #[test]
    fn compile_error_names_attribute() {
        let invalid = [
            (Declaration::new().set("creates", "/a"), "command"),
            (exec().set("shell", "true"), "shell"),
            (exec().set("command", json!([])), "command"),
            (exec().set("command", json!(["make"])), "command"),
            (exec().set("command", json!(["/bin/../make"])), "command"),
            (exec().set("command", json!(["/bin/x", "\0"])), "command"),
            (exec().set("unless", json!(["test", "-e"])), "unless"),
            (exec().set("only_if", json!([])), "only_if"),
            (exec().set("creates", "made"), "creates"),
            (exec().set("returns", json!([])), "returns"),
            (exec().set("returns", json!([256])), "returns"),
            (exec().set("failed_if", ""), "failed_if"),
            (exec().set("failed_if", "ERROR").set("sensitive", true), "failed_if"),
            (
                exec().set("failed_if", "ERROR").set("stdin", json!({"$secret": "exec.a/stdin"})),
                "failed_if",
            ),
            (exec().set("changed_if", ""), "changed_if"),
            (exec().set("changed_if", true), "changed_if"),
            (exec().set("changed_if", "updated").set("sensitive", true), "changed_if"),
            (exec().set("environment", json!({"A=": "b"})), "environment"),
            (exec().set("environment", json!({"": "b"})), "environment"),
            (exec().set("directory", "srv"), "directory"),
            (exec().set("user", -1), "user"),
            (exec().set("umask", "9"), "umask"),
            (exec().set("tries", 0), "tries"),
            (exec().set("timeout", 0), "timeout"),
            (exec().set("try_sleep", 5), "try_sleep"),
            (exec().set("tries", 1000).set("timeout", 1000), "tries"),
            (Declaration::new().set("shell", "").set("always", true), "shell"),
        ];
        for (declaration, attribute) in invalid {
            assert_eq!(refusal(&declaration).attribute.as_deref(), Some(attribute));
        }
    }
}
