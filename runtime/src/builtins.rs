//! Components that are built into this program.
//!
//! `modules/builtin.list` is the only list of them. Bundles refer to a component by its digest.

use runtime_model::builtins::{Builtin, Builtins};
use runtime_model::digest::ComponentDigest;

/// Name, bytes and SHA-256 digest, as the build script wrote them.
type EmbeddedComponent = (&'static str, &'static [u8], [u8; 32]);

const EMBEDDED: &[EmbeddedComponent] = include!(concat!(env!("OUT_DIR"), "/components.rs"));

/// Text of `samples.hcl` of each module, in the same order.
const SAMPLES: &[&str] = include!(concat!(env!("OUT_DIR"), "/samples.rs"));

static BUILTINS: [Builtin; EMBEDDED.len()] = {
    let mut builtins = [Builtin {
        name: "",
        bytes: &[],
        digest: ComponentDigest::from_bytes([0; 32]),
        samples: "",
    }; EMBEDDED.len()];
    let mut index = 0;
    while index < EMBEDDED.len() {
        let (name, bytes, digest) = EMBEDDED[index];
        builtins[index] = Builtin {
            name,
            bytes,
            digest: ComponentDigest::from_bytes(digest),
            samples: SAMPLES[index],
        };
        index += 1;
    }
    builtins
};

/// All built-in components, in the order of their list.
pub static ALL: Builtins = Builtins(&BUILTINS);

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
        let directories =
            Names::of_directories(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../modules"))
                .unwrap();
        let directories: Vec<&str> =
            directories.iter().filter(|name| !NOT_TYPES.contains(name)).collect();
        let mut listed: Vec<&str> = ALL.iter().map(|builtin| builtin.name).collect();
        listed.sort_unstable();
        assert_eq!(
            listed, directories,
            "a resource type is a directory under `modules/` and a line in `modules/builtin.list`"
        );
    }

    #[test]
    fn builtins_have_own_digest_and_exports() {
        for builtin in ALL.0 {
            assert_eq!(builtin.digest, ComponentDigest::of(builtin.bytes), "{}", builtin.name);
            let found = ALL.with_digest(&builtin.digest).map(|found| found.name);
            assert_eq!(found, Some(builtin.name));
            let interfaces = component_build::interfaces(builtin.bytes).unwrap();
            let of_type = ["runtime:module/definition@0.1.0", "runtime:module/lifecycle@0.1.0"];
            let of_provider = [
                "runtime:module/options-definition@0.1.0",
                "runtime:module/provider-lifecycle@0.1.0",
            ];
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
