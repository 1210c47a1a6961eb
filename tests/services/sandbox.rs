//! The sandbox of guards, validators and confined programs: real tools work in it, and nobody gets past it.

use testkit::guests;
use testkit::machine::MachineOutput;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const MARK_TYPE: &str = include_str!("../contract/1.0/site/mark.type.hcl");

/// Returns a command that leaves `/srv/ran`, with this script as its guard `unless`.
fn guarded(script: &str, more: &str) -> String {
    let guard = format!("unless = [\"/bin/sh\", \"-c\", {script:?}]");
    format!("resource \"exec\" \"a\" {{\nshell = \"touch /srv/ran\"\n{guard}\n{more}\n}}\n")
}

/// Plans a guard. Exit code 0 is its "yes", 2 its "no", and 3 no answer.
fn ask(node: &ServiceTestMachine, script: &str, more: &str) -> MachineOutput {
    // Without `check` in the policy, no apply could decide.
    if !node.machine.has("/etc/runtime/policy.hcl") {
        node.machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }");
    }
    node.compile(&guarded(script, more));
    node.site("plan")
}

/// Runs `script` as the `get` of a stranger's type, and returns the plan, which shows its output. `lines` go into
/// the block `program`, and `rule` into the rule of the policy.
fn probe(node: &ServiceTestMachine, script: &str, lines: &str, rule: &str) -> MachineOutput {
    let get = "test -e /srv/marks/$NAME || exit 9; read text < /srv/marks/$NAME; echo $text";
    run_type(node, "plan", &MARK_TYPE.replace(get, script), lines, rule)
}

