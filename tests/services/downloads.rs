//! New machines install the program from a web server, with the commands of `docs/start/install.md`.

#![allow(clippy::disallowed_methods, reason = "tests read files")]

use std::path::PathBuf;

use testkit::machine::{Machine, Setup, System};
use testkit::markdown::blocks;

use crate::services::containers::PODMAN_SETTINGS;
use crate::services::fixture::assert_contains;

/// Gives the machine a web server with the result of `cargo xtask release`.
fn serve(machine: &Machine) {
    let package = PathBuf::from(
        std::env::var_os("RUNTIME_PACKAGE").expect("RUNTIME_PACKAGE is the path of the package"),
    );
    machine.copy_in(package.parent().unwrap(), "/srv");
    // Alpine's busybox has no web server.
    machine.copy_in("/bin/busybox".as_ref(), "/srv");
    machine
        .shell("/srv/busybox httpd -p 127.0.0.1:8000 -h /srv/package < /dev/null > /dev/null 2>&1");
}

/// Returns the commands below a heading of the page.
fn commands(heading: &str) -> String {
    let (_, section) =
        include_str!("../../docs/start/install.md").split_once(&format!("## {heading}\n")).unwrap();
    let lines = blocks(section).remove(0).lines.join("\n");
    format!(
        "export RUNTIME_DOWNLOAD_URL=http://127.0.0.1:8000; umask 027; sudo() {{ \"$@\"; }}; yes | {{\n{lines}\n}}"
    )
}

fn change_byte(machine: &Machine, file: &str) {
    machine.shell(&format!("printf '\\377\\376' | dd of=\"$(echo /srv/package/{file})\" bs=1 seek=100 conv=notrunc 2> /dev/null"));
}

fn assert_applies(machine: &Machine) {
    machine.write(
        "/root/site.hcl",
        "resource \"file\" \"a\" {\n  path = \"/etc/a\"\n  content = \"a\"\n}\n",
    );
    assert_eq!(machine.shell("runtime apply /root/site.hcl > /dev/null; cat /etc/a"), "a");
}

#[test]
#[ignore = "needs the downloads: `cargo xtask prerelease package`"]
fn script_installs_only_unchanged_program() {
    for system in [System::Debian12Server, System::Debian13, System::Alpine] {
        let machine = Setup::new(system).enter();
        serve(&machine);
        let install = || machine.run(&["sh", "-ec", &commands("With a script")]);
        machine.shell("mkdir -p /opt/taken/runtime /opt/noexec; touch /opt/file");
        for (preparation, directory, reason) in [
            (":", "/opt/taken", "is a directory"),
            (":", "/opt/file", "cannot write to"),
            ("mount -t tmpfs -o noexec none /opt/noexec", "/opt/noexec", "cannot run in"),
        ] {
            let script = format!(
                "{preparation}; export RUNTIME_INSTALL_DIR={directory}; {}",
                commands("With a script")
            );
            assert_contains(&machine.run(&["sh", "-ec", &script]).exits_with(1), reason);
        }
        let _ = install().success();
        change_byte(&machine, "runtime-a??64");
        assert_contains(&install().exits_with(1), "checksum of");
        assert_eq!(machine.shell("ls -A /usr/local/bin | grep runtime"), "runtime\n");
        assert_applies(&machine);
    }
}

#[test]
#[ignore = "needs the downloads: `cargo xtask prerelease package`"]
fn package_managers_install_only_signed_package() {
    // Debian has dnf too.
    for (system, heading, package, index) in [
        (System::Debian12Server, "With apt", "apt/*.deb", "apt/InRelease"),
        (System::Debian13, "With apt", "apt/*.deb", "apt/InRelease"),
        (System::Debian, "With dnf", "dnf/*.rpm", "dnf/repodata/repomd.xml"),
    ] {
        for changed in [None, Some(package), Some(index)] {
            let machine = Setup::new(system).enter();
            serve(&machine);
            machine.shell(
                "mkdir -p /etc/yum.repos.d /etc/dnf/vars; echo 9 > /etc/dnf/vars/releasever",
            );
            changed.iter().for_each(|file| change_byte(&machine, file));
            let installed = machine.run(&["sh", "-ec", &commands(heading)]);
            assert_eq!(
                machine.has("/usr/bin/runtime"),
                changed.is_none(),
                "{changed:?}: {installed}"
            );
            if changed.is_none() {
                assert_applies(&machine);
                let manager = heading.trim_start_matches("With ");
                let timers_after = |action: &str| {
                    machine.shell(&format!("{manager} {action} -y runtime > /dev/null; find /etc/systemd -name 'runtime*' | wc -l"))
                };
                machine.shell("systemctl enable runtime-apply.timer; chmod 700 /etc/runtime");
                assert_eq!(["reinstall", "remove"].map(timers_after), ["1\n", "0\n"]);
                assert_eq!(machine.shell("stat -c %a /etc/runtime"), "700\n");
            }
        }
    }
}

#[test]
#[ignore = "needs the downloads: `cargo xtask prerelease package`"]
fn removal_disables_only_agent_of_package() {
    let machine = Setup::new(System::Debian).boot();
    serve(&machine);
    let own = "cp /usr/bin/runtime /usr/local/bin";
    let enable = "agent enable --replace --from /srv/stable --signer $(tail -n 1 ops.pub)";
    for (install, remove) in
        [("dpkg -i *.deb", "dpkg -r runtime"), ("rpm -i *.rpm", "rpm -e runtime")]
    {
        for (program, state) in [
            (format!("/usr/bin/runtime {enable}"), "inactive\n"),
            (format!("{own}; /usr/local/bin/runtime {enable}"), "active\n"),
            ("ln -sf /usr/bin/runtime /usr/local/bin/runtime".to_owned(), "inactive\n"),
        ] {
            machine.shell(&format!(
                "cd /srv/package; {install}; cd /root; test -e ops.pub || /usr/bin/runtime key new ops; {program}; {remove}"
            ));
            let timer = machine.run(&["systemctl", "is-active", "runtime-agent.timer"]);
            assert_eq!(timer.stdout, state, "{program}; {remove}");
        }
        machine.shell("rm /usr/local/bin/runtime");
    }
}

#[test]
#[ignore = "needs the downloads: `cargo xtask prerelease package`"]
fn image_runs_in_podman() {
    let machine = Setup::new(System::Debian13).with_packages("podman").boot();
    serve(&machine);
    machine.shell(PODMAN_SETTINGS);
    let run = "podman run --rm --network none oci-archive:$(echo /srv/package/*.oci.tar) --version";
    assert!(machine.shell(run).contains(concat!("runtime ", env!("CARGO_PKG_VERSION"))));
}
