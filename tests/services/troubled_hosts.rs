//! `--on` with a full disk, `noexec` mounts, an old kernel, a hanging `sudo` and a thin line.

#![allow(clippy::disallowed_methods, reason = "tests write files and run programs")]

use testkit::machine::Setup;

use crate::services::fixture::resource;
use crate::services::hosts::Hosts;

#[test]
fn full_disk_can_be_freed() {
    let hosts = Hosts::new(&["web1"]);
    let machine = &hosts.machines[0].1;
    machine
        .shell("mkdir /var/lib/runtime; mount -t tmpfs -o size=8m,mode=700 tmpfs /var/lib/runtime");
    assert_eq!(hosts.typed("apply site.hcl --on web1").0, Some(0));
    machine.shell(
        "for d in /var/cache/runtime/programs /tmp /var/tmp; do mount -t tmpfs -o size=1m,mode=755 tmpfs $d; done
        for d in /var/cache/runtime/programs /tmp /var/tmp /var/lib/runtime; do cat /dev/zero > $d/full || true; done",
    );
    let (code, text) = hosts.typed("plan site.hcl --on web1 --var greeting=Hello");
    assert!(code == Some(0) && text.contains("1 to update"), "{text}");
    let (code, text) = hosts.typed("run --on web1 -- rm /var/lib/runtime/full");
    assert!(code == Some(0) && !machine.has("/var/lib/runtime/full"), "{text}");
    assert_eq!(machine.shell("ls /dev/shm; grep -c /dev/shm/ /proc/mounts || true"), "0\n");
}

#[test]
fn no_directory_needs_to_be_executable() {
    let hosts = Hosts::new(&["web1"]);
    hosts.machines[0].1.shell(
        "for d in /home /tmp /var /dev/shm; do mount --bind $d $d; mount -o remount,bind,noexec $d; done",
    );
    hosts.write(
        "site.hcl",
        resource(
            "exec",
            "a",
            r#"shell = "touch /srv/a"; unless = ["/usr/bin/test", "-e", "/srv/a"]"#,
        ),
    );
    let (code, text) = hosts.typed("apply site.hcl --on web1");
    assert!(code == Some(0) && hosts.machines[0].1.has("/srv/a"), "{text}");
}

#[test]
fn hanging_sudo_stops_nobody() {
    let hosts = Hosts::new(&["web1", "web2"]);
    hosts.machines[0].1.shell("printf '#!/bin/sh\\nexec sleep 600\\n' > /usr/bin/sudo");
    let (code, text) = hosts.typed("apply site.hcl --on web --set login_timeout=15s");
    assert!(
        code == Some(1)
            && text.contains("web1: cannot connect: the login or `sudo` has not answered"),
        "{text}"
    );
    assert!(hosts.machines[1].1.has("/srv/role"));
}

