//! Attribute `links`: handling of a symbolic link at the path of a file or directory.

use runtime_sdk::{Diagnostic, Value, path};

/// Handling of a symbolic link at the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, runtime_sdk::AttributeType)]
pub enum Links {
    /// The link is an error.
    #[default]
    Refuse,
    /// The file or directory replaces the link.
    Replace,
    /// The destination of the link is managed, if `leads_to` lists it.
    Follow,
}

/// Converts the attribute's default for `describe`.
impl From<Links> for Value {
    fn from(links: Links) -> Self {
        serde_json::json!(links)
    }
}

impl Links {
    /// Returns true for the default.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Maximum number of paths in `leads_to`.
const MAX_LINK_DESTINATIONS: usize = 16;

/// Checks that `leads_to` matches `links`, and that a link at the path `own` can lead to each
/// entry.
pub fn check(links: Links, leads_to: &[String], own: &str) -> Result<(), Diagnostic> {
    let refusal = |what: &str, hint: &str| Err(Diagnostic::at("leads_to", what).hint(hint));
    match (links, leads_to) {
        (Links::Follow, []) => {
            return refusal(
                "`links = \"follow\"` requires `leads_to`",
                "list the allowed destinations of the link; the resource claims them like its own path",
            );
        }
        (Links::Refuse | Links::Replace, [_, ..]) => {
            return refusal(
                "`leads_to` has no effect without `links = \"follow\"`",
                "set `links = \"follow\"`, or remove `leads_to`",
            );
        }
        _ => {}
    }
    if leads_to.len() > MAX_LINK_DESTINATIONS {
        return refusal(
            "`leads_to` contains more than 16 paths",
            "list only the paths that the link can point to",
        );
    }
    for (index, place) in leads_to.iter().enumerate() {
        path::check(place).map_err(|error| error.at("leads_to"))?;
        if place == "/" || place == own || leads_to[..index].contains(place) {
            return refusal(
                "`leads_to` contains `/`, the path of the resource, or a duplicate",
                "list each other destination once",
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follow_requires_valid_leads_to() {
        let list =
            |places: &[&str]| places.iter().map(|place| (*place).to_owned()).collect::<Vec<_>>();
        check(Links::Refuse, &[], "/a").unwrap();
        check(Links::Replace, &[], "/a").unwrap();
        check(Links::Follow, &list(&["/b", "/c"]), "/a").unwrap();
        let many: Vec<String> = (0..17).map(|number| format!("/{number}")).collect();
        for (links, places) in [
            (Links::Follow, list(&[])),
            (Links::Refuse, list(&["/b"])),
            (Links::Replace, list(&["/b"])),
            (Links::Follow, list(&["/"])),
            (Links::Follow, list(&["/a"])),
            (Links::Follow, list(&["/b", "/b"])),
            (Links::Follow, list(&["b"])),
            (Links::Follow, list(&["/b/../c"])),
            (Links::Follow, many),
        ] {
            assert_eq!(
                check(links, &places, "/a").unwrap_err().attribute.as_deref(),
                Some("leads_to"),
                "{places:?}"
            );
        }
    }
}
