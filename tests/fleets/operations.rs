//! The jobs after the first rollout: variables, going back, standing still, and lost keys.

use std::process::{Command, Stdio};

use insta::assert_snapshot;
use test_fleet::{Fleet, Outcome, Process, site, wait_until};

use super::{PUBLISH, as_broker, converged, put_secret, stored};
use crate::services::fixture::resource;

fn file(path: &str, content: &str) -> String {
    resource(
        "file",
        path.rsplit('/').next().unwrap(),
        &format!(r#"path = "{path}"; content = {content}; parents = true"#),
    )
}

fn start_rollout(fleet: &Fleet) -> Process {
    let publish = fleet.command(&PUBLISH.replace("1s", "10m")).stdout(Stdio::null()).spawn();
    let publish = Process(publish.unwrap());
    wait_until(|| fleet.run("fleet status").text.contains("1 good"));
    publish
}

/// Copies the directory of the fleet, as the checkout of another operator.
fn checkout(fleet: &Fleet, name: &str) {
    assert!(
        Command::new("cp")
            .arg("-r")
            .args([fleet.path("fleet"), fleet.path(name)])
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn members_get_their_variables_and_facts() {
    let mut fleet = converged(3);
    let groups = "group \"web\" { variables = { workers = 8 } }\n";
    fleet.write("hosts.hcl", &(fleet.read("hosts.hcl") + groups));
    let workers = "variable \"workers\" { default = 1 }\n".to_owned()
        + &file("/etc/workers", r#""${var.workers} ${facts.os.version_id}""#);
    fleet.write("site.hcl", &workers);
    let publish = format!("{PUBLISH} --waves 100");
    fleet.run(&publish).expect(0, "compiled 2 bundles for 3 nodes");
    assert_eq!(
        [fleet.count_with("/etc/workers", "1 12"), fleet.count_with("/etc/workers", "8 12")],
        [1, 2]
    );

    // A fact that changes does not stop the repairs.
    fleet.write("n001/root/etc/os-release", "ID=debian\nVERSION_ID=13\n");
    fleet.run_agent(1).expect(0, "");
    assert_eq!(fleet.count_with("/etc/workers", "8 13"), 1);

    let new = fleet.enrol(&["web"]);
    fleet.write("site.hcl", &(workers + &file("/etc/peer", r#"host_facts("n001").os.version_id"#)));
    fleet.run(&publish).expect(0, "evaluate facts themselves: n003");
    fleet.run_agent(new).expect(0, "");
    assert_eq!(fleet.count_with("/etc/peer", "13"), 4);
    let late = fleet.enrol(&[]);
    fleet.run_agent(late).expect(4, "was not compiled for this node");

    fleet
        .run(&publish.replace("site.hcl", "site.hcl wbe=site.hcl"))
        .expect(64, "selects no member");
    fleet.write("site.hcl", &file("/etc/token", r#"sensitive("hunter2")"#));
    assert_snapshot!(fleet.run(&publish).expect(4, ""), @r#"
    refused: `site.hcl` has sensitive values, and every node can read a release
    hint: give each value only to its nodes:
      for `file.token/content`, write `secret("file_token_content")`, and run `runtime fleet secret put file_token_content --to n000,n001,n002,n003,n004 --key KEY`
    "#);
}

#[test]
fn rollback_undoes_releases_on_the_nodes() {
    let mut fleet = converged(3);
    let publish = format!("{PUBLISH} --waves 100");
    let (keys, job) = ("/root/.ssh/authorized_keys", "/etc/jobs/cleanup");
    fleet.write("site.hcl", &(site("one", 0, false) + &file(keys, r#""ann""#)));
    fleet.run(&publish).expect(0, "");
    let with_job = site("two", 0, false) + &file(keys, r#""bob""#) + &file(job, r#""rm""#);
    fleet.write("site.hcl", &with_job);

    // An open rollout.
    let mut open = start_rollout(&fleet);
    fleet.run("fleet hold bad").expect(0, "");
    assert_eq!((open.0.wait().unwrap().code(), fleet.count_with(job, "rm")), (Some(1), 1));
    assert_snapshot!(fleet.run("fleet rollback --key ops.key").expect(0, ""), @r"
    release 4 rolls the nodes back to release 2
    n000: `/root/.ssh/authorized_keys`: exactly its earlier keys log in again
    3 of 3 nodes are rolled back
    ");
    assert_eq!([fleet.count_with(job, "rm"), fleet.count_with(keys, "ann")], [0, 3]);
    fleet.run("fleet lift --key ops.key").expect(0, "");

    // A complete one. One node cannot undo all of it, and one is down until the next release.
    fleet.run(&publish).expect(0, "");
    // Repairs do not push out the record of the release.
    for _ in 0..11 {
        fleet.write("n000/root/etc/motd", "drift");
        fleet.run_agent(0).expect(0, "");
    }
    fleet.write(&format!("n001/root{job}"), "edited");
    fleet.listeners[2] = None;
    let text = fleet
        .run("fleet rollback --key ops.key --timeout 8s")
        .expect(3, "n002: has not rolled back yet");
    assert!(text.contains("n001: cannot undo all of release 5") && text.contains(job), "{text}");
    fleet.run("fleet status").expect(3, "failed: cannot undo all of release 5");
    fleet.compile(&site("three", 0, false));
    fleet.run(&format!("bundle push site.tar {} --key ops.key", fleet.releases())).expect(0, "");
    fleet.run_agents();
    assert_eq!([fleet.count_with(job, "rm"), fleet.count_with("/etc/motd", "three")], [0, 3]);
    fleet.run("fleet status").expect(3, "failed: cannot undo all of release 5");
    Outcome::of(fleet.agent("run", 1).arg("--again"), "").expect(0, "");
    // The listener of n002 is still down.
    fleet.run("fleet status").expect(3, "3 nodes: 1 silent, 2 ok");
    let history = fleet.run("fleet status --json").expect(3, "rollback to release 4, by ops");
    assert_eq!(history.matches("(rolled back)").count(), 2);
}

#[test]
fn only_a_new_signature_lifts_a_hold() {
    let fleet = converged(1);
    fleet.compile(&site("two", 0, false));
    fleet.run("fleet hold freeze").expect(0, "");
    let hold = stored(&fleet, "rt_rollout", "hold");
    fleet.run(PUBLISH).expect(4, "freeze");
    fleet.run("fleet lift --key ops.key").expect(0, "");
    let lift = stored(&fleet, "rt_rollout", "lift");
    fleet.run("fleet status").expect(0, "");
    fleet.run("fleet hold again").expect(0, "");
    for (subject, body) in [
        ("$KV.rt_rollout.lift", &*lift),
        ("$KV.rt_rollout.hold", &hold),
        ("$KV.rt_rollout.hold", ""),
        ("$JS.API.STREAM.PURGE.KV_rt_rollout", ""),
    ] {
        as_broker(&fleet, subject, body);
        fleet.run(PUBLISH).expect(4, "on hold");
    }
    assert_eq!(fleet.count_with("/etc/motd", "one"), 1);
}

#[test]
fn status_names_what_it_cannot_vouch_for() {
    let mut fleet = converged(2);
    fleet.compile(&site("two", 0, false));
    let publish = start_rollout(&fleet);
    fleet.run("fleet status").expect(0, "is in wave 1");
    drop(publish);
    let (_page, address) = fleet.start_page();
    let expect = |fleet: &Fleet, problem: &str| {
        wait_until(|| test_fleet::request(&address, "GET /", &address, "").contains(problem));
        fleet.run("fleet status").expect(3, problem);
    };
    expect(&fleet, "no `publish` is running");
    fleet
        .run(&format!("bundle renew {} --key ops.key --expires 2s", fleet.releases()))
        .expect(0, "");
    expect(&fleet, "release 2 is valid only until");
    fleet.kill_registry();
    expect(&fleet, "cannot read the registry");
}

#[test]
fn paused_node_keeps_a_hotfix_and_stops_no_rollout() {
    let fleet = converged(2);
    let on_node = |line: &str| Outcome::of(fleet.command(line).current_dir(fleet.path("n001")), "");
    let hotfix = |text: &str| {
        let added = file("/etc/key", "1")
            + &resource("file", "dumps", r#"path = "/etc/dumps"; ensure = "directory""#);
        fleet.write("n001/site.hcl", &(site(text, 2, false) + &added));
        on_node("apply --root root --state-dir state --policy policy.hcl").expect(0, "")
    };
    assert!(hotfix("first").contains("runtime agent pause"));
    on_node("agent pause hotfix --for 2h --state-dir state").expect(0, "");
    assert!(!hotfix("hotfix").contains("warning"));
    fleet.write("n001/extra.hcl", &file("/etc/extra", "1"));
    on_node("apply extra.hcl --root root --state-dir state --policy policy.hcl").expect(0, "");
    fleet.run("fleet status").expect(3, "UTC: hotfix\n  1 node: n001");
    fleet.compile(&site("two", 2, false));
    fleet.run(PUBLISH).expect(0, "1 had no part");
    fleet.run_agent(1).expect(0, "is paused");
    assert_eq!(fleet.count_with("/etc/motd", "hotfix"), 1);
    fleet.write("n001/root/etc/dumps/core", "data");
    on_node("agent resume --state-dir state").expect(0, "");
    wait_until(|| fleet.run("fleet status").text.contains("file.dumps is no longer declared"));
    let count = |(path, content)| fleet.count_with(path, content);
    assert_eq!(
        [("/etc/motd", "two"), ("/etc/key", "1"), ("/etc/dumps/core", "data")].map(count),
        [2, 0, 1]
    );
    Outcome::of(fleet.agent("run", 1).arg("--again"), "").expect(0, "");
    fleet.run("fleet status").expect(3, "has applied the manifest `extra`");
    let history = on_node("history --root root --state-dir state").expect(0, "");
    let run =
        history.lines().find(|line| line.contains(" extra ")).unwrap().split(' ').next().unwrap();
    on_node(&format!("undo {run} --root root --state-dir state --policy policy.hcl")).expect(0, "");
    fleet.run_agent(1).expect(0, "");
    fleet.run("fleet status").expect(0, "");
    assert_eq!(count(("/etc/extra", "1")), 0);

    fleet.compile(&file("/etc/other", "1"));
    fleet.run(&format!("{PUBLISH} --waves 100")).expect(0, "n001: no longer declared: file.motd");
}

#[test]
fn status_warns_if_secret_outlives_its_label() {
    let fleet = converged(1);
    Outcome::of(&mut fleet.command("fleet secret put token --to d* --key ops.key"), "a")
        .expect(0, "");
    fleet.run_agents();
    fleet.run("fleet status").expect(0, "");
    fleet.write("hosts.hcl", "host \"n000\" { labels = [\"canary\"] }\n");
    fleet
        .run("fleet status n000 --json")
        .expect(3, "has lost the label `db`, but keeps the secret");
    fleet.run("fleet secret remove token --to n000 --key ops.key").expect(0, "");
    fleet.run_agents();
    fleet.run("fleet status").expect(0, "");
}

#[test]
fn removed_node_gets_no_secret_from_an_old_checkout() {
    let mut fleet = converged(2);
    put_secret(&fleet, "old");
    fleet.run_agents();
    checkout(&fleet, "old");
    fleet.listeners[0] = None;
    put_secret(&fleet, "old");
    fleet
        .run("fleet --fleet old status n000 --json")
        .expect(3, "the last change of the secret `token`");
    fleet.run("fleet remove n001").expect(0, "");
    fleet.run("fleet status").expect(3, "not enrolled: n001");
    let mut put = fleet.command("fleet --fleet old secret put token --to all --key ops.key");
    Outcome::of(&mut put, "new").expect(0, "left out: n001");
    // The server's own configuration has the accounts without the revocation.
    fleet.kill_server(0);
    fleet.start_server(0);
    fleet.run_agent(0).expect(0, "");
    fleet.run_agent(1).expect(74, "this login was revoked");
    assert_eq!(
        [fleet.read("n000/secrets/token"), fleet.read("n001/secrets/token")],
        ["new", "old"]
    );
    assert_eq!(stored(&fleet, "rt_secrets", fleet.member(1).id().as_str()), "{}");
}

#[test]
fn later_release_does_not_hide_a_thief() {
    let fleet = converged(1);
    fleet.run("key new bob").expect(0, "");
    fleet.run("fleet operator add bob.pub").expect(0, "");
    fleet.write("site.hcl", &(site("one", 0, false) + &file("/etc/key", r#""thief""#)));
    fleet.run("fleet publish site.hcl --key bob.key --soak 1s").expect(0, "");
    fleet.write("site.hcl", &site("two", 0, false));
    fleet.run(PUBLISH).expect(0, "");

    fleet.run("fleet operator remove bob").expect(0, "");
    fleet.run(PUBLISH).expect(4, "--trust-release 2");
    fleet.run("fleet status").expect(3, "has changes from a removed operator");
    fleet.run("fleet rollback --key ops.key").expect(0, "back to release 1");
    assert_eq!(fleet.count_with("/etc/key", "thief"), 0);
    fleet.run("fleet status").expect(0, "");
}

#[test]
fn moved_tag_does_not_hide_a_thief() {
    let fleet = converged(1);
    fleet.run("key new bob").expect(0, "");
    fleet.run("fleet operator add bob.pub").expect(0, "");
    let (host, name) = fleet.releases()["oci+http://".len()..]
        .split_once('/')
        .map(|(host, name)| (host.to_owned(), name.replace(':', "/manifests/")))
        .unwrap();
    let curl = |arguments: &[&str]| {
        let media_type = "application/vnd.oci.image.manifest.v1+json";
        let headers = ["Accept", "Content-Type"].map(|header| format!("-H{header}: {media_type}"));
        let mut curl = Command::new("curl");
        curl.args(["-sSf", "--noproxy", "*"])
            .args(headers)
            .args(arguments)
            .arg(format!("http://{host}/v2/{name}"));
        Outcome::of(curl.current_dir(fleet.path("")), "").expect(0, "");
    };
    curl(&["--output", "honest.json"]);
    fleet.write("site.hcl", &(site("one", 0, false) + &file("/etc/key", r#""thief""#)));
    fleet.run("fleet publish site.hcl --key bob.key --soak 1s").expect(0, "");
    curl(&["--upload-file", "honest.json"]);

    fleet.run("fleet operator remove bob").expect(0, "");
    fleet.run("fleet status").expect(3, "has changes from a removed operator");
    fleet.compile(&site("two", 0, false));
    fleet.run(PUBLISH).expect(4, "--trust-release 2");
}

#[test]
fn lost_key_and_login_end_without_ssh() {
    let mut fleet = converged(3);
    fleet.run("key new bob").expect(0, "");
    fleet.run("fleet operator add bob.pub").expect(0, "bob.operator.creds");
    checkout(&fleet, "laptop");
    std::fs::rename(fleet.path("laptop/bob.operator.creds"), fleet.path("laptop/login.creds"))
        .unwrap();
    std::fs::remove_file(fleet.path("laptop/root.key")).unwrap();
    fleet.compile(&site("bob", 0, false));
    fleet.run("fleet --fleet laptop publish --key bob.key --soak 1s").expect(0, "");
    fleet.run("fleet --fleet laptop operator remove ops").expect(64, "root.key` is missing");

    fleet.listeners[2] = None;
    fleet.run("fleet operator remove bob").expect(0, "");
    fleet.run("fleet --fleet laptop hold stop").expect(74, "this login was revoked");
    fleet.run("fleet status").expect(3, "is signed by a key of no operator");
    fleet.compile(&site("ann", 0, false));
    fleet.run(PUBLISH).expect(4, "--trust-release 2");
    fleet
        .run(&format!("{PUBLISH} --trust-release 2 --waves 100 --timeout 6s --max-failed 50"))
        .expect(0, "release 3 is complete");
    fleet.run("fleet status n002").expect(3, "silent");
    fleet.run_agent(2).expect(0, "");
    fleet.run("fleet status").expect(3, "silent: does not answer\n  1 node: n002\nrelease 3: ");

    fleet.compile(&site("thief", 0, false));
    fleet
        .run(&format!("bundle push site.tar {} --key bob.key --number 99", fleet.releases()))
        .expect(0, "");
    fleet.run_agents().into_iter().for_each(|agent| drop(agent.expect(4, "another key")));
    assert_eq!(fleet.count_with("/etc/motd", "ann"), 3);
}
