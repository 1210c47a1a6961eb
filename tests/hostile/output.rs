//! Text from guests in the program's output. No control characters reach a terminal, log or
//! record.

use std::process::{Command, Stdio};

use testkit::InProcessNode;

use crate::hostile::stage::{manifest, node};

/// Runs a command with the bundle, and returns its whole output.
fn output(node: &InProcessNode, arguments: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_runtime"));
    command.env_clear().env("HOME", node.path("scratch")).env("TMPDIR", node.path("scratch"));
    command.env("RUNTIME_CACHE_DIR", testkit::code_cache::directory()).stdin(Stdio::null());
    command.arg(arguments[0]).arg(node.bundle("site")).args(&arguments[1..]);
    command.arg("--root").arg(node.path("root")).arg("--state-dir").arg(node.path("state"));
    let output = command.arg("--policy").arg(node.path("policy.hcl")).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 1 | 4)), "{output:?}");
    String::from_utf8(output.stdout).unwrap() + &String::from_utf8(output.stderr).unwrap()
}

#[test]
fn guest_text_is_escaped_in_output() {
    let places = ["inspect-safety", "composition-conflicts", "check", "apply", "verify"];
    let behaviours = places.map(|place| format!("control-characters@{place}")).into_iter();
    for behaviour in behaviours.chain(["flood-log@check".to_owned(), "flood-log@apply".to_owned()])
    {
        let guest_text = if behaviour.starts_with("flood-log") { "mflood" } else { "all is well" };

        for arguments in
            [&["plan", "-vv"][..], &["plan", "--json"], &["apply", "-vv"], &["apply", "--json"]]
        {
            let node = node();
            node.compile("site", &manifest(&behaviour));
            let output_text = output(&node, arguments);
            let misleads = |c: char| {
                c.is_control() && c != '\n'
                    || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
            };
            let found: String = output_text.chars().filter(|c| misleads(*c)).take(20).collect();
            assert!(
                found.is_empty(),
                "{behaviour}, {arguments:?}: {found:?} in {}",
                output_text.escape_debug().take(4_000).collect::<String>()
            );
            assert!(
                !output_text.lines().any(|line| line.starts_with("error: none")),
                "{behaviour}, {arguments:?}: {output_text}"
            );

            // Without the guest's text in the output, the checks above prove nothing.
            let is_called = arguments[0] == "apply"
                || !(behaviour.ends_with("@apply") || behaviour.ends_with("@verify"));
            assert_eq!(
                output_text.contains(guest_text),
                is_called,
                "{behaviour}, {arguments:?}: {output_text}"
            );
        }
    }
}
