//! Validates a desired state and derives its semantics. The node runs this on the content of a
//! bundle, which it does not trust.

use std::time::Duration;

use runtime_sdk::{DefinitionResult, Diagnostic, Presence, Principal, Semantics, path};

use crate::desired::{ChangedIf, Desired, footprint};
use crate::word::Word;
use crate::{effect, program, undo};

/// Extra time for guards and observation, beside the command itself.
const GUARD_TIME_ALLOWANCE: Duration = Duration::from_secs(120);

/// Maximum duration of all attempts together.
const MAX_TOTAL_DURATION: Duration = Duration::from_secs(24 * 60 * 60);

/// Checks a complete desired state and returns its semantics.
pub fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
    check(desired)?;
    let mut semantics = Semantics::new(
        footprint(desired.creates.as_deref(), &desired.sockets, desired.parallel),
        worst_case_duration(desired),
    )
    .capability("processes.run");
    if desired.only_if.is_some() || desired.unless.is_some() {
        semantics = semantics.capability("processes.query").capability("processes.check");
    }
    let is_present = desired.ensure == Presence::Present;
    if desired.undo.is_some() && is_present {
        semantics = semantics.capability("processes.undo");
    }
    if !desired.sockets.is_empty() {
        semantics = semantics.capability("processes.connect");
    }
    if desired.creates.is_some() {
        semantics = semantics.capability("files.read");
    }
    if [&desired.user, &desired.group]
        .into_iter()
        .any(|account| matches!(account, Some(Principal::Name(_))))
    {
        semantics = semantics.capability("accounts.read");
    }
    program::declare_commands(&mut semantics, &undo::effective_state(desired));
    semantics.command_effect = Some(effect::of(desired));
    semantics.accepts_refresh = true;
    semantics.only_refreshed = desired.refresh_only && is_present;
    Ok(semantics)
}

/// Checks all attributes and their combinations.
pub fn check(desired: &Desired) -> DefinitionResult<()> {
    check_command(desired)?;
    if desired.ensure == Presence::Absent && desired.undo.is_none() {
        return Err(Diagnostic::at("ensure", "`ensure = \"absent\"` needs `undo`")
            .hint("name the command that rolls this one back")
            .into());
    }
    for (attribute, guard) in
        [("only_if", &desired.only_if), ("unless", &desired.unless), ("undo", &desired.undo)]
    {
        if let Some(guard) = guard {
            check_program(attribute, guard)?;
        }
    }
    for (attribute, path) in [("creates", &desired.creates), ("directory", &desired.directory)] {
        if let Some(path) = path {
            path::check(path).map_err(|error| error.at(attribute))?;
        }
    }
    if desired
        .creates
        .as_ref()
        .is_some_and(|path| matches!(path.split('/').nth(1), Some("proc" | "sys")))
    {
        return Err(Diagnostic::at("creates", "`creates` cannot be a path in `/proc` or `/sys`")
            .hint("write `unless = [\"/usr/bin/test\", \"-e\", PATH]`")
            .into());
    }
    check_sockets(desired)?;
    check_trigger(desired)?;
    check_environment(desired)?;
    Principal::check("user", desired.user.as_ref())?;
    Principal::check("group", desired.group.as_ref())?;
    check_output_conditions(desired)?;
    check_numbers(desired)
}

fn check_command(desired: &Desired) -> DefinitionResult<()> {
    if !desired.shell {
        return check_program("command", &desired.command);
    }
    match desired.command.as_slice() {
        [word]
            if word.plain().is_none_or(|text| !text.trim().is_empty() && !text.contains('\0')) =>
        {
            Ok(())
        }
        _ => Err(Diagnostic::at("shell", "`shell` is empty, or contains a NUL character").into()),
    }
}

fn check_program(attribute: &str, words: &[Word]) -> DefinitionResult<()> {
    let program = words.first().and_then(Word::plain);
    let Some(program) = program else {
        return Err(Diagnostic::at(
            attribute,
            format!("`{attribute}` is empty, or its program is sensitive"),
        )
        .hint("list the absolute path of a program, which cannot be sensitive, and its arguments")
        .into());
    };
    path::check(program).map_err(|error| error.at(attribute))?;
    if program == "/" || words.iter().filter_map(Word::plain).any(|word| word.contains('\0')) {
        return Err(Diagnostic::at(
            attribute,
            format!("`{attribute}` contains an invalid program path or a NUL character"),
        )
        .into());
    }
    Ok(())
}

fn check_sockets(desired: &Desired) -> DefinitionResult<()> {
    for socket in &desired.sockets {
        runtime_sdk::processes::Server::check("sockets", socket)?;
    }
    if !desired.sockets.is_empty() && desired.only_if.is_none() && desired.unless.is_none() {
        return Err(Diagnostic::at(
            "sockets",
            "`sockets` has no effect without `unless` or `only_if`",
        )
        .hint("remove `sockets`: the command itself can connect to any socket")
        .into());
    }
    Ok(())
}

/// Checks that the command has a trigger: either `always`, or guards and `refresh_only`.
fn check_trigger(desired: &Desired) -> DefinitionResult<()> {
    let has_guard =
        desired.creates.is_some() || desired.only_if.is_some() || desired.unless.is_some();
    match (desired.always, has_guard || desired.refresh_only) {
        (true, true) => Err(Diagnostic::at("always", "`always` cannot be combined with a guard or `refresh_only`")
            .hint("remove `always`, or the guards and `refresh_only`")
            .into()),
        (false, false) => Err(Diagnostic::new("no attribute defines when the command runs")
            .hint("set `creates`, `unless`, `only_if` or `refresh_only`, or `always = true` to run it in every run")
            .into()),
        _ => Ok(()),
    }
}

