//! Parses and encodes the text of a catalog. Each catalog has exactly one text, without unknown
//! fields.
//!
//! Admission checks the content of the catalog against its modules and the node.

use host_access::text::escape;
use runtime_model::cache::{Cache, CacheKey};
use runtime_model::canonical::{self, MAX_EXACT_INTEGER};
use runtime_model::catalog::{CATALOG_VERSION, Catalog, LANGUAGE_VERSION};
use runtime_model::digest::CatalogDigest;
use runtime_model::parallel::join;
use serde::Deserialize;

use super::error::excerpt;
use super::invariants;
use super::limits::{MAX_CATALOG_BYTES, MAX_JSON_DEPTH};

/// Error for an invalid catalog.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    #[error("the catalog has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge {
        /// Size in bytes.
        size: u64,
        cap: u64,
    },
    #[error("the catalog is nested deeper than {cap} levels at byte {offset}")]
    TooDeep {
        /// Offset of the bracket, in bytes.
        offset: usize,
        cap: usize,
    },
    /// An integer beyond 2^53, which canonical JSON cannot hold exactly.
    #[error("the integer at byte {offset} is beyond 2^53")]
    Integer {
        /// Offset of the integer, in bytes.
        offset: usize,
    },
    /// Invalid JSON, or unexpected fields.
    #[error("{reason}")]
    Syntax {
        /// Message of the parser, escaped.
        reason: String,
    },
    /// Another version of the format.
    #[error("unsupported {what} version {found}: this program supports only version {known}")]
    Version {
        /// `catalog` or `language`.
        what: &'static str,
        found: u64,
        /// Supported version.
        known: u32,
    },
    /// Valid content that is not canonical JSON.
    #[error("the catalog is not canonical JSON: the first difference is at byte {offset}")]
    NotCanonical {
        /// Offset of the first difference, in bytes.
        offset: usize,
    },
    /// The catalog is inconsistent.
    #[error("{at}: {rule}")]
    Rule {
        /// Affected part, for example "resource `file.motd`", escaped.
        at: String,
        /// Violated rule, escaped.
        rule: String,
    },
}

impl CatalogError {
    /// Returns a suggested fix, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Version { .. } => Some(
                "compile the manifest again, with the same version of `runtime` as on this node"
                    .to_owned(),
            ),
            _ => None,
        }
    }

    pub(super) fn rule(at: impl AsRef<str>, rule: impl AsRef<str>) -> Self {
        Self::Rule { at: escape(at.as_ref()), rule: escape(rule.as_ref()) }
    }
}

/// Version fields of a catalog. Other fields are ignored.
#[derive(Deserialize)]
struct Versions {
    catalog_version: u64,
    language_version: u64,
}

/// Parses a catalog.
///
/// # Errors
/// See [`CatalogError`]. Versions are checked first, because another version may have other
/// fields.
pub fn parse(bytes: &[u8]) -> Result<Catalog, CatalogError> {
    let catalog = parse_within_limits(bytes)?;
    let expected = canonical::bytes(&catalog, bytes.len()).map_err(syntax_error)?;
    if bytes != expected {
        let offset = bytes.iter().zip(&expected).take_while(|(found, own)| found == own).count();
        return Err(CatalogError::NotCanonical { offset });
    }
    drop(expected);
    invariants::check(&catalog)?;
    Ok(catalog)
}

fn parse_within_limits(bytes: &[u8]) -> Result<Catalog, CatalogError> {
    if bytes.len() as u64 > MAX_CATALOG_BYTES {
        return Err(CatalogError::TooLarge { size: bytes.len() as u64, cap: MAX_CATALOG_BYTES });
    }
    check_depth_and_integers(bytes)?;
    let versions: Versions = serde_json::from_slice(bytes).map_err(syntax_error)?;
    check_version("catalog", versions.catalog_version, CATALOG_VERSION)?;
    check_version("language", versions.language_version, LANGUAGE_VERSION)?;
    serde_json::from_slice(bytes).map_err(syntax_error)
}

/// Returns the canonical JSON of `catalog`, which [`parse`] converts back to an equal catalog.
///
/// # Errors
/// If the catalog is inconsistent, too large, or has a number that canonical JSON cannot hold.
pub fn encode(catalog: &Catalog) -> Result<Vec<u8>, CatalogError> {
    let bytes = encode_for_digest(catalog)?;
    if parse_within_limits(&bytes)? != *catalog {
        return Err(inexact_number_error());
    }
    Ok(bytes)
}

