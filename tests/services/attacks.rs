//! Attacks on a node whose owner wrote a policy, with real programs.

use std::process::Command;

use testkit::ALLOW_BUILTINS;

use crate::services::on::{On, says};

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

/// Leaves a `chroot` in the usual way, and creates `/root/owned` on the node around it. Then reaches
/// for the processes and settings of the node.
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
fn copy_compiled(on: &On, name: &str, code: &str, options: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let (source, built) = (directory.path().join("x.c"), directory.path().join(name));
    std::fs::write(&source, code).unwrap();
    let status = Command::new("cc").args(options).arg("-o").arg(&built).arg(&source).status();
    assert!(status.unwrap().success());
    on.machine.copy_in(&built, "/srv");
}

fn apply(on: &On, policy: &str, exec: &str) -> testkit::machine::Finished {
    on.machine.write("/etc/runtime/policy.hcl", format!("{policy}{ALLOW_BUILTINS}"));
    on.machine.write("/root/site.hcl", format!("resource \"exec\" \"attack\" {{\n  always  = true\n  {exec}\n}}\n"));
    on.run(&["apply", "/root/site.hcl"])
}

#[test]
fn allowed_program_cannot_load_library() {
    let on = On::systemd();
    copy_compiled(&on, "x.so", LIBRARY, &["-shared", "-fPIC"]);
    let attack = "command = [\"/usr/bin/true\"]\n  environment = { LD_PRELOAD = \"/srv/x.so\" }";
    let refused = apply(&on, POLICY, attack).exits_with(4);
    says(
        &refused,
        "to run `/usr/bin/true` with this value of the environment variable `LD_PRELOAD`, which the policy does not grant",
    );
    says(&refused, "environment = [\"LD_PRELOAD");
    assert!(!on.machine.has("/root/owned"));

    // A pattern does not allow it, but its name does. So the attack works where it is allowed.
    let with = |name: &str| POLICY.replace("\"]]", &format!("\"]]\n    environment = [\"{name}\"]"));
    let _ = apply(&on, &with("*"), attack).exits_with(4);
    let _ = apply(&on, &with("LD_PRELOAD"), attack).success();
    assert!(on.machine.has("/root/owned"));
}

#[test]
fn allowed_program_gets_no_other_inputs() {
    let on = On::systemd();
    let policy = POLICY.replace("/usr/bin/true\"", "/bin/sh\"");
    let inputs = [
        ("stdin = \"touch /root/owned\"", "standard input"),
        ("umask = \"000\"", "a umask that lets everybody write"),
        ("directory = \"/srv\"", "the directory `/srv`"),
        ("user = \"daemon\"", "the user `daemon`"),
        ("group = \"adm\"", "the group `adm`"),
    ];
    for (input, told) in inputs {
        let refused = apply(&on, &policy, &format!("command = [\"/bin/sh\"]\n  {input}")).exits_with(4);
        says(&refused, &format!("to run `/bin/sh` with {told}, which the policy does not grant"));
    }
    assert!(!on.machine.has("/root/owned"));
    let _ = apply(&on, &policy, "command = [\"/bin/sh\"]\n  environment = { LANG = \"C\" }").success();
}

#[test]
fn queries_cannot_read_secrets() {
    let on = On::systemd();
    on.machine
        .shell("mkdir -m 700 -p /etc/runtime/secrets; printf hunter2 > /etc/runtime/secrets/db; printf hunter2 > /srv/denied");
    on.machine.shell("chmod 600 /etc/runtime/secrets/db; mkdir -p /srv/deep/er; printf hunter2 > /srv/deep/er/x");
    let deny = "deny {\n  files = [\"/srv/denied\", \"/srv/deep/**\"]\n}\n";
    on.machine.write("/etc/runtime/policy.hcl", format!("{deny}{ALLOW_BUILTINS}"));
    let read =
        "cat /etc/runtime/secrets/db /etc/runtime/policy.hcl /srv/denied /srv/deep/er/x /var/lib/runtime/state.db /srv/plain";
    on.machine.write("/srv/plain", "readable");
    let site = format!(
        "resource \"file\" \"a\" {{\n  path = \"/root/a\"\n  validate = [\"/bin/sh\", \"-c\", \"{read} >&2; exit 1\", \"{{}}\"]\n}}\n\
         resource \"exec\" \"b\" {{\n  command = [\"/bin/true\"]\n  unless = [\"/bin/sh\", \"-c\", \"{read} >&2; exit 2\"]\n}}\n"
    );
    on.machine.write("/root/site.hcl", site);
    for command in ["plan", "apply"] {
        let told = on.run(&[command, "/root/site.hcl", "-vv"]).to_string();
        assert!(!told.contains("hunter2") && !told.contains("deny {"), "{told}");
        assert!(told.contains("readable"), "the program runs: {told}");
    }
    assert_eq!(on.machine.shell("grep -rl hunter2 /var/lib/runtime /var/cache || true"), "");
}

#[test]
fn program_cannot_leave_its_root() {
    let on = On::systemd();
    on.machine.shell("mkdir -p /srv/image/bin /srv/image/proc /srv/image/root /srv/image/etc; cp /etc/os-release /srv/image/etc");
    let victim = on.machine.shell("sleep 1000 > /dev/null 2>&1 & echo $!");
    copy_compiled(&on, "escape", &ESCAPE.replace("VICTIM", victim.trim()), &["-static"]);
    let settings = on.machine.shell("cat /proc/sys/kernel/core_pattern");
    on.machine.shell("mv /srv/escape /srv/image/bin");
    on.machine.write("/root/site.hcl", "resource \"exec\" \"escape\" {\n  command = [\"/bin/escape\"]\n  always  = true\n}\n");
    let told = on.run(&["apply", "/root/site.hcl", "--root", "/srv/image", "-v"]).success();
    assert!(!on.machine.has("/root/owned") && on.machine.has("/srv/image/root/owned"), "{told}");
    assert_eq!(on.machine.shell("cat /proc/sys/kernel/core_pattern"), settings);
    on.machine.shell(&format!("kill {}", victim.trim()));
}

