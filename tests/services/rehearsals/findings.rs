//! The findings of rehearsals, and the resources that they cannot try.

use super::{
    SNAPSHOT, compare_with_apply, in_copy, listener, node, rehearse, service, shell_command,
};
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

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
    for (name, address) in [("local", "127.0.0.2"), ("third", "127.0.0.3")] {
        let lines = listener(7002).replace("Listen", &format!("LocalAddr => q({address}), Listen"));
        node.unit(&format!("{name}.service"), &lines);
    }
    // The process outside of any service has the name of one.
    node.machine.shell(
        "systemctl start local third; truncate -s 2M /run/large; cp /usr/bin/perl /srv/a.service
        systemd-run -q --scope /srv/a.service -MIO::Socket::INET -e 'fork or sleep if *S = IO::Socket::INET->new(LocalPort => 7003, Listen => 1)' > /dev/null 2>&1",
    );
    let once = |script: &str| {
        shell_command("a", &format!("{script}; touch /srv/a"), "creates = \"/srv/a\"")
    };
    let empty_file =
        |path: &str| resource("file", "a", &format!("path = \"{path}\"; content = \"\""));
    let bind = "path = \"/mnt\"; device = \"/no/such\"; fstype = \"none\"; options = [\"bind\"]";
    let moved = "systemctl stop local; systemd-run -u other -p Type=forking perl -MIO::Socket::INET -e \
        'fork or sleep if *S = IO::Socket::INET->new(LocalAddr => q(127.0.0.3:7002), Listen => 1)'";
    let cases = [
        (once("touch /srv/bad; systemctl try-restart old"), 1, "unit old.service has failed"),
        (once("systemctl stop old"), 0, "unit old.service is stopped"),
        (service("a", &udp), 1, "port 51820/udp is opened by `a.service`, but `old.service`"),
        (once("head -c 5M /dev/zero > /srv/small/a"), 1, "file system /srv/small needs 5"),
        (empty_file("/srv/fixed/a"), 1, "Read-only file system"),
        (once("cd /srv/few; touch $(seq 50)"), 1, "needs 50 inodes"),
        (once("cd /srv/small; cp old new; mv new old"), 1, "file system /srv/small needs"),
        (once("usermod -d /srv worker"), 1, "user worker loses"),
        (once("test -s /etc/passwd || exit 1"), 0, "exec.a"),
        (empty_file("/run/thing/link/f"), 1, "unsafe path"),
        (empty_file("/run/thing/new"), 0, "file.a created"),
        (empty_file("/run/thing"), 1, "found a directory"),
        (
            once("usermod -u 1501 worker"),
            1,
            "user worker loses its id or home, while it runs `old.service`",
        ),
        (once("test -s /var/log/large && exit 1"), 1, "exec.a failed"),
        (resource("mount", "a", bind), 1, "mount.a failed"),
        (once("echo Network is unreachable >&2; echo syntax error >&2; exit 2"), 1, "syntax error"),
        (once("rm /usr/bin/systemctl"), 1, "cannot list the accounts and units"),
        (once("rm /etc/group; mkfifo /etc/group"), 0, "group root is removed"),
        (once(moved), 1, "port 7002/tcp is opened by `other.service`, but `third.service` has it"),
        (
            service("a", &listener(7003)),
            1,
            "port 7003/tcp is opened by `a.service`, but `a` has it",
        ),
        (empty_file("/run/large"), 3, "the copy lacks `/run/large`"),
        (
            resource("file", "a", "path = \"/run/thing\"; ensure = \"absent\"; force = true"),
            3,
            "the copy lacks the entries of `/run/thing`",
        ),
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

      + package.cache created: memcached
          version = "VERSION"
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
    let web = include_str!("../../../docs/examples/web/site.hcl");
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
        shell_command(
            "fetch",
            "bash -c ': > /dev/tcp/192.0.2.1/80'",
            "creates = \"/srv/b\"\n  meta { needs = [\"network\"] }",
        ),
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

      ? sysctl.vm is not rehearsed: it changes the kernel, which the copy shares with the node
          values               = (changed) (`/etc/sysctl.d/60-vm.conf` does not exist)
          values.vm.swappiness = OLD -> NEW (the running kernel has another value)
          log: in the copy: cannot set the parameter `vm.swappiness`: the operating system refused: the parameter `vm.swappiness`: Permission denied

      + sysctl.net created: parameter net.ipv4.ip_default_ttl, /etc/sysctl.d/60-net.conf
          values.net.ipv4.ip_default_ttl = "77"

      ? file.after_vm is not rehearsed: requires `sysctl.vm` (unknown)
      ? swap.main is not rehearsed: it needs a block device
      ? mount.data is not rehearsed: it needs a block device

      + mount.cache created: /etc/fstab, /srv/cache
          ensure = "mounted"

      ? file.shared is not rehearsed: the copy lacks `/mnt/share`

      ? exec.fetch is not rehearsed: it needs the network
          command = "/bin/sh -c 'bash -c '\\'': > /dev/tcp/192.0.2.1/80'\\'''" (`/srv/b` does not exist)
          log: in the copy: the command failed: exited with code 1, expected 0
          log: in the copy: the command printed: bash: connect: Network is unreachable
          log: bash: line 1: /dev/tcp/192.0.2.1/80: Network is unreachable

      ? file.after_fetch is not rehearsed: requires `exec.fetch` (unknown)

    rehearsal: 2 created, 7 unknown
    "#);
    let reboot = rehearse(&node, &shell_command("a", "systemctl reboot -ff", "always = true"), &[]);
    assert!(reboot.exits_with(3).stderr.contains("the copy has shut down"));
}

