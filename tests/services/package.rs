//! The Debian package on a new machine, with the commands of the guide in order. `cargo xtask test --root`
//! runs this with the program of the tests, and `cargo xtask prerelease package` with the static
//! one.

use std::path::PathBuf;

use testkit::machine::{Machine, Setup, System, repositories};
use testkit::markdown::blocks;

/// Environment variable with the path of the package.
const PACKAGE: &str = "RUNTIME_PACKAGE";

const GUIDE: &str = include_str!("../../docs/start/guide.md");
const SITES: &str = include_str!("../../docs/examples/sites/site.hcl");

/// Directory in which the commands run.
const DIRECTORY: &str = "/root/guide";

const FIND_COMPILED_CODE: &str = "find /var/cache -name '*.cwasm'";

/// Splits a line into a command and its expected exit code.
fn command(line: &str) -> (&str, i32) {
    match line.split_once("# exit ") {
        Some((command, code)) => {
            (command.trim(), code.trim().parse().expect("a number behind `# exit`"))
        }
        None => (line, 0),
    }
}

/// Follows the guide: saves its files, runs its commands, and compares the output that it shows.
fn follow(machine: &Machine) {
    let mut output = String::new();
    for block in blocks(GUIDE) {
        let text = block.lines.join("\n") + "\n";
        if let Some(name) = block.info.strip_prefix("hcl file=") {
            machine.write(&format!("{DIRECTORY}/{name}"), text);
        } else if block.info == "sh" {
            for (line, code) in
                block.lines.iter().filter(|line| !line.is_empty()).map(|line| command(line))
            {
                let finished = machine
                    .run(&["sh", "-c", &format!("cd {DIRECTORY} && {line}")])
                    .exits_with(code);
                output += &finished.stdout;
            }
        } else {
            assert_eq!(block.info, "console", "a block is a file, commands or output: {text}");
            assert!(
                text.starts_with("$ ") || output.contains(&text),
                "no command printed\n{text}\nbut\n{output}"
            );
        }
    }
}

#[test]
#[ignore = "needs the package: `cargo xtask test --root` builds one"]
fn guide_manages_new_debian() {
    let package = PathBuf::from(
        std::env::var_os(PACKAGE).expect("RUNTIME_PACKAGE is the path of the package"),
    );
    let machine = Setup::new(System::Debian).boot();
    repositories::offer_servers(&machine);
    machine.shell(&format!("mkdir {DIRECTORY}"));
    machine.copy_in(&package, DIRECTORY);
    assert!(GUIDE.contains(SITES), "the guide shows the example");
    follow(&machine);

    let page = |host: &str| {
        machine.shell(&format!("curl --silent --header 'Host: {host}' http://localhost/"))
    };
    assert_eq!([page("www.example.org"), page("docs.example.org")], ["Welcome\n", "Manuals\n"]);
    machine.shell("test -s /usr/share/man/man1/runtime-apply.1.gz && test -s /usr/share/doc/runtime/docs/reference/types/file.md && bash -n /usr/share/bash-completion/completions/runtime");

    // Only the static program has attached code, and only it shows a feature of a dependency that
    // we forgot to ask for.
    if machine.run(&["ldd", "/usr/bin/runtime"]).stdout.contains("libc.so") {
        assert_ne!(machine.shell(FIND_COMPILED_CODE), "");
    } else {
        assert_eq!(machine.shell(FIND_COMPILED_CODE), "", "the attached code was not used");
    }
    machine.write("/root/regex.hcl", r#"locals { match = regex("(?i)é\\p{Greek}", "Éλ") }"#);
    machine.shell("runtime validate /root/regex.hcl");

    // The unit of the timer repairs a change by hand.
    machine.shell("echo changed > /srv/www/docs.example.org/index.html");
    machine.shell("systemctl start runtime-apply.service");
    assert_eq!([page("www.example.org"), page("docs.example.org")], ["Welcome\n", "Manuals\n"]);

    // An upgrade keeps the timer, and a removal ends it.
    let timer_after = |command: &str| {
        machine.shell(command);
        machine.run(&["systemctl", "is-active", "runtime-apply.timer"]).stdout
    };
    assert_eq!(timer_after(&format!("dpkg --install {DIRECTORY}/*.deb")), "active\n");
    assert_eq!(timer_after("dpkg --purge runtime && systemctl daemon-reload"), "inactive\n");
    assert!(machine.has("/var/lib/runtime/state.db"));
}
