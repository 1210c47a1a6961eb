//! Modules and releases on real servers, and the agent under its timer. minisign, skopeo, cloud-init and
//! Prometheus are the judges.

use std::time::Duration;

use insta::assert_snapshot;
use testkit::machine::{Machine, MachineOutput, repositories, ssh};
use testkit::markdown::blocks;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const PUBLISHING: &str = include_str!("../../docs/authors/publishing.md");
const AGENT: &str = include_str!("../../docs/jobs/agent.md");

/// Returns the block of a page that has this text.
fn block(page: &str, language: &str, text: &str) -> String {
    let blocks = blocks(page).into_iter().filter(|block| block.info == language);
    blocks
        .map(|block| block.lines.join("\n") + "\n")
        .find(|content| content.contains(text))
        .unwrap()
}

/// Returns a machine with the servers, and with the key `ops` in `/root/work`.
fn server(packages: &str) -> Machine {
    let packages = format!("docker-registry nginx openssl {packages}");
    let machine = ServiceTestMachine::systemd_with(&packages).machine;
    machine.shell(include_str!("publishing/servers.sh"));
    let _ = typed(&machine, "runtime key new ops").success();
    machine
}

fn typed(machine: &Machine, script: &str) -> MachineOutput {
    machine.run(&["bash", "-ec", &format!("mkdir -p /root/work; cd /root/work; {script}")])
}

/// The runner ends a test that waits for ever.
fn wait_until(is_done: impl Fn() -> bool) {
    while !is_done() {
        std::thread::sleep(Duration::from_millis(200));
    }
}

