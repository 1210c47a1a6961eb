//! Source of a file's content: text, a file beneath the manifest's directory, or a URL with its
//! checksum.
//!
//! This module reads only the attributes. The host reads, downloads and verifies the bytes.

use runtime_sdk::{AssetSource, DefinitionResult, Diagnostic, Digest, Parameters, source_file};

use crate::attributes::Attributes;

/// Error message for bytes that do not match the checksum.
pub const CHECKSUM_ERROR: &str = "checksum mismatch for `source`";

/// Source of the content, as declared.
#[derive(Debug, PartialEq)]
pub struct Origin {
    pub source: AssetSource,
    /// Digest that the bytes must have.
    pub checksum: Option<Digest>,
    /// Attribute that declares the source.
    pub attribute: &'static str,
}

/// Returns the declared source of the content, or `None` if the content is not managed. The text
/// of `content` is not read: the host takes it from the declaration.
pub fn origin(parameters: &Parameters) -> DefinitionResult<Option<Origin>> {
    let source = match (parameters.has("content")?, parameters.has("source")?) {
        (true, true) => {
            return Err(Diagnostic::at("source", "`source` cannot be combined with `content`")
                .hint("keep one of them")
                .into());
        }
        (_, false) if parameters.has("checksum")? => {
            return Err(checksum_without_source_error().into());
        }
        (true, false) => return Ok(Some(inline_origin())),
        (false, false) => return Ok(None),
        (false, true) => Attributes::source(parameters)?.unwrap_or_default(),
    };
    let checksum = Attributes::checksum(parameters)?;
    let source = source_file("source", source, checksum.as_deref())?;
    Ok(Some(Origin { source, checksum, attribute: "source" }))
}

fn inline_origin() -> Origin {
    Origin {
        source: AssetSource::Parameter("content".into()),
        checksum: None,
        attribute: "content",
    }
}

fn checksum_without_source_error() -> Diagnostic {
    Diagnostic::at("checksum", "`checksum` has no effect without `source`")
        .hint("set `source`, or remove `checksum`")
}

#[cfg(test)]
mod tests {
    use runtime_sdk::DefinitionError;
    use runtime_sdk::testing::{self, Declaration};

    use super::*;

    fn of(source: &str) -> Declaration {
        Declaration::new().set("source", source)
    }

    fn digest() -> String {
        testing::any_digest("content")
    }

    fn refusal(declaration: &Declaration) -> (String, String, String) {
        match origin(&declaration.parameters()).expect_err("it is refused") {
            DefinitionError::Invalid(mut all) => {
                let Diagnostic { attribute, message, hint, .. } = all.remove(0);
                (attribute.unwrap(), message, hint.unwrap_or_default())
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn path_source_is_local_file() {
        for path in ["files/motd", "a:b", "weird//name", "://x", "a b://c"] {
            let found = origin(&of(path).parameters()).unwrap().unwrap();
            assert_eq!(
                found,
                Origin {
                    source: AssetSource::Local(path.into()),
                    checksum: None,
                    attribute: "source"
                }
            );
        }
        let found =
            origin(&of("files/motd").set("checksum", digest()).parameters()).unwrap().unwrap();
        assert_eq!(found.checksum, Some(digest()));
    }

    #[test]
    fn https_source_requires_checksum() {
        let address = "https://example.org/motd";
        let found = origin(&of(address).set("checksum", digest()).parameters()).unwrap().unwrap();
        let expected = Origin {
            source: AssetSource::Url(address.into()),
            checksum: Some(digest()),
            attribute: "source",
        };
        assert_eq!(found, expected);
        assert_eq!(
            origin(&of(address).parameters()).unwrap().unwrap().checksum,
            None,
            "the lock file has it"
        );
    }

    #[test]
    fn other_url_schemes_are_rejected() {
        for address in
            ["HTTPS://example.org/motd", "ftp://x", "gs://bucket/key", "file:///etc/motd"]
        {
            let (attribute, message, hint) = refusal(&of(address).set("checksum", digest()));
            assert_eq!(
                (attribute.as_str(), message.as_str()),
                ("source", "the URL does not start with `https://`")
            );
            assert!(hint.starts_with("use an `https` URL") && !hint.contains("example"), "{hint}");
        }
    }

    #[test]
    fn checksum_requires_digest_and_source() {
        for wrong in ["", "ab", "sha512:00", &digest().to_uppercase(), &digest()[7..]] {
            let (attribute, message, _) = refusal(&of("files/motd").set("checksum", wrong));
            assert_eq!((attribute.as_str(), message.as_str()), ("checksum", "invalid checksum"));
        }
        assert_eq!(refusal(&Declaration::new().set("checksum", digest())).0, "checksum");
        assert_eq!(
            refusal(&Declaration::new().set("content", "x").set("checksum", digest())).0,
            "checksum"
        );
    }

    #[test]
    fn inline_content_is_not_read() {
        let declaration = Declaration::new().sensitive("content", "s");
        assert_eq!(origin(&declaration.parameters()).unwrap(), Some(inline_origin()));
        assert_eq!(declaration.values_read(), [""; 0]);
    }
}
