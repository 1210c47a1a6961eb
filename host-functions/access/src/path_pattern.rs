//! Patterns for whole paths, in policy and in requested capabilities.
//!
//! A pattern is an absolute path with two wildcards:
//!
//! - `*` matches any sequence of bytes other than `/` within one part.
//! - `**` as a whole part matches any number of parts. At the end it matches at least one:
//!   `/srv/**` is everything beneath `/srv`, without `/srv` itself.
//!
//! `[*]` matches a `*`. No other character is special. Paths are compared as bytes.

use std::fmt;
use std::str::FromStr;

/// Maximum length of a pattern, in bytes: that of a path on Linux.
pub const MAX_PATTERN_BYTES: usize = 4096;

/// Stands for the wildcard `*` in a parsed part. No name contains this byte.
const WILDCARD: u8 = 0;

/// Error for an invalid path pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// The pattern does not start with `/`.
    #[error("a path pattern must start with `/`")]
    NotAbsolute,
    /// The pattern has a part that no path can have.
    #[error("a path pattern must not end with `/` or contain `.`, `..` or empty parts")]
    Part,
    /// `**` is only a piece of a part.
    #[error("`**` in a path pattern must be a whole part, as in `/srv/**`")]
    DoubleStar,
    /// The pattern has a control character.
    #[error("a path pattern must not contain control characters")]
    Control,
    /// The pattern is longer than any path.
    #[error("a path pattern must not exceed {MAX_PATTERN_BYTES} bytes")]
    TooLong,
}

/// Set of absolute paths.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PathPattern {
    text: String,
    parts: Vec<PatternSegment>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum PatternSegment {
    /// `**` before other parts: any number of parts.
    Any,
    /// `**` at the end: at least one part.
    Beneath,
    /// One part, where [`WILDCARD`] matches any sequence of bytes.
    One(Vec<u8>),
}

impl PathPattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// Fails if the pattern is not absolute, or has a part that can never match.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        if text.len() > MAX_PATTERN_BYTES {
            return Err(PatternError::TooLong);
        }
        if text.chars().any(char::is_control) {
            return Err(PatternError::Control);
        }

        let rest = text.strip_prefix('/').ok_or(PatternError::NotAbsolute)?;
        let mut parts = Vec::new();
        if !rest.is_empty() {
            for part in rest.split('/') {
                parts.push(parse_part(part)?);
            }
        }

        if let Some(last @ PatternSegment::Any) = parts.last_mut() {
            *last = PatternSegment::Beneath;
        }

        Ok(Self { text: text.to_owned(), parts })
    }

    /// Returns the pattern `/`, which matches only the root.
    pub fn root() -> Self {
        Self { text: "/".to_owned(), parts: Vec::new() }
    }

    /// Returns the pattern `/**`, which matches every path except the root.
    pub fn everything() -> Self {
        Self { text: "/**".to_owned(), parts: vec![PatternSegment::Beneath] }
    }

    /// Returns the pattern as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns true if the pattern has no wildcard, so that it names one path.
    pub fn is_exact(&self) -> bool {
        self.parts
            .iter()
            .all(|part| matches!(part, PatternSegment::One(text) if !text.contains(&WILDCARD)))
    }

    /// Returns true if `path` matches. It must be absolute and normalized.
    pub fn matches(&self, path: &[u8]) -> bool {
        self.matching_prefixes(path).is_some_and(|reached| reached[self.parts.len()])
    }

    /// Returns true if everything beneath the directory `path` matches.
    pub fn covers_beneath(&self, path: &[u8]) -> bool {
        let Some((PatternSegment::Beneath, before)) = self.parts.split_last() else { return false };
        // `path` lies in the tree if the parts before `**` match it or one of its parents.
        self.matching_prefixes(path)
            .is_some_and(|reached| reached[before.len()] || reached[self.parts.len()])
    }

    /// Returns true if something beneath the directory `path` may match.
    pub fn touches_beneath(&self, path: &[u8]) -> bool {
        // Any state before the last has parts left to match. `Beneath` accepts any number of
        // further parts.
        self.matching_prefixes(path).is_some_and(|reached| {
            reached[..self.parts.len()].contains(&true)
                || (reached[self.parts.len()]
                    && matches!(self.parts.last(), Some(PatternSegment::Beneath)))
        })
    }

    /// Returns the directories of the pattern before its first `*`. All matching paths lie beneath
    /// it. A pattern without `*` returns its only path.
    pub fn literal_directory(&self) -> Vec<u8> {
        let mut directory = Vec::new();
        for part in &self.parts {
            match part {
                PatternSegment::One(text) if !text.contains(&WILDCARD) => {
                    directory.push(b'/');
                    directory.extend_from_slice(text);
                }
                _ => break,
            }
        }
        if directory.is_empty() { b"/".to_vec() } else { directory }
    }

    /// Finds the prefixes of the pattern that match the whole of `path`. `reached[i]` is true if
    /// the first `i` parts do. `None` for a relative path.
    fn matching_prefixes(&self, path: &[u8]) -> Option<Vec<bool>> {
        let rest = path.strip_prefix(b"/")?;
        let mut reached = vec![false; self.parts.len() + 1];
        reached[0] = true;
        self.skip_any(&mut reached);
        if !rest.is_empty() {
            for name in rest.split(|byte| *byte == b'/') {
                self.step(&mut reached, name);
            }
        }
        Some(reached)
    }

    /// Advances the match by one name of the path.
    fn step(&self, reached: &mut [bool], name: &[u8]) {
        reached[self.parts.len()] &= self.parts.last() == Some(&PatternSegment::Beneath);
        // Backwards, so that each state is read before it is replaced.
        for (index, part) in self.parts.iter().enumerate().rev() {
            match part {
                PatternSegment::Any => {}
                PatternSegment::Beneath => {
                    reached[index + 1] |= std::mem::take(&mut reached[index])
                }
                PatternSegment::One(glob) => {
                    reached[index + 1] |=
                        std::mem::take(&mut reached[index]) && glob_matches(glob, name)
                }
            }
        }
        self.skip_any(reached);
    }

    /// Lets `**` in the middle match zero parts.
    fn skip_any(&self, reached: &mut [bool]) {
        for (index, part) in self.parts.iter().enumerate() {
            if *part == PatternSegment::Any && reached[index] {
                reached[index + 1] = true;
            }
        }
    }
}