/// Returns the same text as [`encode`], for a catalog that nobody will parse.
///
/// # Errors
/// If the catalog is inconsistent, or has an integer that canonical JSON cannot hold.
fn encode_for_digest(catalog: &Catalog) -> Result<Vec<u8>, CatalogError> {
    // A resource with its edges has about 1 KiB. Capacity that stays unused costs no memory.
    let expected_bytes = catalog.resources.len() << 11;
    let (checked, bytes) =
        join(|| invariants::check(catalog), || canonical::bytes(catalog, expected_bytes));
    let bytes =
        bytes.map_err(
            |error| if error.is_io() { inexact_number_error() } else { syntax_error(error) },
        )?;
    checked.map(|()| bytes)
}

/// Returns the digest of the encoded catalog, and its size in bytes. A catalog that `cache` knows is not encoded again.
///
/// # Errors
/// If the catalog breaks a rule of its format, other than the limit on nesting.
pub fn digest_and_size(
    catalog: &Catalog,
    cache: Option<&Cache>,
) -> Result<(CatalogDigest, u64), CatalogError> {
    let key = CacheKey::of(&("catalog", catalog));
    let found = match cache.and_then(|cache| serde_json::from_slice(cache.get(&key)?).ok()) {
        Some(known) => known,
        None => encode_for_digest(catalog)
            .map(|bytes| (CatalogDigest::of(&bytes), bytes.len() as u64))?,
    };
    cache.inspect(|cache| cache.insert(key, serde_json::json!(found).to_string().as_bytes()));
    Ok(found)
}

fn inexact_number_error() -> CatalogError {
    CatalogError::rule("a number", "it has no exact JSON form; integers must not exceed 2^53")
}

fn check_version(what: &'static str, found: u64, known: u32) -> Result<(), CatalogError> {
    if found == u64::from(known) {
        Ok(())
    } else {
        Err(CatalogError::Version { what, found, known })
    }
}

fn syntax_error(error: serde_json::Error) -> CatalogError {
    CatalogError::Syntax { reason: excerpt(error.to_string().as_bytes()) }
}

