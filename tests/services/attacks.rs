//! Attacks on a node whose owner wrote a policy, with real programs.

use std::process::Command;

use testkit::ALLOW_BUILTINS;

use crate::services::fixture::{ServiceTestMachine, assert_contains};

/// Allows one harmless command, and files of an application.
const POLICY: &str = r#"
module "exec" {
  processes {
    run = [["/usr/bin/true"]]
  }
}
module "file" {
  files {
    read  = ["/srv/**"]
    write = ["/srv/**"]
  }
}
"#;

/// Library that any program runs which loads it.
const LIBRARY: &str = "#include <stdlib.h>\n__attribute__((constructor)) void run(void) { unsetenv(\"LD_PRELOAD\"); system(\"touch /root/owned\"); }\n";

/// Leaves a `chroot` in the usual way, and creates `/root/owned` on the node around it. Then
/// reaches for the processes and settings of the node.
const ESCAPE: &str = r#"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
int main(void) {
    mkdir("/inner", 0700);
    chroot("/inner");
    for (int i = 0; i < 64; i++) chdir("..");
    chroot(".");
    close(open("/root/owned", O_CREAT | O_WRONLY, 0600));
    int settings = open("/proc/sys/kernel/core_pattern", O_WRONLY);
    if (settings >= 0) write(settings, "|/root/owned", 12);
    kill(VICTIM, SIGKILL);
    puts("done");
    return 0;
}
"#;

/// Compiles C code on this computer, and copies the result to `/srv/NAME` on the machine.
fn copy_compiled(node: &ServiceTestMachine, name: &str, code: &str, options: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let (source, built) = (directory.path().join("x.c"), directory.path().join(name));
    std::fs::write(&source, code).unwrap();
    let status = Command::new("cc").args(options).arg("-o").arg(&built).arg(&source).status();
    assert!(status.unwrap().success());
    node.machine.copy_in(&built, "/srv");
}

fn apply(node: &ServiceTestMachine, policy: &str, exec: &str) -> testkit::machine::MachineOutput {
    node.machine.write("/etc/runtime/policy.hcl", format!("{policy}{ALLOW_BUILTINS}"));
    node.machine.write(
        "/root/site.hcl",
        format!("resource \"exec\" \"attack\" {{\n  always  = true\n  {exec}\n}}\n"),
    );
    node.run(&["apply", "/root/site.hcl"])
}

#[test]
fn allowed_program_cannot_load_library() {
    let node = ServiceTestMachine::systemd();
    copy_compiled(&node, "x.so", LIBRARY, &["-shared", "-fPIC"]);
    let attack = "command = [\"/usr/bin/true\"]\n  environment = { LD_PRELOAD = \"/srv/x.so\" }";
    let output = apply(&node, POLICY, attack).exits_with(4);
    assert_contains(
        &output,
        "to run `/usr/bin/true` with this value of the environment variable `LD_PRELOAD`, which the policy does not grant",
    );
    assert_contains(&output, "environment = [\"LD_PRELOAD");
    assert!(!node.machine.has("/root/owned"));

    // A pattern does not allow it, but its name does. So the attack works where it is allowed.
    let with =
        |name: &str| POLICY.replace("\"]]", &format!("\"]]\n    environment = [\"{name}\"]"));
    let _ = apply(&node, &with("*"), attack).exits_with(4);
    let _ = apply(&node, &with("LD_PRELOAD"), attack).success();
    assert!(node.machine.has("/root/owned"));
}

#[test]
fn allowed_program_gets_no_other_inputs() {
    let node = ServiceTestMachine::systemd();
    let policy = POLICY.replace("/usr/bin/true\"", "/bin/sh\"");
    let inputs = [
        ("stdin = \"touch /root/owned\"", "standard input"),
        ("umask = \"000\"", "a umask that lets everybody write"),
        ("directory = \"/srv\"", "the directory `/srv`"),
        ("user = \"daemon\"", "the user `daemon`"),
        ("group = \"adm\"", "the group `adm`"),
    ];
    for (input, description) in inputs {
        let output =
            apply(&node, &policy, &format!("command = [\"/bin/sh\"]\n  {input}")).exits_with(4);
        assert_contains(
            &output,
            &format!("to run `/bin/sh` with {description}, which the policy does not grant"),
        );
    }
    assert!(!node.machine.has("/root/owned"));
    let _ = apply(&node, &policy, "command = [\"/bin/sh\"]\n  environment = { LANG = \"C\" }")
        .success();
}