fn parse_part(part: &str) -> Result<PatternSegment, PatternError> {
    match part {
        "" | "." | ".." => Err(PatternError::Part),
        "**" => Ok(PatternSegment::Any),
        _ if part.contains("**") => Err(PatternError::DoubleStar),
        _ => {
            let texts: Vec<String> =
                part.split("[*]").map(|text| text.replace('*', "\0")).collect();
            Ok(PatternSegment::One(texts.join("*").into_bytes()))
        }
    }
}

/// Returns true if `name` matches `glob`, where [`WILDCARD`] matches any sequence of bytes. The
/// worst case takes time proportional to the product of their lengths.
fn glob_matches(glob: &[u8], name: &[u8]) -> bool {
    let mut at = 0;
    let mut from = 0;
    let mut star: Option<(usize, usize)> = None;

    while from < name.len() {
        if glob.get(at) == Some(&WILDCARD) {
            star = Some((at, from));
            at += 1;
        } else if glob.get(at) == Some(&name[from]) {
            at += 1;
            from += 1;
        } else if let Some((star_at, taken)) = star {
            // Backtrack: the last `*` matches one more byte.
            star = Some((star_at, taken + 1));
            at = star_at + 1;
            from = taken + 1;
        } else {
            return false;
        }
    }

    glob[at..].iter().all(|byte| *byte == WILDCARD)
}

impl FromStr for PathPattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        Self::parse(text)
    }
}

