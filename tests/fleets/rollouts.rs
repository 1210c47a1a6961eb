//! Waves, halts, and secrets.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use insta::assert_snapshot;
use test_fleet::{Fleet, Outcome, Process, site, wait_until};

use super::{PUBLISH, converged, stable};

#[test]
fn good_release_reaches_all_and_bad_one_halts() {
    let mut fleet = converged(12);
    fleet.compile(&site("two", 0, false));
    assert_snapshot!(stable(&fleet.run(PUBLISH).expect(0, "")), @r"
    compiled 1 bundle for 12 nodes
    pushed release 2 of `acme/site:stable`
    wave 1 of 4 (canaries): open for 1 node
      1 good; the soak of 1 s begins
    wave 2 of 4 (1 %): open for 2 nodes
      2 good; the soak of 1 s begins
    wave 3 of 4 (50 %): open for 6 nodes
      6 good; the soak of 1 s begins
    wave 4 of 4 (100 %): open for 12 nodes
    release 2 is complete: 12 good
    ");
    assert_eq!(fleet.count_with("/etc/motd", "two"), 12);
    assert_snapshot!(stable(&fleet.run("fleet status").expect(0, "")), @r"
    12 nodes: 12 ok
    ");

    fleet.compile(&site("bad", 0, true));
    fleet.run(PUBLISH).expect(
        1,
        "has stopped in wave 1 of 4 (canaries): 1 of 1 nodes have failed (n000): `file.config`",
    );
    // Neither a timer nor a new node gets past the halt.
    let new = fleet.enrol(&["canary"]);
    fleet.run_agents();
    assert_eq!(fleet.count_with("/etc/motd", "two"), 12);
    assert_snapshot!(stable(&fleet.run("fleet status").expect(3, "")), @r"
    release 3 has stopped in wave 1 of 4 (canaries): 1 of 1 nodes have failed (n000): `file.config` failed: the parent directory does not exist
    failed: `file.config` failed: the parent directory does not exist
      1 node: n000
    warning: release 2 of `acme/site:stable` was not compiled for this node; publish again
      1 node: n012
    release 3 on 1, release 2 on 11
    13 nodes: 1 failed, 1 warning, 11 ok
    ");
    fleet.run("fleet status release=3").expect(3, "\n1 node\n");
    fleet.run("fleet show n000").expect(0, "~ file.motd");
    fleet.run("fleet resume --key ops.key").expect(4, "--accept-failures");

    fleet.listen(new);
    fleet.compile(&site("three", 0, false));
    fleet.run(&format!("{PUBLISH} --waves 100")).expect(0, "is complete: 13 good");
}

#[test]
fn silent_canary_halts() {
    let mut fleet = converged(3);
    fleet.run_agents();
    fleet.listeners[0] = None;
    fleet.run("fleet status").expect(3, "silent: does not answer\n  1 node: n000");
    fleet.compile(&site("two", 0, false));
    fleet
        .run(&format!("{PUBLISH} --timeout 2s"))
        .expect(1, "has not reported since its wave has opened");
    fleet
        .run("fleet status")
        .expect(3, "silent: has not reported since its wave has opened\n  1 node: n000");
    fleet.run_agents();
    assert_eq!(fleet.count_with("/etc/motd", "one"), 3);

    // A node that has lost the broker takes the release once it is complete.
    fleet.write("hosts.hcl", &fleet.read("hosts.hcl").replace("canary", "old"));
    fleet
        .run(&format!("{PUBLISH} --timeout 5s --max-failed 100 --waves 100"))
        .expect(0, "these nodes have failed: n000");
    fleet.kill_server(0);
    fleet.run_agent(0).expect(74, "the report waits on this node");
    assert_eq!(fleet.count_with("/etc/motd", "two"), 3);
}

#[test]
fn held_rollout_goes_on_from_another_process() {
    let fleet = converged(3);
    fleet.compile(&site("two", 0, false));
    let mut publish = Process(
        fleet
            .command(&PUBLISH.replace("1s", "8s --waves 100"))
            .stdout(Stdio::null())
            .spawn()
            .unwrap(),
    );
    wait_until(|| fleet.count_with("/etc/motd", "two") == 1);
    fleet.run("fleet hold lunch").expect(0, "");
    assert_eq!(publish.0.wait().unwrap().code(), Some(1));
    fleet.run("fleet status").expect(3, "UTC: lunch");
    fleet.run("fleet resume --key ops.key").expect(4, "lunch");
    fleet.run("key new other").expect(0, "");
    fleet.run("fleet lift --key other.key").expect(4, "not the key of an operator");
    fleet.run("fleet lift --key ops.key").expect(0, "lunch");
    fleet.run("fleet status").expect(3, "no `publish` is running");
    fleet.run("fleet resume --key ops.key").expect(0, "is complete: 3 good");
}

#[test]
fn secret_reaches_only_its_nodes() {
    let mut fleet = converged(3);
    let put = |value: &str, to: &str| {
        Outcome::of(
            &mut fleet.command(&format!("fleet secret put token --to {to} --key ops.key")),
            value,
        )
    };
    fleet.write("n002/secrets/token", "by hand");
    std::fs::set_permissions(
        fleet.path("n002/secrets"),
        std::os::unix::fs::PermissionsExt::from_mode(0o700),
    )
    .unwrap();
    put("", "db").expect(64, "empty");
    put("a", "nobody").expect(64, "selects no host");
    put("hunter2\n", "db,n002").expect(0, "`token` is sealed to 2 nodes: n000, n002");
    wait_until(|| fleet.read("n000/secrets/token") == "hunter2\n");
    fleet.run_agent(2).expect(4, "somebody else has put there");

    fleet.write("db.hcl", "manifest { name = \"site\" }\nresource \"file\" \"token\" {\n path = \"/etc/token\"\n content = secret(\"token\")\n mode = \"0600\"\n}\n");
    fleet.run(&PUBLISH.replace("site.hcl", "site.hcl db=db.hcl")).expect(64, "two manifests");
    fleet.run(&PUBLISH.replace("site.hcl", "db=db.hcl")).expect(64, "no manifest: n001, n002");
    fleet.run(&PUBLISH.replace("site.hcl", "web=site.tar db=db.hcl")).expect(0, "");
    put("rotated", "db").expect(0, "");
    wait_until(|| fleet.count_with("/etc/token", "rotated") == 1);
    assert!(!fleet.path("n001/secrets").exists());
    let mut search = std::process::Command::new("grep");
    search.args(["-r", "-e", "hunter2", "-e", "rotated"]).arg(fleet.path("fleet"));
    assert_eq!(search.status().unwrap().code(), Some(1), "the broker has no clear text");

    fleet.run("fleet secret remove tokn --to db --key ops.key").expect(3, "has no `tokn`");
    fleet.listeners[0] = None;
    fleet
        .run("fleet secret remove token --to db --key ops.key")
        .expect(0, "keep the `token` that they have: n002");
    fleet.listen(0);
    wait_until(|| !fleet.path("n000/secrets/token").exists());
    fleet.enrol(&["n001"]);
    fleet
        .run("fleet secret remove token --to n001 --key ops.key")
        .expect(64, "and a label of others");
}

#[test]
fn canary_that_fails_during_its_soak_halts() {
    let mut fleet = converged(2);
    let publish = |fleet: &Fleet, motd: &str| {
        fleet.compile(&site(motd, 0, false));
        let mut publish = fleet.command(&PUBLISH.replace("1s", "6s --timeout 10s"));
        let mut publish = Process(publish.stdout(Stdio::piped()).spawn().unwrap());
        let mut lines =
            BufReader::new(publish.0.stdout.take().unwrap()).lines().map(Result::unwrap);
        lines.find(|line| line.contains("soak")).unwrap();
        move || (String::from_iter(lines), publish.0.wait().unwrap().code())
    };
    let end = publish(&fleet, "two");
    fleet.listeners[0] = None;
    let (text, code) = end();
    assert!(code == Some(1) && text.contains("has not reported"), "{text}");

    fleet.listen(0);
    fleet.run(&format!("bundle push site.tar {} --key ops.key", fleet.releases())).expect(0, "");
    fleet.run_agents();
    assert!(!fleet.run("fleet status").expect(0, "").contains("stopped"));
}

#[test]
fn node_that_differs_is_not_ok() {
    let mut fleet = converged(3);
    fleet.listeners.fill_with(|| None);
    fleet.compile(&site("two", 0, false));
    fleet.run(&format!("bundle push site.tar {} --key ops.key", fleet.releases())).expect(0, "");
    fleet.write("n000/agent.hcl", &(fleet.read("n000/agent.hcl") + "report_only = true\n"));
    fleet.write("hosts.hcl", &fleet.read("hosts.hcl").replace("n001", "other"));
    fleet.run_agent(0).expect(2, "");
    fleet.run_agent(1).expect(0, "");
    assert_snapshot!(stable(&fleet.run("fleet status").expect(3, "")), @r"
    warning: has not taken the last complete release
      1 node: n002
    warning: is not in the inventory; add it, or run `runtime fleet remove`
      1 node: n001
    warning: only reports, and its plan has changes
      1 node: n000
    release 2 on 2, release 1 on 1
    warning: these hosts are not enrolled: other
    3 nodes: 3 warning, 0 ok
    ");
}
