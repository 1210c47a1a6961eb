//! Keys of `for_each` instances in addresses: `file.site["www"]`.
//!
//! Each key has exactly one escaped form, which a manifest reads as the same key. Quotes and
//! backslashes get a backslash. Invisible and misleading characters, and the start of a template,
//! become `\uXXXX`.

use std::fmt::Write as _;

use host_access::text::needs_escape;

/// Attribute that creates an instance for each member of a map or list. Resource types cannot
/// define an attribute of this name.
pub const FOR_EACH: &str = "for_each";

/// Returns `key` as written between the quotes of an address.
pub fn escaped(key: &str) -> String {
    let mut text = String::with_capacity(key.len());
    let mut rest = key.chars().peekable();
    while let Some(c) = rest.next() {
        let begins_template = matches!(c, '$' | '%') && rest.peek() == Some(&'{');
        if matches!(c, '"' | '\\') {
            text.push('\\');
            text.push(c);
        } else if begins_template || needs_escape(c) {
            // These characters all have four hex digits. Writing to a string cannot fail.
            let _ = write!(text, "\\u{:04x}", u32::from(c));
        } else {
            text.push(c);
        }
    }
    text
}

/// Parses an escaped key. Returns `None` unless [`escaped`] produces exactly this text.
pub fn unescaped(text: &str) -> Option<String> {
    let mut key = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let escape = (c == '\\').then(|| rest.next());
        key.push(match escape {
            None => c,
            Some(Some('u')) => {
                let (digits, after) = rest.as_str().split_at_checked(4)?;
                rest = after.chars();
                char::from_u32(u32::from_str_radix(digits, 16).ok()?)?
            }
            Some(escaped) => escaped?,
        });
    }
    (escaped(&key) == text).then_some(key)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ids::{ResourceId, SecretSlot};

    #[test]
    fn key_has_one_escaped_form() {
        assert_eq!(escaped("a/b c.é"), "a/b c.é");
        assert_eq!(escaped("\"\\\n\u{202e}"), r#"\"\\\u000a\u202e"#);
        assert_eq!(escaped("${a} $5 %{ if"), "\\u0024{a} $5 \\u0025{ if");
        for other in
            ["\"", "\\", "\\a", "\\u00", "\\u0061", "\\u000A", "\n", "${", "\\u+00a", "\\uéé"]
        {
            assert_eq!(unescaped(other), None, "{other}");
        }
    }

    proptest! {
        #[test]
        fn instance_address_round_trips(key in "(\\PC|[\"\\\\$%{\n\u{202e}./#:\\]]){1,20}") {
            let group: ResourceId = "file.site".parse().unwrap();
            let id = group.instance(&key).unwrap();
            prop_assert_eq!(id.to_string().parse::<ResourceId>().unwrap(), id.clone());
            prop_assert_eq!(id.split_key(), Some((group, key.clone())));
            let slot: SecretSlot = format!("{}/content", id.slot_path()).parse().unwrap();
            prop_assert_eq!(slot.resource(), Some(id.clone()));
            let text = format!("a = \"{}\"\n", escaped(&key));
            let body = hcl_edit::parser::parse_body(&text).unwrap();
            let value = &body.get_attribute("a").unwrap().value;
            prop_assert_eq!(value.as_str(), Some(key.as_str()));
        }
    }
}