impl fmt::Display for PathPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for PathPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pattern(text: &str) -> PathPattern {
        PathPattern::parse(text).unwrap()
    }

    #[test]
    fn single_star_matches_within_part() {
        for (text, path, expected) in [
            ("/etc/motd", "/etc/motd", true),
            ("/etc/motd", "/etc/motd.d", false),
            ("/etc/*", "/etc/motd", true),
            ("/etc/*", "/etc/ssh/config", false),
            ("/etc/*", "/etc", false),
            ("/etc/*.conf", "/etc/a.conf", true),
            ("/etc/*.conf", "/etc/.conf", true),
            ("/etc/**", "/etc/ssh/config", true),
            ("/etc/**", "/etc", false),
            ("/etc/**", "/etcetera", false),
            ("/srv/**/logs", "/srv/logs", true),
            ("/srv/**/logs", "/srv/a/b/logs", true),
            ("/srv/**/logs", "/srv/a/b/logs/x", false),
            ("/**", "/", false),
            ("/", "/", true),
            ("/*", "/", false),
            ("/a[b]/{c}?", "/a[b]/{c}?", true),
            ("/a?", "/ab", false),
            ("/a*b*c", "/aXbYbZc", true),
            ("/a[*][*]", "/a**", true),
            ("/a[*]", "/ab", false),
        ] {
            assert_eq!(pattern(text).matches(path.as_bytes()), expected, "{text} {path}");
        }
        assert!(pattern("/x/*").matches(b"/x/\xff\xfe"), "names are bytes");
        assert!(!pattern("/x/*").matches(b"x/y"), "relative paths are in no set");
    }

    #[test]
    fn covers_beneath_needs_whole_tree() {
        assert!(pattern("/srv/**").covers_beneath(b"/srv"));
        assert!(pattern("/srv/**").covers_beneath(b"/srv/a/b"));
        assert!(pattern("/srv/*/**").covers_beneath(b"/srv/a"));
        assert!(!pattern("/srv/*/**").covers_beneath(b"/srv"));
        assert!(!pattern("/srv/*").covers_beneath(b"/srv"));
        assert!(PathPattern::everything().covers_beneath(b"/"));
    }

    #[test]
    fn touches_beneath_finds_denied_path() {
        assert!(pattern("/srv/a/secret").touches_beneath(b"/srv"));
        assert!(pattern("/srv/**/secret").touches_beneath(b"/srv/a/b"));
        assert!(pattern("/srv/**").touches_beneath(b"/srv/a/b"));
        assert!(
            !pattern("/srv/a").touches_beneath(b"/srv/a"),
            "it is that directory, not beneath it"
        );
        assert!(!pattern("/srv/b/secret").touches_beneath(b"/srv/a"));
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for (text, error) in [
            ("", PatternError::NotAbsolute),
            ("etc", PatternError::NotAbsolute),
            ("/etc/", PatternError::Part),
            ("//etc", PatternError::Part),
            ("/etc/../x", PatternError::Part),
            ("/etc/**x", PatternError::DoubleStar),
            ("/etc/***", PatternError::DoubleStar),
            ("/etc/\n", PatternError::Control),
            ("/etc/\0", PatternError::Control),
        ] {
            assert_eq!(PathPattern::parse(text), Err(error), "{text:?}");
        }
        assert_eq!(
            PathPattern::parse(&format!("/{}", "a".repeat(MAX_PATTERN_BYTES))),
            Err(PatternError::TooLong)
        );
    }

    #[test]
    fn literal_directory_ends_at_star() {
        assert_eq!(pattern("/etc/nginx/sites-*/x").literal_directory(), b"/etc/nginx");
        assert_eq!(pattern("/etc/motd").literal_directory(), b"/etc/motd");
        assert_eq!(pattern("/**").literal_directory(), b"/");
    }

    proptest! {
        /// Compares the results with those of the `globset` crate.
        #[test]
        fn agrees_with_globset(text in "(/(\\*\\*|[ab*]{1,3})){1,4}", path in "(/[ab]{1,3}){1,5}") {
            prop_assume!(!text.contains("**/**") && !text.contains("***"));
            let Ok(ours) = PathPattern::parse(&text) else { return Ok(()) };
            let reference = globset::GlobBuilder::new(&text).literal_separator(true).build().unwrap().compile_matcher();
            prop_assert_eq!(ours.matches(path.as_bytes()), reference.is_match(&path), "{} {}", text, path);
        }

        /// Checks that every path beneath a covered tree matches.
        #[test]
        fn covered_trees_match_beneath(text in "(/(\\*\\*|[ab*]{1,2})){1,4}", tree in "(/[ab]{1,2}){1,3}", more in "(/[ab]{1,2}){1,3}") {
            let Ok(pattern) = PathPattern::parse(&text) else { return Ok(()) };
            let path = format!("{tree}{more}");
            if pattern.covers_beneath(tree.as_bytes()) {
                prop_assert!(pattern.matches(path.as_bytes()));
            }
            if pattern.matches(path.as_bytes()) {
                prop_assert!(pattern.touches_beneath(tree.as_bytes()));
            }
        }
    }
}