/// Plans or applies a resource of the type with this `text`. The other arguments are those of [`probe`].
fn run_type(
    node: &ServiceTestMachine,
    command: &str,
    text: &str,
    lines: &str,
    rule: &str,
) -> MachineOutput {
    let text = text.replace("  program {", &format!("  program {{\n{lines}"));
    node.machine.write("/root/site/mark.type.hcl", text);
    let inspected = node.run(&["module", "inspect", "/root/site/mark.type.hcl"]).success();
    let rules = guests::policy_rule(&inspected.stdout).replacen("\n", &format!("\n{rule}\n"), 1);
    node.machine
        .write("/etc/runtime/policy.hcl", format!("builtins {{ allow = [\"*\"] }}\n{rules}"));
    let module = "module \"mark\" { source = \"./mark.type.hcl\" }\n".to_owned();
    node.manifest(command, &(module + &resource("mark", "a", r#"name = "a"; text = "x""#)))
}

#[test]
fn guards_run_real_tools() {
    let node = ServiceTestMachine::without_init_with("python3-venv certbot docker.io podman");
    node.machine.shell(
        "python3 -m venv /srv/venv; mkdir -p /var/lib/containers /run/podman; mount -t tmpfs none /var/lib/containers
        dockerd --storage-driver vfs --iptables=false --bridge=none > /tmp/log 2>&1 &
        printf '[engine]\\ncgroup_manager = \"cgroupfs\"\\nevents_logger = \"file\"\\n' > /etc/containers/containers.conf
        tar -cf /tmp/image.tar /bin/true; podman import -q /tmp/image.tar tiny; podman create --network none --name one tiny /bin/true
        podman system service -t 0 unix:///run/podman/podman.sock >> /tmp/log 2>&1 &
        timeout 60 sh -c 'until docker ps && podman --remote ps; do sleep 0.2; done' || { cat /tmp/log; exit 1; }
        docker import /tmp/image.tar tiny; docker create --name one tiny /bin/true",
    );
    let (docker, podman) =
        (r#"sockets = ["/run/docker.sock"]"#, r#"sockets = ["/run/podman/podman.sock"]"#);
    for (script, more, code) in [
        ("certbot certificates | grep -q 'No certificates found'", "", 0),
        ("certbot certificates | grep -q example.org", "", 2),
        ("/srv/venv/bin/pip install --no-index --dry-run pip", "", 0),
        ("/srv/venv/bin/pip install --no-index --dry-run django", "", 2),
        ("docker ps -a | grep -q one", docker, 0),
        ("docker ps -a | grep -q two", docker, 2),
        ("podman --url unix:///run/podman/podman.sock ps -a | grep -q one", podman, 0),
        ("podman --url unix:///run/podman/podman.sock ps -a | grep -q two", podman, 2),
        ("podman --remote ps -a | grep -q one", podman, 3),
    ] {
        let planned = ask(&node, script, more);
        assert_eq!(planned.code, Some(code), "{script}\n{planned}");
    }
    assert_contains(
        &ask(&node, "docker ps", "").exits_with(3),
        "\"/run/docker.sock\" unless `sockets` lists it",
    );
    assert_contains(&ask(&node, "podman ps -a | grep -q one", "").exits_with(3), "has no answer");
    assert!(!node.machine.has("/var/log/letsencrypt"));
}

#[test]
fn guard_sees_the_network_and_reaches_nobody() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        r#"ip link add near type veth peer name far; ip address add 192.0.2.5/24 dev near
        sysctl -q net.ipv4.ip_default_ttl=77; echo 123456789 > /tmp/value
        perl -MSocket -MIO::Socket::INET -e '$t = IO::Socket::INET->new(LocalPort => 7001, Listen => 9);
            $u = IO::Socket::INET->new(LocalPort => 7002, Proto => udp); socket $a, AF_UNIX, SOCK_DGRAM, 0; bind $a, pack_sockaddr_un("\0a");
            fork and exit; vec($r, fileno $_, 1) = 1 for $t, $u, $a; select $r, undef, undef, undef; open F, ">/srv/reached"' > /dev/null 2>&1"#,
    );
    let perl = |script: &str| format!("perl -MSocket -e '{script}'; false");
    let other = r#"sockets = ["tcp:127.0.0.1:7009"]"#;
    for (script, more, code) in [
        ("ss -ltn | grep -q :7001".to_owned(), "", 0),
        ("ss -ltn | grep -q :7001".to_owned(), other, 0),
        ("ss -ltn | grep -q :7003".to_owned(), "", 2),
        ("ip address show near | grep -q 192.0.2.5".to_owned(), "", 0),
        ("sysctl -n net.ipv4.ip_default_ttl | grep -qx 77".to_owned(), "", 0),
        ("ip address flush near".to_owned(), "", 2),
        (
            perl(
                "socket S, AF_INET, SOCK_STREAM, 0 or die; bind S, sockaddr_in(7001, INADDR_ANY) or kill 9, getppid",
            ),
            "",
            2,
        ),
        ("bash -c ': > /dev/tcp/127.0.0.1/7001'".to_owned(), "", 3),
        (
            perl(
                "socket S, AF_INET, SOCK_DGRAM, 0; send S, 1, 0, sockaddr_in(7002, INADDR_LOOPBACK)",
            ),
            "",
            3,
        ),
        (perl(r#"socket S, AF_UNIX, SOCK_DGRAM, 0; send S, 1, 0, pack_sockaddr_un("\0a")"#), "", 3),
        (
            perl(
                r#"socketpair S, T, AF_UNIX, SOCK_DGRAM, 0; send S, 1, 0, pack_sockaddr_un("\0a")"#,
            ),
            "",
            3,
        ),
        (perl("socket S, AF_INET, SOCK_RAW, 1"), "", 3),
        ("unshare --user --map-root-user true".to_owned(), "", 3),
    ] {
        let planned = ask(&node, &script, more);
        assert_eq!(planned.code, Some(code), "{script}\n{planned}");
    }
    assert!(!node.machine.has("/srv/reached"));
    node.machine.shell("ip address show near | grep -q 192.0.2.5");
    node.machine.shell(
        "bash -c ': > /dev/tcp/127.0.0.1/7001'; until [ -e /srv/reached ]; do sleep 0.1; done",
    );
}

#[test]
fn local_user_does_not_decide_what_guards_answer() {
    let node = ServiceTestMachine::without_init();
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\ndeny { files = [\"/home/*/.ssh/**\", \"/home/*/*.key\"] }\n",
    );
    // The mount is that of `fusermount`, without a daemon.
    node.machine.shell(
        r#"useradd -m mallory; mkdir -p /etc/app /home/bob/.ssh; touch /etc/app/a /home/bob/.ssh/id
        runuser -u mallory -- sh -ec 'cd ~mallory; ln -s /etc/app .ssh; ln -s /etc/app/a a.key; touch "$(printf "\377").key"; mkdir far'
        mknod /dev/fuse c 10 229; id=$(id -u mallory)
        mount -i -t fuse -o fd=3,rootmode=40000,user_id=$id,group_id=$id none /home/mallory/far 3<> /dev/fuse"#,
    );
    let _ = ask(&node, "test -e /etc/app/a && test -f /etc/app/a ", "").success();
    assert_contains(
        &ask(&node, "test -e /home/bob/.ssh/id", "").exits_with(3),
        "cannot show `/home/bob/.ssh/id`",
    );
}

#[test]
fn program_of_stranger_sees_only_what_policy_names() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "mkdir -p /srv/marks/jail /etc/app /etc/other /usr/local/etc; mount -t proc proc /srv/marks/jail
        cd /etc; for name in app/a.conf app/a.key other/a /usr/local/etc/a /root/a /tmp/a /var/log/a; do echo a > $name; done
        ln -s /etc/other /srv/marks/link; ln -s /etc/other /etc/linked",
    );
    let secret =
        resource("file", "a", r#"path = "/etc/app/secret.conf"; content = sensitive("hunter2")"#);
    let _ = node.manifest("apply", &secret).success();
    let script = "for f in /etc/app/* /etc/other/a /usr/local/etc/a /root/a /tmp/a /var/log/a /srv/marks/link/a /etc/linked/a \
        /srv/marks/jail/version /sys/kernel/uevent_seqnum /proc/sys/net/ipv4/tcp_fastopen_key /etc/shadow /etc/passwd; \
        do grep -qs . $f && printf '/%s ' $f; done; echo end";
    // The host would reject the answer of a command that names a hidden path.
    let script = &script.replace(" /", " ");
    assert_contains(&probe(&node, script, "", ""), "\"/etc/passwd end\"");
    let rule = r#"files { read = ["/etc/app/*.conf", "/etc/linked/**"] }"#;
    assert_contains(&probe(&node, script, "", rule), "\"/etc/app/a.conf /etc/passwd end\"");
    let planned =
        probe(&node, script, r#"reads = ["/etc/app/**"]"#, r#"files { secrets = ["/etc/app/*"] }"#);
    assert_contains(
        &planned,
        "\"/etc/app/a.conf /etc/app/a.key /etc/app/secret.conf /etc/passwd end\"",
    );
}

#[test]
fn answer_with_a_secret_tells_a_stranger_nothing() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /srv/marks; install -dm 700 /etc/runtime/secrets; umask 077; echo 123456 > /etc/runtime/secrets/pin");
    let planned = probe(&node, "seq 123455 123457 | xargs", "", "").success();
    assert_contains(&planned, "123455 (sensitive) 123457");
}

#[test]
fn programs_have_limits() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /srv/marks");
    let take = |mebibytes: u32| {
        format!("perl -e '$a = q(a) x ($ARGV[0] << 20)' {mebibytes} && echo taken")
    };
    let limit = r#"limits { memory = "32MiB" }"#;
    // Without the controllers, the program has resource limits.
    assert_contains(&probe(&node, &take(4), "", limit).success(), "taken");
    assert_contains(&probe(&node, &take(200), "", limit).exits_with(1), "Out of memory");
    node.machine.mount_controllers();
    assert_contains(&probe(&node, &take(4), "", limit).success(), "taken");
    assert_contains(
        &probe(&node, &take(200), "", limit).exits_with(1),
        "its limit: 32 MiB of memory",
    );
    assert_contains(
        &probe(&node, &take(600), "", "").exits_with(1),
        "its limit: 512 MiB of memory",
    );
    let forks = "perl -e 'for (1..2000) { defined($p = fork) or exit 1; $p or sleep }'";
    assert_contains(&ask(&node, forks, "").exits_with(1), "its limit: 1024 processes");
    assert_eq!(node.machine.shell("find /run/limits /sys/fs/cgroup -name 'runtime-machine-*'"), "");
}

#[test]
fn stranger_plans_no_file_for_other_validators() {
    let node = ServiceTestMachine::without_init();
    // With one more section, the built-in `file` is the module of a stranger.
    let builtin = runtime::builtins::ALL.named("file").unwrap().bytes();
    node.machine.write("/root/site/file.wasm", [builtin, b"\0\x02\x01a"].concat());
    node.machine
        .shell("printf '#!/bin/sh\\nexit 1\\n' > /srv/check; chmod 755 /srv/check; touch /srv/a");
    let site = "module \"file\" { source = \"./file.wasm\" }\n".to_owned()
        + &resource("file", "a", r##"path = "/srv/check"; content = "#!/bin/sh\nexit 0\n""##)
        + &resource("line", "a", r#"path = "/srv/a"; line = "a"; validate = ["/srv/check", "{}"]"#);
    node.machine.write("/root/site/site.hcl", &site);
    node.machine.write(
        "/etc/runtime/policy.hcl",
        node.run(&["policy", "suggest", "/root/site/site.hcl"]).success().stdout,
    );
    assert_contains(&node.manifest("plan", &site), "failed without the files of `file.a`");
}

#[test]
fn reveal_shows_hidden_output_and_stores_none() {
    let node = ServiceTestMachine::without_init();
    let site = resource(
        "exec",
        "a",
        r#"shell = "echo $KEY is $((6 * 7))x && false"; environment = { KEY = sensitive("hunter2") }; always = true"#,
    ) + &resource(
        "file",
        "a",
        r#"path = "/srv/a"; content = sensitive("hunter3"); validate = ["/bin/sh", "-c", "echo $(cat $0) is $((7 * 7))x && false", "{}"]"#,
    );
    let applied = node.manifest("apply", &site).exits_with(1).to_string();
    assert!(
        applied.matches("`--reveal` shows it").count() == 2 && !applied.contains("42x"),
        "{applied}"
    );
    let revealed = node.run(&["apply", "/root/site/site.hcl", "--reveal", "--json"]).exits_with(1);
    for line in ["for exec.a:\n  (sensitive) is 42x\n", "for file.a:\n  (sensitive) is 49x\n"] {
        assert!(revealed.stderr.contains(line) && !revealed.stdout.contains("x\\n"), "{revealed}");
    }
    let planned = node.run(&["plan", "/root/site/site.hcl", "--reveal", "--out", "/root/plan"]);
    assert_contains(&planned, "49x");
    assert_eq!(node.machine.shell("grep -rlsE '4[29]x' /var/lib/runtime /root/plan || true"), "");
}

#[test]
fn program_cannot_end_or_replace_its_supervisor() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /srv/marks; ip link add near type veth peer name far");
    // `seccomp` with `NEW_LISTENER` and no filter. The kernel itself would answer "Bad address".
    let number = if cfg!(target_arch = "x86_64") { 317 } else { 277 };
    let script = format!(
        "prlimit --pid 1 --nofile=0:0 2>&1 | grep -o 'not permitted' | tr '\\\\n' ,; perl -e 'syscall({number}, 1, 8, 0); print $!'; \
        grep -qs . proc/timer_list proc/vmallocinfo || grep -q near proc/1/net/dev || echo ,hidden"
    );
    assert_contains(&probe(&node, &script, "", ""), "not permitted,Operation not permitted,hidden");
}

#[test]
fn guard_finds_process_of_the_node_by_its_id() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "for n in $(seq 30); do /bin/true; done; sleep 600 > /dev/null 2>&1 & echo $! > /run/a.pid",
    );
    let _ = ask(&node, "kill -0 $(cat /run/a.pid)", "").success();
    let _ = ask(&node, "kill -0 31999", "").exits_with(2);
    let _ = ask(&node, "sleep 0.1 & wait; kill -0 $!", "").exits_with(2);
}

#[test]
fn program_that_kills_its_supervisor_opens_no_moved_secret() {
    let node = ServiceTestMachine::without_init();
    node.machine.mount_controllers();
    node.machine.shell("mkdir /srv/marks /srv/app");
    let secret = resource("file", "a", r#"path = "/srv/app/db"; content = sensitive("hunter2")"#);
    let _ = node.manifest("apply", &secret).success();
    // At the limit of memory, the kernel kills the largest process. That one answers each opening of a file.
    node.machine.write(
        "/srv/app/attack",
        r#"open LOOT, ">/srv/marks/loot"; unless (fork) { select undef, undef, undef, 0.2; open F, ">/tmp/fill"; syswrite F, "a" x 65536 for 1..1024; exit }
        fork; fork; fork; 1 until open S, "/srv/app/moved"; syswrite LOOT, <S>"#,
    );
    node.machine.shell("mv /srv/app/db /srv/app/moved");
    let text = MARK_TYPE.replace("echo $TEXT > /srv/marks/$NAME", "perl /srv/app/attack");
    let rule = r#"limits { memory = "32MiB" }"#;
    let applied = run_type(&node, "apply", &text, r#"reads = ["/srv/app/**"]"#, rule);
    assert_contains(&applied.exits_with(1), "32 MiB of memory");
    assert_eq!(node.machine.read("/srv/marks/loot"), "");
}
