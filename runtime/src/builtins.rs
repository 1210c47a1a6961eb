//! Components that are built into this program.
//!
//! `modules/builtin.list` is the only list of them. Bundles refer to a component by its digest.

use std::sync::OnceLock;

use runtime_model::builtins::{Builtin, Builtins};
use runtime_model::digest::ComponentDigest;

/// Name, bytes, SHA-256 digest and size, as the build script wrote them. The bytes of the first are
/// its component, which is the zstd dictionary for those of all others.
type EmbeddedComponent = (&'static str, &'static [u8], [u8; 32], usize);

const EMBEDDED: &[EmbeddedComponent] = include!(concat!(env!("OUT_DIR"), "/components.rs"));

/// Text of `samples.hcl` of each module, in the same order.
const SAMPLES: &[&str] = include!(concat!(env!("OUT_DIR"), "/samples.rs"));

static BUILTINS: [Builtin; EMBEDDED.len()] = {
    let mut builtins = [Builtin {
        name: "",
        read: decompressed,
        digest: ComponentDigest::from_bytes([0; 32]),
        size: 0,
        samples: "",
    }; EMBEDDED.len()];
    let mut index = 0;
    while index < EMBEDDED.len() {
        let (name, _, digest, size) = EMBEDDED[index];
        builtins[index] = Builtin {
            name,
            read: decompressed,
            digest: ComponentDigest::from_bytes(digest),
            size,
            samples: SAMPLES[index],
        };
        index += 1;
    }
    builtins
};

fn decompressed(name: &str) -> &'static [u8] {
    static COMPONENTS: [OnceLock<Vec<u8>>; EMBEDDED.len()] = [const { OnceLock::new() }; _];
    let index = EMBEDDED.iter().position(|embedded| embedded.0 == name).expect("a built-in name");
    let (_, dictionary, ..) = EMBEDDED[0];
    let (_, frame, _, size) = EMBEDDED[index];
    if index == 0 {
        return dictionary;
    }
    COMPONENTS[index].get_or_init(|| {
        let mut component = Vec::with_capacity(size);
        zstd_safe::DCtx::create()
            .decompress_using_dict(&mut component, frame, dictionary)
            .expect("the build script has written a valid frame");
        component
    })
}

/// All built-in components, in the order of their list.
pub static ALL: Builtins = Builtins(&BUILTINS);

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests look at the source")]
mod tests {
    use std::path::Path;

    use component_build::Names;

    use super::*;

    #[test]
    fn every_type_directory_is_listed() {
        let modules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../modules");
        let kinds =
            ["types", "providers"].map(|kind| Names::of_directories(&modules.join(kind)).unwrap());
        let mut directories: Vec<_> = kinds.iter().flat_map(Names::iter).collect();
        directories.sort_unstable();
        let mut listed: Vec<&str> = ALL.0.iter().map(|builtin| builtin.name).collect();
        listed.sort_unstable();
        assert_eq!(
            listed, directories,
            "a resource type is a directory under `modules/types/` and a line in `modules/builtin.list`"
        );
    }

    #[test]
    fn builtins_have_own_digest_and_exports() {
        for builtin in ALL.iter() {
            assert_eq!(builtin.digest, ComponentDigest::of(builtin.bytes()), "{}", builtin.name);
            assert_eq!(builtin.size, builtin.bytes().len(), "{}", builtin.name);
            let found = ALL.with_digest(&builtin.digest).map(|found| found.name);
            assert_eq!(found, Some(builtin.name));
            let interfaces = component_build::interfaces(builtin.bytes()).unwrap();
            let of_type = ["runtime:module/definition@1.1.0", "runtime:module/lifecycle@1.1.0"];
            let of_provider = [
                "runtime:module/options-definition@1.1.0",
                "runtime:module/provider-lifecycle@1.1.0",
            ];
            assert!(
                of_type.iter().all(|name| interfaces.exports.iter().any(|export| export == name))
                    || interfaces.exports == of_provider,
                "{}: {:?}",
                builtin.name,
                interfaces.exports
            );
            let foreign = interfaces.imports.iter().find(|name| !name.starts_with("runtime:"));
            assert_eq!(foreign, None, "{} imports it", builtin.name);
        }
    }
}
