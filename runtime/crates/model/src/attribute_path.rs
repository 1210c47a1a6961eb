//! Paths of attributes, in a declaration or in one of its child blocks.

use std::fmt;
use std::str::FromStr;

/// Path of an attribute or child block: `NAME`, `BLOCK[N].NAME` or `BLOCK[N]`.
///
/// `N` counts the blocks of the same name, from 0. Names are canonical, never aliases.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttributePath {
    /// Name and index of the child block. `None` for the declaration itself.
    pub block: Option<(String, usize)>,
    /// Name of the attribute. `None` for the whole block.
    pub name: Option<String>,
}

/// Error for text that is not an [`AttributePath`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an attribute path must be NAME, BLOCK[N] or BLOCK[N].NAME")]
pub struct AttributePathError;

impl fmt::Display for AttributePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.block, &self.name) {
            (None, name) => f.write_str(name.as_deref().unwrap_or_default()),
            (Some((block, index)), None) => write!(f, "{block}[{index}]"),
            (Some((block, index)), Some(name)) => write!(f, "{block}[{index}].{name}"),
        }
    }
}

impl FromStr for AttributePath {
    type Err = AttributePathError;

    fn from_str(text: &str) -> Result<Self, AttributePathError> {
        let Some((block, rest)) = text.split_once('[') else {
            return Ok(Self { block: None, name: Some(name(text)?) });
        };
        let (digits, rest) = rest.split_once(']').ok_or(AttributePathError)?;
        let index: usize = digits.parse().map_err(|_| AttributePathError)?;
        let tail = match rest {
            "" => None,
            rest => Some(name(rest.strip_prefix('.').ok_or(AttributePathError)?)?),
        };
        let path = Self { block: Some((name(block)?, index)), name: tail };
        // The integer parser also accepts `+1` and `01`. A path has only one spelling.
        if path.to_string() == text { Ok(path) } else { Err(AttributePathError) }
    }
}

fn name(text: &str) -> Result<String, AttributePathError> {
    let is_part = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    if !text.is_empty() && text.len() <= 127 && text.bytes().all(is_part) {
        Ok(text.to_owned())
    } else {
        Err(AttributePathError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_have_one_spelling() {
        for good in ["content", "vhost[0].page", "vhost[12]"] {
            assert_eq!(good.parse::<AttributePath>().unwrap().to_string(), good);
        }
        for bad in [
            "",
            "a.b",
            "a[",
            "a[]",
            "a[x].b",
            "a[01].b",
            "a[+1].b",
            "a[0]b",
            "a[0].",
            "[0].a",
            "A",
            "a[0].b[0].c",
            "a b",
        ] {
            assert_eq!(bad.parse::<AttributePath>(), Err(AttributePathError), "{bad}");
        }
    }
}
