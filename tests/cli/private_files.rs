//! The old content of a file that only its owner may read.

use std::os::unix::fs::PermissionsExt;

use crate::cli::node;

const EXPORT: &str = "export file:/srv/a.ini --root root --state-dir state";

#[test]
fn old_content_needs_reveal_unless_a_run_has_written_it() {
    for (type_name, attributes, closed, mode) in [
        ("file", r#"content = "key=VALUE\n""#, "root/srv/a.ini", 0o600),
        ("file", r#"content = "key=VALUE\n""#, "root/srv", 0o700),
        ("line", "line = \"key=VALUE\"\npattern = \"^key\"", "root/srv/a.ini", 0o600),
        ("setting", r#"values = { key = "VALUE" }"#, "root/srv/a.ini", 0o600),
    ] {
        let node = node();
        let declare = |value| {
            node.write(
                "site.hcl",
                format!(
                    "resource \"{type_name}\" \"a\" {{\npath = \"/srv/a.ini\"\n{}\n}}\n",
                    attributes.replace("VALUE", value)
                ),
            )
        };
        let shows = |line: &str, text| {
            node.run(&Vec::from_iter(line.split(' '))).to_string().contains(text)
        };
        node.write("root/srv/a.ini", "key=hunter2\n");
        std::fs::set_permissions(node.path(closed), PermissionsExt::from_mode(mode)).unwrap();
        declare("first");
        for line in ["plan -v", "plan --json", EXPORT] {
            assert!(
                !shows(line, "hunter2") && shows(&format!("{line} --reveal"), "hunter2"),
                "{type_name}: {line}"
            );
        }
        assert!(
            shows("apply --reveal", "hunter2") && !shows("show --json", "hunter2"),
            "{type_name}"
        );
        declare("second");
        assert!(shows("plan", "first") && !shows(EXPORT, "first"), "{type_name}");
    }
}
