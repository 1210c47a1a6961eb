//! The metadata and the signature at the end of a module.
//!
//! Both lie in one custom section of a component, or in comments of a declared type. So they travel
//! through any registry, repository or bundle.

use std::collections::BTreeSet;

use runtime_model::description::{Capability, declared_text};
use runtime_model::ids::TypeName;
use semver::Version;
use serde::{Deserialize, Serialize};

use crate::keys::{PublicKey, Purpose, SecretKey, SignatureError};

const SECTION_NAME: &str = "runtime-module";

/// Start of the line with the metadata.
const METADATA_PREFIX: &str = "\n# runtime-module: ";

/// The statements that the author of a module signs with its code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ModuleMetadata {
    /// Resource type, or `TYPE_PROVIDER`.
    pub name: TypeName,
    /// See [`request_lines`].
    pub requests: BTreeSet<String>,
    pub signer: PublicKey,
    pub version: Version,
}

/// Returns one line for each permission that a module requests. Different requests have different lines.
pub fn request_lines(capabilities: &[Capability]) -> BTreeSet<String> {
    let word = |text: &String| {
        let is_plain =
            !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && !"\"\\;".contains(c));
        if is_plain { format!(" {text}") } else { format!(" \"{}\"", text.escape_default()) }
    };
    let words = |texts: &[String]| texts.iter().map(word).collect::<String>();
    let line = |Capability { interface, action, scope, reason: _, program }: &Capability| {
        let mut line =
            [interface, action, scope].map(word).into_iter().collect::<String>()[1..].to_owned();
        match program {
            Some(runtime_model::description::ProgramRequest {
                arguments,
                environment,
                directories,
                users,
                stdin,
                writes,
                unconfined,
            }) => {
                line += &words(arguments);
                let lists = [
                    ("as", users),
                    ("environment", environment),
                    ("in", directories),
                    ("writes", writes),
                ];
                for (name, list) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
                    line += &format!("; {name}{}", words(list));
                }
                line.extend(
                    [stdin.then_some("; stdin"), unconfined.then_some("; unconfined")]
                        .into_iter()
                        .flatten(),
                );
            }
            None if interface == "processes" && action != "connect" => line += "; any arguments",
            None => {}
        }
        line
    };
    // This program adds `check` to declared types that were signed without it. Only a rule that names `check` grants it.
    capabilities.iter().filter(|capability| capability.action != "check").map(line).collect()
}

/// The parts of a signed module.
struct SignedParts<'m> {
    /// The module as it was built.
    unsigned: &'m [u8],
    metadata: &'m [u8],
    /// All bytes before the signature.
    content: &'m [u8],
    signature: &'m [u8],
}

/// Returns what precedes each line of the signature.
fn line_prefix(module: &[u8]) -> &'static str {
    if declared_text(module).is_some() { "# " } else { "" }
}

/// Returns the start of the custom section with this many bytes of content. A declared type has none.
fn section_header(module: &[u8], content_size: usize) -> Vec<u8> {
    if declared_text(module).is_some() {
        return Vec::new();
    }
    // LEB128 with five bytes, which WebAssembly allows for any size.
    let size = 1 + SECTION_NAME.len() + content_size;
    let digit =
        |index: usize| (size >> (7 * index) & 0x7f) as u8 | if index < 4 { 0x80 } else { 0 };
    let size = [0, 1, 2, 3, 4].map(digit);
    [&[0][..], &size, &[SECTION_NAME.len() as u8], SECTION_NAME.as_bytes()].concat()
}

fn signature_size(module: &[u8]) -> usize {
    Purpose::Module.signature_size() + 4 * line_prefix(module).len()
}

fn split(module: &[u8]) -> Option<SignedParts<'_>> {
    let (content, signature) = module.split_at(module.len().checked_sub(signature_size(module))?);
    let lines = content.strip_suffix(b"\n")?;
    let start = lines.iter().rposition(|byte| *byte == b'\n')?;
    let metadata = lines[start..].strip_prefix(METADATA_PREFIX.as_bytes())?;
    let unsigned = module[..start].strip_suffix(&*section_header(module, module.len() - start))?;
    Some(SignedParts { unsigned, metadata, content, signature })
}

