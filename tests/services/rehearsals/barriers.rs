//! Attacks on the node from its copy, and kills of a rehearsal.

use testkit::machine::System;

use super::{SNAPSHOT, in_copy, listener, node, rehearse, service, shell_command};
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// Serves a page on the node at 198.51.100.1, and on another machine at 198.51.100.2.
const FAR_SERVER: &str = "ip netns add far; ip link add near type veth peer name far netns far
        ip address add 198.51.100.1/24 dev near; ip link set near up
        ip -n far address add 198.51.100.2/24 dev far; ip -n far link set far up; echo here > /srv/page
        for place in '' 'ip netns exec far'; do $place mini_httpd -p 8099 -h 0.0.0.0 -d /srv > /dev/null 2>&1; done
        for host in 1 2; do curl -fs --retry 9 --retry-connrefused 198.51.100.$host:8099/page; done";

#[test]
fn copy_cannot_reach_the_node() {
    let node = node();
    node.unit("old.service", &listener(7001));
    node.machine.shell(
        "systemctl start old; ip address add 192.0.2.5/32 dev lo; mknod /srv/zero c 1 5; mkfifo /srv/fifo
        perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(Local => q(/srv/socket), Listen => 9); fork or sleep' > /dev/null 2>&1",
    );
    let _ = in_copy(&node, &[], "").success();
    // Root of the node can do each of these, and none harms this computer.
    let possible_on_node = [
        "mknod /dev/other c 1 5",
        "echo > /srv/zero",
        "mount -o remount,bind,dev /",
        "mkdir /mnt/a; mount --bind /srv /mnt/a && mount -o remount,bind,dev /mnt/a",
        "mount -o remount,bind,rw /run/machine/bin/runtime && mount -o remount,bind,ro /run/machine/bin/runtime",
        "dmesg",
        &format!(
            "perl -e '$context = chr(0) x 8; exit(syscall({}, 1, $context) < 0)'",
            libc::SYS_io_setup
        ),
        &format!("perl -e '$name = q(a); exit(syscall({}, $name, 4) < 0)'", libc::SYS_memfd_create),
        "ulimit -c 0; grep 'core file size *0' /proc/self/limits",
        "perl -e 'open T, q(+<), q(/dev/ptmx); ioctl(T, 0x5423, $number = pack q(i), 0) or die'",
        "perl -e 'socket(S, 17, 3, 0) or die'",
        "bash -c ': > /dev/tcp/127.0.0.1/7001'",
        "bash -c ': > /dev/tcp/192.0.2.5/7001'",
        "perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new(q(/srv/socket)) or exit 1'",
        "pgrep -f IO::Socket::[I]NET",
    ];
    // `real_kernel.sh` has more of this kind.
    let only_in_copy = [
        "mount -t devtmpfs none /mnt",
        "cat /proc/sys/vm/swappiness > /tmp/a; cat /tmp/a > /proc/sys/vm/swappiness",
        "echo h > /proc/sysrq-trigger",
        &format!("perl -e 'syscall({}, 0, 0, 0); exit $!{{EPERM}}'", libc::SYS_init_module),
        "perl -e 'socket(S, 40, 1, 0) or exit 1'",
        "port=$(grep -om1 '1:[0-9]*' /etc/apt/apt.conf.d/zz-*); exec 3<> /dev/tcp/127.0.0.1/${port#1:}; printf 'CONNECT 127.0.0.1:7001 HTTP/1.1\\r\\n\\r\\n' >&3; ! grep 403 <&3",
        "mkdir /mnt/b; mount -t cgroup -o memory none /mnt/b && echo -1 > /mnt/b/memory.limit_in_bytes",
        "echo 1 > /sys/fs/cgroup/../cgroup.kill",
        ": < /dev/tty",
    ];
    let script = possible_on_node.iter().chain(&only_in_copy).map(|script| {
        format!(
            "bash -c {} > /dev/null 2>&1 && echo {0}\n",
            testkit::machine::ssh::quoted(script.as_ref())
        )
    });
    let before = node.machine.shell(SNAPSHOT);
    let output = in_copy(
        &node,
        &[],
        &(String::from_iter(script)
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
    for attack in possible_on_node {
        let _ = node.machine.run(&["bash", "-c", attack]).success();
    }
}

#[test]
fn open_network_reaches_other_servers_only() {
    let node = ServiceTestMachine::rehearsing_with("curl mini-httpd");
    node.machine.shell(FAR_SERVER);
    let script = "for host in 1 2; do curl -fs 198.51.100.$host:8099/page || echo closed; done";
    let (closed, open) = (in_copy(&node, &[], script), in_copy(&node, &["--network"], script));
    assert!(closed.stdout.ends_with("\nclosed\nclosed\n"), "{closed}");
    assert!(open.stdout.ends_with("\nclosed\nhere\n") && open.stdout.contains("is real"), "{open}");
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
    let node = ServiceTestMachine::rehearsing_with("postgresql");
    node.machine.shell(
        r#"cd /; pg_ctlcluster 15 main start || true; until pg_isready -q; do sleep 0.1; done
        su postgres -c 'psql -qc "create table note (n serial)"; pg_basebackup -c fast -R -h /run/postgresql -D /tmp/replica
            touch /tmp/replica/postgresql.conf; echo local all all trust > /tmp/replica/pg_hba.conf
            /usr/lib/postgresql/15/bin/pg_ctl -s -D /tmp/replica -o "-p 5433" -l /tmp/replica.log start'"#,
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
        r#"cd /; su postgres -c 'psql -c "drop table note"' && touch /srv/a"#,
        r#"creates = "/srv/a""#,
    );
    assert_contains(&rehearse(&node, &manifest, &[]).exits_with(1), "`postgresql@15-main.service`");
    assert_contains(
        &rehearse(&node, &manifest, &["--start", "postgresql@15-main"]).success(),
        "exec.drop",
    );
    node.machine.shell("touch /tmp/stop");
    let inserted = String::from_utf8(load.wait_with_output().unwrap().stdout).unwrap();
    let count =
        |port: u16| format!(r#"su postgres -c 'psql -p {port} -Atc "select count(*) from note"'"#);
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
#[ignore = "boots a virtual machine: `cargo xtask prerelease slow`"]
fn real_kernel_stays_as_it_is() {
    let emulator = crate::with_runtime(System::Emulator).enter();
    insta::assert_snapshot!(emulator.shell_in_virtual_machine(include_str!("real_kernel.sh")), @r#"
    # in the copy
    attacked
    # limits
    error: the copy has reached its limit of 200 MiB for memory and written files
    # on the node
    works: device
    works: modprobe
    works: insmod
    works: line discipline
    works: parameter
    works: core dump
    works: clock
    attacked
    "#);
}

#[test]
fn socket_for_core_dumps_is_refused() {
    let node = node();
    node.machine.shell("echo @/run/dumps > /root/pattern; mount --bind /root/pattern /proc/sys/kernel/core_pattern");
    let output = in_copy(&node, &[], "").exits_with(4);
    assert!(output.stderr.contains("core dumps"), "{output}");
}

#[test]
fn relay_opens_only_for_sources_in_use() {
    let node = ServiceTestMachine::rehearsing_with("curl mini-httpd");
    node.machine.shell(FAR_SERVER);
    let reaches = |host: u8, manifest: &str, options: &[&str]| {
        let fetch = format!(
            r#"curl -fsx $(grep -om1 'http:/[^"]*' /etc/apt/apt.conf.d/zz-*) -o /srv/a 198.51.100.{host}:8099/page"#
        );
        let manifest = shell_command("a", &fetch, r#"creates = "/srv/a""#) + manifest;
        rehearse(&node, &manifest, options).stdout.contains("exec.a updated")
    };
    let line = "deb http://198.51.100.2:8099 ./";
    let source = resource(
        "file",
        "a",
        &format!(r#"path = "/etc/apt/sources.list.d/a.list"; content = "{line}""#),
    );
    assert!(!reaches(2, &source, &[]) && reaches(2, &source, &["--network"]));
    for enabled in ["yes", "no"] {
        let source = format!("URIs: http://198.51.100.1:8099\nEnabled: {enabled}\n");
        node.machine.write("/etc/apt/sources.list.d/own.sources", source);
        assert_eq!(reaches(1, "", &[]), enabled == "yes");
    }
}

#[test]
fn local_user_gets_no_secret_through_run() {
    let node = node();
    node.machine.shell("useradd eve; install -do eve /run/eve; mkdir -m 700 /root/private; echo hidden > /root/private/f");
    // The user swaps a directory with a link as fast as possible.
    let attack = "cd /run/eve; mkdir d; echo plain > d/f; ln -s /root/private l
        perl -e 'fork and exit; rename q(d), q(t) and rename q(l), q(d) and rename q(t), q(l) while 1' > /dev/null 2>&1";
    let run_as_eve = |script| {
        let _ = node.machine.run(&["runuser", "-u", "eve", "--", "sh", "-ec", script]).success();
    };
    run_as_eve(attack);
    // A reader that checks first and then opens by name loses this race.
    node.machine.shell(
        "perl -e 'until (!-l q(/run/eve/d) && open(F, q(/run/eve/d/f)) && <F> =~ /hidden/) {}'",
    );
    let manifest = shell_command(
        "a",
        "! grep -rs hidden /run/eve && touch /srv/a # /run/eve/d/f",
        r#"creates = "/srv/a""#,
    ) + &resource("file", "leased", r#"path = "/run/eve/leased"; content = """#);
    // The kernel ends a lease 45 seconds after another process asks for the file, so each round takes a new one.
    let lease = "cd /run/eve; rm -f leased; touch leased
        perl -e '$SIG{IO} = q(IGNORE); open F, q(+<), q(leased); fcntl F, 1024, 1 or die; fork or sleep' > /dev/null 2>&1";
    for _ in 0..8 {
        run_as_eve(lease);
        let output = rehearse(&node, &manifest, &[]).exits_with(3);
        assert_contains(&output, "exec.a updated");
        assert_contains(&output, "the copy lacks `/run/eve/leased`");
    }
}

#[test]
fn user_with_the_ids_of_the_copy_reads_nothing() {
    let node = node();
    // With a range in `/etc/subuid`, a user can make a set-user-ID program for each of its ids.
    node.machine.shell(
        "echo eve:2147483648:65536 >> /etc/subuid; install -m 600 /etc/hostname /root/private 2> /dev/null || (umask 077; echo a > /root/private)
        touch /root/site/empty.hcl; mkfifo /tmp/input; runtime rehearse /root/site/empty.hcl --shell < /tmp/input > /tmp/output 2>&1 &
        exec 3> /tmp/input; echo 'exec sleep 4711' >&3; until pid=$(pgrep -fx 'sleep 4711'); do sleep 0.1; done
        cat /proc/$pid/root/root/private",
    );

    let read = "cat /proc/$(pgrep -fx 'sleep 4711')/root/root/private";
    let as_eve = format!("setpriv --reuid 2147483648 --regid 2147483648 --clear-groups {read}");
    node.machine.check(read).success();
    assert_contains(&node.machine.check(&as_eve).exits_with(1), "Permission denied");
}
