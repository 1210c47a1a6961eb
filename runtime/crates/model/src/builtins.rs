//! Components that are built into the program. Only the program's own crate embeds them, and passes
//! them to the others.

use std::fmt;

use crate::digest::ComponentDigest;

/// A component that is built into the program.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Builtin {
    /// Name of the module, which is its directory under `modules/`.
    pub name: &'static str,
    pub bytes: &'static [u8],
    /// Digest of `bytes`.
    pub digest: ComponentDigest,
    /// Manifest with declarations of its type, for `runtime module check`.
    pub samples: &'static str,
}

impl fmt::Debug for Builtin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// All built-in components. The default has none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Builtins(pub &'static [Builtin]);

impl Builtins {
    pub fn iter(self) -> impl Iterator<Item = &'static Builtin> {
        self.0.iter()
    }

    pub fn named(self, name: &str) -> Option<&'static Builtin> {
        self.iter().find(|builtin| builtin.name == name)
    }

    pub fn with_digest(self, digest: &ComponentDigest) -> Option<&'static Builtin> {
        self.iter().find(|builtin| builtin.digest == *digest)
    }

    /// Returns the type that the provider `name` serves. Providers are named `TYPE_PROVIDER`.
    pub fn type_of_provider(self, name: &str) -> Option<&'static str> {
        let mut names = self.iter().map(|builtin| builtin.name);
        names.find(|type_name| {
            name.strip_prefix(type_name).is_some_and(|rest| rest.starts_with('_'))
        })
    }
}
