//! Components that are built into this program.
//!
//! `modules/builtin.list` is the only list of them. No other part of the program knows a resource
//! type by its name. Bundles refer to a component by its digest.

use crate::model::digest::ComponentDigest;

/// A component that is built into this program.
#[derive(Debug, Clone, Copy)]
pub struct Builtin {
    /// Name of the module, which is its directory under `modules/`.
    pub name: &'static str,
    pub bytes: &'static [u8],
    /// Digest of `bytes`.
    pub digest: ComponentDigest,
    /// Manifest with declarations of its type, for `runtime module check`.
    pub samples: &'static str,
}

/// Name, bytes and SHA-256 digest, as the build script wrote them.
type Embedded = (&'static str, &'static [u8], [u8; 32]);

const EMBEDDED: &[Embedded] = include!(concat!(env!("OUT_DIR"), "/components.rs"));

/// Text of `samples.hcl` of each module, in the same order.
const SAMPLES: &[&str] = include!(concat!(env!("OUT_DIR"), "/samples.rs"));

static BUILTINS: [Builtin; EMBEDDED.len()] = {
    let mut builtins =
        [Builtin { name: "", bytes: &[], digest: ComponentDigest::from_bytes([0; 32]), samples: "" }; EMBEDDED.len()];
    let mut index = 0;
    while index < EMBEDDED.len() {
        let (name, bytes, digest) = EMBEDDED[index];
        builtins[index] = Builtin { name, bytes, digest: ComponentDigest::from_bytes(digest), samples: SAMPLES[index] };
        index += 1;
    }
    builtins
};

/// Returns all built-in components, in the order of their list.
pub fn all() -> &'static [Builtin] {
    &BUILTINS
}

/// Returns the built-in component with this digest.
pub fn with_digest(digest: &ComponentDigest) -> Option<&'static Builtin> {
    all().iter().find(|builtin| builtin.digest == *digest)
}

/// Returns the built-in type that the built-in provider `name` serves. Providers are named `TYPE_PROVIDER`.
pub fn type_of_provider(name: &str) -> Option<&'static str> {
    all()
        .iter()
        .map(|builtin| builtin.name)
        .find(|type_name| name.strip_prefix(type_name).is_some_and(|rest| rest.starts_with('_')))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests look at the source")]
mod tests {
    use std::path::Path;

    use component_build::Names;

    use super::*;

    /// Directories under `modules/` that are not resource types.
    const NOT_TYPES: &[&str] = &["build", "package_provider", "sdk", "service_provider"];

    #[test]
    fn every_type_directory_is_listed() {
        let directories = Names::of_directories(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../modules")).unwrap();
        let directories: Vec<&str> = directories.iter().filter(|name| !NOT_TYPES.contains(name)).collect();
        let mut listed: Vec<&str> = all().iter().map(|builtin| builtin.name).collect();
        listed.sort_unstable();
        assert_eq!(listed, directories, "a resource type is a directory under `modules/` and a line in `modules/builtin.list`");
    }

    /// Code that handles every type and every provider.
    const SHARED: [&str; 11] = [
        "controller/compile",
        "controller/manifest",
        "controller/sources",
        "declaration",
        "engine",
        "node/admission",
        "node/apply",
        "node/journal",
        "node/resolve",
        "node/state",
        "pipeline",
    ];

    /// Returns the names of types and providers as string literals, as code would contain them.
    fn quoted_names() -> Vec<String> {
        let names: Vec<&str> = all().iter().map(|builtin| builtin.name).collect();
        let of_type = |name: &str, other: &str| other.strip_prefix(name)?.strip_prefix('_').map(str::to_owned);
        let providers: Vec<String> =
            names.iter().flat_map(|name| names.iter().filter_map(move |other| of_type(name, other))).collect();
        // Blocks of manifests, files of hosts and actions of effects have the same words.
        let names = names.into_iter().filter(|name| !["block", "host", "query"].contains(name)).map(str::to_owned);
        names.chain(providers).map(|name| format!("\"{name}\"")).collect()
    }

    fn assert_names_none(path: &Path, names: &[String]) {
        if path.is_dir() {
            let entries = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
            // `export` writes declarations of some types.
            let entries = entries.filter(|path| !path.ends_with("tests") && !path.ends_with("export.rs"));
            return entries.for_each(|path| assert_names_none(&path, names));
        }
        if ["tests.rs", "testing.rs"].iter().any(|end| path.to_string_lossy().ends_with(end)) {
            return;
        }
        let text = std::fs::read_to_string(path).unwrap();
        let code = text.split("mod tests {").next().unwrap_or_default();
        let found: Vec<&String> = names.iter().filter(|name| code.contains(*name)).collect();
        assert_eq!(found, [""; 0], "{} matches on the name of a type or a provider", path.display());
    }

    #[test]
    fn shared_code_names_no_type() {
        let names = quoted_names();
        assert!(names.contains(&"\"file\"".to_owned()) && names.contains(&"\"apt\"".to_owned()), "{names:?}");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        SHARED.iter().for_each(|part| assert_names_none(&source.join(part), &names));
    }

    #[test]
    fn builtins_have_own_digest_and_exports() {
        for builtin in all() {
            assert_eq!(builtin.digest, ComponentDigest::of(builtin.bytes), "{}", builtin.name);
            let found = with_digest(&builtin.digest).map(|found| found.name);
            assert_eq!(found, Some(builtin.name));
            let interfaces = component_build::interfaces(builtin.bytes).unwrap();
            let of_type = ["runtime:module/definition@0.1.0", "runtime:module/lifecycle@0.1.0"];
            let of_provider = ["runtime:module/options-definition@0.1.0", "runtime:module/provider-lifecycle@0.1.0"];
            assert!(
                interfaces.exports == of_type || interfaces.exports == of_provider,
                "{}: {:?}",
                builtin.name,
                interfaces.exports
            );
            let foreign = interfaces.imports.iter().find(|name| !name.starts_with("runtime:"));
            assert_eq!(foreign, None, "{} imports it", builtin.name);
        }
    }
}