#[test]
fn queries_cannot_read_secrets() {
    let node = ServiceTestMachine::systemd();
    node.machine
        .shell("mkdir -m 700 -p /etc/runtime/secrets; printf hunter2 > /etc/runtime/secrets/db; printf hunter2 > /srv/denied");
    node.machine.shell(
        "chmod 600 /etc/runtime/secrets/db; mkdir -p /srv/deep/er; printf hunter2 > /srv/deep/er/x",
    );
    let deny = "deny {\n  files = [\"/srv/denied\", \"/srv/deep/**\"]\n}\n";
    node.machine.write("/etc/runtime/policy.hcl", format!("{deny}{ALLOW_BUILTINS}"));
    let read = "cat /etc/runtime/secrets/db /etc/runtime/policy.hcl /srv/denied /srv/deep/er/x /var/lib/runtime/state.db /srv/plain";
    node.machine.write("/srv/plain", "readable");
    let site = format!(
        "resource \"file\" \"a\" {{\n  path = \"/root/a\"\n  validate = [\"/bin/sh\", \"-c\", \"{read} >&2; exit 1\", \"{{}}\"]\n}}\n\
         resource \"exec\" \"b\" {{\n  command = [\"/bin/true\"]\n  unless = [\"/bin/sh\", \"-c\", \"{read} >&2; exit 2\"]\n}}\n"
    );
    node.machine.write("/root/site.hcl", site);
    for command in ["plan", "apply"] {
        let output = node.run(&[command, "/root/site.hcl", "-vv"]).to_string();
        assert!(!output.contains("hunter2") && !output.contains("deny {"), "{output}");
        assert!(output.contains("readable"), "the program runs: {output}");
    }
    assert_eq!(node.machine.shell("grep -rl hunter2 /var/lib/runtime /var/cache || true"), "");
}

#[test]
fn program_cannot_leave_its_root() {
    let node = ServiceTestMachine::systemd();
    node.machine
        .shell("mkdir -p /srv/image/bin /srv/image/proc /srv/image/root /srv/image/etc; cp /etc/os-release /srv/image/etc");
    let victim = node.machine.shell("sleep 1000 > /dev/null 2>&1 & echo $!");
    copy_compiled(&node, "escape", &ESCAPE.replace("VICTIM", victim.trim()), &["-static"]);
    let settings = node.machine.shell("cat /proc/sys/kernel/core_pattern");
    node.machine.shell("mv /srv/escape /srv/image/bin");
    node.machine.write(
        "/root/site.hcl",
        "resource \"exec\" \"escape\" {\n  command = [\"/bin/escape\"]\n  always  = true\n}\n",
    );
    let output = node.run(&["apply", "/root/site.hcl", "--root", "/srv/image", "-v"]).success();
    assert!(
        !node.machine.has("/root/owned") && node.machine.has("/srv/image/root/owned"),
        "{output}"
    );
    assert_eq!(node.machine.shell("cat /proc/sys/kernel/core_pattern"), settings);
    node.machine.shell(&format!("kill {}", victim.trim()));
}

#[test]
fn denied_objects_have_no_other_names() {
    let node = ServiceTestMachine::systemd();
    // Overlay file systems copy an existing file before they link it, so these are new ones.
    node.machine
        .shell("cp /bin/dash /srv/shell; ln /srv/shell /srv/hard; ln -s /srv/shell /srv/soft");
    node.machine.shell("echo hunter2 > /etc/denied; ln /etc/denied /srv/linked");
    node.machine.shell("mkdir -p /srv/vault /srv/mounted; echo hunter2 > /srv/vault/key; mount --bind /srv/vault /srv/mounted");
    let policy = "deny {\n  programs = [\"/bin/sh\", \"/srv/shell\"]\n  files = [\"/etc/denied\", \"/srv/vault/**\"]\n}\n";
    for shell in ["/bin/sh", "/usr/bin/sh", "/srv/hard", "/srv/soft"] {
        let output = apply(
            &node,
            policy,
            &format!("command = [\"{shell}\", \"-c\", \"touch /root/owned\"]"),
        );
        assert_contains(&output, "denies `/");
    }
    assert!(!node.machine.has("/root/owned"));
    // `sh` is a link to `dash`, whose own name is not denied.
    apply(&node, policy, "command = [\"/usr/bin/dash\", \"-c\", \"touch /root/allowed\"]")
        .exits_with(0);
    for path in ["/srv/linked", "/srv/mounted/key"] {
        node.machine.write(
            "/root/site.hcl",
            format!("resource \"file\" \"a\" {{\n  path = \"{path}\"\n  content = \"x\"\n}}\n"),
        );
        let output = node.run(&["apply", "/root/site.hcl"]).exits_with(1).to_string();
        assert!(output.contains("policy denies") && !output.contains("hunter2"), "{output}");
    }
}

