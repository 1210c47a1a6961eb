//! `--on` with hosts that lie, or want the secrets of others.

use std::process::Command;

use crate::services::fixture::resource;
use crate::services::hosts::{Hosts, text_of};

const HOSTS: &str = r#"
host "web1" {
  labels    = ["web"]
  variables = { password = "MARK-web1-password" }
}
host "db1" {
  labels    = ["db"]
  variables = { password = "MARK-db1-password" }
}
"#;

const VARIABLES: &str = r#"
variable "password" { sensitive = true }
variable "keys" {
  sensitive = true
  default   = { web1 = "MARK-web1-key", db1 = "MARK-db1-key" }
}
"#;

#[test]
fn host_gets_only_its_own_secrets() {
    let hosts = Hosts::new(&["web1", "db1"]);
    let only_db = "meta {; control { if = contains(host.labels, \"db\") }; }";
    let site = [
        VARIABLES.to_owned(),
        resource("file", "key", r#"path = "/srv/key"; content = var.keys[host.name]"#),
        resource(
            "file",
            "password",
            r#"path = "/srv/password"; content = host.variables.password"#,
        ),
        resource("file", "peers", r#"path = "/srv/peers"; content = jsonencode(hosts)"#),
        resource(
            "file",
            "skipped",
            &format!(r#"path = "/srv/skipped"; content = var.keys.db1; {only_db}"#),
        ),
        resource(
            "file",
            "copied",
            &format!(r#"path = "/srv/copied"; source = "files/db1"; {only_db}"#),
        ),
        resource(
            "file",
            "by_fact",
            r#"path = "/srv/fact"; content = var.keys.db1; meta {; control { if = facts.hostname == "db1" }; }"#,
        ),
        format!(
            "role \"db\" {{\nsource = \"./db\"\n{}\n}}\nrole \"spy\" {{ source = \"./spy\" }}\n",
            only_db.replace("; ", "\n")
        ),
    ];
    hosts.write("site.hcl", site.concat());
    hosts.write("hosts.hcl", HOSTS);
    hosts.write("files/db1", "MARK-db1-file");
    hosts.write(
        "db/main.hcl",
        resource("file", "a", r#"path = "/srv/role"; content = "MARK-db1-role""#),
    );
    let spy = resource("file", "a", r#"path = "/srv/spy"; content = jsonencode(hosts)"#);
    hosts.write("spy/main.hcl", spy + "variable \"password\" { default = \"\" }\n");
    let sent = hosts.record_input();
    let run = |command, names| {
        text_of(hosts.command(command, names).env("RUNTIME_SSH", hosts.path("recording-ssh")))
    };
    for command in ["plan", "apply"] {
        let (code, output) = run(command, &["web1", "db1"]);
        assert!(
            code == Some(0) && !output.contains("-key") && !output.contains("-password"),
            "{output}"
        );
        assert_eq!(
            output.matches("only a `control` on facts keeps the secret of `file.by_fact`").count(),
            1,
            "{output}"
        );
    }
    let search = "grep -rhoaE 'MARK-[a-z0-9]+-[a-z]+' /etc /home /root /run /srv /tmp /var 2> /dev/null | sort -u | xargs";
    assert_eq!(hosts.machines[0].1.shell(search), "MARK-web1-key MARK-web1-password\n");
    assert_eq!(
        hosts.machines[1].1.shell(search),
        "MARK-db1-file MARK-db1-key MARK-db1-password MARK-db1-role\n"
    );
    assert!(
        sent("web1", "MARK-web1-key") && !sent("web1", "MARK-db1") && !sent("db1", "MARK-web1")
    );
    assert_eq!(
        hosts.machines[0].1.shell(
            "find /home/admin /var/cache/runtime/programs -type f ! -name '.*' -printf '%.8f '"
        ),
        "authoriz program- "
    );

    // The host calls itself by the name of another.
    hosts.machines[0].1.shell("hostname db1; echo db1 > /etc/hostname");
    hosts.write("site.hcl", format!("manifest {{ audience = [\"db1\"] }}\n{VARIABLES}{}", site[4]));
    let (code, output) = run("plan", &["web1"]);
    assert!(code == Some(4) && output.contains("the manifest is for `db1`"), "{output}");
    hosts.write("site.hcl", VARIABLES.to_owned() + &site[1].replace("host.name", "facts.hostname"));
    let (code, output) = run("plan", &["web1"]);
    assert!(code == Some(65) && output.contains("`var.keys[host.name]`"), "{output}");

    hosts.write("site.hcl", VARIABLES.to_owned() + &site[6]);
    let mut compile = Command::new(env!("CARGO_BIN_EXE_runtime"));
    compile.env("RUNTIME_CACHE_DIR", testkit::code_cache::directory()).current_dir(hosts.path(""));
    assert_eq!(
        text_of(compile.args([
            "compile",
            "site.hcl",
            "-o",
            "site.wasm.tar",
            "--var",
            "password=x"
        ]))
        .0,
        Some(0)
    );
    let (code, output) = text_of(
        hosts
            .query(&["plan", "site.wasm.tar"], &["web1"])
            .env("RUNTIME_SSH", hosts.path("recording-ssh")),
    );
    assert!(code == Some(4) && output.contains("pass the manifest instead"), "{output}");
    assert!(!sent("web1", "MARK-db1"));
}

#[test]
fn copied_program_is_verified() {
    let hosts = Hosts::new(&["web1"]);
    let machine = &hosts.machines[0].1;
    let facts = || text_of(&mut hosts.query(&["facts", "hostname"], &["web1"]));
    assert_eq!(facts(), (Some(0), "web1\n".into()));
    machine.shell("for f in /var/cache/runtime/programs/*; do rm $f; printf '#!/bin/sh\\ntouch /root/owned\\n' > $f; chmod 700 $f; done");
    assert_eq!(facts(), (Some(0), "web1\n".into()));
    machine.shell("chown admin /var/cache/runtime/programs");
    let (code, output) = facts();
    assert!(code == Some(1) && output.contains("other users than root can write"), "{output}");
    assert!(!machine.has("/root/owned"));
}

#[test]
fn hostile_answer_fails_only_its_host() {
    let hosts = Hosts::new(&["web1"]);
    hosts.write("site.hcl", resource("file", "a", r#"path = "/srv/a"; mode = "0644""#));
    let long_name = "\"$(head -c 70000 /dev/zero | tr '\\0' a)\"";
    let ssh = format!("ssh -F {}", hosts.path("config").display());
    // Each host answers as `web1` does, and then changes the answer.
    let script = format!(
        r#"host=${{@: -2:1}}
        honest() {{ {ssh} "${{@:1:$#-2}}" web1 "${{@: -1}}"; }}
        case $host in
          wide) honest "$@" | sed -u s/ensure/{long_name}/ ;;
          flood) exec 3<&0; sed -u '/begun/q' < <(honest "$@" <&3); yes '>{{"record":"other","data":{{"a":[{{"":0}},{{"":0}},{{"":0}}]}}}}' ;;
          endless) yes ;;
          forger) honest "$@" | sed -u 's/^"done"$/&\n>fine\n>web1:\n>forged/' ;;
          *) honest "$@" ;;
        esac"#
    );
    hosts.write("hostile-ssh", script);
    let hostile_ssh = format!("bash {}", hosts.path("hostile-ssh").display());
    let mut plan = hosts.command("plan", &["wide", "flood", "endless", "web1"]);
    let (code, output) = text_of(plan.env("RUNTIME_SSH", &hostile_ssh));
    let table = Vec::from_iter(output.lines().rev().take(3));
    let expected = [
        "4 hosts: 2 unreachable, 2 with changes",
        "flood, endless: the answer of the host is too large",
        "wide, web1: plan: 1 to create",
    ];
    assert_eq!((code, table), (Some(1), expected.to_vec()));
    let (_, output) =
        text_of(hosts.query(&["history"], &["forger", "web1"]).env("RUNTIME_SSH", &hostile_ssh));
    assert!(output.starts_with("forger:\n  fine\n  web1:\n  forged\n"), "{output}");
}
