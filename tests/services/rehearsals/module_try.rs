//! `runtime module try` on modules with one flaw each.

use testkit::machine::{Machine, MachineOutput, System};
use testkit::{cases, guests};

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};
use crate::services::hosts::Hosts;

/// Returns a `try.hcl` in which the second object has this flaw. That of `plan-was-true` is in the first.
fn try_file(flaw: &str) -> String {
    let flaws = if flaw == "plan-was-true" { [flaw, "none"] } else { ["none", flaw] };
    let one = resource(
        "flawed",
        "one",
        &format!("path = \"/srv/one\"; text = \"a\"; flaw = \"{}\"", flaws[0]),
    );
    let secret = if flaw == "plan-was-true" { "" } else { "; secret = var.secret" };
    let two = format!(
        "path = \"/srv/two\"; text = \"a\"; flaw = \"{}\"{secret}; meta {{ require = [flawed.one] }}",
        flaws[1]
    );
    let two = resource("flawed", "two", &two);
    format!(
        "setup = [\"mkdir /srv/one /srv/two\"]\nreset = \"rm -f /srv/one/* /srv/two/*; touch /srv/foreign\"\nread = \"grep . /srv/*/data\"\nbystanders = \"ls /srv/foreign\"\nspoil = [\"echo b > /srv/two/data\"]\nstep \"new\" {{\n{one}{two}}}\n"
    )
}

fn try_module(machine: &Machine, flaw: &str) -> MachineOutput {
    machine.write("/root/flawed/flawed.wasm", guests::FLAWED);
    machine.write("/root/flawed/try.hcl", try_file(flaw));
    machine.run(&[
        "runtime",
        "module",
        "try",
        "/root/flawed",
        "--component",
        "/root/flawed/flawed.wasm",
    ])
}

fn node_without_init() -> Machine {
    let machine = crate::with_runtime(System::Debian).without_overlay().enter();
    machine.mount_controllers();
    machine
}

#[test]
fn sound_module_passes_all_rules() {
    let machine = node_without_init();
    let stdout = try_module(&machine, "none").success().stdout;
    insta::with_settings!({ filters => [("sha256:[0-9a-f]{64}", "DIGEST")] }, { insta::assert_snapshot!(stdout, @r#"
    all steps
      passed     plan-changes-nothing
      passed     converges
      passed     plan-was-true
      passed     second-run-idle
      passed     keeps-to-effects
      passed     repairs
      passed     undoes
      passed     deletes
      passed     way-does-not-matter
      passed     bystanders-survive
      passed     blames-nobody
      passed     cures
      passed     secret-stays
    step "new"
      passed     recovers

    warning: no step has needed the request `processes.run /bin/sh`
    the module has run under this rule:
    module "flawed" {
      digest = "DIGEST"
      files { read = ["/srv/**"] }
      files { write = ["/srv/**"] }
      processes {
        run        = [["/bin/sh", "-c", "*"]]
        stdin      = true
        unconfined = true
      }
    }

    14 passed, 0 failed, 0 not tried
    "#) });
    assert!(!machine.has("/srv/one") && !machine.has("/var/lib/runtime-try"));
}

#[test]
fn flawed_modules_fail_their_rules() {
    let machine = node_without_init();
    let rules = [
        "plan-changes-nothing",
        "converges",
        "plan-was-true",
        "second-run-idle",
        "repairs",
        "recovers",
        "deletes",
        "secret-stays",
    ];
    let leaks = ["secret-in-link", "secret-in-name"].map(|flaw| (flaw, "secret-stays"));
    let flaws = rules.map(|rule| (rule, rule)).into_iter().chain(leaks);

    for (flaw, rule) in cases::every_nth(4, flaws) {
        let output = try_module(&machine, flaw).exits_with(1);
        let failed = output.stdout.lines().filter_map(|line| line.strip_prefix("  FAILED"));
        assert_eq!(Vec::from_iter(failed.map(str::trim)), [rule], "{output}");
    }
}

#[test]
fn module_is_tried_on_a_host() {
    let hosts = Hosts::with(&["web1"], |setup| setup.without_overlay().enter());
    hosts.machines[0].1.mount_controllers();
    hosts.write("flawed/flawed.wasm", guests::FLAWED);
    hosts.write("flawed/try.hcl", try_file("converges"));
    let (code, text) = hosts.typed("module try flawed --component flawed/flawed.wasm --on web1");
    assert!(code == Some(1) && text.contains("FAILED     converges"), "{text}");
}

#[test]
fn declared_type_is_tried_on_a_server() {
    let node = ServiceTestMachine::rehearsing_with("postgresql");
    node.machine.shell("pg_ctlcluster 15 main stop || true");
    let declared_type = include_str!("../../../docs/examples/modules/postgres_schema.type.hcl");
    node.machine.write("/root/schema/postgres_schema.type.hcl", declared_type);
    let psql = |sql: &str| format!("[\"cd /; runuser -u postgres -- psql -c '{sql}'\"]");
    let step = resource("postgres_schema", "a", "name = \"app\"; database = \"postgres\"");
    let text = format!(
        "setup = [\"pg_ctlcluster 15 main start\"]\nbystanders = []\nkept = [\"app\"]\nreset = {}\nread = {}\nspoil = {}\ncheck = {}\nstep \"new\" {{\n{step}}}\n",
        psql("drop schema if exists app"),
        psql("copy (select nspname from pg_namespace) to stdout"),
        psql("drop schema app"),
        psql("comment on schema app is null"),
    );
    node.machine.write("/root/schema/try.hcl", text);
    assert_contains(&node.run(&["module", "try", "/root/schema"]).success(), "14 passed");
}

#[test]
fn ungrantable_module_is_refused() {
    let machine = node_without_init();
    let git = runtime::builtins::ALL.iter().find(|builtin| builtin.name == "git").unwrap();
    machine.write("/root/git/git.wasm", git.bytes());
    machine.write("/root/git/try.hcl", try_file("none"));
    let command = ["runtime", "module", "try", "/root/git", "--component", "/root/git/git.wasm"];
    assert_contains(&machine.run(&command).exits_with(4), "no policy can grant all requests");
}
