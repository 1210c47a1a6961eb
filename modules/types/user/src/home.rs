//! Home directory and login shell: validation of their paths, creation and removal of a managed
//! home directory.

use runtime_sdk::files::{self, Attributes, Detail, Kind};
use runtime_sdk::node::unchanged;
use runtime_sdk::{
    AttributeType, Diagnostic, HostCall as _, InterruptedOperation, NodeResult, Progress, Type,
    Value,
};
use serde::{Deserialize, Serialize};

use crate::Desired;

/// Maximum length of a field in an account file, in bytes.
const MAX_FIELD_BYTES: usize = 255;

/// Permissions of a new home directory. Only the user has access, as account tools do it.
const HOME_MODE: u32 = 0o700;

/// Path of a home directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Home(pub String);

/// Path of a login shell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Shell(pub String);

macro_rules! path_attribute {
    ($name:ty) => {
        impl AttributeType for $name {
            fn attribute_type() -> Type {
                Type::String
            }

            fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
                let path = String::from_value(attribute, value)?;
                if is_path(&path) { Ok(Self(path)) } else { Err(invalid_path_error(attribute)) }
            }
        }
    };
}

path_attribute!(Home);
path_attribute!(Shell);

/// Returns true for an absolute path in normal form that an account file can contain.
pub fn is_path(path: &str) -> bool {
    let Some(rest) = path.strip_prefix('/') else { return false };
    let is_normal = rest.is_empty() || rest.split('/').all(|part| !matches!(part, "" | "." | ".."));
    is_normal
        && path.len() <= MAX_FIELD_BYTES
        && !path.contains(|c: char| c == ':' || c.is_control())
}

/// Returns the error for an invalid path.
pub fn invalid_path_error(attribute: &str) -> Diagnostic {
    Diagnostic::at(attribute, format!("`{attribute}` is not a valid path for an account")).hint(
        "write an absolute path without `.`, `..`, double or trailing slashes, `:` and control characters, at most 255 bytes",
    )
}

/// Returns the user id that owns the directory at `home`, or `None` if nothing exists there.
///
/// # Errors
/// If the path cannot be read or is not a directory, or if it cannot be removed because something
/// is mounted in it.
pub fn owner(home: &str, removed: bool) -> NodeResult<Option<u32>> {
    let detail = if removed { Detail::REMOVAL } else { Detail::empty() };
    let observed = open(home)?.observe(detail).before_change("inspect the home directory")?;
    match observed {
        None => Ok(None),
        Some(observed) if observed.kind == Kind::Directory => Ok(Some(observed.owner)),
        Some(_) => Err(unchanged(
            Diagnostic::at("home", "`home` exists, but is not a directory").hint("move it away"),
        )),
    }
}

fn open(home: &str) -> NodeResult<files::Object> {
    files::Object::open(home.as_bytes()).before_change("inspect the home directory")
}

/// Creates the home directory for a user with these ids.
pub fn make(home: &str, owner: u32, group: u32, progress: &mut Progress) -> NodeResult<()> {
    let handle = open(home)?;
    progress.harmless("inspect the home directory", handle.observe(Detail::empty()))?;
    let attributes = Attributes { owner: Some(owner), group: Some(group), mode: Some(HOME_MODE) };
    progress.stepwise("create the home directory", handle.make_directory(attributes))
}

/// Removes the home directory with all its contents.
pub fn remove(home: &str, progress: &mut Progress) -> NodeResult<()> {
    let handle = open(home)?;
    progress.harmless("inspect the home directory", handle.observe(Detail::empty()))?;
    progress.stepwise("remove the home directory", handle.remove(true))
}

/// Removes the files that an interrupted operation staged next to the home directory.
pub fn recover(desired: &Desired, operation: &InterruptedOperation) -> NodeResult<()> {
    if let (Some(true), Some(home)) = (desired.manage_home, &desired.home) {
        files::discard_staged(home.0.as_bytes(), &operation.staging_name)
            .before_change("remove the temporary files of an interrupted operation")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_must_be_absolute_and_normal() {
        for good in ["/", "/home/web", "/srv/with space"] {
            assert!(is_path(good), "{good}");
        }
        for bad in [
            "",
            "home",
            "/home/",
            "/home//web",
            "/home/../etc",
            "/a:b",
            "/a\nb",
            &format!("/{}", "a".repeat(255)),
        ] {
            assert!(!is_path(bad), "{bad}");
        }
    }
}