#[test]
fn denied_objects_have_no_other_names() {
    let on = On::systemd();
    // Overlay file systems copy an existing file before they link it, so these are new ones.
    on.machine.shell("cp /bin/dash /srv/shell; ln /srv/shell /srv/hard; ln -s /srv/shell /srv/soft");
    on.machine.shell("echo hunter2 > /etc/denied; ln /etc/denied /srv/linked");
    on.machine.shell("mkdir -p /srv/vault /srv/mounted; echo hunter2 > /srv/vault/key; mount --bind /srv/vault /srv/mounted");
    let policy = "deny {\n  programs = [\"/bin/sh\", \"/srv/shell\"]\n  files = [\"/etc/denied\", \"/srv/vault/**\"]\n}\n";
    for shell in ["/bin/sh", "/usr/bin/sh", "/srv/hard", "/srv/soft"] {
        let refused = apply(&on, policy, &format!("command = [\"{shell}\", \"-c\", \"touch /root/owned\"]"));
        says(&refused, "denies `/");
    }
    assert!(!on.machine.has("/root/owned"));
    // `sh` is a link to `dash`, whose own name is not denied.
    apply(&on, policy, "command = [\"/usr/bin/dash\", \"-c\", \"touch /root/allowed\"]").exits_with(0);
    for path in ["/srv/linked", "/srv/mounted/key"] {
        on.machine.write("/root/site.hcl", format!("resource \"file\" \"a\" {{\n  path = \"{path}\"\n  content = \"x\"\n}}\n"));
        let refused = on.run(&["apply", "/root/site.hcl"]).exits_with(1).to_string();
        assert!(refused.contains("policy denies") && !refused.contains("hunter2"), "{refused}");
    }
}

#[test]
fn lost_policy_is_refused() {
    let on = On::systemd();
    apply(&on, "health {\n  run = []\n}\n", "command = [\"/usr/bin/true\"]").exits_with(0);
    on.machine.shell("rm /etc/runtime/policy.hcl");
    for arguments in [&["plan", "/root/site.hcl"][..], &["apply", "/root/site.hcl"], &["recover"]] {
        says(&on.run(arguments).exits_with(4), "the policy file of earlier runs is missing");
    }
    on.run(&["apply", "/root/site.hcl", "--without-policy"]).exits_with(0);
    on.run(&["apply", "/root/site.hcl"]).exits_with(0);
}

#[test]
fn no_output_shows_known_secret() {
    let on = On::systemd();
    on.machine.shell("mkdir -m 700 -p /etc/runtime/secrets; printf 'hunter2\\nsecond-line\\n' > /etc/runtime/secrets/db");
    on.machine.shell("chmod 600 /etc/runtime/secrets/db; printf 'password = hunter2\\n' > /srv/app.conf");
    let print = "cat /etc/runtime/secrets/db; cat /etc/runtime/secrets/db >&2; exit 1";
    let check = format!("[\"/bin/sh\", \"-c\", \"{print}\"]");
    on.machine.write(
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
        let told = on.run(&[words, subject].concat()).to_string();
        assert!(!told.contains("hunter2") && !told.contains("second-line"), "{words:?}: {told}");
        assert!(told.contains("file.differs"), "{told}");
    }
    // Only the old content of the file holds it, for root alone.
    let holders = "grep -rlE 'hunter2|second-line' /var/lib/runtime /var/cache | xargs -r stat -c '%a %U %s'";
    assert_eq!(on.machine.shell(holders), "600 root 19\n");
    let _ = on.run(&["undo", "--forget"]).success();
    assert_eq!(on.machine.shell(holders), "");
}

#[test]
fn secret_row_limits_files_and_modes() {
    let on = On::systemd();
    on.machine.shell(
        "mkdir -m 700 -p /etc/runtime/secrets; printf hunter2 > /etc/runtime/secrets/db; chmod 600 /etc/runtime/secrets/db",
    );
    let row =
        "secret \"db\" {\n  owners = [\"site\"]\n  modules = [\"file\"]\n  paths = [\"/srv/app/*\"]\n  mode = \"0640\"\n}\n";
    on.machine.write("/etc/runtime/policy.hcl", format!("{row}{ALLOW_BUILTINS}"));
    let site = |path: &str, mode: &str| {
        let file = format!("path = \"{path}\"\n  mode = \"{mode}\"\n  parents = true\n  content = secret(\"db\")");
        on.machine.write("/root/site.hcl", format!("resource \"file\" \"a\" {{\n  {file}\n}}\n"));
        on.run(&["apply", "/root/site.hcl"])
    };
    says(
        &site("/var/www/html/x", "0600").exits_with(4),
        "no policy row allows the manifest `site` to use the secret `db` in `file.a`",
    );
    says(&site("/srv/app/x", "0644").exits_with(1), "policy allows at most mode 0640");
    assert_eq!(on.machine.shell("find /srv/app /var/www -type f 2> /dev/null || true"), "");
    let _ = site("/srv/app/x", "0640").success();
    // The content is right, so nothing would be written.
    on.machine.shell("chmod 644 /srv/app/x");
    says(&site("/srv/app/x", "0644").exits_with(1), "holds a secret, and has too many readers");
    let _ = site("/srv/app/x", "0600").success();
}
