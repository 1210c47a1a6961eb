//! Everyday jobs on servers that already have things, judged by the programs that read the result.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

fn file(name: &str, path: &str, more: &str) -> String {
    resource("file", name, &format!(r#"path = "{path}"; {more}"#))
}

#[test]
fn dead_postgresql_fails_the_apply_and_is_undone() {
    let node = ServiceTestMachine::systemd_with("postgresql");
    let answers = || node.machine.run(&["pg_isready", "-t", "30"]).code == Some(0);
    let site = |buffers: &str| {
        let values =
            format!(r#"values = {{ shared_buffers = "{buffers}", listen_addresses = "*" }}"#);
        resource(
            "setting",
            "a",
            &format!(r#"path = "/etc/postgresql/15/main/postgresql.conf"; {values}"#),
        ) + &resource(
            "service",
            "postgresql",
            r#"name = "postgresql"; ensure = "running"; meta { subscribe = [setting.a] }"#,
        )
    };
    node.converges(&site("48MB"));
    assert_eq!(
        node.machine.shell("cd /; su postgres -c \"psql -Atc 'show listen_addresses'\""),
        "*\n"
    );

    node.compile(&site("48Mb"));
    let failed =
        node.run(&["apply", "/root/site/site.wasm.tar", "--undo-on-failure"]).exits_with(1);
    assert_contains(&failed, r#"invalid value for parameter "shared_buffers""#);
    assert!(answers(), "{failed}");
    assert!(!node.site("plan").exits_with(2).stdout.contains("--again"));

    // The unit `postgresql` only stands for its clusters, and stays active without them.
    node.machine.shell("pg_ctlcluster 15 main stop");
    assert!(!answers());
    node.converges(&site("48MB"));
    assert!(answers());
}

#[test]
fn refresh_restarts_only_what_runs() {
    let node = ServiceTestMachine::systemd();
    node.unit("web.service", "ExecStart=/bin/sleep infinity");
    let site = |content: &str| {
        file("a", "/etc/a", &format!(r#"content = "{content}"; meta {{ notify = [service.web] }}"#))
            + &resource("service", "web", r#"name = "web""#)
    };
    let process = || node.machine.shell("systemctl show -P MainPID web");
    node.converges(&site("1"));
    assert_eq!(process(), "0\n");
    node.machine.shell("systemctl start web");
    let first = process();
    node.converges(&site("2"));
    assert!(![first, "0\n".to_owned()].contains(&process()));

    let journal = resource("service", "journal", r#"name = "systemd-journald"; enabled = false"#);
    assert_contains(&node.manifest("plan", &journal), "`masked = true`");
}

/// Makes a unit of each file in `/etc/pods`, as podman does of a quadlet.
const GENERATOR: &str = r#"#!/bin/sh
for pod in /etc/pods/*; do
  [ -e "$pod" ] || continue
  printf '[Unit]\nSourcePath=%s\n[Service]\nExecStart=/bin/sleep infinity\n' "$pod" > "$1/${pod##*/}.service"
done
"#;

#[test]
fn generated_unit_comes_and_goes_with_its_source() {
    let node = ServiceTestMachine::systemd();
    node.machine.write("/etc/systemd/system-generators/pods", GENERATOR);
    node.machine.shell("chmod +x /etc/systemd/system-generators/pods; mkdir /etc/pods");
    let rest = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n".to_owned()
        + &file("a", "/etc/a", r#"content = "a""#)
        + &file("b", "/etc/b", r#"content = "b""#);
    let pod = file("pod", "/etc/pods/web", r#"content = "a""#)
        + &resource(
            "service",
            "web",
            r#"name = "web"; ensure = "running"; meta { subscribe = [file.pod] }"#,
        );
    node.converges(&(rest.clone() + &pod));
    assert!(node.states("web").starts_with("active"));
    node.converges(&rest);
    assert!(node.states("web").starts_with("inactive"));
}

#[test]
fn undo_skips_the_handler_of_a_program_that_it_removes() {
    let node = ServiceTestMachine::without_init();
    let handler =
        r#"command = ["/usr/bin/tool"]; refresh_only = true; meta { subscribe = [file.tool] }"#;
    node.converges(
        &(file("tool", "/usr/bin/tool", r##"content = "#!/bin/sh\n"; mode = "0755""##)
            + &resource("exec", "reload", handler)),
    );
    let _ = node.run(&["undo"]).success();
    assert!(!node.machine.has("/usr/bin/tool"));
}

#[test]
fn new_person_has_a_home_and_commands_know_it() {
    let node = ServiceTestMachine::without_init();
    let command = r#"shell = "echo $USER $LOGNAME $PWD > $HOME/who"; directory = "/bin"; user = "ann"; creates = "/home/ann/who""#;
    let lines = r#"for_each = ["z", "m", "a"]; path = "/etc/list"; line = each.key; create = true"#;
    node.converges(
        &(resource("user", "ann", r#"name = "ann"; groups = ["ann", "adm"]"#)
            + &resource("user", "daemon", r#"name = "app"; system = true"#)
            + &resource("group", "ops", r#"name = "ops"; gid = 3000"#)
            + &resource("line", "list", lines)
            + &resource("exec", "who", command)),
    );
    assert_eq!(
        node.machine.shell("cat /home/ann/who /etc/list; ls /home"),
        "ann ann /bin\nz\nm\na\nann\n"
    );
    assert!(node.machine.has("/home/ann/.bashrc"));
    let renumbered = node.converges(&resource("group", "ops", r#"name = "ops"; gid = 3001"#));
    assert_contains(&renumbered, "--from=:3000 :3001");
}

/// Defines `deb NAME VERSION DIRECTORY [FIELD]`, and `publish RELEASE [FIELD]` for a repository in `/srv/RELEASE`.
const PACKAGING: &str = r#"
deb() {
  mkdir -p /tmp/p/DEBIAN "$3"
  printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: a\nDescription: a\n%b' "$1" "$2" "$4" > /tmp/p/DEBIAN/control
  dpkg-deb -b /tmp/p "$3/$1_$2.deb" > /dev/null
}
publish() {
  cd "/srv/$1"
  for it in *.deb; do
    dpkg-deb -f "$it"; printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$it" $(wc -c < "$it") $(sha256sum < "$it" | cut -c-64)
  done > Packages
  printf 'Date: %s\nSuite: %s\n%bSHA256:\n %s %s Packages\n' "$(date -Ru)" "$1" "$2" $(sha256sum < Packages | cut -c-64) $(wc -c < Packages) > Release
  echo "deb [trusted=yes] copy:/srv/$1 ./" > "/etc/apt/sources.list.d/$1.list"
}
"#;

#[test]
fn package_is_judged_by_its_declaration() {
    let node = ServiceTestMachine::without_init();
    let shell = |script: &str| node.machine.shell(&format!("{PACKAGING}{script}"));
    let version = |name: &str| shell(&format!("dpkg-query -Wf '${{Version}}' {name}"));
    let package =
        |name: &str, more: &str| resource("package", "a", &format!(r#"name = "{name}"; {more}"#));
    shell(
        "rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
         deb moved 1 /srv/main; deb tool 1 /srv/main; deb real 1 /srv/main 'Provides: virtual\\n'; publish main
         deb tool 2 /srv/backports; publish backports 'NotAutomatic: yes\\n'; apt-get -qq update
         deb agent 2 /root/site; deb agent 3 /root/site; rm /srv/main/moved_1.deb; deb moved 2 /srv/main
         touch -r /etc/apt/sources.list.d/main.list /tmp/time; publish main; touch -r /tmp/time /etc/apt/sources.list.d/main.list",
    );

    // The index names a file that the mirror has replaced.
    node.converges(&package("moved", ""));
    assert_eq!(version("moved"), "2");

    node.converges(&package("virtual", ""));
    assert_eq!(version("real"), "1");

    for (more, expected) in [("", "1"), (r#"apt { release = "backports" }"#, "2")] {
        node.converges(&package("tool", more));
        assert_eq!(version("tool"), expected);
    }
    for expected in ["2", "3"] {
        node.converges(&package("agent", &format!(r#"apt {{ source = "agent_{expected}.deb" }}"#)));
        assert_eq!(version("agent"), expected);
    }

    // A fetch that has failed does not make an old index new.
    shell(
        "touch -d '1 week ago' /var/lib/apt/lists/lock; mv /srv/main /srv/away; apt-get -qq update || true
         mv /srv/away /srv/main; deb moved 3 /srv/main
         touch -r /etc/apt/sources.list.d/main.list /tmp/time; publish main; touch -r /tmp/time /etc/apt/sources.list.d/main.list",
    );
    node.converges(&package("moved", r#"ensure = "latest""#));
    assert_eq!(version("moved"), "3");

    let answer = |question: &str| {
        resource("debconf", "a", &format!(r#"question = "{question}"; value = "a""#))
    };
    assert_contains(&node.converges(&answer("tool/name")), "`tool` is already installed");
    node.compile(&(package("absent", "") + &answer("other/name")));
    let graph = node.run(&["inspect", "/root/site/site.wasm.tar", "--graph=dot"]).success().stdout;
    assert!(graph.find("debconf.a") < graph.find("package.a"), "{graph}");
}

#[test]
fn validator_does_not_judge_what_waits_for_a_command() {
    let node = ServiceTestMachine::without_init_with("nginx openssl");
    let site = |name: &str, text: &str, more: &str| {
        let validate = r#"validate = ["/usr/sbin/nginx", "-t"]"#;
        let content = format!("server {{ {text}}}").replace("; ", ";");
        file(
            name,
            &format!("/etc/nginx/conf.d/{name}.conf"),
            &format!(r#"content = "{content}"; {validate}; {more}"#),
        )
    };
    let issue =
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout /etc/a.key -out /etc/a.pem";
    let manifest = site("http", "listen 81; ", "")
        + &resource(
            "exec",
            "issue",
            &format!(
                r#"shell = "{issue}"; creates = "/etc/a.pem"; meta {{ require = [file.http] }}"#
            ),
        )
        + &site(
            "https",
            "listen 443 ssl; ssl_certificate /etc/a.pem; ssl_certificate_key /etc/a.key; ",
            "meta { require = [exec.issue] }",
        )
        + &resource(
            "certificate",
            "b",
            r#"path = "/etc/b.pem"; key = "/etc/b.key"; names = ["b"]"#,
        )
        + &site(
            "b",
            "listen 444 ssl; ssl_certificate /etc/b.pem; ssl_certificate_key /etc/b.key; ",
            "meta { require = [certificate.b] }",
        );
    node.compile(&manifest);
    assert_contains(&node.site("plan").exits_with(2), "runs again after `exec.issue`");
    node.converges(&manifest);
    node.machine.shell("nginx -t");
}

#[test]
fn what_its_reader_would_misread_is_refused() {
    let node = ServiceTestMachine::without_init_with("tzdata");
    node.machine.write("/etc/cron.d/jobs", "1 * * * * root a\n2 * * * * root b\n");
    node.machine.write("/etc/smb.conf", "[Global]\nMap To Guest = never\n");
    let guests = r#"path = "/etc/smb.conf"; format = "ini"; values = { global = { "map to guest" = "bad user" } }"#;
    let before = node.machine.shell("cat /etc/cron.d/jobs /etc/smb.conf");
    for (manifest, reason) in [
        (file("a", "/etc/cron.d/a", r#"content = "* * * * * root true""#), "final line break"),
        (file("a", "/etc/cron.daily/a.sh", r#"content = "true\n""#), "has a `.`"),
        (
            resource("cron", "a", r#"name = "jobs"; schedule = "@daily"; command = "c""#),
            "another job",
        ),
        (resource("host", "a", r#"timezone = "Europe""#), "does not have this time zone"),
        (
            resource(
                "setting",
                "a",
                r#"path = "/etc/smb.conf"; format = "ini"; values = { Global = null }"#,
            ),
            "is a section",
        ),
        (resource("setting", "a", guests), "line 2 sets `map to guest`"),
    ] {
        let refused = node.manifest("apply", &manifest);
        assert!(matches!(refused.code, Some(1 | 65)), "{refused}");
        assert_contains(&refused, reason);
    }
    assert_eq!(node.machine.shell("cat /etc/cron.d/jobs /etc/smb.conf"), before);

    let share =
        r#"path = "/etc/smb.conf"; format = "ini"; values = { archive = { path = "/srv" } }"#;
    node.converges(&resource("setting", "a", share));
    node.converges(&resource("setting", "a", &format!(r#"{share}; ensure = "absent""#)));
    assert_eq!(node.machine.shell("cat /etc/cron.d/jobs /etc/smb.conf"), before);
}

#[test]
fn ssh_setting_follows_the_link_of_a_package() {
    let node = ServiceTestMachine::without_init_with("openssh-client");
    node.machine.write("/usr/lib/a/proxy.conf", "Host unix/*\n  CheckHostIP no\n");
    node.machine.shell("ln -s /usr/lib/a/proxy.conf /etc/ssh/ssh_config.d/20-proxy.conf");
    let values = r#"values = { "Host *" = { PasswordAuthentication = "no" } }"#;
    node.converges(&resource(
        "setting",
        "a",
        &format!(r#"path = "/etc/ssh/ssh_config"; {values}"#),
    ));
    node.machine.shell("ssh -G a | grep -x 'passwordauthentication no'");
}

#[test]
fn mounts_keep_their_restrictions() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("mkdir /srv/a; mount -t tmpfs -o noexec none /srv/a");
    let private = r#"path = "/srv/c"; device = "tmpfs"; fstype = "tmpfs"; options = ["mode=0700"]"#;
    node.converges(
        &(resource(
            "mount",
            "b",
            r#"path = "/srv/b"; device = "/srv/a"; fstype = "none"; options = ["bind"]"#,
        ) + &resource("mount", "c", private)),
    );
    assert_eq!(
        node.machine.shell("findmnt -no OPTIONS /srv/b | grep -c noexec; stat -c %a /srv/c"),
        "1\n700\n"
    );
}

#[test]
fn archive_is_unpacked_beside_the_program() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "cp $(command -v runtime) /usr/local/bin/own; mkdir -p /tmp/a/bin; cd /tmp/a
         touch bin/tool; tar cf /root/site/a.tar bin; touch bin/own; tar cf /root/site/b.tar bin",
    );
    let apply = |archive: &str| {
        let manifest =
            resource("archive", "a", &format!(r#"path = "/usr/local"; source = "{archive}""#));
        node.machine.write("/root/site/site.hcl", manifest);
        node.machine.run(&["/usr/local/bin/own", "apply", "/root/site/site.hcl"])
    };
    let _ = apply("a.tar").success();
    assert!(node.machine.has("/usr/local/bin/tool"));
    let _ = apply("b.tar").exits_with(1);
    let owned = resource("archive", "b", r#"path = "/tmp/a"; source = "a.tar"; owner = "daemon""#);
    assert_contains(&node.manifest("plan", &owned), "keeps its owner");
    node.machine.shell("/usr/local/bin/own --version");
}

#[test]
fn cron_of_busybox_runs_the_job() {
    let node = ServiceTestMachine::openrc();
    let job = |more: &str| {
        let command =
            r#"command = "echo \"it's $A 5% $(id -un)\" > /tmp/beat"; environment = { A = "a b" }"#;
        resource(
            "cron",
            "a",
            &format!(r#"name = "beat"; schedule = "@reboot"; user = "nobody"; {command}; {more}"#),
        )
    };
    let before = node.machine.read("/etc/crontabs/root");
    node.converges(&job(""));
    let beat = "crond -c /etc/crontabs; for _ in $(seq 300); do [ -s /tmp/beat ] || sleep 0.1; done; cat /tmp/beat";
    assert_eq!(node.machine.shell(beat), "it's a b 5% nobody\n");
    node.converges(&job(r#"ensure = "absent""#));
    assert_eq!(node.machine.read("/etc/crontabs/root"), before);
}

#[test]
fn saved_plan_names_the_leaf_of_a_replaced_authority() {
    let node = ServiceTestMachine::without_init_with("openssl");
    let site = |name: &str| {
        let files = |name: &str| format!(r#"path = "/etc/{name}.pem"; key = "/etc/{name}.key""#);
        let issuer = "issuer = certificate.ca.path; issuer_key = certificate.ca.key";
        resource(
            "certificate",
            "ca",
            &format!(r#"{}; authority = true; common_name = "{name}""#, files("ca")),
        ) + &resource(
            "certificate",
            "leaf",
            &format!(r#"{}; names = ["a"]; {issuer}"#, files("leaf")),
        )
    };
    node.converges(&site("old"));
    node.compile(&site("new"));
    let _ = node.run(&["plan", "/root/site/site.wasm.tar", "--out", "/root/plan"]).success();
    let applied = node.run(&["apply", "/root/site/site.wasm.tar", "--plan", "/root/plan"]);
    assert_contains(&applied.exits_with(1), "another issuer has signed the certificate");
    node.converges(&site("new"));
    node.machine.shell("openssl verify -CAfile /etc/ca.pem /etc/leaf.pem");
}