#[test]
fn lost_policy_is_refused() {
    let node = ServiceTestMachine::systemd();
    apply(&node, "health {\n  run = []\n}\n", "command = [\"/usr/bin/true\"]").exits_with(0);
    node.machine.shell("rm /etc/runtime/policy.hcl");
    for arguments in [&["plan", "/root/site.hcl"][..], &["apply", "/root/site.hcl"], &["recover"]] {
        assert_contains(
            &node.run(arguments).exits_with(4),
            "earlier runs had a policy file, and this run has none",
        );
    }
    node.run(&["apply", "/root/site.hcl", "--policy=none"]).exits_with(0);
    node.run(&["apply", "/root/site.hcl"]).exits_with(0);
}

#[test]
fn no_output_shows_known_secret() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("mkdir -m 700 -p /etc/runtime/secrets; printf 'hunter2\\nsecond-line\\n' > /etc/runtime/secrets/db");
    node.machine
        .shell("chmod 600 /etc/runtime/secrets/db; printf 'password = hunter2\\n' > /srv/app.conf");
    let print = "cat /etc/runtime/secrets/db; cat /etc/runtime/secrets/db >&2; exit 1";
    let check = format!("[\"/bin/sh\", \"-c\", \"{print}\"]");
    node.machine.write(
        "/root/site.hcl",
        format!(
            "resource \"exec\" \"fails\" {{\n  command = {check}\n  always = true\n}}\n\
             resource \"exec\" \"prints\" {{\n  shell = \"cat /etc/runtime/secrets/db\"\n  always = true\n  show_output = \"always\"\n}}\n\
             resource \"file\" \"differs\" {{\n  path = \"/srv/app.conf\"\n  content = \"password = ${{facts.hostname}}\\n\"\n}}\n\
             resource \"file\" \"unwell\" {{\n  path = \"/srv/unwell\"\n  meta {{\n    health {{\n      command = {check}\n    }}\n  }}\n}}\n"
        ),
    );
    for words in [&["plan"][..], &["apply"], &["apply", "--json"], &["show", "--json"]] {
        let subject: &[&str] = if words[0] == "show" { &[] } else { &["/root/site.hcl", "-vv"] };
        let output = node.run(&[words, subject].concat()).to_string();
        assert!(
            !output.contains("hunter2") && !output.contains("second-line"),
            "{words:?}: {output}"
        );
        assert!(output.contains("file.differs"), "{output}");
    }
    // Only the old content of the file holds it, for root alone.
    let holders =
        "grep -rlE 'hunter2|second-line' /var/lib/runtime /var/cache | xargs -r stat -c '%a %U %s'";
    assert_eq!(node.machine.shell(holders), "600 root 19\n");
    let _ = node.run(&["undo", "--forget"]).success();
    assert_eq!(node.machine.shell(holders), "");
}

#[test]
fn secret_rule_limits_files_and_modes() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell(
        "mkdir -m 700 -p /etc/runtime/secrets; printf hunter2 > /etc/runtime/secrets/db; chmod 600 /etc/runtime/secrets/db",
    );
    let rule = "secret \"db\" {\n  owners = [\"site\"]\n  modules = [\"file\"]\n  paths = [\"/srv/app/*\"]\n  mode = \"0640\"\n}\n";
    node.machine.write("/etc/runtime/policy.hcl", format!("{rule}{ALLOW_BUILTINS}"));
    let site = |path: &str, mode: &str| {
        let file = format!(
            "path = \"{path}\"\n  mode = \"{mode}\"\n  parents = true\n  content = secret(\"db\")"
        );
        node.machine.write("/root/site.hcl", format!("resource \"file\" \"a\" {{\n  {file}\n}}\n"));
        node.run(&["apply", "/root/site.hcl"])
    };
    assert_contains(
        &site("/var/www/html/x", "0600").exits_with(4),
        "no policy rule allows the manifest `site` to use the secret `db` in `file.a`",
    );
    assert_contains(&site("/srv/app/x", "0644").exits_with(1), "policy allows at most mode 0640");
    assert_eq!(node.machine.shell("find /srv/app /var/www -type f 2> /dev/null || true"), "");
    let _ = site("/srv/app/x", "0640").success();
    // The content is right, so nothing would be written.
    node.machine.shell("chmod 644 /srv/app/x");
    assert_contains(
        &site("/srv/app/x", "0644").exits_with(1),
        "holds a secret, and has too many readers",
    );
    let _ = site("/srv/app/x", "0600").success();
}