#[test]
fn run_with_a_secret_withholds_new_names() {
    let node = ServiceTestMachine::rehearsing_with("curl");
    let script = "name=$(echo $KEY | rev); useradd $name; mkdir /etc/$name; touch /etc/$name/a /etc/apt/$name
        echo >> /etc/motd; systemd-run -qu $name --wait false; systemd-run -qu $name-port -p Type=forking \
        perl -MIO::Socket::INET -e 'fork or sleep if *S = IO::Socket::INET->new(LocalPort => 7007, Listen => 1)'
        curl -sx $(grep -om1 'http:/[^\"]*' /etc/apt/apt.conf.d/zz-*) http://$name.example; touch /srv/a";
    let manifest = |key: &str| {
        "variable \"key\" {\n  default = \"zq7x\"\n  sensitive = true\n}\n".to_owned()
            + &shell_command(
                "a",
                "sh /root/script",
                &format!("creates = \"/srv/a\"\n  environment = {{ KEY = {key} }}"),
            )
    };
    node.machine.write("/root/script", script);
    node.machine.shell(
        "install -dm 700 /etc/runtime/secrets; umask 077; printf zq7x > /etc/runtime/secrets/key",
    );
    let stdout = rehearse(&node, &manifest("var.key"), &[]).exits_with(1).stdout;
    insta::assert_snapshot!(stdout, @"
    rehearsal of site
    warning: the copy could not reach `(withheld)`
      hint: `--set rehearsal_network=true` lets it download from any server
    note: some names are withheld, because they contain a sensitive value or come from a command that got one
      hint: `--reveal` shows them

      ~ exec.a updated
          command as root: KEY=(sensitive) /bin/sh -c 'sh /root/script'
          because: `/srv/a` does not exist

    problems:
        unit (withheld) has failed

    changes that no resource declares:
        user (withheld) is added
        group (withheld) is added
        port (withheld) is opened by `(withheld)`
        file /etc/(withheld) is added
        file /etc/apt/(withheld) is added
        file /etc/motd is changed

    rehearsal: 1 updated; 1 problem
    ");
    // A command without the secret makes these names.
    let other = shell_command(
        "b",
        "useradd plain; touch /etc/plain /etc/$(printf zq%sx 7)",
        "creates = \"/etc/plain\"",
    );
    let shown = rehearse(&node, &(manifest("var.key") + &other), &[]).exits_with(1).stdout;
    assert!(
        shown.contains("user plain is added") && shown.contains("file /etc/plain is added"),
        "{shown}"
    );
    assert!(!shown.contains("x7qz") && !shown.contains("zq7x"), "{shown}");
    for key in ["var.key", "secret(\"key\")"] {
        node.machine.write("/root/site/site.hcl", manifest(key));
        node.machine.shell("runtime policy suggest /root/site/site.hcl > /root/policy; mv /root/policy /etc/runtime/policy.hcl");
        let shows_name =
            |option| rehearse(&node, &manifest(key), &[option]).to_string().contains("x7qz");
        assert_eq!(
            ["--files", "--json", "--reveal"].map(shows_name),
            [false, false, true],
            "{key}"
        );
    }
}

#[test]
fn shared_and_running_files_are_named() {
    let node = node();
    node.machine.shell("cd /srv; mkdir data view full small; mount --bind data view; touch one; ln one two; cp /bin/sleep program");
    node.unit("old.service", "ExecStart=/srv/program 600");
    node.machine
        .write("/lib/systemd/system/masked.service", "[Service]\nExecStart=/bin/sleep 600\n");
    node.machine.shell(
        "touch -d yesterday /srv/program; systemctl start old
        systemctl mask --runtime masked; mount -t tmpfs -o size=1M none /srv/full; head -c 1M /dev/zero > /srv/full/a
        mount -t tmpfs -o size=8M none /srv/small; mkdir /srv/small/deep /srv/large
        mount -t tmpfs -o size=300M none /srv/large",
    );
    let cases = [
        ("echo a >> one", 3, "not rehearsed:\n    file /srv/one has other hard links"),
        ("echo a >> one; echo a >> two", 0, "exec.a updated"),
        ("touch data/new", 3, "file /srv/view is also `/srv/data` on the node"),
        ("touch view/new", 3, "file /srv/view is also `/srv/data` on the node"),
        (
            "cp /bin/true program",
            1,
            "file /srv/program is overwritten, while `old.service` runs it",
        ),
        ("cp /bin/true new; mv new program", 0, "exec.a updated"),
        ("chmod 700 program", 0, "exec.a updated"),
        ("systemctl start masked", 1, "is masked"),
        ("true", 0, "may not fit on the node: `/srv/full` (0 B free)\n"),
        ("fallocate -l 9M small/a; rm small/a", 0, "`/srv/small` (8192 KiB free)"),
        ("fallocate -l 9M small/deep/a; rm small/deep/a", 0, "`/srv/small` (8192 KiB free)"),
        ("fallocate -l 400M large/a; sleep 2; rm large/a", 0, "`/srv/large` (300 MiB free)"),
    ];
    for (script, code, finding) in cases {
        let manifest = shell_command(
            "a",
            &format!("set -e; cd /srv; {script}; touch a"),
            "creates = \"/srv/a\"",
        );
        assert_contains(&rehearse(&node, &manifest, &[]).exits_with(code), finding);
    }
    assert_contains(&node.machine.run(&["cp", "/bin/true", "/srv/program"]), "Text file busy");
}

#[test]
fn only_a_stated_need_lets_the_apply_go_on() {
    let node = node();
    for (meta, result, is_applied) in
        [("", "failed", false), ("meta { needs = [\"network\"] }", "is not rehearsed", true)]
    {
        let script = "touch /srv/ran; echo Network is unreachable >&2; exit 2";
        let manifest = shell_command("a", script, &format!("creates = \"/srv/a\"\n  {meta}"));
        node.machine.write("/root/site/site.hcl", manifest);
        let output = node.run(&["apply", "/root/site/site.hcl", "--rehearse"]);
        assert_contains(&output, &format!("exec.a {result}"));
        assert_eq!(node.machine.has("/srv/ran"), is_applied, "{output}");
    }
}
