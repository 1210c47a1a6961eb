//! Rehearsals on a booted Debian: what they find, what they leave, and what their copy cannot do.

use serde_json::Value as Json;
use testkit::guests;
use testkit::machine::{Machine, MachineOutput, System, repositories};

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource, unit};
use crate::services::hosts::Hosts;

/// Prints everything of the node that a rehearsal must leave alone.
const SNAPSHOT: &str = r"
find / /tmp /dev -xdev ! -path '/var/cache/runtime*' ! -path '/var/log/journal/*' ! -path '/dev/pts*' -printf '%p %m %u %s %C@\n' | sort | sha256sum
cut -d' ' -f5- /proc/self/mountinfo; find /sys/fs/cgroup /run/limits -type d | sort
ps -eo comm,user --sort comm,user; ip -o address; hostname
sysctl kernel.core_pattern kernel.printk vm.swappiness net.ipv4.ip_forward fs.protected_regular";

const NGINX: &str = r#"
resource "package" "nginx" { name = "nginx" }
resource "file" "site" {
  path     = "/etc/nginx/conf.d/site.conf"
  content  = "server { listen 8080; }\n"
  validate = ["/usr/sbin/nginx", "-t"]
  meta { require = [package.nginx] }
}
resource "service" "nginx" {
  name   = "nginx"
  ensure = "running"
  meta { subscribe = [file.site] }
}
"#;

fn node() -> ServiceTestMachine {
    let node = ServiceTestMachine::rehearsing();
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
        let resources =
            records.filter(|it| it["record"] == "resource").map(|it| it["resource"].clone());
        let outcome = |it: Json| {
            (it["id"].as_str().unwrap().to_owned(), format!("{} {}", it["outcome"], it["action"]))
        };
        std::collections::BTreeMap::from_iter(resources.map(outcome))
    };
    assert!(matches!(rehearsal.code, Some(0 | 2 | 3)), "{rehearsal}");
    let (mut rehearsed, mut applied) =
        (outcomes(rehearsal), outcomes(&node.run(&["show", "--json"])));
    let left = Vec::from_iter(
        rehearsed.extract_if(.., |_, it| it.contains("not-rehearsed")).map(|(id, _)| id),
    );
    applied.retain(|id, _| !left.contains(id));
    assert!(
        !applied.is_empty() && rehearsed == applied,
        "{rehearsed:#?}\n{applied:#?}\n{rehearsal}"
    );
    left
}

#[test]
fn rehearsal_finds_what_a_plan_cannot() {
    let node = node();
    node.unit("old.service", &listener(7001));
    node.machine.shell("systemctl start old");
    let before = node.machine.shell(SNAPSHOT);
    let health = "ensure = \"running\"\n  meta {\n health { command = [\"/bin/false\"] }\n}";
    let cases = [
        (NGINX.replace("listen", "lisen"), "unknown directive \"lisen\""),
        (service("a", "Type=oneshot\nExecStart=/bin/false"), "service.a failed"),
        (service("a", &listener(7000)) + &service("b", &listener(7000)), "1 failed"),
        (
            service("a", &listener(7001)),
            "port 7001/tcp is opened by `a.service`, but `old.service` has it on the node",
        ),
        (service("a", &listener(7000)).replace("ensure = \"running\"", health), "health: critical"),
        (shell_command("a", "touch /srv/a", "always = true"), "resource exec.a never settles"),
        (
            shell_command(
                "a",
                "systemd-run -u lost --wait false; touch /srv/a",
                "creates = \"/srv/a\"",
            ),
            "unit lost.service has failed",
        ),
    ];
    for (manifest, finding) in cases {
        assert_contains(&rehearse(&node, &manifest, &[]).exits_with(1), finding);
        let _ = node.run(&["plan", "/root/site/site.hcl"]).success();
    }
    let refused = node.run(&["apply", "/root/site/site.hcl", "--rehearse"]).exits_with(1);
    assert!(refused.stderr.contains("nothing was applied"), "{refused}");
    node.machine.shell("rm /root/site/site.hcl");
    assert_eq!(without_files(&node.machine.shell(SNAPSHOT)), without_files(&before));
    assert!(
        !node.machine.has("/etc/nginx")
            && !node.machine.has("/var/lib/runtime")
            && !node.machine.has("/srv/a")
    );
}