#[test]
fn leaver_leaves_despite_failed_host() {
    let hosts = Hosts::new(&["web1", "web2"]);
    let role = |variable: &str| {
        format!("manifest {{ name = \"site\" }}\nrole \"users\" {{\n{variable}\n}}\n")
    };
    hosts.write("site.hcl", role("people = { bob = { keys = [], sudo = true } }"));
    let (code, text) = hosts.typed("apply site.hcl --on web");
    assert_eq!(code, Some(0), "{text}");
    hosts.write(
        "site.hcl",
        role(r#"leavers = ["bob", "bbo"]"#)
            + &resource("exec", "bad", r#"shell = "touch /srv/bad && false"; always = true"#),
    );
    let (code, text) = hosts.typed("apply site.hcl --on web --yes");
    assert!(
        code == Some(1) && text.contains("no account `bbo`") && text.contains("was applied"),
        "{text}"
    );
    let host = &hosts.machines[1].1;
    host.check("test -e /srv/bad").exits_with(1);
    host.check("grep '^bob:.*:2:$' /etc/shadow").success();
    host.check("grep bob /etc/sudoers.d/people").success();
    host.check("setpriv --reuid bob sudo -n true").exits_with(1);
}

#[test]
fn host_gets_only_what_it_lacks() {
    let hosts = Hosts::new(&["web1"]);
    let mut large = vec![0; 200_000];
    std::io::Read::read_exact(&mut std::fs::File::open("/dev/urandom").unwrap(), &mut large)
        .unwrap();
    hosts.write("large", large);
    hosts.write("private", "MARK-key");
    let site = [
        resource("file", "large", r#"path = "/srv/large"; source = "large""#),
        resource("file", "key", r#"path = "/srv/key"; content = sensitive(file("private"))"#),
        resource(
            "file",
            "password",
            r#"path = "/srv/password"; content = sensitive("MARK-password")"#,
        ),
    ];
    hosts.write("site.hcl", site.concat());
    let _ = hosts.record_input();
    let sent_bytes = |command: &str| {
        hosts.write("sent-web1", "");
        let mut run = hosts.command(command, &["web1"]);
        let output = run.env("RUNTIME_SSH", hosts.path("recording-ssh")).output().unwrap();
        let sent = std::fs::read(hosts.path("sent-web1")).unwrap();
        let logins = String::from_utf8_lossy(&sent).matches("-oBatchMode").count();
        assert!(output.status.success() && logins == 1, "{output:?}");
        sent.len()
    };
    let machine = &hosts.machines[0].1;
    assert!(sent_bytes("plan") > 200_000 && !machine.has("/var/cache/runtime/parts"));
    assert!(sent_bytes("apply") > 200_000 && sent_bytes("apply") < 10_000);
    assert_eq!(
        machine
            .shell("grep -rl MARK /var/cache/runtime/parts || stat -c %a /var/cache/runtime/parts"),
        "700\n"
    );
    machine.shell("for f in /var/cache/runtime/parts/site/*; do echo damaged > $f; done");
    assert!(sent_bytes("apply") > 200_000 && sent_bytes("plan") < 10_000);
}

/// `mount_setattr` is the only system call after Linux 5.10 that the program uses.
#[test]
fn linux_5_10_confines_programs() {
    let machine = testkit::code_cache::share_with(Setup::new(testkit::machine::System::Debian))
        .with_program(env!("CARGO_BIN_EXE_runtime"))
        .boot();
    let guard = r#"["/bin/sh", "-c", "touch /srv/guard; ! touch /sys/a && ! chmod 600 /dev/null && test -e /srv/a"]"#;
    let site = resource("package", "a", r#"name = "procps""#)
        + &resource(
            "exec",
            "a",
            &format!(r#"shell = "touch /srv/a"; unless = {}"#, guard.replace("; ", " ;")),
        );
    machine.write("/root/site.hcl", site);
    // A policy without `check` keeps guards in the sandbox.
    machine.write("/etc/runtime/policy.hcl", r#"builtins { allow = ["*"] }"#);
    // This `dpkg-query` tries to write, also to a second mount.
    machine.shell(
        r#"mkdir '/srv/a b'; mount -t tmpfs tmpfs '/srv/a b'; mv /usr/bin/dpkg-query /usr/bin/real-query
        printf '#!/bin/sh\ntouch /srv/query "/srv/a b/query" 2> /dev/null\nexec /usr/bin/real-query "$@"\n' > /usr/bin/dpkg-query
        chmod 755 /usr/bin/dpkg-query"#,
    );
    let missing = "mount_setattr epoll_pwait2 quotactl_fd landlock_create_ruleset memfd_secret process_mrelease futex_waitv";
    let output = machine.shell(&format!(
        "systemd-run --quiet --wait --pipe -p 'SystemCallFilter=~{missing}' -p SystemCallErrorNumber=ENOSYS \
         /run/machine/bin/runtime apply /root/site.hcl"
    ));
    assert!(output.contains("1 updated, 1 unchanged"), "{output}");
    assert_eq!(machine.shell("find /srv -name query -o -name guard"), "");
}

/// The machine runs the program for arm64 through a `binfmt_misc` entry of the kernel, and its `uname` says so.
#[test]
#[ignore = "needs the program for arm64: `cargo xtask prerelease package`"]
fn one_run_has_two_architectures() {
    let hosts = Hosts::new(&["web1", "web2"]);
    let arm = &hosts.machines[1].1;
    let path = std::env::var_os("PATH").unwrap();
    let emulator = std::env::split_paths(&path)
        .map(|directory| directory.join("qemu-aarch64-backport"))
        .find(|path| path.exists());
    arm.copy_in(&emulator.unwrap(), "/usr/bin");
    arm.write("/usr/local/bin/uname", "#!/bin/sh\necho Linux aarch64\n");
    // A user namespace has entries of its own, so those of this computer stay as they are.
    arm.write("/usr/local/bin/sudo", EMULATING_SUDO);
    arm.shell("chmod 755 /usr/local/bin/*");
    hosts.write(
        "site.hcl",
        resource("file", "a", r#"path = "/srv/a"; content = facts.architecture"#),
    );
    assert!(
        hosts
            .typed("plan site.hcl --on web")
            .1
            .contains("web2: no program runs on `Linux aarch64`")
    );
    let program = std::env::var("RUNTIME_ARM64").unwrap();
    let (code, text) = hosts.typed(&format!("apply site.hcl --on web --set programs={program}"));
    assert_eq!(code, Some(0), "{text}");
    assert_eq!([hosts.machines[0].1.read("/srv/a"), arm.read("/srv/a")], ["x86_64", "aarch64"]);
}

const EMULATING_SUDO: &str = r#"#!/bin/sh
shift 2
exec /usr/bin/sudo -n unshare --map-root-user --mount sh -ec '
mount -t binfmt_misc none /mnt
printf %s ":arm64:M:18:\\xb7\\x00::/usr/bin/qemu-aarch64-backport:F" > /mnt/register
exec "$@"' sh "$@"
"#;