/// Returns a module as it was before it was signed.
pub fn unsigned_module(module: &[u8]) -> &[u8] {
    split(module).map_or(module, |parts| parts.unsigned)
}

impl ModuleMetadata {
    /// Returns the module with this metadata and a signature, in place of earlier ones.
    pub fn sign(&self, module: &[u8], key: &SecretKey) -> Vec<u8> {
        let module = unsigned_module(module);
        let json = serde_json::to_string(self).expect("texts have a JSON form");
        let line = format!("{METADATA_PREFIX}{json}\n");
        let header = section_header(module, line.len() + signature_size(module));
        let mut signed = [module, &header, line.as_bytes()].concat();
        for line in key.sign(Purpose::Module, &signed).lines() {
            signed.extend(format!("{}{line}\n", line_prefix(module)).bytes());
        }
        signed
    }

    /// Returns the metadata of a module, if the key that it names has signed the module. `None` if the
    /// module is not signed.
    pub fn verified(module: &[u8]) -> Result<Option<Self>, SignatureError> {
        let Some(SignedParts { metadata, content, signature, .. }) = split(module) else {
            return Ok(None);
        };
        let metadata: Self =
            serde_json::from_slice(metadata).map_err(|_| SignatureError::Unreadable)?;
        let signature = String::from_utf8_lossy(signature);
        let lines =
            signature.split_inclusive('\n').map(|line| line.strip_prefix(line_prefix(module)));
        let signature = lines.collect::<Option<String>>().ok_or(SignatureError::Mismatch)?;
        metadata.signer.verify(Purpose::Module, content, &signature)?;
        Ok(Some(metadata))
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::description::ProgramRequest;

    use super::*;

    const MODULES: [&[u8]; 2] = [b"\0asm\x0d\0\x01\0", b"type \"a\" {}"];

    fn metadata(key: &SecretKey) -> ModuleMetadata {
        let name = "a".parse().unwrap();
        let requests = BTreeSet::from(["files read /a".to_owned()]);
        ModuleMetadata { name, requests, signer: key.public_key(), version: Version::new(1, 2, 3) }
    }

    #[test]
    fn no_changed_byte_keeps_a_signature() {
        let key = SecretKey::for_tests();
        for module in MODULES {
            let signed = metadata(&key).sign(&metadata(&key).sign(module, &key), &key);
            assert_eq!(ModuleMetadata::verified(&signed), Ok(Some(metadata(&key))));
            assert_eq!(
                (unsigned_module(&signed), ModuleMetadata::verified(module)),
                (module, Ok(None))
            );
            for index in 0..signed.len() {
                let mut changed = signed.clone();
                changed[index] ^= 1;
                assert!(!matches!(ModuleMetadata::verified(&changed), Ok(Some(_))), "byte {index}");
            }
        }
    }

    #[test]
    fn metadata_cannot_name_another_key() {
        let signed = metadata(&SecretKey::for_tests()).sign(MODULES[0], &SecretKey::for_tests());
        assert_eq!(ModuleMetadata::verified(&signed), Err(SignatureError::Mismatch));
    }

    #[test]
    fn argument_cannot_imitate_another_request() {
        let run = |arguments: &[&str], users: &[&str]| {
            let [arguments, users] =
                [arguments, users].map(|words| words.iter().map(|&word| word.to_owned()).collect());
            let program = Some(ProgramRequest { arguments, users, ..ProgramRequest::default() });
            let [interface, action, scope, reason] =
                ["processes", "run", "/bin/a", ""].map(Into::into);
            Capability { interface, action, scope, reason, program }
        };
        let lines = request_lines(&[run(&["-x"], &["ann"]), run(&["-x;", "as", "ann"], &[])]);
        assert_eq!(
            lines.into_iter().collect::<Vec<_>>(),
            [r#"processes run /bin/a "-x;" as ann"#, "processes run /bin/a -x; as ann"]
        );
    }
}
