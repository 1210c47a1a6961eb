//! Components that are built into the program. Only the program's own crate embeds them, and passes
//! them to the others.

use std::fmt;
use std::sync::Arc;

use crate::digest::ComponentDigest;

const INTERPRETER: &str = "declared";

const ADAPTER: &str = "small_world";

/// A component that is built into the program.
#[derive(Clone, Copy)]
pub struct Builtin {
    /// Name of the module, which is its directory under `modules/`.
    pub name: &'static str,
    /// Returns the component with the given name.
    pub read: fn(&str) -> &'static [u8],
    /// Digest of the component.
    pub digest: ComponentDigest,
    /// Size of the component, in bytes.
    pub size: usize,
    /// Manifest with declarations of its type, for `runtime module check`.
    pub samples: &'static str,
}

impl Builtin {
    /// Returns the component. The first call decompresses it.
    pub fn bytes(&self) -> &'static [u8] {
        (self.read)(self.name)
    }

    /// Returns true if `RUNTIME_MODULES` has left the module out of the build. The program then has
    /// the name in place of the component.
    pub fn is_left_out(&self) -> bool {
        self.size == self.name.len()
    }
}

/// Content of a module for a bundle. A built-in module is decompressed only when somebody reads it.
#[derive(Debug, Clone)]
pub enum ModuleContent {
    Builtin(&'static Builtin),
    Foreign(Arc<[u8]>),
}

impl ModuleContent {
    /// Returns the size in bytes.
    pub fn size(&self) -> u64 {
        match self {
            Self::Builtin(builtin) => builtin.size as u64,
            Self::Foreign(bytes) => bytes.len() as u64,
        }
    }
}

impl AsRef<[u8]> for ModuleContent {
    fn as_ref(&self) -> &[u8] {
        match self {
            Self::Builtin(builtin) => builtin.bytes(),
            Self::Foreign(bytes) => bytes,
        }
    }
}

impl PartialEq for Builtin {
    fn eq(&self, other: &Self) -> bool {
        (self.name, self.digest) == (other.name, other.digest)
    }
}

impl Eq for Builtin {}

impl fmt::Debug for Builtin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// All built-in components. The default has none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Builtins(pub &'static [Builtin]);

impl Builtins {
    /// Returns the resource types and providers.
    pub fn iter(self) -> impl Iterator<Item = &'static Builtin> {
        self.0.iter().filter(|builtin| ![INTERPRETER, ADAPTER].contains(&builtin.name))
    }

    /// Returns the component that runs declared types.
    pub fn interpreter(self) -> Option<&'static Builtin> {
        self.0.iter().find(|builtin| builtin.name == INTERPRETER)
    }

    /// Returns the component that runs the modules of the small world.
    pub fn adapter(self) -> Option<&'static Builtin> {
        self.0.iter().find(|builtin| builtin.name == ADAPTER)
    }

    pub fn named(self, name: &str) -> Option<&'static Builtin> {
        self.iter().find(|builtin| builtin.name == name)
    }

    pub fn with_digest(self, digest: &ComponentDigest) -> Option<&'static Builtin> {
        self.0.iter().find(|builtin| builtin.digest == *digest)
    }

    /// Returns the type that the provider `name` serves. Providers are named `TYPE_PROVIDER`.
    pub fn type_of_provider(self, name: &str) -> Option<&'static str> {
        let mut names = self.iter().map(|builtin| builtin.name);
        names.find(|type_name| {
            name.strip_prefix(type_name).is_some_and(|rest| rest.starts_with('_'))
        })
    }
}
