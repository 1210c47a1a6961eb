//! Parses the facts that a host has reported. A hacked host can report anything, and templates paste facts into the
//! configuration of other hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use runtime_language::diagnostic::Diagnostic;
use serde_json::Value as Json;

const MAX_HOST_NAME_BYTES: usize = 253;

/// Returns the facts without those that lack their documented form, and a warning about them.
pub(crate) fn parse(host: &str, mut facts: Json) -> (Json, Option<Diagnostic>) {
    let mut first_invalid = None;
    retain_valid(&mut facts, &[], &mut first_invalid);
    let warning = first_invalid.map(|path| {
        Diagnostic::general(format!(
            "`{host}` has reported an invalid value for the fact `{path}`, which is left out"
        ))
        .hint("correct the value on that host, and check whether the host is hacked".to_owned())
        .into_warning()
    });
    (facts, warning)
}

/// Returns false if the whole `value` is invalid.
fn retain_valid(value: &mut Json, path: &[&str], first_invalid: &mut Option<String>) -> bool {
    if !value.is_null() && !has_form(path, value) {
        first_invalid.get_or_insert_with(|| path.join(".").escape_default().take(80).collect());
        return false;
    }
    match value {
        Json::Object(members) => members.retain(|name, member| {
            let is_name =
                if path == ["network", "interfaces"] { is_word(name) } else { is_line(name) };
            is_name && retain_valid(member, &[path, &[name]].concat(), first_invalid)
        }),
        Json::Array(items) => {
            return items
                .iter_mut()
                .all(|item| retain_valid(item, &[path, &["*"]].concat(), first_invalid));
        }
        _ => {}
    }
    true
}

fn has_form(path: &[&str], value: &Json) -> bool {
    let text = |is_valid: fn(&str) -> bool| value.as_str().is_some_and(is_valid);
    match path {
        ["hostname" | "fqdn"] => text(is_host_name),
        ["network"] | ["network", "default" | "interfaces"] | ["network", "interfaces", _] => {
            value.is_object()
        }
        ["network", "default", "gateway"] => text(|address| address.parse::<IpAddr>().is_ok()),
        ["network", "interfaces", _, "ipv4" | "ipv6"] => value.is_array(),
        ["network", "interfaces", _, "ipv4", _] => text(is_address::<Ipv4Addr, 32>),
        ["network", "interfaces", _, "ipv6", _] => text(is_address::<Ipv6Addr, 128>),
        ["network", "interfaces", _, "mac"] => {
            text(|mac| mac.chars().all(|c| c.is_ascii_hexdigit() || c == ':'))
        }
        ["network", "interfaces", _, "up"] => value.is_boolean(),
        ["cpu", "count"] | ["memory", _] | ["mounts", _, "size_bytes"] => value.is_u64(),
        ["os", "pretty_name"]
        | ["cpu", "model" | "vendor"]
        | ["mounts", _, "source" | "options", ..]
        | ["custom", ..] => value.as_str().is_none_or(is_line),
        ["os", "id_like"] => value.is_array(),
        ["os", _, ..] | ["kernel" | "kernel_release" | "architecture"] => text(is_word),
        _ => value.as_str().is_none_or(is_word),
    }
}

fn is_line(text: &str) -> bool {
    !text.contains(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'))
}

fn is_word(text: &str) -> bool {
    !text.starts_with('-')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-+~:@".contains(c))
}

fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    text.len() <= MAX_HOST_NAME_BYTES
        && text.strip_suffix('.').unwrap_or(text).split('.').all(is_label)
}

/// Returns true for `ADDRESS/PREFIX`.
fn is_address<A: FromStr, const BITS: u8>(text: &str) -> bool {
    text.split_once('/').is_some_and(|(address, prefix)| {
        address.parse::<A>().is_ok() && prefix.parse::<u8>().is_ok_and(|prefix| prefix <= BITS)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fact_without_its_form_is_left_out() {
        for (path, valid, invalid) in [
            ("hostname", json!("web_1.example.org"), json!("a:1\n[Interface]")),
            ("hostname", json!("a"), json!("a;b")),
            ("fqdn", json!("a.b"), json!("..")),
            ("fqdn", json!("a.b"), json!(["a"])),
            ("os/version_id", json!("24.04"), json!("1 2")),
            ("os/pretty_name", json!("Debian GNU/Linux 13 (trixie)"), json!("a\rb")),
            ("cpu/count", json!(2), json!("2")),
            ("network/default/gateway", json!("10.0.0.1"), json!("any")),
            ("network/interfaces/eth0/ipv4", json!(["10.0.0.2/24"]), json!(["10.0.0.2/24 trust"])),
            ("network/interfaces/eth0/ipv4", json!([]), json!({ "0": "any" })),
            ("custom/rack", json!(["row 4"]), json!(["a\nb"])),
        ] {
            let parsed = |value: &Json| {
                let facts =
                    path.rsplit('/').fold(value.clone(), |inner, name| json!({ name: inner }));
                parse("a", facts).0.pointer(&format!("/{path}")).cloned()
            };
            assert_eq!((parsed(&valid), parsed(&invalid)), (Some(valid), None), "{path}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn facts_of_this_computer_are_valid() {
        let facts = host_functions::Node::open("/".as_ref(), &[]).unwrap().facts().all();
        assert_eq!(parse("a", facts.clone()).0, facts);
    }
}
