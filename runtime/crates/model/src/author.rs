//! The person who has started a run, and the commit of its manifest.

use std::fmt;

use host_access::text::escape;
use serde::{Deserialize, Serialize};

/// The user and the commit, as the controller names them. A node records it, and checks nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunAuthor {
    /// Login and computer: `ann@laptop`.
    pub user: String,
    /// `None` outside a git repository.
    pub commit: Option<Commit>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Commit {
    pub id: String,
    /// True if files beside the manifest differ from the commit.
    pub is_modified: bool,
}

/// Formats as `3fa9c1d2e3f4`, with `+` for modified files.
impl fmt::Display for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short: String = self.id.chars().take(12).collect();
        write!(f, "{}{}", escape(&short), if self.is_modified { "+" } else { "" })
    }
}

impl fmt::Display for RunAuthor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape(&self.user))?;
        self.commit.iter().try_for_each(|commit| write!(f, ", commit {commit}"))
    }
}
