//! Attributes and capabilities that the module's `describe` returns.
//!
//! Attribute types with a syntax reject invalid text, so compiling and exporting accept the same
//! values.

use runtime_sdk::path::{AbsolutePath, Target};
use runtime_sdk::{
    AttributeType, Capability, Diagnostic, Mode, ModeChange, Principal, Type, ValidationProgram,
    Value,
};

use crate::desired::Ensure;
use crate::links::Links;
use crate::write::Write;

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Absolute path on the node, without `.`, `..`, double or trailing slashes. `links` controls
    /// the handling of a symbolic link at this path.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Type of object that must exist at the path, or `absent`.
    #[attribute(ensure, identity, exported)]
    pub ensure: Ensure,
    /// If true, an object of another type may be replaced, and a directory may be removed with all
    /// its contents.
    #[attribute(identity, destructive, default = false)]
    pub force: bool,
    /// Handling of a symbolic link at the path if `ensure` is `file` or `directory`. `refuse`
    /// fails, `replace` puts the file or directory in place of the link, and `follow` manages the
    /// destination of the link, which must be listed in `leads_to`.
    #[attribute(identity, default = Links::Refuse)]
    pub links: Links,
    /// Allowed destinations of a link at the path, with `links = "follow"`: absolute paths that
    /// contain no links. The resource claims them like the path itself, so no other resource can
    /// manage them.
    #[attribute(identity)]
    pub leads_to: Option<Vec<AbsolutePath>>,
    /// If true, missing parent directories are created with mode 0755. In a directory of `owner`
    /// they belong to that user, elsewhere to the user of the run (root). They are not managed
    /// further: declare a directory if its owner or mode matters.
    #[attribute(identity, default = false)]
    pub parents: bool,
    /// If true, nothing is created: a missing object needs no change. Existing objects are managed
    /// as usual.
    #[attribute(default = false)]
    pub if_exists: bool,
    /// If true, the content is written only if the file is missing. An existing file keeps its content.
    #[attribute(default = false)]
    pub if_missing: bool,
    /// Content of the file, as text. Cannot be combined with `source`.
    #[attribute(role = Content)]
    pub content: Option<String>,
    /// File with the content: a path beneath the manifest's directory, or an `https` URL. Cannot be
    /// combined with `content`.
    #[attribute(source, role = Content)]
    pub source: Option<String>,
    /// Expected digest of `source`: `sha256:` and 64 lower-case hex digits, or `sha512:` and 128. A URL needs it, or a
    /// pin from `runtime fetch`.
    #[attribute(checksum_of = "source")]
    pub checksum: Option<String>,
    /// Absolute path of a file on the node whose content is copied. Without `mode`, the copy of a private file gets 0600.
    #[attribute(identity, role = Content)]
    pub node_source: Option<AbsolutePath>,
    /// Owner of the object: a user name or a numeric id. Names are looked up on the node.
    #[attribute(exported, role = Owner)]
    pub owner: Option<Principal>,
    /// Group of the object: a name or a numeric id. Names are looked up on the node.
    #[attribute(exported, role = Group)]
    pub group: Option<Principal>,
    /// Permissions: octal, as `0644` or `644`, or symbolic as for `chmod`, such as `u=rw,go=r` or `go-w`.
    /// Other resources read a mode that sets all bits as four octal digits.
    #[attribute(exported, role = Mode)]
    pub mode: Option<FileMode>,
    /// Method of replacing existing content. `atomic` puts a complete new file in place. `in-place`
    /// overwrites the existing file, so readers may briefly see a mixture. A mounted file is always
    /// written in place.
    #[attribute(default = Write::Atomic)]
    pub write: Write,
    /// Number of replaced versions to keep next to the file, from 0 to 100. `NAME.~1~` is the
    /// newest. No other resource can manage these files. Sensitive content is never kept.
    #[attribute(identity, default = 0)]
    pub backup: u32,
    /// Program that must accept the change, by its absolute path, and its arguments:
    /// `["/usr/sbin/nginx", "-t"]`. `{}` in an argument is replaced by the path of the file. The
    /// program runs before anything is written, also in a plan. It sees a private copy of the node
    /// in which every file of the manifest has its planned content. Unless it exits with code 0,
    /// the change fails. Files of sshd, sudo and apt have a default.
    #[attribute(identity)]
    pub validate: Option<ValidationProgram>,
    /// Destination of a symbolic link, stored exactly as written.
    #[attribute(exported, role = LinkTarget)]
    pub target: Option<Target>,
}

#[derive(serde::Serialize)]
#[serde(untagged)]
pub enum FileMode {
    Absolute(Mode),
    Relative(ModeChange),
}

impl AttributeType for FileMode {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        match Mode::from_value(attribute, value.clone()) {
            Err(_) if value.as_str().is_some_and(|text| text.contains(['+', '-', '='])) => {
                ModeChange::from_value(attribute, value).map(Self::Relative)
            }
            mode => mode.map(Self::Absolute),
        }
    }
}

pub fn capabilities() -> Vec<Capability> {
    vec![
        Capability::new("files", "read", "/**", "to compare declared files with the node"),
        Capability::new("files", "write", "/**", "to create, change and remove declared files"),
        Capability::new(
            "processes",
            "query",
            "*",
            "to run the program in `validate` on a private copy of the node",
        ),
        Capability::new("accounts", "read", "*", "to look up the numeric ids of owners and groups"),
    ]
}

#[cfg(test)]
mod tests {
    use crate::File;

    #[test]
    fn description_is_valid() {
        runtime_sdk::testing::check_description::<File>();
    }
}
