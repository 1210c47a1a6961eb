//! Rehearsals on real machines: shared helpers, other init systems, hosts and images.

mod barriers;
mod findings;
mod likeness;
mod module_try;

use serde_json::Value as Json;
use testkit::machine::{MachineOutput, System, repositories};

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource, unit};
use crate::services::hosts::Hosts;

/// Prints everything of the node that a rehearsal must leave alone.
const SNAPSHOT: &str = r"
find / /tmp /dev -xdev ! -path '/var/cache/runtime*' ! -path '/var/log/journal/*' ! -path '/dev/pts*' -printf '%p %m %u %s %C@\n' | sort | sha256sum
cut -d' ' -f5- /proc/self/mountinfo; find /sys/fs/cgroup /run/limits -type d | sort
ps -eo comm,user --sort comm,user; ip -o address; hostname
sysctl kernel.core_pattern kernel.printk vm.swappiness net.ipv4.ip_forward fs.protected_regular";

fn node() -> ServiceTestMachine {
    let node = ServiceTestMachine::rehearsing_with("");
    repositories::offer_servers(&node.machine);
    node
}

fn rehearse(node: &ServiceTestMachine, manifest: &str, options: &[&str]) -> MachineOutput {
    node.machine.write("/root/site/site.hcl", manifest);
    node.run(&[&["rehearse", "/root/site/site.hcl", "--color", "never"], options].concat())
}

/// Runs a script as root in a copy, and returns its output.
fn in_copy(node: &ServiceTestMachine, options: &[&str], script: &str) -> MachineOutput {
    node.machine.shell("[ -e /root/site/empty.hcl ] || touch /root/site/empty.hcl");
    let command = [&["runtime", "rehearse", "/root/site/empty.hcl", "--shell"], options].concat();
    node.machine.run_with_input(&command, script.as_bytes())
}

fn shell_command(name: &str, script: &str, more: &str) -> String {
    format!(
        "resource \"exec\" \"{name}\" {{\n  command = [\"/bin/sh\", \"-c\", {script:?}]\n  {more}\n}}\n"
    )
}

/// Returns a unit with these lines, and the resource that starts it.
fn service(name: &str, lines: &str) -> String {
    let file =
        format!("path = \"/etc/systemd/system/{name}.service\"; content = {:?}", unit(lines));
    resource("file", name, &file)
        + &resource("service", name, &format!("name = \"{name}\"; ensure = \"running\""))
}

/// Returns the lines of a unit that listens on a port, and is ready once it does.
fn listener(port: u16) -> String {
    format!(
        "Type=forking\nExecStart=/usr/bin/perl -MIO::Socket::INET -e 'fork or sleep if *S = IO::Socket::INET->new(LocalPort => {port}, Listen => 1) || die'"
    )
}

/// Checks that the last apply has the outcomes of its rehearsal. Returns the resources that were not rehearsed.
#[track_caller]
pub(super) fn compare_with_apply(
    rehearsal: &MachineOutput,
    node: &ServiceTestMachine,
) -> Vec<String> {
    let outcomes = |output: &MachineOutput| {
        let records = output.stdout.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
        let resources = records
            .filter(|record| record["record"] == "resource")
            .map(|record| record["resource"].clone());
        let outcome = |resource: Json| {
            (
                resource["id"].as_str().unwrap().to_owned(),
                format!("{} {}", resource["outcome"], resource["action"]),
            )
        };
        std::collections::BTreeMap::from_iter(resources.map(outcome))
    };
    assert!(matches!(rehearsal.code, Some(0 | 2 | 3)), "{rehearsal}");
    let (mut rehearsed, mut applied) =
        (outcomes(rehearsal), outcomes(&node.run(&["show", "--json"])));
    let left = Vec::from_iter(
        rehearsed.extract_if(.., |_, outcome| outcome.contains("not-rehearsed")).map(|(id, _)| id),
    );
    applied.retain(|id, _| !left.contains(id));
    assert!(
        !applied.is_empty() && rehearsed == applied,
        "{rehearsed:#?}\n{applied:#?}\n{rehearsal}"
    );
    left
}