fn motd(text: &str) -> String {
    resource("file", "motd", &format!(r#"path = "/srv/motd"; content = "{text}""#))
}

fn has_motd(machine: &Machine, text: &str) -> bool {
    machine.has("/srv/motd") && machine.read("/srv/motd") == text
}

fn push(server: &Machine, manifest: &str, address: &str) -> MachineOutput {
    server.write("/root/work/site.hcl", manifest);
    typed(
        server,
        &format!(
            "runtime compile site.hcl -o site.tar; runtime bundle push site.tar {address} --key ops.key"
        ),
    )
}

#[test]
fn one_push_reaches_five_machines() {
    const ADDRESS: &str = "oci+http://10.0.0.1:5000/acme/site:stable";
    let server = server("prometheus");
    let key = typed(&server, "runtime key show ops.key").stdout.trim().to_owned();
    let nodes =
        ["n1", "n2", "n3", "n4", "n5"].map(|name| (name, ServiceTestMachine::systemd().machine));
    ssh::network(&server, &nodes.each_ref().map(|(name, machine)| (*name, machine)));
    let nodes = nodes.map(|(_, machine)| machine);
    let [first, second, .., last] = &nodes;
    let _ = push(&server, &motd("one"), ADDRESS).success();

    let packages = |machine: &Machine, names: &str| {
        repositories::offer_servers(machine);
        machine
            .shell(&format!("apt-get install -qq -y --no-install-recommends {names} > /dev/null"));
    };
    packages(first, "prometheus-node-exporter");
    let metrics = "--metrics /var/lib/prometheus/node-exporter/runtime.prom";
    for node in &nodes[..4] {
        let _ = typed(
            node,
            &format!(
                "runtime agent enable --from {ADDRESS} --signer {key} --interval 5s {metrics}"
            ),
        )
        .success();
    }
    packages(last, "cloud-init");
    let enrolment = block(AGENT, "yaml", "#cloud-config")
        .replace("oci://registry.example.org/acme/site:stable", ADDRESS)
        .replace("RWQ…", &format!("{key} --interval 5s"))
        .replace("https://example.org/runtime-amd64", "file:///run/machine/bin/runtime");
    last.write("/var/lib/cloud/seed/nocloud/user-data", enrolment);
    last.write("/var/lib/cloud/seed/nocloud/meta-data", "instance-id: n5\n");
    last.write(
        "/etc/cloud/cloud.cfg.d/test.cfg",
        "datasource_list: [NoCloud]\nnetwork: { config: disabled }\n",
    );
    packages(last, "curl");
    last.shell("cloud-init init > /dev/null 2>&1 || true; cloud-init single --name runcmd; cloud-init single --name scripts-user");
    wait_until(|| nodes.iter().all(|node| has_motd(node, "one")));

    second.shell("ip link set eth0 down");
    let _ = push(&server, &motd("two"), ADDRESS).success();
    wait_until(|| nodes.iter().filter(|node| has_motd(node, "two")).count() == 4);
    assert!(has_motd(second, "one"));
    second.shell("ip link set eth0 up");
    wait_until(|| has_motd(second, "two"));

    first.shell("systemctl restart prometheus-node-exporter");
    server.write("/etc/prometheus/alerts.yaml", include_str!("../../docs/jobs/alerts.yaml"));
    server.write("/etc/prometheus/alerts.test.yaml", include_str!("publishing/alerts.test.yaml"));
    server.write(
        "/etc/prometheus/prometheus.yml",
        "rule_files: [alerts.yaml]\nscrape_configs: [{ job_name: a, scrape_interval: 1s, static_configs: [{ targets: ['10.0.0.5:9100'] }] }]",
    );
    server.shell(
        "systemctl restart prometheus; cd /etc/prometheus; promtool test rules alerts.test.yaml",
    );
    let exposed = first.read("/var/lib/prometheus/node-exporter/runtime.prom");
    let _ = server.run_with_input(&["promtool", "check", "metrics"], exposed.as_bytes()).success();
    let has_sample = |query: &str| {
        server
            .run(&["promtool", "query", "instant", "http://127.0.0.1:9090", query])
            .stdout
            .contains("=>")
    };
    wait_until(|| {
        has_sample("runtime_release_number == 2") && has_sample("runtime_agent_run_exit_code == 0")
    });
    assert!(
        has_sample("runtime_open_intents")
            && has_sample("runtime_release_expires_timestamp_seconds > time()")
    );

    server.shell("systemctl stop docker-registry");
    nodes.iter().for_each(|node| node.write("/srv/motd", "drift"));
    wait_until(|| {
        nodes.iter().all(|node| has_motd(node, "two")) && has_sample("runtime_source_ok == 0")
    });
    first.shell("runtime agent disable");
    first.check("systemctl list-timers --all | grep runtime-").exits_with(1);

    // Without the agent, an apply by hand is no hotfix, so a later apply keeps what it has added.
    first.shell(
        r#"cd /root; printf 'resource "file" "added" {\npath = "/srv/added"\ncontent = ""\n}\n' > site.hcl
        runtime history | grep ' site '; runtime apply site.hcl
        sed -i s/added/other/ site.hcl; runtime apply site.hcl; test -e /srv/added"#,
    );
}

#[test]
fn tools_of_others_verify_and_copy_a_release() {
    let server = server("minisign skopeo");
    let open = "127.0.0.1:5000/acme/site:stable";
    // A key of minisign signs for us too.
    let _ = typed(
        &server,
        "rm ops.*; minisign -GW -p ops.pub -s ops.key; head -c 2M /dev/urandom > large",
    )
    .success();
    let site = motd("one") + &resource("file", "large", r#"path = "/srv/large"; source = "large""#);
    let _ = push(&server, &site, &format!("oci://{open}")).success();
    let script = block(PUBLISHING, "sh", "minisign -V");
    let _ = typed(
        &server,
        &format!(
            "skopeo copy -q --src-tls-verify=false docker://{open} dir:copy
            skopeo copy -q --dest-tls-verify=false dir:copy docker://127.0.0.1:5000/mirror/site:stable
            runtime bundle pull oci://127.0.0.1:5000/mirror/site:stable --signer $(tail -1 ops.pub) -o pulled.tar; cmp pulled.tar site.tar
            cp $(grep -l assignment_version copy/*) signed; cp ops.pub acme.pub; {script}"
        ),
    )
    .success();

    let (secure, trust) =
        ("oci://127.0.0.1:5001/acme/site:stable", "--ca-file /etc/servers/ca.pem");
    assert_contains(&push(&server, &site, secure).exits_with(74), "--ca-file");
    assert_contains(
        &push(&server, &site, &format!("{secure} {trust}")).exits_with(74),
        "docker login 127.0.0.1:5001",
    );
    server.shell("SSL_CERT_FILE=/etc/servers/ca.pem skopeo login --authfile /root/.docker/config.json -u ann -p hunter2 127.0.0.1:5001");
    let pass = |from: &str, text: &str| {
        let enable =
            format!("runtime agent enable --from {from} --signer $(tail -1 ops.pub) {trust}");
        let _ = typed(
            &server,
            &format!("{enable}; systemctl start runtime-agent; systemctl start runtime-agent"),
        )
        .success();
        assert!(has_motd(&server, text));
    };
    let _ = push(&server, &site, &format!("{secure} {trust}")).success();
    pass(secure, "one");

    let _ = push(&server, &site.replace("one", "two"), "/srv/www/stable").success();
    server.shell(": > /var/log/nginx/access.log");
    pass("https://127.0.0.1/stable", "two");
    let requests =
        || server.shell("cut -d' ' -f7 /var/log/nginx/access.log; : > /var/log/nginx/access.log");
    assert_eq!(
        requests().matches("/blobs/").count(),
        2,
        "the node has the component and the large file"
    );
    server.shell("runtime agent run");
    assert_eq!(requests(), "/stable/release.json\n");
}

#[test]
fn failed_health_check_starts_a_repair() {
    let node = ServiceTestMachine::systemd().machine;
    let site = resource(
        "file",
        "motd",
        r#"path = "/srv/motd"; content = "one"; meta {; health { command = ["/usr/bin/grep", "one", "/srv/motd"] }; }"#,
    );
    let _ = typed(&node, "runtime key new ops").success();
    let _ = push(&node, &site, "/srv/stable").success();
    let _ = typed(&node, "runtime agent enable --from /srv/stable --signer $(tail -1 ops.pub) --interval 24h --health 2s").success();
    wait_until(|| has_motd(&node, "one"));
    node.shell("systemctl stop runtime-agent.timer; systemctl start runtime-agent; echo broken > /srv/motd");
    wait_until(|| has_motd(&node, "one"));

    // Under the policy that `agent enable` has written, a leaver loses his processes.
    node.shell("useradd -u 1500 bob; systemd-run --slice user-1500 --uid bob sleep 999");
    node.shell("until pgrep -u bob sleep; do sleep 0.1; done");
    node.write("/root/leaver.hcl", resource("user", "bob", r#"name = "bob"; disabled = true"#));
    let _ = typed(&node, "runtime apply /root/leaver.hcl").success();
    let _ = node.check("pgrep -u bob sleep").exits_with(1);

    let settings = node.read("/etc/runtime/agent.hcl");
    assert_contains(
        &typed(&node, "runtime agent enable --from /srv/other").exits_with(64),
        "`interval`, `health`",
    );
    let rotation = typed(&node, "runtime agent enable --signer $(runtime key new next); grep -f next.pub -F /etc/runtime/policy.hcl").success();
    assert_contains(&rotation, "the policy still trusts `releases`");
    assert_eq!(node.read("/etc/runtime/agent.hcl"), settings);
}

#[test]
fn killed_pass_is_taken_back_with_its_release() {
    let node = ServiceTestMachine::without_init().machine;
    let _ = typed(&node, "runtime key new ops").success();
    let signer = format!(
        "signer \"a\" {{\n key = \"{}\"\n may = [\"assign\"]\n owners = [\"*\"]\n}}",
        typed(&node, "tail -1 ops.pub").stdout.trim()
    );
    node.write(
        "/etc/runtime/policy.hcl",
        format!("{}\n{signer}\nhealth {{ run = [[\"**\"]] }}", testkit::ALLOW_BUILTINS),
    );
    node.write("/etc/runtime/agent.hcl", "from = \"/srv/stable\"");
    let _ = push(&node, &motd("one"), "/srv/stable").success();
    node.shell("runtime agent run");
    node.write(
        "/root/check",
        "[ -e /run/killed ] || { touch /run/killed; pkill -KILL -f '^runtime agent'; }\nexit 1",
    );
    let extra = resource(
        "file",
        "extra",
        r#"path = "/srv/extra"; content = "a"; meta {; health { command = ["/bin/sh", "/root/check"] }; }"#,
    );
    let _ = push(&node, &(motd("one") + &extra), "/srv/stable").success();
    node.check("runtime agent run").exits_with(137);
    node.check("test -e /srv/extra").success();
    let output = typed(&node, "runtime agent run").exits_with(1);
    assert!(!node.has("/srv/extra"), "{output}");

    // So is one whose release is replaced by the earlier bundle.
    let _ = push(&node, &(motd("two") + &extra), "/srv/stable").success();
    node.shell("rm /run/killed");
    node.check("runtime agent run").exits_with(137);
    node.check("test -e /srv/extra").success();
    let _ = push(&node, &motd("one"), "/srv/stable").success();
    node.check("runtime agent run").success();
    node.check("test -e /srv/extra").exits_with(1);
}

#[test]
fn firewall_that_cuts_the_source_off_is_taken_back() {
    const ADDRESS: &str = "oci+http://127.0.0.1:5000/site:stable";
    let node = server("nftables");
    let key = typed(&node, "tail -1 ops.pub").stdout;
    let firewall = r#"resource "firewall" "f" {
      name    = "t"
      rules   = "chain out {\n type filter hook output priority filter\n tcp dport ${path_exists("/run/cut") ? 5000 : 9} reject with tcp reset\n}"
    }"#;
    node.write("/root/work/other.hcl", motd("one"));
    let _ = typed(&node, "runtime compile other.hcl -o other.tar").success();
    let _ = push(&node, firewall, &format!("other.tar {ADDRESS}")).success();
    let enable = format!(
        "runtime agent enable --from {ADDRESS} --signer {key}\nruntime agent disable; runtime agent run"
    );
    let _ = typed(&node, &enable).success();
    let output = typed(&node, "touch /run/cut; runtime agent run").exits_with(3);
    assert!(output.stderr.contains("has cut this node off"), "{output}");
    wait_until(|| node.shell("nft list ruleset").contains("dport 9 "));

    // No open policy takes the place of a lost one.
    let output = typed(&node, &format!("rm /etc/runtime/policy.hcl; {enable}")).exits_with(4);
    assert!(output.stderr.contains("earlier runs had a policy file"), "{output}");
}

#[test]
fn node_follows_a_repository_over_ssh() {
    const FROM: &str = "git+ssh://127.0.0.1/root/work/infra#main:site.hcl";
    let node = ServiceTestMachine::systemd_with("openssh-server git").machine;
    node.shell(
        "systemctl restart ssh; mkdir -p /root/.ssh; cd /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
        ssh-keyscan 127.0.0.1 > known_hosts 2> /dev/null; git init -q -b main /root/work/infra; echo web1 > /etc/hostname; hostname web1",
    );
    let commit = |files: &[(&str, &str)]| {
        files.iter().for_each(|(name, text)| node.write(&format!("/root/work/infra/{name}"), text));
        node.shell("cd /root/work/infra; git add .; git -c user.name=a -c user.email=a@example.org commit -qm change");
    };
    let site = "variable \"text\" { default = \"default\" }\n".to_owned() + &motd("${var.text}");
    commit(&[
        ("site.hcl", &site),
        ("hosts.hcl", r#"host "web1" { labels = ["web"] }"#),
        ("group_vars/web.yaml", "text: one"),
    ]);
    assert_contains(
        &typed(&node, &format!("runtime agent enable --from '{FROM}'")).success(),
        "can read the whole repository",
    );
    wait_until(|| has_motd(&node, "one"));
    let keeps = |text: &str, code: i32| {
        let output = typed(&node, "echo drift > /srv/motd; runtime agent run").exits_with(code);
        assert!(has_motd(&node, text), "{output}");
        output
    };
    commit(&[("group_vars/web.yaml", "text: two")]);
    let _ = keeps("two", 0);
    commit(&[("site.hcl", "resource {")]);
    let _ = keeps("two", 65);
    commit(&[("site.hcl", &site)]);
    let _ = keeps("two", 0);
    // A tag does not take the place of the branch.
    node.shell("git -C /root/work/infra tag main HEAD~3");
    let _ = keeps("two", 0);
    node.shell("systemctl stop ssh");
    assert_contains(&keeps("two", 74), "cannot fetch");

    let signer = "runtime agent enable --from /srv/none --signer $(runtime key new ops)";
    let refusal = typed(
        &node,
        &format!("systemctl start ssh; {signer}; runtime agent enable --from '{FROM}'"),
    )
    .exits_with(4);
    assert_contains(&refusal, &format!("agent {{ unsigned_sources = [\"{FROM}\"] }}"));
    assert_contains(&keeps("drift\n", 74), "nobody signs");
}

#[test]
fn module_reaches_a_stranger_and_is_upgraded_twice() {
    let machine = server("minisign skopeo");
    let on_loopback = |text: String| text.replace("registry.example.org", "127.0.0.1:5000");
    let push = |text: &str, version: &str, key: &str| {
        machine.write("/root/work/note.type.hcl", text);
        typed(
            &machine,
            &format!(
                "runtime module push note.type.hcl oci://127.0.0.1:5000/acme/note:{version} --key {key}.key"
            ),
        )
    };
    let stranger = |script: &str| {
        typed(
            &machine,
            &format!("mkdir -p stranger; install -d -o www-data /srv/notes; cd stranger; {script}"),
        )
    };
    let key = typed(&machine, "runtime key new acme").stdout.trim().to_owned();
    let first = block(PUBLISHING, "hcl", "type \"note\"");
    let _ = push(&first, "1.0.0", "acme").success();
    machine.write(
        "/root/work/stranger/site.hcl",
        on_loopback(block(PUBLISHING, "hcl", "resource \"note\"")).replace("RWQ…", &key),
    );
    machine.write(
        "/etc/runtime/policy.hcl",
        block(PUBLISHING, "hcl", "signer \"acme\"").replace("RWQ…", &key),
    );
    assert_contains(&stranger("runtime validate site.hcl").exits_with(65), "is not fetched");
    let _ = stranger("runtime fetch site.hcl; systemctl stop docker-registry; runtime apply site.hcl; test -s /srv/notes/welcome; systemctl start docker-registry").success();
    wait_until(|| {
        machine
            .run(&[
                "skopeo",
                "list-tags",
                "--tls-verify=false",
                "docker://127.0.0.1:5000/acme/note",
            ])
            .code
            == Some(0)
    });

    let second = first.replace("A note", "A short note");
    assert_contains(&push(&second, "1.0.0", "acme").exits_with(4), "exists with other content");
    let _ = push(&second, "1.1.0", "acme").success();
    let _ = push(&first, "1.0.0", "acme").success();
    assert_contains(&stranger("rm -r .runtime; runtime fetch site.hcl").success(), "note  1.0.0");
    assert_contains(
        &stranger("runtime fetch site.hcl --update; runtime apply site.hcl").success(),
        "1.0.0 -> 1.1.0, same signer",
    );

    let third =
        second.replace("  program {", "  program {\n    connect = [\"tcp:example.org:443\"]");
    let _ = push(&third, "1.2.0", "acme").success();
    let lock = machine.read("/root/work/stranger/runtime.lock");
    let refusal = stranger("runtime fetch site.hcl --update").exits_with(4);
    assert_snapshot!(refusal.stdout + &refusal.stderr, @r"
    refused    note  1.1.0 -> 1.2.0, same signer
               + processes connect tcp:example.org:443
    refused: `note` 1.2.0 asks for more
    hint: no module is upgraded; to take it, add `--accept note`
    ");
    assert_eq!(machine.read("/root/work/stranger/runtime.lock"), lock);
    assert_contains(
        &stranger("runtime fetch site.hcl --update --accept note; runtime apply site.hcl")
            .exits_with(4),
        "which the policy does not grant",
    );
    assert_contains(
        &stranger("sed -i /connect/d runtime.lock; runtime validate site.hcl").exits_with(4),
        "does not match `runtime.lock`",
    );
    let _ = push(&second, "1.3.0", "ops").success();
    assert_contains(
        &stranger("runtime fetch site.hcl --update --accept note").exits_with(4),
        "signed by another key",
    );

    machine.write("/root/work/it.wasm", testkit::guests::REFRESHABLE);
    let careless = typed(
        &machine,
        "runtime module push it.wasm oci://127.0.0.1:5000/acme/it:1.0.0 --key acme.key",
    );
    assert_contains(&careless.exits_with(4), "fails `runtime module check`");
    machine.write("/root/work/it.wasm", runtime::builtins::ALL.named("group").unwrap().bytes());
    let _ = typed(
        &machine,
        &format!(
            "runtime module push it.wasm oci://127.0.0.1:5000/acme/it:1.0.0 --key acme.key
            skopeo copy -q --src-tls-verify=false docker://127.0.0.1:5000/acme/it:1 dir:copy
            skopeo copy -q --dest-tls-verify=false dir:copy docker://127.0.0.1:5000/mirror/it:1
            runtime module inspect oci://127.0.0.1:5000/mirror/it:1 | grep -F {key}
            cp $(grep -l runtime-module copy/*) signed; {}",
            block(PUBLISHING, "sh", "minisign -V")
        ),
    )
    .success();
}
