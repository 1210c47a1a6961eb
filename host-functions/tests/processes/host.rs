//! Tests the host functions of `processes`: permissions, sensitive values, ids, and time limits.

use std::io::Read;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::digest::Digest;
use host_access::{
    ArgumentsPattern, CapabilityRequest, Grant, IntentGate, ModuleLabel, Permissions,
    PermittedEffect, Phase,
};
use host_base::assets::AssetSource;
use host_base::error::HostCallError;
use host_base::native::ControlGroup;
use host_functions::bindings::runtime::host::processes::{
    Command, Finished, Host as _, Status, Text,
};
use host_functions::bindings::runtime::host::types::{SecretPart, TextPart};
use host_functions::{HostContext, Node};
use zeroize::Zeroizing;

use crate::support::{give_up_namespaces, lives, mark, runner};

struct OpenGate;

impl IntentGate for OpenGate {
    fn is_open(&self) -> bool {
        true
    }
}

/// Asset source where every slot has the value `hunter2`.
struct Secrets;

impl AssetSource for Secrets {
    fn size(&self, _: &Digest) -> Option<u64> {
        None
    }

    fn open(&self, _: &Digest) -> std::io::Result<Box<dyn Read + Send>> {
        Err(std::io::ErrorKind::NotFound.into())
    }

    fn secret(&self, _: &str) -> Option<Zeroizing<Vec<u8>>> {
        Some(Zeroizing::new(b"hunter2".to_vec()))
    }
}

/// Returns an attempt at `exec.a` on the running system. It has all rights, except those that
/// `limit` removes.
fn attempt(phase: Phase, limit: impl FnOnce(&mut Grant)) -> HostContext {
    let mut grant = Grant::requested(true);
    limit(&mut grant);
    let requested =
        ["query", "run"].map(|verb| CapabilityRequest::parse("processes", verb, "*").unwrap());
    let actions = ["query", "run"].map(str::to_owned).to_vec();
    let permissions = Permissions {
        resource: "exec.a".into(),
        slot_prefix: "exec.a".into(),
        provider: None,
        module: ModuleLabel { name: "exec".into(), digest: format!("sha256:{}", "0".repeat(64)) },
        requested: requested.to_vec().into(),
        grant: Arc::new(grant),
        effects: vec![PermittedEffect {
            domain: "process".into(),
            key: b"*".to_vec(),
            actions,
            qualifier: None,
        }],
        assets: [].into(),
        reads_secret_files: false,
        secret_limit: None,
        holds_data: false,
        has_server: false,
    };
    let node = Node::open_with(Path::new("/"), &[], runner()).unwrap();
    node.audit().keep_records_in_memory();
    let mut context = HostContext::new(
        Arc::new(node),
        permissions,
        Arc::new(Secrets),
        Instant::now() + Duration::from_secs(30),
    );
    context.set_intent(Arc::new(OpenGate), ".runtime-0a".parse().unwrap());
    context.set_phase(phase);
    context
}

fn plain(text: &str) -> Text {
    Text { parts: vec![TextPart::Plain(text.into())] }
}

fn sensitive(slot: &str) -> Text {
    let part = SecretPart { slot: slot.into(), encoding: "raw".into(), prefix: String::new() };
    Text { parts: vec![TextPart::Secret(part)] }
}

fn command(program: &str, arguments: &[&str]) -> Command {
    Command {
        program: program.into(),
        arguments: arguments.iter().map(|argument| plain(argument)).collect(),
        environment: vec![("PATH".into(), plain("/usr/bin:/bin"))],
        directory: None,
        user: None,
        group: None,
        umask: None,
        stdin: None,
        output_limit: 4096,
        timeout_ms: None,
        withhold: false,
        sockets: Vec::new(),
        confined: false,
        others_may_write: false,
        login_variables: false,
        writes: Vec::new(),
        more: Vec::new(),
    }
}

fn shell(script: &str) -> Command {
    command("/bin/sh", &["-c", script])
}

fn text(finished: &Finished) -> String {
    String::from_utf8_lossy(&finished.stdout).into_owned()
}

#[test]
fn phase_decides_which_programs_run() {
    let mut check = attempt(Phase::Check, |_| ());
    assert_eq!(text(&check.query(shell("echo seen")).unwrap()), "seen\n");
    let denied = check.run(shell("true")).unwrap_err();
    assert_eq!(
        denied.to_string(),
        "`processes.run` on `/bin/sh -c true` is denied: the check phase does not allow changing the node"
    );
    assert!(check.denied_change().is_some() && !check.may_have_changed());
    let mut apply = attempt(Phase::Apply, |_| ());
    assert_eq!(text(&apply.run(shell("echo done")).unwrap()), "done\n");
    assert!(apply.may_have_changed());
    assert!(matches!(
        attempt(Phase::Inspect, |_| ()).query(shell("true")),
        Err(HostCallError::Denied(_))
    ));
}