fn check_environment(desired: &Desired) -> DefinitionResult<()> {
    let bad_name = |name: &String| name.is_empty() || name.contains(['=', '\0']);
    let bad_value = |word: &Word| word.plain().is_some_and(|text| text.contains('\0'));
    if desired.variables().any(|(name, value)| bad_name(name) || bad_value(value)) {
        return Err(Diagnostic::at(
            "environment",
            "a variable name is empty or contains `=`, or a name or value contains a NUL character",
        )
        .into());
    }
    Ok(())
}

/// Checks that the command shows its output, which `failed_if` needs.
fn check_output_conditions(desired: &Desired) -> DefinitionResult<()> {
    let changed_if = match &desired.changed_if {
        Some(ChangedIf::Always(true)) => {
            let error = Diagnostic::at("changed_if", "`changed_if` is text or `false`, not `true`");
            return Err(error
                .hint("remove `changed_if`: a command that ran counts as a change")
                .into());
        }
        Some(ChangedIf::Prints(text)) => Some(text),
        Some(ChangedIf::Always(false)) | None => None,
    };
    for (attribute, text) in [("failed_if", desired.failed_if.as_ref()), ("changed_if", changed_if)]
    {
        if let Some(text) = text {
            check_output_condition(desired, attribute, text)?;
        }
    }
    Ok(())
}

fn check_output_condition(desired: &Desired, attribute: &str, text: &str) -> DefinitionResult<()> {
    if text.is_empty() {
        return Err(Diagnostic::at(attribute, format!("`{attribute}` is empty")).into());
    }
    let variables = desired.variables().map(|(_, value)| value);
    let is_sensitive = desired
        .command
        .iter()
        .chain(variables)
        .chain(&desired.stdin)
        .any(|word| word.plain().is_none());
    if is_sensitive || desired.sensitive {
        let message =
            format!("the output of the command is sensitive, so `{attribute}` cannot read it");
        let error = Diagnostic::at(attribute, message);
        return Err(error.hint("let the command exit with another code, and set `returns`").into());
    }
    Ok(())
}

fn check_numbers(desired: &Desired) -> DefinitionResult<()> {
    let codes = desired.success_codes();
    if codes.is_empty() || !codes.is_sorted_by(|left, right| left < right) {
        return Err(Diagnostic::at("returns", "`returns` is empty or not sorted")
            .hint("list the exit codes that count as success")
            .into());
    }
    for (attribute, number) in [("tries", desired.tries), ("timeout", desired.timeout)] {
        if number == 0 {
            return Err(
                Diagnostic::at(attribute, format!("`{attribute}` must be at least 1")).into()
            );
        }
    }
    if worst_case_duration(desired) > MAX_TOTAL_DURATION {
        return Err(Diagnostic::at("tries", "all attempts together can take longer than 24 hours")
            .hint("lower `tries`, `try_sleep` or `timeout`")
            .into());
    }
    Ok(())
}

/// Returns the maximum duration of all attempts, with the extra time for guards.
fn worst_case_duration(desired: &Desired) -> Duration {
    let tries = u64::from(desired.tries);
    let sleep = u64::from(desired.try_sleep);
    let timeout = u64::from(desired.timeout);
    let seconds =
        tries.saturating_mul(timeout).saturating_add(tries.saturating_sub(1).saturating_mul(sleep));
    Duration::from_secs(seconds).saturating_add(GUARD_TIME_ALLOWANCE)
}

#[cfg(test)]
mod tests {
    use runtime_sdk::{Definition as _, json};

    use super::*;
    use crate::Exec;

    const STATE: &str = concat!(
        r#"{"always":true,"command":["/bin/true"],"refresh_only":false,"returns":[0],"sensitive":false,"#,
        r#""shell":false,"show_output":"on_failure","timeout":300,"tries":2,"try_sleep":10}"#
    );

    fn validate(text: &str) -> Option<Semantics> {
        let desired: Desired = json::parse_canonical(text).ok()?;
        Exec::validate(&desired).ok()
    }

    #[test]
    fn validate_returns_semantics() {
        let semantics = validate(STATE).unwrap();
        assert_eq!(semantics.capabilities, ["processes.run"]);
        assert_eq!(semantics.timeout_ms, (2 * 300 + 10 + 120) * 1000);
        assert!(!semantics.only_refreshed);
        let refreshed = STATE
            .replace("\"always\":true", "\"always\":false")
            .replace("\"refresh_only\":false", "\"refresh_only\":true");
        assert!(validate(&refreshed).unwrap().only_refreshed);
        assert!(
            semantics.accepts_refresh
                && !semantics.sensitive
                && semantics.assets.is_empty()
                && semantics.footprint.claims.is_empty()
        );
    }

    #[test]
    fn validate_rejects_forged_state() {
        for (from, to) in [
            ("[\"/bin/true\"]", "[]"),
            ("[\"/bin/true\"]", "[\"true\"]"),
            ("\"returns\":[0]", "\"returns\":[1,0]"),
            ("\"returns\":[0]", "\"returns\":[0,0]"),
            ("\"always\":true", "\"always\":false"),
            ("\"tries\":2", "\"tries\":0"),
            ("\"on_failure\"", "\"sometimes\""),
            ("\"timeout\":300", "\"timeout\":86400"),
            ("\"try_sleep\":10", "\"try_sleep\":10,\"umask\":\"22\""),
            ("\"try_sleep\":10", "\"try_sleep\":10,\"user\":\"0\""),
            ("\"try_sleep\":10", "\"extra\":1,\"try_sleep\":10"),
        ] {
            assert!(STATE.contains(from));
            assert!(validate(&STATE.replace(from, to)).is_none(), "{to}");
        }
    }
}