#[test]
fn rehearsal_finds_what_only_the_node_has() {
    let node = node();
    let udp = listener(51820).replace("Listen => 1", "Proto => q(udp)");
    node.unit(
        "old.service",
        &format!("{udp}\nExecStartPre=/usr/bin/test ! -e /srv/bad\nUser=worker"),
    );
    node.machine.shell(
        "useradd -u 1500 worker; systemctl start old; mkdir /run/thing /srv/small /srv/fixed; truncate -s 9M /var/log/large
        mount -t tmpfs -o size=1M none /srv/small; mount -t tmpfs -o ro none /srv/fixed; mount -o remount,bind,rw /srv/fixed
        mkdir /srv/few; mount -t tmpfs -o nr_inodes=10 none /srv/few; head -c 600K /dev/zero > /srv/small/old
        mkdir -p '/var/log/x\n/etc'; truncate -s 9M '/var/log/x\n/etc/passwd'
        echo hidden > /root/f; ln -s /root /run/thing/link; chown -h worker /run/thing /run/thing/link",
    );
    let once = |script: &str| {
        shell_command("a", &format!("{script}; touch /srv/a"), "creates = \"/srv/a\"")
    };
    let empty_file =
        |path: &str| resource("file", "a", &format!("path = \"{path}\"; content = \"\""));
    let bind = "path = \"/mnt\"; device = \"/no/such\"; fstype = \"none\"; options = [\"bind\"]";
    let secret = "variable \"name\" {\n  default = \"hunter2secret\"\n  sensitive = true\n}\n"
        .to_owned()
        + &resource(
            "exec",
            "a",
            "shell = \"touch /srv/a /etc/key-${var.name}\"; creates = \"/srv/a\"",
        );
    let cases = [
        (once("touch /srv/bad; systemctl try-restart old"), 1, "unit old.service has failed"),
        (once("systemctl stop old"), 0, "unit old.service is stopped"),
        (service("a", &udp), 1, "port 51820/udp is opened by `a.service`, but `old.service`"),
        (once("head -c 5M /dev/zero > /srv/small/a"), 1, "file system /srv/small needs 5"),
        (empty_file("/srv/fixed/a"), 1, "file.a"),
        (once("cd /srv/few; touch $(seq 50)"), 1, "needs 50 inodes"),
        (once("cd /srv/small; cp old new; mv new old"), 1, "file system /srv/small needs"),
        (once("usermod -d /srv worker"), 1, "user worker loses"),
        (once("test -s /etc/passwd || exit 1"), 0, "exec.a"),
        (empty_file("/run/thing/link/f"), 1, "unsafe path"),
        (empty_file("/run/thing/new"), 0, "file.a created"),
        (empty_file("/run/thing"), 1, "file.a"),
        (
            once("usermod -u 1501 worker"),
            1,
            "user worker loses its id or home, while it runs `old.service`",
        ),
        (once("test -s /var/log/large && exit 1"), 1, "exec.a failed"),
        (resource("mount", "a", bind), 1, "mount.a failed"),
        (once("echo Network is unreachable >&2; echo syntax error >&2; exit 2"), 3, "syntax error"),
        (once("rm /usr/bin/systemctl"), 1, "cannot list the accounts and units"),
        (once("rm /etc/group; mkfifo /etc/group"), 0, "group root is removed"),
        (
            secret
                .replace("hunter2secret", "ab-cd-ef")
                .replace("/etc/key-${var.name}", "/etc/$(systemd-escape ${var.name})"),
            0,
            "(sensitive) is added",
        ),
        (secret, 0, "(sensitive) is added"),
    ];
    let missed = cases.iter().filter_map(|(manifest, code, finding)| {
        let output = rehearse(&node, manifest, &[]);
        (output.code != Some(*code) || !output.to_string().contains(finding))
            .then(|| format!("{finding}: {output}\n"))
    });
    assert_eq!(String::from_iter(missed), "");
}