#[test]
fn sensitive_value_reaches_only_the_program() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("received");
    let secret = |place: &str| sensitive(&format!("exec.a/{place}"));
    let mut invocation = command(
        "/bin/sh",
        &[
            "-c",
            &format!(
                "printf '%s %s ' \"$1\" \"$S\" > {0}; cat >> {0}; echo leaked",
                file.display()
            ),
            "sh",
        ],
    );
    invocation.arguments.push(secret("command/1"));
    invocation.environment.push(("S".into(), secret("environment/S")));
    invocation.stdin = Some(secret("stdin"));
    let mut context = attempt(Phase::Apply, |_| ());
    let finished = context.run(invocation).unwrap();
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "hunter2 hunter2 hunter2");
    assert!(
        matches!(finished.status, Status::Exited(0))
            && finished.withheld
            && finished.stdout.is_empty()
    );
    let records = context.node().audit().records();
    let audited = format!("{records:?}");
    assert!(!audited.contains("hunter2") && audited.contains("(sensitive)"), "{audited}");
}

#[test]
fn sensitive_arguments_share_one_limit() {
    let part = || {
        let (slot, encoding) = ("exec.a/stdin".into(), "raw".into());
        TextPart::Secret(SecretPart { slot, encoding, prefix: "a".repeat(256) })
    };
    let argument = || Text { parts: std::iter::repeat_with(part).take(256).collect() };
    let mut invocation = shell("true");
    invocation.arguments.extend(std::iter::repeat_with(argument).take(40));

    let refused = attempt(Phase::Apply, |_| ()).run(invocation).unwrap_err();

    assert!(refused.to_string().contains("bytes together"), "{refused}");
}

#[test]
fn slot_of_other_resource_is_denied() {
    let mut invocation = shell("cat");
    invocation.stdin = Some(sensitive("exec.b/stdin"));
    let denied = attempt(Phase::Apply, |_| ()).run(invocation).unwrap_err();
    assert!(
        denied.to_string().ends_with("is denied: the sensitive value belongs to another resource"),
        "{denied}"
    );
}

