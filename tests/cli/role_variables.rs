//! No text for a built-in role can add a directive to a configuration.

use runtime_controller::manifest::BuiltinRole;
use runtime_language::parse::body;
use runtime_language::source::SourceText;

use crate::cli::node;

/// Variables for raw configuration.
const RAW: [&str; 2] = ["extra_config", "prepare"];

/// A block for each role with all its texts. A line break, a quote and a `;` at each `§` must be refused.
/// The text at a `¶` may have any of them: the scripts in `services/roles` show that the real reader gets one value.
const BLOCKS: [&str; 13] = [
    r#"url = "https://a§"| ping_url = "https://a§"| services = ["a§"]"#,
    r#"repository = "/a¶"| password = "a¶"| paths = ["/a¶"]| schedule = "02:30§"| environment = { "A§" = "a¶" }| name = "a§"| ssh_key = "a¶"| host_key = "ssh-ed25519 AAAAa¶"| ping_url = "https://a§""#,
    r#"timezone = "UTC§"| time_servers = ["a§"]| journal_size = "1G§"| reboot_at = "04:00§"| packages = ["htop§"]"#,
    r#"sites = { "a.test§" = { root = "/a§", aliases = ["b.test§"] }, d = { redirect = "http://a§" }, c = { proxy = "a:1§" }, e = { upstreams = ["a:1§"] } }| email = "a@b.test§"| acme_server = "https://a§""#,
    r#"log_size = "1m§""#,
    r#"ban_time = "1h§"| ignore = ["10.0.0.1§"]"#,
    r#"provider = "ufw§"| ssh_port = "22-23§"| open = { "a§" = { port = "1-2§", protocol = "udp§", from = ["10.0.0.1§"], interface = "a§" } }"#,
    r#"sites = { "a.test§" = { root = "/a§", aliases = ["b.test§"], certificate = "/a§", key = "/a§", max_body_size = "1m§" }, "d.test" = { redirect = "http://a§" }, "c.test" = { proxy = "http://a§" }, "e.test" = { upstreams = ["a:1§"] } }| email = "a@b.test§"| acme_server = "https://a§""#,
    r#"from = ["10.0.0.1§"]"#,
    r#"version = 17| databases = { "a§" = { password = sensitive("a¶"), owner = "a§", extensions = ["a§"] } }| from = ["10.0.0.1§"]"#,
    r#"from = ["10.0.0.1§"]| root_login = "no§""#,
    r#"people = { "a§" = { keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN§"], groups = ["b§"], shell = "/a§", comment = "a¶", password_hash = sensitive("$6$salt$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn§") } }| leavers = ["c§"]"#,
    r#"addresses = ["10.0.0.1/24§"]| peers = { "a§" = { public_key = "KEY§", allowed_ips = ["10.0.0.2/32§"], endpoint = "a:1§", preshared_key = "KEY§" } }| interface = "a§"| private_key = "KEY§""#,
];

#[test]
fn blocks_have_each_text_variable() {
    for (BuiltinRole { name, text }, block) in BuiltinRole::ALL.into_iter().zip(BLOCKS) {
        for variable in
            body(&SourceText::new(name, text.to_owned())).ok().unwrap().get_blocks("variable")
        {
            let types = format!(
                "{} ={}",
                variable.labels[0].as_str(),
                variable.body.get_attribute("type").unwrap().value
            );
            for (member, type_) in types.lines().filter_map(|line| line.split_once('=')) {
                let is_text = type_.contains("string") || type_.contains("any");
                assert!(
                    !is_text
                        || RAW.contains(&member.trim())
                        || block.contains(&format!("{} =", member.trim())),
                    "{name}: {member}"
                );
            }
        }
    }
}

#[test]
fn injection_is_refused_at_the_line_of_the_user() {
    let (node, mut faults) = (node(), Vec::new());
    for (role, block) in BuiltinRole::ALL.into_iter().zip(BLOCKS) {
        let validate = |block: &str| {
            let block = block
                .replace(['§', '¶'], "")
                .replace('|', "\n")
                .replace("KEY", &format!("{}=", "A".repeat(43)));
            node.write("site.hcl", format!("role \"{}\" {{\n{block}\n}}\n", role.name));
            node.run(&["validate"])
        };
        let _ = validate(block).success();
        for (place, _) in block.match_indices('§') {
            let (before, after) = block.split_at(place);
            let line = format!("site.hcl:{}:", before.matches('|').count() + 2);
            for injected in ["\\nx", "\\\"x", ";x"] {
                // Only a line break or `:` ends a field of `/etc/shadow`: see `services/roles/users.sh`.
                if before.ends_with("Jqkn") && injected != "\\nx" {
                    continue;
                }
                let errors = validate(&format!("{before}{injected}{after}")).stderr;
                if !errors.contains(&line)
                    || errors.contains("built-in:")
                    || errors.lines().count() > 20
                {
                    faults.push(format!("{before}{injected}\n{errors}"));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn name_that_sudo_takes_for_everybody_is_refused() {
    let node = node();
    node.write(
        "site.hcl",
        "role \"users\" {\n  people = { ALL = { keys = [], sudo = true } }\n}\n",
    );
    assert!(node.run(&["validate"]).exits_with(65).stderr.contains("site.hcl:2:"));
}
