//! Reads the managed content of a resource and compares it with expectations.

use std::cell::OnceCell;
use std::io;

use host_access::terminal::shortened;
use regex::RegexBuilder;
use runtime_model::asset::AssetRef;
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use super::{ExpectationError, FailedExpectation, MismatchValue};

/// Maximum size of content to compare, in bytes.
pub const MAX_CONTENT: u64 = 4 << 20;

/// Maximum size of a compiled pattern, in bytes.
const MAX_PATTERN: usize = 1 << 20;

/// Maximum length of content in a mismatch, in characters.
const MAX_QUOTED_CHARS: usize = 500;

/// Access to the assets of a manifest.
pub trait AssetContents {
    /// Reads an asset. For an asset larger than `cap` bytes, returns slightly more than `cap`
    /// bytes.
    fn read(&self, asset: &AssetRef, cap: u64) -> io::Result<Vec<u8>>;
}

/// Expectation for the content, which must be UTF-8 text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContentMatcher {
    /// The content is exactly this text.
    Equals(String),
    /// The content includes this text.
    Contains(String),
    /// The content does not include this text.
    Lacks(String),
    /// The regular expression matches part of the content. `^` and `$` match at line ends.
    Matches(String),
}

impl ContentMatcher {
    fn holds(&self, text: &str) -> Result<bool, ExpectationError> {
        Ok(match self {
            Self::Equals(expected) => text == expected,
            Self::Contains(part) => text.contains(part.as_str()),
            Self::Lacks(part) => !text.contains(part.as_str()),
            Self::Matches(pattern) => {
                let regex =
                    RegexBuilder::new(pattern).multi_line(true).size_limit(MAX_PATTERN).build();
                regex
                    .map_err(|source| ExpectationError::Pattern {
                        pattern: pattern.clone(),
                        source,
                    })?
                    .is_match(text)
            }
        })
    }

    /// Returns how the output of a command differs from what is expected.
    pub(super) fn output_mismatch(&self, output: &str) -> Option<String> {
        match self.holds(output) {
            Ok(true) => None,
            Ok(false) => Some(format!("expected {}, found {}", self.description(), quoted(output))),
            Err(error) => Some(error.to_string()),
        }
    }

    fn description(&self) -> String {
        match self {
            Self::Equals(text) => quoted(text),
            Self::Contains(text) => format!("text with {}", quoted(text)),
            Self::Lacks(text) => format!("text without {}", quoted(text)),
            Self::Matches(pattern) => format!("text that matches {}", quoted(pattern)),
        }
    }
}

fn quoted(text: &str) -> String {
    Json::from(shortened(text, MAX_QUOTED_CHARS)).to_string()
}

/// Content of one resource, read at most once.
pub(super) struct ResourceContent<'a> {
    contents: &'a dyn AssetContents,
    asset: Option<&'a AssetRef>,
    is_sensitive: bool,
    bytes: OnceCell<Vec<u8>>,
}

impl<'a> ResourceContent<'a> {
    pub(super) fn new(
        contents: &'a dyn AssetContents,
        asset: Option<&'a AssetRef>,
        is_sensitive: bool,
    ) -> Self {
        let is_secret = asset.is_some_and(|asset| asset.digest().is_none());
        Self { contents, asset, is_sensitive: is_sensitive || is_secret, bytes: OnceCell::new() }
    }

    /// Returns true if `value` is the asset reference of this content.
    pub(super) fn is_named_by(&self, value: &Json) -> bool {
        self.asset.is_some_and(|asset| value.as_str() == Some(asset.to_string().as_str()))
    }

    /// Returns the mismatch with `matcher`, if any.
    pub(super) fn mismatch(
        &self,
        matcher: &ContentMatcher,
        id: &ResourceId,
    ) -> Result<Option<FailedExpectation>, ExpectationError> {
        let found = match self.asset {
            None => "not managed".to_owned(),
            Some(asset) => match self.text(asset, id)? {
                text if matcher.holds(text)? => return Ok(None),
                text => quoted(text),
            },
        };
        let redact = |text| {
            if self.is_sensitive { MismatchValue::Hidden } else { MismatchValue::Description(text) }
        };
        Ok(Some(FailedExpectation {
            attribute: None,
            expected: redact(matcher.description()),
            found: redact(found),
        }))
    }

    fn text(&self, asset: &AssetRef, id: &ResourceId) -> Result<&str, ExpectationError> {
        let bytes = match self.bytes.get() {
            Some(bytes) => bytes,
            None => {
                let read = self.contents.read(asset, MAX_CONTENT);
                let read =
                    read.map_err(|source| ExpectationError::Content { id: id.clone(), source })?;
                self.bytes.get_or_init(|| read)
            }
        };
        if bytes.len() as u64 > MAX_CONTENT {
            return Err(ExpectationError::TooLarge { id: id.clone() });
        }
        std::str::from_utf8(bytes).map_err(|_| ExpectationError::NotText { id: id.clone() })
    }
}