#[test]
fn policy_can_limit_arguments() {
    let pattern = ArgumentsPattern::parse(["/bin/echo", "hi"]).unwrap();
    let mut context = attempt(Phase::Apply, |grant| {
        grant.objects.everything.clear();
        grant.objects.commands.insert("run", vec![pattern]);
    });
    assert_eq!(text(&context.run(command("/bin/echo", &["hi"])).unwrap()), "hi\n");
    let Err(HostCallError::Denied(denial)) = context.run(command("/bin/echo", &["hi", "there"]))
    else {
        panic!("it ran")
    };
    assert!(
        denial
            .suggested_rule
            .unwrap()
            .contains(r#"processes { run = [["/bin/echo", "hi", "there"]] }"#)
    );
    assert!(
        matches!(context.query(command("/bin/echo", &["hi"])), Err(HostCallError::Denied(_))),
        "to run is not to query"
    );
}

#[test]
fn denial_suggests_no_unsafe_rule() {
    let mut context = attempt(Phase::Apply, |grant| {
        grant.builtin = false;
        grant.objects.everything.clear();
        grant.files.write = vec!["/bin/*".parse().unwrap()];
    });
    let Err(HostCallError::Denied(denial)) = context.run(command("/bin/echo", &["hi"])) else {
        panic!("it ran")
    };
    assert_eq!(denial.suggested_rule, None, "the policy file would not be taken");
}

#[test]
fn program_gets_groups_of_user() {
    let mut context = attempt(Phase::Apply, |_| ());
    let as_user = |user: Option<u32>, group: Option<u32>| Command {
        user: user.map(|id| id.to_string()),
        group: group.map(|id| id.to_string()),
        ..shell("id -u; id -g; id -G")
    };
    assert_eq!(text(&context.run(as_user(Some(65_534), None)).unwrap()), "65534\n65534\n65534\n");
    assert_eq!(text(&context.run(as_user(Some(3_999_999), Some(7))).unwrap()), "3999999\n7\n7\n");
    assert!(text(&context.run(as_user(None, Some(7))).unwrap()).starts_with("0\n7\n7 "));
    let error = context.run(as_user(Some(3_999_999), None)).unwrap_err();
    assert_eq!(error.to_string(), "user 3999999 has no account, so a group is required");
}

#[test]
fn failed_start_changes_nothing() {
    let mut context = attempt(Phase::Apply, |_| ());
    assert!(matches!(context.run(command("/no/such/program", &[])), Err(HostCallError::NotFound)));
    assert!(matches!(
        context.run(command("/etc/passwd", &[])),
        Err(HostCallError::PermissionDenied(_))
    ));
    assert!(matches!(
        context.query(command("/no/such/program", &[])),
        Err(HostCallError::NotFound)
    ));
    let within = |directory: &str| Command {
        directory: Some(directory.into()),
        ..command("/bin/true", &[])
    };
    for (directory, why) in
        [("/no/such/directory", "no such file or directory"), ("/etc/passwd", "Not a directory")]
    {
        for error in [
            context.run(within(directory)).unwrap_err(),
            context.query(within(directory)).unwrap_err(),
        ] {
            let expected = format!("entering the directory `{directory}`: {why}");
            assert!(
                matches!(&error, HostCallError::WrongKind(text) if *text == expected),
                "{error}"
            );
        }
    }
    assert!(!context.may_have_changed());
    assert!(matches!(
        context.run(command("relative", &[])),
        Err(HostCallError::InvalidArgument(_))
    ));
}

#[test]
fn program_ends_at_resource_deadline() {
    let mark = mark(30);
    let mut context = attempt(Phase::Apply, |_| ());
    context.set_deadline(Instant::now() + Duration::from_millis(600));
    let invocation = Command {
        timeout_ms: Some(600_000),
        ..shell(&format!("setsid sh -c 'setsid sleep {mark} &'; sleep 600"))
    };
    assert!(matches!(context.run(invocation).unwrap().status, Status::TimedOut));
    assert!(!lives(&mark));
    assert!(matches!(context.pause(1), Err(HostCallError::Deadline)));
}

#[test]
fn program_runs_in_recorded_control_group() {
    let group = ControlGroup::below_current(&mark(31))
        .expect("this test needs control groups of version 2");
    let mut context = attempt(Phase::Apply, |_| ());
    context.set_control_group(group.clone());
    let stdout = text(&context.run(shell("grep '^0::' /proc/self/cgroup")).unwrap());
    assert_eq!(stdout, format!("0::{}\n", group.path()));
    assert!(!group.directory().exists(), "it ends with the program");
}

#[test]
fn unconfined_query_needs_policy_flag() {
    give_up_namespaces();
    let error = attempt(Phase::Check, |_| ()).query(shell("echo seen")).unwrap_err();
    let HostCallError::Unsupported(why) = error else { panic!("{error:?}") };
    assert!(
        why.contains("creating a process namespace")
            && why.contains("processes { unconfined_queries = true }"),
        "{why}"
    );
    let mut accepted = attempt(Phase::Check, |grant| grant.objects.unconfined_queries = true);
    assert_eq!(
        text(&accepted.query(shell("echo seen; grep NoNewPrivs /proc/self/status")).unwrap()),
        "seen\nNoNewPrivs:\t1\n"
    );
}

#[test]
fn login_variables_of_foreign_module_need_a_grant() {
    let mut context = attempt(Phase::Check, |grant| {
        grant.builtin = false;
        grant.objects.everything.clear();
        grant
            .objects
            .commands
            .insert("query", vec![ArgumentsPattern::parse(["/bin/sh", "**"]).unwrap()]);
    });
    let mut command = shell("true");
    command.login_variables = true;
    assert!(context.query(command).unwrap_err().to_string().contains("HOME"));
}

#[test]
fn program_needs_execute_permission() {
    let directory = tempfile::tempdir_in("/var/lib").unwrap();
    let program = directory.path().join("private");
    std::fs::copy("/bin/true", &program).unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700)).unwrap();
    let invocation =
        Command { user: Some("65534".into()), ..command(program.to_str().unwrap(), &[]) };
    assert!(matches!(
        attempt(Phase::Apply, |_| ()).run(invocation),
        Err(HostCallError::PermissionDenied(_))
    ));
}

#[test]
fn confined_run_tells_nothing_of_its_arguments() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("hidden"), "").unwrap();
    std::os::unix::fs::symlink("hidden", directory.path().join("link")).unwrap();

    for name in ["link", "missing"] {
        let mut context = attempt(Phase::Apply, |grant| {
            *grant = Grant::none();
            let any = ArgumentsPattern::parse(["/bin/true", "*"]).unwrap();
            grant.objects.commands.insert("run", vec![any]);
        });
        let probe = format!("{}/{name}/../x", directory.path().display());
        context.run(Command { confined: true, ..command("/bin/true", &[&probe]) }).unwrap();
    }
}

#[test]
fn module_cannot_run_writable_link() {
    let directory = tempfile::tempdir().unwrap();
    let (script, link) = (directory.path().join("script"), directory.path().join("link"));
    std::fs::write(&script, "#!/bin/sh\n").unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::os::unix::fs::symlink(&script, &link).unwrap();
    let [script, link] = [&script, &link].map(|path| path.to_str().unwrap());
    let run = |writes: &str, program: &str, arguments: &[&str]| {
        let mut context = attempt(Phase::Apply, |grant| {
            *grant = Grant::none();
            grant.files.write = vec![writes.parse().unwrap()];
            let inputs = host_access::InputGrant { unconfined: true, ..Default::default() };
            let any = ArgumentsPattern::parse(["**"]).unwrap().with_inputs(inputs.into());
            grant.objects.commands.insert("run", vec![any]);
        });
        context.run(command(program, arguments))
    };
    for (program, arguments) in [(link, &[][..]), ("/bin/sh", &[link])] {
        let result = run(script, program, arguments);
        assert!(
            matches!(&result, Err(HostCallError::Denied(denial)) if denial.to_string().contains("may write")),
            "{result:?}"
        );
        run("/srv/other", program, arguments).unwrap();
    }
}