#[test]
fn copy_has_its_own_openrc() {
    let node =
        ServiceTestMachine::with(crate::with_runtime(System::Alpine).without_overlay().enter());
    node.machine.mount_controllers();
    node.machine
        .write("/etc/init.d/demo", "#!/sbin/openrc-run\nstart() { grep -q good /etc/demo; }\n");
    node.machine.shell(
        "mkdir -p /run/openrc; touch /run/openrc/softlevel; chmod +x /etc/init.d/demo; echo good > /etc/demo; rc-service demo start",
    );
    let manifest = |content: &str| {
        resource("file", "demo", &format!("path = \"/etc/demo\"; content = \"{content}\""))
            + &resource(
                "service",
                "demo",
                "name = \"demo\"; ensure = \"running\"; meta { subscribe = [file.demo] }",
            )
    };
    assert_contains(&rehearse(&node, &manifest("good too"), &[]).success(), "service.demo re");
    assert_contains(&rehearse(&node, &manifest("bad"), &[]).exits_with(1), "service.demo failed");
    assert_eq!(node.machine.shell("rc-service -q demo status; cat /etc/demo"), "good\n");
}

#[test]
fn hosts_rehearse_before_any_applies() {
    let hosts = Hosts::with(&["web1", "web2"], |setup| setup.without_overlay().enter());
    hosts.machines.iter().for_each(|(_, machine)| machine.mount_controllers());
    hosts.machines[0].1.shell("touch /srv/ready");
    hosts.write(
        "site.hcl",
        shell_command(
            "a",
            "useradd extra; test -e /srv/ready && touch /srv/a",
            "creates = \"/srv/a\"",
        ),
    );
    let (code, text) = hosts.typed("rehearse site.hcl --on web");
    assert!(
        code == Some(1)
            && text.contains("user extra is added")
            && text.contains("web2: rehearsal: 1 failed"),
        "{text}"
    );
    let is_applied =
        || Vec::from_iter(hosts.machines.iter().map(|(_, machine)| machine.has("/srv/a")));
    assert_eq!(
        (hosts.typed("apply site.hcl --on web --rehearse").0, is_applied()),
        (Some(1), vec![false, false])
    );
    hosts.machines[1].1.shell("touch /srv/ready");
    assert_eq!(
        (hosts.typed("apply site.hcl --on web --rehearse").0, is_applied()),
        (Some(0), vec![true, true])
    );
}

