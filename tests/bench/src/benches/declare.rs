//! Generates manifests as text.

use std::fmt::Write as _;

/// Returns an empty manifest with this name.
pub(super) fn manifest(name: &str) -> String {
    format!("manifest {{\n  name = \"{name}\"\n}}\n")
}

/// Adds a resource with these attributes. Their values must be valid HCL expressions.
pub(super) fn resource(
    manifest: &mut String,
    type_name: &str,
    number: usize,
    attributes: &[(&str, &str)],
) {
    let lines: String =
        attributes.iter().map(|(name, value)| format!("  {name} = {value}\n")).collect();
    // Writing to a `String` cannot fail.
    let _ = write!(manifest, "resource \"{type_name}\" \"n{number:04}\" {{\n{lines}}}\n");
}

/// Returns a string literal. The value must not need escaping.
pub(super) fn quoted(value: impl std::fmt::Display) -> String {
    format!("\"{value}\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_renders_attributes_unchanged() {
        let mut found = manifest("site");
        resource(&mut found, "file", 7, &[("path", &quoted("/a")), ("force", "true")]);
        let expected = "manifest {\n  name = \"site\"\n}\nresource \"file\" \"n0007\" {\n  path = \"/a\"\n  force = true\n}\n";
        assert_eq!(found, expected);
    }
}
