//! Recognises an active ufw whose service does not run.
//!
//! `ufw enable` loads the rules without that service, which stays inactive until the next boot. A copy of the files and
//! of the service would leave another machine without a firewall.

use findings::{Content, Part, Resource, Value};

pub(crate) const SERVICE: &str = "service:ufw";

/// Returns the policy for incoming connections, if only a resource `firewall` would load the rules. `find` returns the
/// exported resource with an id.
pub(crate) fn incoming_policy<'r>(
    find: impl Fn(&str) -> Option<&'r Resource>,
) -> Option<&'static str> {
    let service = &find(SERVICE)?.attributes;
    let is_enabled = matches!(service.get("enabled"), Some(Value::Plain(value)) if *value == true);
    if !is_enabled || service.contains_key("ensure") {
        return None;
    }

    let switch = setting(find("file:/etc/ufw/ufw.conf")?, "ENABLED")?;
    let policy = setting(find("file:/etc/default/ufw")?, "DEFAULT_INPUT_POLICY")?;
    match (switch.as_str(), policy.as_str()) {
        ("yes", "drop") => Some("deny"),
        ("yes", "reject") => Some("reject"),
        ("yes", "accept") => Some("allow"),
        _ => None,
    }
}

/// Returns the last value of a variable in a file, in lower case.
fn setting(file: &Resource, name: &str) -> Option<String> {
    let Some(Content::Text(parts)) = &file.content else { return None };
    let texts = parts.iter().filter_map(|part| match part {
        Part::Plain(text) => Some(text),
        Part::Secret(_) => None,
    });

    let mut lines = texts.flat_map(|text| text.lines()).rev();
    let value = lines.find_map(|line| line.trim().strip_prefix(name)?.strip_prefix('='))?;
    Some(value.trim_matches(['"', '\'']).to_lowercase())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_active_ufw_without_running_service_needs_a_firewall() {
        let file = |id, text: String| Resource {
            content: Some(Content::Text(vec![Part::Plain(text)])),
            ..Resource::new(id, json!({}))
        };

        for (service, switch, policy, expected) in [
            (json!({ "enabled": true }), "yes", "DROP", Some("deny")),
            (json!({ "enabled": true }), "yes", "ACCEPT", Some("allow")),
            (json!({ "enabled": true }), "no", "DROP", None),
            (json!({ "enabled": true }), "yes", "${file(\"a\")}", None),
            (json!({ "enabled": true, "ensure": "running" }), "yes", "DROP", None),
            (json!({ "enabled": false }), "yes", "DROP", None),
        ] {
            let resources = [
                Resource::new(SERVICE, service),
                file("file:/etc/ufw/ufw.conf", format!("# ENABLED=no\nENABLED={switch}\n")),
                file("file:/etc/default/ufw", format!("DEFAULT_INPUT_POLICY=\"{policy}\"\n")),
            ];
            let found = incoming_policy(|id| resources.iter().find(|resource| resource.id == id));
            assert_eq!(found, expected, "{resources:?}");
        }
    }
}