#[test]
fn roles_are_tested_on_images() {
    let node = ServiceTestMachine::rehearsing_with("docker-registry skopeo");
    let manifest = "variable \"again\" { default = false }\nvariable \"key\" {\n  default = \"hunter2\"\n  sensitive = true\n}\n".to_owned()
        + &resource("file", "key", "path = \"/etc/key\"; content = \"key=${var.key}\"")
        + &resource("file", "motd", "path = \"/etc/motd\"; content = facts.os.id")
        + &shell_command("a", "true", "always = true\n  meta {\n control { if = var.again }\n}");
    node.machine.write("/root/site/site.hcl", manifest);
    // The second layer deletes a file of the first.
    node.machine.shell(
        r#"cd /root/site; mkdir -p small/etc layer/etc; echo ID=tiny > small/etc/os-release; touch small/etc/old layer/etc/.wh.old
        for program in /bin/sh /bin/cat /bin/sleep /bin/true /bin/sed /usr/bin/env /run/machine/bin/runtime; do ldd $program | grep -o '/[^ ]*'; done | sort -u | xargs cp --parents -Lt small
        cp --parents -rLt small /bin/sh /bin/cat /bin/sleep /bin/true /bin/sed /usr/bin/env /var/cache/runtime; mkdir -m 1777 small/tmp
        echo root:x:0:0::/root:/bin/sh > small/etc/passwd; echo root:x:0: > small/etc/group
        tar -C small -cf small.tar .; tar -C layer -cf layer.tar .; zstd -q1 small.tar
        echo '{ version: 0.1, storage: { inmemory: {} }, http: { addr: "127.0.0.1:5000" } }' > /etc/docker/registry/config.yml; systemctl restart docker-registry
        skopeo copy -q --retry-times 5 --dest-compress-level 1 --dest-tls-verify=false --format v2s2 tarball:small.tar:layer.tar docker://127.0.0.1:5000/tiny:1"#,
    );
    let tests = r#"run "archive" {
  image = "small.tar.zst"
  expect "file.motd" { contains = "tiny" }
  check "motd" {
    command  = "cat /etc/motd /etc/old"
    matches  = "^tiny$"
  }
}
run "registry" {
  image = "oci+http://127.0.0.1:5000/tiny:1"
  setup = ["echo here > /etc/new"]
  check "new" {
    command = "cat /etc/new"
    lacks   = "here"
  }
  check "old" { command = "cat /etc/old" }
  check "key" { command = "cat /etc/key; exit 1" }
}
run "restless" {
  image     = "small.tar"
  variables = { again = true }
}
"#;
    node.machine.write("/root/site/site.test.hcl", tests);
    let withheld = node.run(&["test", "/root/site", "--filter=registry"]).exits_with(1);
    assert!(
        withheld.stdout.matches("`--reveal` shows it").count() == 3
            && !withheld.stdout.contains("found"),
        "{withheld}"
    );
    insta::assert_snapshot!(node.run(&["test", "/root/site", "--reveal"]).exits_with(1).stdout, @r#"
    /root/site/site.test.hcl
      passed  archive
      FAILED  registry
        /root/site/site.test.hcl:12:3: `new`: expected text without "here", found "here\n"
        /root/site/site.test.hcl:16:3: `old`: expected exit code 0, found exit code 1: cat: /etc/old: No such file or directory
        /root/site/site.test.hcl:17:3: `key`: expected exit code 0, found exit code 1: (sensitive)
      FAILED  restless
        /root/site/site.test.hcl:19:1: `exec.a` never settles: a second apply changes `command` again

    3 tests: 1 passed, 2 failed
    "#);
    let booted = in_copy(&node, &["--image", "/"], "systemctl is-active multi-user.target");
    assert!(booted.success().stdout.ends_with("\nactive\n"));
}

#[test]
fn image_is_not_trusted() {
    let node = ServiceTestMachine::rehearsing_with("");
    node.machine.shell(
        r#"cd /root/site; mkdir -p conf small/etc; echo 'ID="../private"' > small/etc/os-release; echo hunter2 > private
        for program in /bin/sh /bin/cat /bin/sleep /run/machine/bin/runtime; do ldd $program | grep -o '/[^ ]*'; done | sort -u | xargs cp --parents -Lt small
        cp --parents -rLt small /bin/sh /bin/cat /bin/sleep"#,
    );
    let manifest = resource("file", "a", r#"path = "/etc/a"; source = "conf/${facts.os.id}""#);
    assert_contains(
        &rehearse(&node, &manifest, &["--image", "/root/site/small"]).exits_with(65),
        "fact",
    );

    // An image may take half of the free space.
    node.machine.shell(
        "mkdir -p /var/cache/runtime/images /tmp/deep; cd /tmp/deep; head -c 3M /dev/zero > a
        mount -t tmpfs -o size=16m,mode=700 none /var/cache/runtime/images; cp a b; cp a c; tar -cf /tmp/deep.tar a b c",
    );
    assert_contains(
        &rehearse(&node, "", &["--image", "/tmp/deep.tar"]).exits_with(65),
        "no storage space",
    );
}
