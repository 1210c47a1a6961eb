//! Revoked access returns only on purpose, and each automatic rollback is visible later.

use std::process::Command;

use testkit::machine::Setup;

use super::rollbacks::{assert_prints, lock_out, logs_in};
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};
use crate::services::hosts::Hosts;

const OTHER_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG9uZS1vbmUtb25lLW9uZS1vbmUtb25lLW9uZS1vbmUa new";

const WITH_ZOE: &str =
    r#"role "users" { people = { zoe = { keys = [file("key.pub")], sudo = true } } }"#;

const WITHOUT_ZOE: &str = r#"role "users" { leavers = ["zoe"] }"#;

fn git(hosts: &Hosts, line: &str) {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=a", "-c", "user.email=a@b"]).args(line.split(' '));
    assert!(git.current_dir(hosts.path("")).output().unwrap().status.success(), "{line}");
}

#[test]
fn second_clone_of_one_user_lets_no_leaver_in() {
    let hosts = Hosts::new(&["web1"]);
    let apply = "apply --on web1 --allow-removals";
    let apply_old = "apply old/site.hcl --on web1 --allow-removals";
    hosts.write("site.hcl", WITH_ZOE);
    for line in ["init", "add site.hcl hosts.hcl key.pub", "commit -m hire", "clone . old"] {
        git(&hosts, line);
    }
    assert_prints(&hosts, apply, 0, "created");

    // The edit is not committed, so both clones are at the same commit.
    hosts.write("site.hcl", WITHOUT_ZOE);
    assert_prints(&hosts, apply, 0, "updated");
    assert_prints(&hosts, apply_old, 4, "a sudo rule of `zoe`");
    assert!(!logs_in(&hosts, "zoe"));

    git(&hosts, "commit -am leave");
    assert_prints(&hosts, apply, 0, "no changes");
    assert_prints(&hosts, apply_old, 4, "pull that commit");
    assert!(!logs_in(&hosts, "zoe"));

    // A checkout with the revoking commit hires her again without an option.
    hosts.write("site.hcl", WITH_ZOE);
    assert_prints(&hosts, apply, 0, "updated");
    assert!(logs_in(&hosts, "zoe"));

    // Without systemd, the controller starts the rollback after a lock-out.
    let no_shell = resource("user", "admin", r#"name = "admin"; shell = "/bin/missing""#);
    hosts.write("site.hcl", no_shell + &WITH_ZOE.replace(r#"file("key.pub")"#, ""));
    assert_prints(&hosts, apply, 1, "the lost login does not need it");
    assert!(logs_in(&hosts, "admin") && !logs_in(&hosts, "zoe"));
    assert_prints(&hosts, "status --on web1", 3, "because no new login has confirmed it");
}

#[test]
fn no_kind_of_revoked_access_returns_without_the_option() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir -p /etc/sudoers.d /etc/runtime; groupadd ops; useradd -m bob");
    // The node needs no undo log to remember.
    let policy = "builtins { allow = [\"*\"] }\nundo { runs = 0 }\n";
    node.machine.write("/etc/runtime/policy.hcl", policy);
    let bob = |attributes: &str| resource("user", "bob", &format!("name = \"bob\"; {attributes}"));
    let password = |salt: &str| {
        bob(&format!("password_hash = sensitive(\"$6${salt}$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn\")"))
    };
    let key = |state: &str| {
        resource("ssh_key", "bob", &format!("user = \"bob\"; keys = [\"{OTHER_KEY}\"]; {state}"))
    };
    let rule = |path: &str, state: &str| {
        let line = format!(r#"path = "{path}"; line = "bob ALL=(ALL) ALL""#);
        resource("line", "bob", &format!("{line}; {state}"))
    };
    let file =
        |path: &str, state: &str| resource("file", "rules", &format!("path = \"{path}\"; {state}"));
    let link = r#"ensure = "symlink"; target = "/opt/rules""#;
    let rules = r#"content = "bob ALL=(ALL) ALL\n""#;
    let ops =
        |members: &str| resource("group", "ops", &format!("name = \"ops\"; members = {members}"));
    node.machine
        .shell("install -m 440 /dev/null /etc/sudoers.d/a; install -Dm 440 /dev/null /opt/sudo/a");
    node.machine.shell("echo '@includedir /opt/sudo' >> /etc/sudoers");
    node.machine.shell("touch /opt/rules; ln -s /opt/linked /etc/sudoers.d/linked");
    // For sshd, a backslash continues no comment.
    node.machine.shell(
        r"runuser -u bob -- sh -c 'mkdir -m 700 ~/.ssh; echo \# note\\ > ~/.ssh/authorized_keys'",
    );
    let access = || {
        node.machine.shell("grep -h bob /etc/passwd /etc/shadow /etc/group; cat /etc/sudoers.d/a /opt/sudo/a /home/bob/.ssh/* || true")
    };

    let absent = r#"ensure = "absent""#;
    for (index, (giving, revoking, name)) in [
        (key(""), key(absent), "the SSH key `new`"),
        (rule("/etc/sudoers.d/a", ""), rule("/etc/sudoers.d/a", absent), "a sudo rule of `bob`"),
        (rule("/opt/sudo/a", ""), rule("/opt/sudo/a", absent), "a sudo rule of `bob`"),
        (file("/opt/linked", rules), file("/opt/linked", absent), "a sudo rule of `bob`"),
        (file("/opt/sudo/b", link), file("/opt/sudo/b", absent), "behind the link /opt/sudo/b"),
        (
            file("/opt/sudo/c", r#"content = "@include /opt/rules\n""#),
            file("/opt/sudo/c", absent),
            "an include of sudo rules",
        ),
        (bob(r#"groups = ["ops"]"#), bob("groups = []"), "the group `ops` of `bob`"),
        (ops(r#"["bob"]"#), ops("[]"), "the group `ops` of `bob`"),
        (password("old"), password("new"), "an earlier password of `bob`"),
        (bob("locked = false"), bob("locked = true"), "the login of `bob`"),
        (bob("disabled = false"), bob("disabled = true"), "the login of `bob`"),
    ]
    .into_iter()
    .enumerate()
    {
        let apply = |manifest: &str, options: &[&str]| {
            node.machine.write("/root/site/site.hcl", manifest);
            node.run(&[&["apply", "/root/site/site.hcl"], options].concat())
        };
        let marker = |content: &str| {
            resource("file", "marker", &format!("path = \"/srv/marker\"; content = \"{content}\""))
        };
        let _ = apply(&giving, &["--allow-older"]).success();
        let _ = apply(&revoking, &[]).success();
        // Another edit gives nothing back.
        let _ = apply(&(revoking + &marker(&index.to_string())), &[]).success();
        let revoked = access();

        let refusal = apply(&(giving + &marker("old")), &[]).exits_with(4);

        assert_contains(&refusal, name);
        assert_contains(&refusal, "pass `--allow-older`");
        assert_eq!(access(), revoked);
        assert_eq!(node.machine.read("/srv/marker"), index.to_string());
        node.machine.shell("runtime disown site");
    }
}

#[test]
fn rollback_keeps_included_sudo_rule_revoked() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    node.machine.shell(
        "useradd bob; mkdir -p /opt/sudo /srv/rules; ln -s /srv/rules/linked /etc/sudoers.d/linked
        echo '@includedir /opt/sudo' >> /etc/sudoers; echo '#include ../../srv/rules/nested' > /opt/sudo/more
        mkdir /srv/rules/deep; ln -s /srv/rules/deep /opt/link
        printf '@include \\\\\\n /opt/link/../odd\\t# ours\\n' >> /etc/sudoers
        touch /srv/rules/nested /srv/rules/odd",
    );
    let may_use_sudo =
        || node.machine.shell("runuser -u bob -- sudo -n echo yes || true") == "yes\n";
    let failure = resource(
        "exec",
        "failure",
        r#"command = ["/bin/false"]; always = true; meta { require = [file.rule] }"#,
    );

    for path in ["/opt/sudo/bob", "/srv/rules/nested", "/srv/rules/linked", "/srv/rules/odd"] {
        node.machine.write(path, "bob ALL=(ALL) NOPASSWD: ALL\n");
        assert!(may_use_sudo(), "{path}");
        let revoking = resource("file", "rule", &format!("path = \"{path}\"; content = \"\""));
        node.machine.write("/root/site/site.hcl", revoking + &failure);

        let report = node.run(&["apply", "/root/site/site.hcl", "--undo-on-failure"]).exits_with(1);

        assert!(!may_use_sudo(), "{path}: {report:?}");
        node.machine.shell("runtime disown site");
    }
}

#[test]
fn removal_handles_included_sudo_rules() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    node.machine.shell(
        "useradd ada; useradd bob; mkdir /opt/sudo; echo '@includedir /opt/sudo' >> /etc/sudoers
        echo 'ada ALL=(ALL) NOPASSWD: ALL' | install -m 440 /dev/stdin /opt/sudo/a",
    );
    let rule = |user: &str| {
        let line = format!(r#"path = "/opt/sudo/a"; line = "{user} ALL=(ALL) NOPASSWD: ALL""#);
        resource("line", user, &format!(r#"{line}; meta {{ removed = "delete" }}"#))
    };
    let apply = |manifest: &str| {
        node.machine.write("/root/site/site.hcl", manifest);
        node.run(&["apply", "/root/site/site.hcl", "--allow-removals"])
    };
    let _ = apply(&(rule("ada") + &rule("bob"))).success();

    let report = apply("").exits_with(3);

    assert_contains(&report, "`/opt/sudo/a` may still give access");
    let _ = node.machine.check("runuser -u ada -- sudo -n true").success();
    let _ = node.machine.check("runuser -u bob -- sudo -n true").exits_with(1);
}

#[test]
fn rollback_keeps_unusual_files_of_sshd_revoked() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    node.machine.shell(&format!(
        "useradd -m bob; mkdir -p /run/sshd; cd /etc/ssh/sshd_config.d
        echo 'AuthorizedKeysFile .keys' > keys.conf; runuser -u bob -- sh -c 'echo {OTHER_KEY} > ~/.keys'
        touch /srv/open; echo 'DenyUsers bob' > /srv/closed; ln -s /srv/open users.conf"
    ));
    let link = r#"ensure = "symlink"; target = "/srv/closed""#;
    let failure = r#"command = ["/bin/false"]; always = true; meta { require = [file.access] }"#;

    for (path, state, is_revoked) in [
        ("/home/bob/.keys", r#"content = """#, "test ! -s /home/bob/.keys"),
        ("/etc/ssh/sshd_config.d/users.conf", link, "sshd -T | grep -x 'denyusers bob'"),
    ] {
        let revoking = resource("file", "access", &format!("path = \"{path}\"; {state}"));
        node.machine.write("/root/site/site.hcl", revoking + &resource("exec", "fails", failure));

        let report = node.run(&["apply", "/root/site/site.hcl", "--undo-on-failure"]).exits_with(1);

        assert_contains(&report, "exec.fails failed");
        node.machine.shell(&format!("{is_revoked}; runtime disown site"));
    }
}

#[test]
fn lock_out_keeps_the_access_of_other_accounts_revoked() {
    let hosts = Hosts::with(&["web1"], Setup::boot);
    let machine = &hosts.machines[0].1;
    let site = |ada: &str, guests: &str| {
        let keys =
            format!("user = \"admin\"; keys = [file(\"key.pub\"), {guests}]; exclusive = true");
        format!("role \"users\" {{ people = {{ ada = {{ {ada} }} }} }}\n")
            + &resource("ssh_key", "admin", &keys)
    };
    let first = r#"keys = [file("key.pub")], sudo = true, groups = ["adm"]"#;
    hosts.write("site.hcl", site(first, &format!("\"{OTHER_KEY}\"")));
    assert_prints(&hosts, "apply --on web1", 0, "created");

    // The file of the login has lost a key too, and there the login wins.
    hosts.write("site.hcl", site(&format!("keys = [\"{OTHER_KEY}\"]"), "") + &lock_out());
    let returned = "the SSH key `new` in /home/admin/.ssh/authorized_keys is valid again";
    assert_prints(&hosts, "apply --on web1 --confirm 5s", 1, returned);
    assert!(logs_in(&hosts, "admin") && !logs_in(&hosts, "ada"));
    machine.shell("if runuser -u ada -- sudo -n true; then exit 1; fi");
    assert_eq!(machine.shell("id -Gn ada"), "ada\n");

    for (command, code) in [("status", 3), ("history", 0), ("show", 0)] {
        let (found, output) = hosts.typed(&format!("{command} --on web1"));
        let has_reason = output.contains("because no new login has confirmed it in time");
        assert!(found == Some(code) && has_reason && output.contains(returned), "{output}");
    }

    let (_, output) = hosts.typed("undo --on web1");
    assert!(output.contains("a sudo rule of `ada` is valid again"), "{output}");
    assert!(logs_in(&hosts, "ada"));
}