/// Checks the nesting and the integers of a text in one pass, without recursion. Does not check
/// that it is JSON.
fn check_depth_and_integers(bytes: &[u8]) -> Result<(), CatalogError> {
    let mut depth = 0_usize;
    let mut offset = 0;
    while offset < bytes.len() {
        match bytes[offset] {
            b'"' => offset = skip_string(bytes, offset),
            b'[' | b'{' if depth == MAX_JSON_DEPTH => {
                return Err(CatalogError::TooDeep { offset, cap: MAX_JSON_DEPTH });
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b'0'..=b'9' => {
                let number = leading_number(&bytes[offset..]);
                check_integer(number, offset)?;
                offset += number.len() - 1;
            }
            _ => {}
        }
        offset += 1;
    }
    Ok(())
}

/// Returns the offset of the quote that ends the string at `start`, or an offset at or after the
/// end.
fn skip_string(bytes: &[u8], start: usize) -> usize {
    let mut offset = start + 1;
    while offset < bytes.len() && bytes[offset] != b'"' {
        offset += if bytes[offset] == b'\\' { 2 } else { 1 };
    }
    offset
}

/// Returns the digits, point and exponent at the start of `bytes`.
fn leading_number(bytes: &[u8]) -> &[u8] {
    let is_part = |byte: &u8| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-');
    &bytes[..bytes.iter().take_while(|byte| is_part(byte)).count()]
}

fn check_integer(number: &[u8], offset: usize) -> Result<(), CatalogError> {
    if !number.iter().all(u8::is_ascii_digit) {
        return Ok(());
    }
    let value = std::str::from_utf8(number).ok().and_then(|digits| digits.parse::<u64>().ok());
    if value.is_some_and(|value| value <= MAX_EXACT_INTEGER) {
        Ok(())
    } else {
        Err(CatalogError::Integer { offset })
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::{assets, catalog_of, component, resource};
    use super::*;

    fn sample() -> Catalog {
        catalog_of(&component(b""), &assets(&[b"hello"]))
    }

    fn text() -> String {
        String::from_utf8(encode(&sample()).unwrap()).unwrap()
    }

    fn parse_error(text: &str) -> CatalogError {
        parse(text.as_bytes()).expect_err(text)
    }

    #[test]
    fn catalog_round_trips() {
        let mut catalog = sample();
        catalog.resources.push(resource("issue", &[]));
        assert_eq!(parse(&encode(&catalog).unwrap()).unwrap(), catalog);
    }

    #[test]
    fn noncanonical_catalog_is_rejected() {
        let good = text();
        let forms = [
            good.replacen(':', ": ", 1),
            format!("{good}\n"),
            format!("\u{feff}{good}"),
            good.replace(r#""serial":7"#, r#""serial":7.0"#),
            good.replace(r#""mode":420"#, r#""mode":4.2e2"#),
            good.replace(r#""mode":420"#, r#""mode":420,"mode":420"#),
            good.replace("/etc/motd", r"\u002fetc/motd"),
            good.replace(r#""control":null,"#, ""),
        ];
        for form in forms {
            assert_ne!(form, good);
            let error = parse_error(&form);
            assert!(
                matches!(error, CatalogError::NotCanonical { .. } | CatalogError::Syntax { .. }),
                "{form}: {error:?}"
            );
        }
    }

    #[test]
    fn unknown_field_is_escaped_in_error() {
        let error = parse_error(&text().replacen('{', r#"{"a\u001b[31m":1,"#, 1));
        assert!(matches!(error, CatalogError::Syntax { .. }), "{error:?}");
        assert!(!error.to_string().contains('\u{1b}'), "{error}");
        assert!(error.to_string().contains("unknown field"), "{error}");
    }

    #[test]
    fn unknown_version_is_rejected_first() {
        let error = parse_error(r#"{"catalog_version":2,"language_version":1,"news":[]}"#);
        assert_eq!(error, CatalogError::Version { what: "catalog", found: 2, known: 1 });
        assert!(error.hint().is_some());
        let error =
            parse_error(&text().replace(r#""language_version":1"#, r#""language_version":9"#));
        assert_eq!(error, CatalogError::Version { what: "language", found: 9, known: 1 });
    }

    #[test]
    fn deep_nesting_is_rejected_without_recursion() {
        let nested = |levels: usize| {
            let desired = format!("{}{}", "[".repeat(levels), "]".repeat(levels));
            text().replace(r#""mode":420"#, &format!(r#""mode":{desired}"#))
        };
        let open = ["catalog", "resources", "resource", "state", "compiled", "desired"].len();
        parse(nested(MAX_JSON_DEPTH - open).as_bytes()).unwrap();
        let error = parse_error(&nested(MAX_JSON_DEPTH - open + 1));
        assert!(matches!(error, CatalogError::TooDeep { .. }), "{error:?}");
        assert!(matches!(parse_error(&"[".repeat(1 << 20)), CatalogError::TooDeep { .. }));
    }

    #[test]
    fn strings_may_hold_brackets_and_digits() {
        let mut catalog = sample();
        catalog.audience = vec!["[".repeat(500), "9".repeat(30), r#"\"[{"#.to_owned()];
        assert_eq!(parse(&encode(&catalog).unwrap()).unwrap(), catalog);
    }

    #[test]
    fn integers_are_limited_to_exact_range() {
        let with = |number: &str| text().replace(r#""mode":420"#, &format!(r#""mode":{number}"#));
        for good in ["9007199254740992", "-9007199254740992", "1e+21", "0.5"] {
            parse(with(good).as_bytes()).unwrap();
        }
        for bad in
            ["9007199254740993", "9007199254740994", "-9007199254740994", "100000000000000000000"]
        {
            assert!(matches!(parse_error(&with(bad)), CatalogError::Integer { .. }), "{bad}");
        }
        let mut catalog = sample();
        for serial in [(1 << 53) + 1, u64::MAX] {
            catalog.serial = serial;
            assert!(encode(&catalog).is_err(), "{serial} would change as it is written");
        }
    }

    #[test]
    fn parse_rejects_other_text() {
        for text in [
            "",
            "null",
            "[]",
            "{}",
            "\"",
            "\"\\",
            "1",
            "{\"catalog_version\":1,\"language_version\":1}",
        ] {
            assert!(matches!(parse_error(text), CatalogError::Syntax { .. }), "{text}");
        }
    }
}