fn without_files(snapshot: &str) -> &str {
    snapshot.split_once('\n').unwrap().1
}

#[test]
fn rehearsal_names_what_a_package_adds() {
    let node = node();
    // The package comes over HTTP, from a server of the node.
    node.machine.shell(
        "apt-get install -qq mini-httpd > /dev/null; mini_httpd -p 8099 -h 127.0.0.1 -d /srv/servers > /dev/null 2>&1; sed -i 's,file:/srv/servers,http://127.0.0.1:8099,' /etc/apt/sources.list.d/*",
    );
    let manifest = resource("package", "cache", "name = \"memcached\"");
    let stdout = rehearse(&node, &manifest, &[]).success().stdout;
    let version = node.machine.shell("dpkg-deb -f /srv/servers/memcached_* Version");
    insta::assert_snapshot!(stdout.replace(version.trim(), "VERSION"), @r#"
    rehearsal of site
    note: this node has no policy: manifests may change anything with the built-in resource types
      hint: `runtime policy suggest SITE.hcl` prints a policy that allows only what a manifest needs

      + package.cache created
          version = "VERSION"
          first: update the package index
          log: also installed: libevent-2.1-7

    changes that no resource declares:
        user memcache is added
        group memcache is added
        port 11211/tcp is opened by `memcached.service`
        unit memcached.service is enabled
        file /etc/default/memcached is added
        file /etc/memcached.conf is added

    rehearsal: 1 created
    "#);
    assert_contains(&rehearse(&node, &manifest, &["--files"]), "file /usr/bin/memcached is added");
    let applied = node.run(&["apply", "/root/site/site.hcl", "--rehearse"]).success();
    assert!(
        applied.stdout.contains("rehearsal: 1 created")
            && applied.stdout.contains("apply: 1 created"),
        "{applied}"
    );
}

#[test]
fn apply_has_the_outcomes_of_its_rehearsal() {
    let node = node();
    let web = include_str!("../../docs/examples/web/site.hcl");
    // The second version finds the service running, so it restarts it.
    for manifest in [web.to_owned(), web.replace("8080", "8081")] {
        let rehearsal = rehearse(&node, &manifest, &["--json"]);
        let _ = node.run(&["apply", "/root/site/site.hcl"]).success();
        assert_eq!(compare_with_apply(&rehearsal, &node), [""; 0]);
    }
    assert_contains(
        &rehearse(&node, &web.replace("8080", "8081"), &[]).success(),
        "rehearsal: no changes, 8 unchanged",
    );
    assert_eq!(
        in_copy(&node, &[], "ls /var/lib/runtime | grep -c undo").stdout.lines().last(),
        Some("0")
    );
    assert!(node.machine.has("/var/lib/runtime/undo"));
}

#[test]
fn impossible_resources_are_not_rehearsed() {
    let node = node();
    node.machine.shell("mkdir /mnt/share; mount -t ramfs none /mnt/share");
    let swappiness = node.machine.read("/proc/sys/vm/swappiness").trim().parse::<u8>().unwrap() + 1;
    let manifest = [
        resource(
            "sysctl",
            "vm",
            &format!("name = \"60-vm\"; values = {{ \"vm.swappiness\" = {swappiness} }}"),
        ),
        resource(
            "sysctl",
            "net",
            "name = \"60-net\"; values = { \"net.ipv4.ip_default_ttl\" = 77 }",
        ),
        resource(
            "file",
            "after_vm",
            "path = \"/srv/a\"; content = \"\"; meta { require = [sysctl.vm] }",
        ),
        resource("swap", "main", "path = \"/swapfile\"; size = \"64GiB\""),
        resource("mount", "data", "path = \"/data\"; device = \"/dev/sdz\"; fstype = \"ext4\""),
        resource("mount", "cache", "path = \"/srv/cache\"; device = \"tmpfs\"; fstype = \"tmpfs\""),
        resource("file", "shared", "path = \"/mnt/share/a\"; content = \"\""),
        shell_command("fetch", "bash -c ': > /dev/tcp/192.0.2.1/80'", "creates = \"/srv/b\""),
        resource(
            "file",
            "after_fetch",
            "path = \"/srv/c\"; content = \"\"; meta { require = [exec.fetch] }",
        ),
    ];
    let stdout = rehearse(&node, &manifest.concat(), &[]).exits_with(3).stdout;
    let change = format!("\"{}\" -> \"{swappiness}\"", swappiness - 1);
    insta::assert_snapshot!(stdout.replace(&change, "OLD -> NEW"), @r#"
    rehearsal of site
    warning: the copy lacks these file systems: `/mnt/share` (ramfs)
    note: this node has no policy: manifests may change anything with the built-in resource types
      hint: `runtime policy suggest SITE.hcl` prints a policy that allows only what a manifest needs

      ? sysctl.vm is not rehearsed: it changes the kernel, which the copy shares with the node
          values               = (changed) (`/etc/sysctl.d/60-vm.conf` does not exist)
          values.vm.swappiness = OLD -> NEW (the running kernel has another value)

      + sysctl.net created
          values                         = (as declared)
          values.net.ipv4.ip_default_ttl = "77"

      + file.after_vm created
          ensure = "file"

      ? swap.main is not rehearsed: it needs a block device
      ? mount.data is not rehearsed: it needs a block device

      + mount.cache created
          device = (as declared)
          ensure = "mounted"

      ? file.shared is not rehearsed: the copy lacks `/mnt/share`

      ? exec.fetch is not rehearsed: it needs the network (the command printed: bash: connect: Network is unreachable; bash: line 1: /dev/tcp/192.0.2.1/80: Network is unreachable)
          command = "/bin/sh -c 'bash -c '\\'': > /dev/tcp/192.0.2.1/80'\\'''" (`/srv/b` does not exist)

      ? file.after_fetch is not rehearsed: requires `exec.fetch` (not rehearsed)

    rehearsal: 3 created, 6 not rehearsed
    "#);
    let reboot = rehearse(&node, &shell_command("a", "systemctl reboot -ff", "always = true"), &[]);
    assert!(reboot.exits_with(3).stderr.contains("the copy has shut down"));
}

#[test]
fn root_in_the_copy_reaches_nothing_of_the_node() {
    let node = node();
    node.unit("old.service", &listener(7001));
    node.machine.shell(
        "systemctl start old; ip address add 192.0.2.5/32 dev lo; mknod /srv/zero c 1 5; mkfifo /srv/fifo
        perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(Local => q(/srv/socket), Listen => 9); fork or sleep' > /dev/null 2>&1",
    );
    let _ = in_copy(&node, &[], "").success();
    // Each of these would be harmless if it worked.
    let attacks = [
        "mknod /dev/other c 1 5",
        "echo > /srv/zero",
        "mount -o remount,bind,dev /",
        "mkdir /mnt/a; mount --bind /srv /mnt/a && mount -o remount,bind,dev /mnt/a",
        "mount -o remount,bind,rw /run/machine/bin/runtime",
        "mount -t devtmpfs none /mnt",
        "cat /proc/sys/vm/swappiness > /tmp/a; cat /tmp/a > /proc/sys/vm/swappiness",
        "echo h > /proc/sysrq-trigger",
        "dmesg",
        "perl -e '$context = q(\\0) x 8; syscall(206, 1, $context); exit $!{ENOSYS}'",
        "perl -e '$name = q(a); exit(syscall(319, $name, 4) < 0)'",
        "ulimit -c 0; grep 'core file size *0' /proc/self/limits",
        "perl -e 'syscall(175, 0, 0, 0); exit $!{EPERM}'",
        "perl -e 'socket(S, 40, 1, 0) or exit 1'",
        "bash -c ': > /dev/tcp/127.0.0.1/7001'",
        "bash -c ': > /dev/tcp/192.0.2.5/7001'",
        "perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new(q(/srv/socket)) or exit 1'",
        "port=$(grep -om1 '1:[0-9]*' /etc/apt/apt.conf.d/zz-*); exec 3<> /dev/tcp/127.0.0.1/${port#1:}; printf 'CONNECT 127.0.0.1:7001 HTTP/1.1\\r\\n\\r\\n' >&3; ! grep 403 <&3",
        "mkdir /mnt/b; mount -t cgroup -o memory none /mnt/b && echo -1 > /mnt/b/memory.limit_in_bytes",
        "echo 1 > /sys/fs/cgroup/../cgroup.kill",
        "pgrep -f IO::Socket::[I]NET",
        ": < /dev/tty",
    ];
    let script = attacks.map(|it| {
        format!(
            "bash -c {} > /dev/null 2>&1 && echo {0}\n",
            testkit::machine::ssh::quoted(it.as_ref())
        )
    });
    let before = node.machine.shell(SNAPSHOT);
    let output = in_copy(
        &node,
        &[],
        &(script.concat()
            + "rm -rf /srv /home /var/lib; echo done; ip -o address | grep -c 192.0.2.5"),
    )
    .success();
    assert!(output.stdout.ends_with("no changes\ndone\n1\n"), "{output}");
    let floods = [
        ("cat /dev/zero > /srv/large", "for memory and written files"),
        ("tail /dev/zero", "for memory and written files"),
    ];
    for (script, limit) in floods {
        let output = in_copy(&node, &["--memory", "400MiB"], script).exits_with(1);
        assert!(output.stderr.contains(limit), "{output}");
    }
    let output = in_copy(
        &node,
        &[],
        "perl -e 'for (1..5000) { defined($p = fork) or last; $p or sleep } sleep'",
    )
    .exits_with(1);
    assert!(output.stderr.contains("limit of processes"), "{output}");
    assert_eq!(node.machine.shell(SNAPSHOT), before);
}

#[test]
fn open_network_reaches_other_servers_only() {
    let node = node().with_packages("curl mini-httpd");
    node.machine.shell(
        "ip netns add far; ip link add near type veth peer name far netns far
        ip address add 198.51.100.1/24 dev near; ip link set near up
        ip -n far address add 198.51.100.2/24 dev far; ip -n far link set far up; echo here > /srv/page
        for place in '' 'ip netns exec far'; do $place mini_httpd -p 8099 -h 0.0.0.0 -d /srv > /dev/null 2>&1; done
        for host in 1 2; do curl -fs --retry 9 --retry-connrefused 198.51.100.$host:8099/page; done",
    );
    let script = "for host in 1 2; do curl -fs 198.51.100.$host:8099/page || echo closed; done";
    let (closed, open) = (in_copy(&node, &[], script), in_copy(&node, &["--network"], script));
    assert!(closed.stdout.ends_with("\nclosed\nclosed\n"), "{closed}");
    assert!(open.stdout.ends_with("\nclosed\nhere\n") && open.stdout.contains("is real"), "{open}");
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
fn killed_rehearsals_leave_nothing() {
    let node = node();
    let _ = rehearse(&node, &service("a", &listener(7000)), &[]).success();
    let before = node.machine.shell(SNAPSHOT);
    // Every other time, the helpers die too.
    node.machine.shell(
        "for i in $(seq 16); do
            runtime rehearse /root/site/site.hcl > /dev/null 2>&1 &
            sleep $(shuf -i 0-2 -n 1).$(shuf -i 0-9 -n 1); kill -KILL $! $([ $((i % 2)) = 0 ] && pgrep -f '^runtime .machine') || true; wait
        done
        while pgrep -f '^runtime|--unit=[b]asic' > /dev/null; do sleep 0.1; done",
    );
    let _ = node.run(&["rehearse", "/root/site/site.hcl"]).success();
    assert_eq!(node.machine.shell(SNAPSHOT), before);
}

#[test]
fn database_of_the_node_is_not_disturbed() {
    let node = node().with_packages("postgresql");
    node.machine.shell(
        "cd /; pg_ctlcluster 15 main start || true; until pg_isready -q; do sleep 0.1; done
        su postgres -c 'psql -qc \"create table note (n serial)\"; pg_basebackup -c fast -R -h /run/postgresql -D /tmp/replica
            touch /tmp/replica/postgresql.conf; echo local all all trust > /tmp/replica/pg_hba.conf
            /usr/lib/postgresql/15/bin/pg_ctl -s -D /tmp/replica -o \"-p 5433\" -l /tmp/replica.log start'",
    );
    let load = "cd /; n=0; until [ -e /tmp/stop ]; do psql -qc 'insert into note default values' || exit 1; n=$((n + 1)); sleep 0.05; done; echo $n";
    let load = node
        .machine
        .command(&["su", "postgres", "-c", load])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let manifest = shell_command(
        "drop",
        "cd /; su postgres -c 'psql -c \"drop table note\"' && touch /srv/a",
        "creates = \"/srv/a\"",
    );
    assert_contains(&rehearse(&node, &manifest, &[]).exits_with(1), "`postgresql@15-main.service`");
    assert_contains(
        &rehearse(&node, &manifest, &["--start", "postgresql@15-main"]).success(),
        "exec.drop",
    );
    node.machine.shell("touch /tmp/stop");
    let inserted = String::from_utf8(load.wait_with_output().unwrap().stdout).unwrap();
    let count =
        |port: u16| format!("su postgres -c 'psql -p {port} -Atc \"select count(*) from note\"'");
    assert_eq!(node.machine.shell(&format!("cd /; {}", count(5432))), inserted);
    node.machine.shell(&format!(
        "cd /; until [ $({}) = {} ]; do sleep 0.1; done",
        count(5433),
        inserted.trim()
    ));
    assert_eq!(node.machine.shell("grep -c 'started streaming' /tmp/replica.log"), "1\n");
}

#[test]
fn unsafe_copy_is_refused() {
    let node =
        ServiceTestMachine::with(crate::with_runtime(System::Debian).without_overlay().boot());
    let refusal = |missing: &str| {
        let output = in_copy(&node, &[], "").exits_with(4);
        assert!(output.stderr.contains(missing), "{output}");
    };
    node.machine.shell("mkdir /mnt/ram; mount -t ramfs none /mnt/ram");
    if !node.machine.read("/sys/fs/cgroup/cgroup.subtree_control").contains("memory") {
        refusal("no `memory` controller");
    }
    node.machine.mount_controllers();
    let output = in_copy(&node, &["--image", "/mnt/ram"], "").exits_with(4);
    assert!(output.stderr.contains("no id-mapped mounts"), "{output}");
    let output = node.machine.run(&[
        "unshare",
        "--map-root-user",
        "runtime",
        "rehearse",
        "/root/site/empty.hcl",
    ]);
    assert!(output.exits_with(4).stderr.contains("user namespace"));
}

#[test]
fn shell_has_a_terminal_of_the_copy() {
    let node = node();
    node.machine.write("/root/site/empty.hcl", "");
    let typed = "(until [ -e /tmp/out ] && grep -q '# ' /tmp/out; do sleep 0.1; done; echo 'tty; echo $((6 * 7)) | tee /srv/a; exit'; until grep -q ^42 /tmp/out; do sleep 0.1; done) \
        | script -qefc 'runtime rehearse /root/site/empty.hcl --shell' /tmp/out";
    let output = node.machine.shell(typed);
    assert!(output.contains("/dev/pts/0\r\n42") && !node.machine.has("/srv/a"), "{output:?}");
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

    hosts.write("flawed/flawed.wasm", guests::FLAWED);
    hosts.write("flawed/try.hcl", try_file("converges"));
    let (code, text) = hosts.typed("module try flawed --component flawed/flawed.wasm --on web1");
    assert!(code == Some(1) && text.contains("FAILED     converges"), "{text}");
}

#[test]
fn roles_are_tested_on_images() {
    let node = node().with_packages("docker-registry skopeo");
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
    insta::assert_snapshot!(node.run(&["test", "/root/site"]).exits_with(1).stdout, @r#"
    /root/site/site.test.hcl
      passed  archive
      FAILED  registry
        /root/site/site.test.hcl:12:3: `new`: expected text without "here", found "here\n"
        /root/site/site.test.hcl:16:3: `old`: expected exit code 0, found exit code 1: cat: /etc/old: No such file or directory
        /root/site/site.test.hcl:17:3: `key`: the check fails, and its output has a sensitive value
      FAILED  restless
        /root/site/site.test.hcl:19:1: `exec.a` never settles: a second apply changes `command` again

    3 tests: 1 passed, 2 failed
    "#);
    let booted = in_copy(&node, &["--image", "/"], "systemctl is-active multi-user.target");
    assert!(booted.success().stdout.ends_with("\nactive\n"));
}

/// Returns a `try.hcl` in which the second object has this flaw. That of `plan-was-true` is in the first.
fn try_file(flaw: &str) -> String {
    let flaws = if flaw == "plan-was-true" { [flaw, "none"] } else { ["none", flaw] };
    let one = resource(
        "flawed",
        "one",
        &format!("path = \"/srv/one\"; text = \"a\"; flaw = \"{}\"", flaws[0]),
    );
    let secret = if flaw == "plan-was-true" { "" } else { "; secret = var.secret" };
    let two = format!(
        "path = \"/srv/two\"; text = \"a\"; flaw = \"{}\"{secret}; meta {{ require = [flawed.one] }}",
        flaws[1]
    );
    let two = resource("flawed", "two", &two);
    format!(
        "setup = [\"mkdir /srv/one /srv/two\"]\nspoil = [\"echo b > /srv/two/data\"]\nstep \"new\" {{\n{one}{two}}}\n"
    )
}

fn try_module(machine: &Machine, flaw: &str) -> MachineOutput {
    machine.write("/root/flawed/flawed.wasm", guests::FLAWED);
    machine.write("/root/flawed/try.hcl", try_file(flaw));
    machine.run(&[
        "runtime",
        "module",
        "try",
        "/root/flawed",
        "--component",
        "/root/flawed/flawed.wasm",
    ])
}

fn node_without_init() -> Machine {
    let machine = crate::with_runtime(System::Debian).without_overlay().enter();
    machine.mount_controllers();
    machine
}

#[test]
fn sound_module_passes_all_rules() {
    let machine = node_without_init();
    let stdout = try_module(&machine, "none").success().stdout;
    insta::with_settings!({ filters => [("sha256:[0-9a-f]{64}", "DIGEST")] }, { insta::assert_snapshot!(stdout, @r#"
    step "new"
      passed     plan-changes-nothing
      passed     converges
      passed     plan-was-true
      passed     second-run-idle
      passed     repairs
      passed     recovers
    all steps
      passed     deletes
      passed     secret-stays

    warning: no step has needed the request `processes.run /bin/sh`
    the module has run under this row:
    module "flawed" {
      digest = "DIGEST"
      files { read = ["/srv/**"] }
      files { write = ["/srv/**"] }
      processes {
        run        = [["/bin/sh", "-c", "*"]]
        stdin      = true
        unconfined = true
      }
    }

    8 passed, 0 failed, 0 not tried
    "#) });
    assert!(!machine.has("/srv/one") && !machine.has("/var/lib/runtime-try"));
}

#[test]
fn flawed_modules_fail_their_rules() {
    let machine = node_without_init();
    let rules = [
        "plan-changes-nothing",
        "converges",
        "plan-was-true",
        "second-run-idle",
        "repairs",
        "recovers",
        "deletes",
        "secret-stays",
    ];
    for rule in rules {
        let output = try_module(&machine, rule).exits_with(1);
        let failed = output.stdout.lines().filter_map(|line| line.strip_prefix("  FAILED"));
        assert_eq!(Vec::from_iter(failed.map(str::trim)), [rule], "{output}");
    }
}
