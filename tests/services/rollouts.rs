//! Rollouts over `ssh`: behind a real balancer, from a saved plan, and with Ctrl-C.

#![allow(clippy::disallowed_methods, reason = "tests write files and run programs")]

use std::process::{Command, Stdio};

use insta::assert_snapshot;
use testkit::machine::{Machine, ssh};

use crate::services::fixture::resource;
use crate::services::hosts::Hosts;

const ESTATE: &str = include_str!("rolling/hosts.hcl");
const SITE: &str = include_str!("rolling/site.hcl");

/// Sends requests to the balancer until `/run/stop` exists, and logs each status.
const CLIENT: &str = r#"until [ -e /run/stop ]; do curl -s -m 5 -o /dev/null -w '%{http_code}\n' http://127.0.0.1/; sleep 0.05; done > /run/statuses"#;

#[test]
fn no_request_fails_during_a_rollout() {
    let mut hosts = Hosts::with(&["lb1", "web1", "web2"], |setup| setup.with_reboots().boot());
    let switch = Machine::enter(testkit::machine::System::Debian);
    let machines = Vec::from_iter(hosts.machines.iter().map(|(name, machine)| (*name, machine)));
    let ssh = ssh::connect(&hosts.path(""), &switch, &machines);
    hosts.ssh = ssh;
    let [lb1, web1, web2] = [0, 1, 2].map(|index: usize| &hosts.machines[index].1);
    hosts.write("hosts.hcl", ESTATE);
    hosts.write("site.hcl", SITE);
    let apply = |options: &str, exit: i32| {
        let (code, text) = hosts.typed(&format!("apply site.hcl --on all {options}"));
        assert_eq!(code, Some(exit), "{text}");
        text
    };
    apply("--var version=1", 0);
    lb1.shell("apt-get install -qq -y curl > /dev/null");
    let mut client = lb1.command(&["sh", "-c", CLIENT]).spawn().unwrap();
    let in_service = || {
        lb1.shell("echo show stat | socat stdio /run/haproxy/admin.sock | grep '^web,web' | grep -vc MAINT")
    };
    let page = |machine: &Machine| machine.shell("curl -s http://127.0.0.1/");

    // Without draining, the restart of nginx would fail some requests.
    let text = apply("--var version=2", 0);
    assert!(
        text.contains("on web1, web2:") && text.contains("`enable` after the change: done"),
        "{text}"
    );
    assert_eq!([page(web1), page(web2)], ["2", "2"]);

    let boots = [web1.pid(), web2.pid()];
    web1.shell("touch /run/reboot-required");
    hosts.write("site.hcl", SITE.to_owned() + &resource("file", "boot", r#"path = "/etc/boot"; content = "a"; meta {; reboot = true; control { if = host.name == "web2" }; }"#));
    assert!(apply("--var version=2", 0).contains("reboot needed on web1, web2"));
    hosts.write("other.hcl", resource("file", "a", r#"path = "/srv/a"; content = "a""#));
    let (code, text) = hosts.typed("apply other.hcl --on web --reboot");
    assert!(code == Some(0) && text.contains("rebooted, and healthy"), "{text}");
    assert!(web1.pid() != boots[0] && web2.pid() != boots[1]);
    assert!(apply("--var version=2 --reboot", 0).contains("3 hosts: 3 unchanged"));

    let text = apply("--var version=3 --var status=500 --undo-on-failure --set max_failed=9", 1);
    assert!(text.contains("3 hosts: 1 failed, 1 not run, 1 unchanged"), "{text}");
    assert_eq!([page(web1), page(web2), in_service()], ["2", "2", "2\n"], "{text}");

    // A host that stays broken stays drained, and the next run brings it back first.
    let (_, text) = hosts.typed("apply site.hcl --on web2 --var version=4 --var status=500");
    assert!(text.contains("out of service") && in_service() == "1\n", "{text}");
    assert!(apply("--var version=2 --health-only", 1).contains("may be out of service"));
    let (code, text) = hosts.typed("apply site.hcl --on web1 --var version=5");
    assert!(code == Some(4) && text.contains("bring back web2 first"), "{text}");
    let text = apply("--var version=5 --only package.all", 1);
    assert!(text.contains("not healthy after its change") && in_service() == "1\n", "{text}");
    apply("--var version=5", 0);
    assert_eq!([page(web1), page(web2), in_service()], ["5", "5", "2\n"]);

    // A host that is down goes first, so that the last one that works is not drained.
    lb1.shell("echo 'set server web/web2 state maint' | socat stdio /run/haproxy/admin.sock");
    web2.shell("systemctl stop nginx");
    apply("--var version=6", 0);

    let (code, text) = hosts.typed("undo --on web1 --yes");
    assert!(code == Some(0) && text.contains("`drain` before the change: done"), "{text}");
    assert_eq!([page(web1), in_service()], ["5", "2\n"]);

    lb1.shell("touch /run/stop");
    client.wait().unwrap();
    assert_eq!(lb1.shell("sort -u /run/statuses"), "200\n");
}

fn motd(text: &str) -> String {
    resource("file", "motd", &format!(r#"path = "/srv/motd"; content = "{text} ${{host.name}}\n""#))
        + &resource("file", "other", r#"path = "/srv/other"; content = "other\n""#)
}

#[test]
fn saved_plan_is_applied_exactly() {
    let hosts = Hosts::new(&["web1", "web2"]);
    hosts.write("site.hcl", motd("old"));
    assert_eq!(hosts.typed("apply site.hcl --on web").0, Some(0));
    hosts.write("site.hcl", motd("new"));
    let [web1, web2] = [0, 1].map(|index: usize| &hosts.machines[index].1);
    web2.write("/srv/other", "by hand\n");
    assert_snapshot!(hosts.typed("plan site.hcl --on web,nowhere.invalid --out site.plan").1.replace(" Temporary failure in name resolution", " Name or service not known"), @"
    on web1, web2 (as on web1, each with its own name):
      ~ file.motd will be updated: /srv/motd
          content:
            @@ -1 +1 @@
            -old web1
            +new web1

    on web2:
      ~ file.other will be updated: /srv/other (drift: changed since the last run)
          content:
            @@ -1 +1 @@
            -by hand
            +other

    web1: plan: 1 to update, 1 unchanged
    web2: plan: 2 to update
    nowhere.invalid: cannot connect: ssh: Could not resolve hostname nowhere.invalid: Name or service not known; no inventory has this name or label
    3 hosts: 1 unreachable, 2 with changes; drift on web2
    ");
    let (_, markdown) = hosts.typed("show site.plan --markdown");
    assert!(
        markdown.starts_with("### Plan for 3 hosts") && markdown.contains("```diff"),
        "{markdown}"
    );

    web2.write("/srv/other", "by hand again\n");
    let (code, text) = hosts.typed("apply site.hcl --plan site.plan");
    assert!(code == Some(4) && text.contains("`file.other` has changed since"), "{text}");
    assert_eq!(web1.read("/srv/motd"), "old web1\n", "no host starts");

    hosts.typed("plan site.hcl --on web --out site.plan");
    for line in ["apply site.hcl --plan site.plan --on web1", "apply site.hcl --plan site.plan"] {
        let (code, text) = hosts.typed(line);
        assert_eq!(code, Some(0), "{text}");
    }
    assert_eq!([web1.read("/srv/motd"), web2.read("/srv/other")], ["new web1\n", "other\n"]);
}

#[test]
fn undo_takes_back_one_run_on_all_hosts() {
    let hosts = Hosts::new(&["web1", "web2"]);
    for (text, selector) in [("old", "web"), ("new", "web1")] {
        hosts.write("site.hcl", motd(text));
        assert_eq!(hosts.typed(&format!("apply site.hcl --on {selector}")).0, Some(0));
    }
    let (code, text) = hosts.typed("undo --on web --yes");
    assert!(code == Some(64) && text.contains("from different runs"), "{text}");
    let newest = &text.split_once("`runtime undo ").unwrap().1[..8];
    let (code, text) = hosts.typed(&format!("undo {newest} --on web --yes"));
    assert!(code == Some(0) && text.contains("web2: no recorded changes"), "{text}");
    let [web1, web2] = [0, 1].map(|index: usize| &hosts.machines[index].1);
    assert_eq!([web1.read("/srv/motd"), web2.read("/srv/motd")], ["old web1\n", "old web2\n"]);
    assert_eq!(hosts.typed("undo --on web --yes").0, Some(0));
    assert!(!web1.has("/srv/motd") && !web2.has("/srv/motd"));
}

#[test]
fn kept_account_stops_no_other_host() {
    let hosts = Hosts::new(&["web1", "web2"]);
    let site = "manifest {\n name = \"site\"\n removed = \"delete\"\n}\n".to_owned() + &motd("a");
    hosts.write(
        "site.hcl",
        site.clone() + &resource("user", "eve", r#"name = "eve"; shell = "/bin/bash""#),
    );
    assert_eq!(hosts.typed("apply site.hcl --on web").0, Some(0));
    hosts.machines[0].1.shell("usermod -s /bin/sh eve");
    hosts.write("site.hcl", site);
    assert_eq!(hosts.typed("apply site.hcl --on web").0, Some(3));
    hosts.machines[1].1.check("id eve").exits_with(1);
}

#[test]
fn access_of_a_skipped_resource_is_reported() {
    let hosts = Hosts::new(&["web1"]);
    let site = |meta: &str| {
        let sudo = r#"path = "/etc/sudoers.d/eve"; content = "eve ALL=(ALL) ALL\n"; mode = "0440""#;
        "manifest {\n name = \"site\"\n removed = \"delete\"\n}\n".to_owned()
            + &motd("a")
            + &resource("user", "eve", &format!(r#"name = "eve"; {meta}"#))
            + &resource("file", "eve", &format!("{sudo}; {meta}"))
    };
    let apply = |meta: &str| {
        hosts.write("site.hcl", site(meta));
        hosts.typed("apply site.hcl --on web1")
    };
    assert_eq!(apply("").0, Some(0));
    let control = |condition: &str| format!("meta {{; control {{ if = {condition} }}; }}");
    let of_node = r#"path_exists("/srv/open")"#;
    hosts.machines[0].1.shell("touch /srv/open");
    assert_eq!([apply(&control(of_node)).0, apply(&control(of_node)).0], [Some(0); 2]);
    hosts.machines[0].1.shell("rm /srv/open");
    for condition in [of_node, of_node, "false", "false"] {
        let (code, text) = apply(&control(condition));
        assert!(code == Some(3) && text.matches("may still give access").count() == 2, "{text}");
    }
    assert_eq!(apply("for_each = []").0, Some(0));
    hosts.machines[0].1.check("id eve").exits_with(1);
    hosts.machines[0].1.check("test -e /etc/sudoers.d/eve").exits_with(1);
}

#[test]
fn old_checkout_of_a_colleague_gives_no_access() {
    let hosts = Hosts::new(&["web1"]);
    let git = |line: &str| {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@b"]).args(line.split(' '));
        assert!(git.current_dir(hosts.path("")).output().unwrap().status.success());
    };
    let apply = |user: &str| {
        let output = hosts
            .command("apply", &["web1"])
            .env_remove("SUDO_USER")
            .env("USER", user)
            .output()
            .unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    git("init");
    for text in ["old", "new"] {
        hosts.write("site.hcl", motd(text));
        git("add site.hcl");
        git("commit -m change");
    }
    assert_eq!(apply("ann").0, Some(0));
    assert!(hosts.typed("history --on web1").1.contains("  ann@"));
    git("checkout HEAD~");
    assert_eq!(hosts.typed("apply site.hcl --on web1 --only file.other").0, Some(0));
    let key = r#"user = "root"; path = "/srv/keys"; keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG9uZS1vbmUtb25lLW9uZS1vbmUtb25lLW9uZS1vbmUa a"]"#;
    hosts.write("site.hcl", motd("old") + &resource("ssh_key", "leaver", key));
    let (code, text) = apply("bob");
    assert!(code == Some(4) && text.contains("which this checkout lacks"), "{text}");
    git("checkout site.hcl");
    let (code, text) = apply("bob");
    assert!(code == Some(0) && text.contains("warning: ann@"), "{text}");

    hosts.write("site.hcl", motd("hotfix"));
    assert_eq!(apply("ann").0, Some(0));
    git("checkout site.hcl");
    assert!(apply("bob").1.contains("uncommitted changes"));

    // After a squash merge, a run that finds the host equal to its commit replaces the record.
    hosts.write("site.hcl", motd("branch"));
    git("commit -am branch");
    assert_eq!(apply("ann").0, Some(0));
    git("commit --amend -m squashed");
    assert_eq!(apply("bob").0, Some(0));
    hosts.write("site.hcl", motd("next") + &resource("ssh_key", "new", key));
    let (code, text) = apply("bob");
    assert!(code == Some(0) && !text.contains("lacks"), "{text}");
}

#[test]
fn steps_keep_other_runs_away() {
    let hosts = Hosts::new(&["web1", "web2"]);
    let rollout = "rollout \"web\" {\nbefore \"drain\" { command = [\"sh\", \"-c\", \"touch begun; until [ -e go ]; do sleep 0.1; done\"] }\n}\n";
    hosts.write("site.hcl", motd("first") + rollout);
    let mut first = hosts.command("apply", &["web1"]).stdout(Stdio::null()).spawn().unwrap();
    while !hosts.path("begun").exists() && first.try_wait().unwrap().is_none() {
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    let (code, text) = hosts.typed("apply site.hcl --on web2");
    assert!(code == Some(75) && text.contains("another rollout has this host"), "{text}");
    first.kill().and_then(|()| first.wait()).unwrap();
    hosts.write("go", "");

    // The killed run has left web1 drained, which no other manifest may forget.
    hosts.write("other.hcl", resource("file", "a", r#"path = "/srv/a"; content = "a""#) + rollout);
    let (code, text) = hosts.typed("apply other.hcl --on web2,web1 --wait 1m");
    assert!(
        code == Some(3) && text.contains("apply of `site`") && text.contains("web2: not run"),
        "{text}"
    );
    assert_eq!(hosts.typed("compile other.hcl -o other.tar").0, Some(0));
    assert!(hosts.typed("apply other.tar --on web").1.contains("a bundle cannot run"));
    hosts.write(
        "hosts.hcl",
        "host \"a\" { address = \"web1\" }\nhost \"web1\" { labels = [\"web\"] }",
    );
    assert!(hosts.typed("apply site.hcl --on all").1.contains("the same address"));
}

#[test]
fn interrupt_reaches_the_host() {
    let hosts = Hosts::new(&["web1", "web2"]);
    let slow = r#"shell = "touch /srv/begun; sleep 5; touch /srv/slow"; creates = "/srv/slow""#;
    let later = r#"path = "/srv/later"; content = "a"; meta { require = [exec.slow] }"#;
    hosts.write("site.hcl", resource("exec", "slow", slow) + &resource("file", "later", later));
    let apply = hosts.command("apply", &["web"]).stdout(Stdio::piped()).spawn().unwrap();
    let web1 = &hosts.machines[0].1;
    web1.shell("until [ -e /srv/begun ]; do sleep 0.05; done");
    assert!(
        Command::new("kill").args(["-INT", &apply.id().to_string()]).status().unwrap().success()
    );
    let output = apply.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.code() == Some(130) && text.contains("2 hosts: 1 interrupted, 1 not run"),
        "{text}"
    );
    assert!(
        web1.has("/srv/slow") && !web1.has("/srv/later") && !hosts.machines[1].1.has("/srv/begun")
    );
}

#[test]
fn host_reads_facts_of_another() {
    let mut hosts = Hosts::new(&["web1", "web2"]);
    hosts.write(
        "site.hcl",
        resource("file", "a", r#"path = "/srv/a"; content = host_facts("web2").hostname"#),
    );
    assert!(hosts.typed("validate site.hcl --on web1").1.contains("no facts of `web2` are saved"));
    assert_eq!(hosts.typed("apply site.hcl --on web1").0, Some(0));
    assert_eq!(hosts.machines[0].1.read("/srv/a"), "web2");
    hosts.machines.pop();
    let (code, text) = hosts.typed("plan site.hcl --on web1");
    assert!(code == Some(0) && text.contains("no changes"), "{text}");
}

#[test]
fn command_runs_under_the_policy() {
    let hosts = Hosts::new(&["web1", "web2"]);
    assert_eq!(
        hosts.typed("run --on web -- seq 2"),
        (Some(0), "web1, web2:\n  1\n  2\n".to_owned())
    );
    let web2 = &hosts.machines[1].1;
    web2.write("/etc/runtime/policy.hcl", testkit::ALLOW_BUILTINS);
    assert_eq!(
        hosts.typed("run --on web -- seq 2"),
        (Some(0), "web1, web2:\n  1\n  2\n".to_owned())
    );
    web2.write("/etc/runtime/policy.hcl", "");
    let (code, text) = hosts.typed("run --on web -- touch /srv/a");
    assert!(code == Some(4) && hosts.machines[0].1.has("/srv/a") && !web2.has("/srv/a"), "{text}");
}
