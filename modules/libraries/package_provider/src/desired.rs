//! Desired state of a package.

use runtime_sdk::{AttributeType, Diagnostic, Effect, Footprint};
use serde::{Deserialize, Serialize};

/// Maximum length of a name, version or architecture, in bytes.
const MAX_NAME_BYTES: usize = 128;

/// Desired state of the package.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk::Ensure)]
#[ensure(default = Present, nullable)]
pub enum Ensure {
    /// Installed, at `version` if one is given, otherwise at any version.
    #[ensure(alias = "installed")]
    Present,
    /// Installed, at the highest version that the repositories offer or a higher one.
    Latest,
    /// Not installed. Changed configuration files may remain.
    #[ensure(alias = "removed")]
    Absent,
    /// Completely removed, including its configuration files.
    Purged,
}

impl Ensure {
    /// Returns true if the package must be installed.
    pub fn installs(self) -> bool {
        matches!(self, Ensure::Present | Ensure::Latest)
    }
}

/// Behavior if a package differs from its declaration and the package manager holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum WhenHeld {
    /// The resource fails.
    Fail,
    /// The package stays as it is.
    Keep,
    /// The package is changed anyway, and stays held.
    Change,
}

/// Handling of a configuration file that was changed on the node, if the package contains a new
/// version of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum ConfigurationFiles {
    /// The changed file stays.
    Keep,
    /// The file from the package replaces it.
    Replace,
}

/// Desired state of a package. `None` for omitted attributes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    pub name: String,
    pub ensure: Ensure,
    /// Version that must be installed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Architecture, as the package manager names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub architecture: Option<String>,
    /// True to hold the package at its version, false to release the hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<bool>,
    pub when_held: WhenHeld,
    /// True if the package may be downgraded.
    pub allow_downgrade: bool,
    pub configuration_files: ConfigurationFiles,
}

impl Desired {
    /// Returns a desired state in which nothing else is declared.
    pub fn plain(name: &str, ensure: Ensure) -> Self {
        Self {
            name: name.to_owned(),
            ensure,
            version: None,
            architecture: None,
            hold: None,
            when_held: WhenHeld::Fail,
            allow_downgrade: false,
            configuration_files: ConfigurationFiles::Keep,
        }
    }

    /// Returns the effect on the package, with all actions that reaching the desired state may
    /// need.
    pub fn footprint(&self) -> Footprint {
        let mut verbs = vec!["read"];
        match self.ensure {
            // A provider's options, such as a package file, can ask for a higher version too.
            Ensure::Present | Ensure::Latest => verbs.extend(["install", "upgrade"]),
            Ensure::Absent => verbs.push("remove"),
            Ensure::Purged => verbs.push("purge"),
        }
        if self.allow_downgrade && self.version.is_some() {
            verbs.push("downgrade");
        }
        verbs.extend(match self.hold {
            Some(true) => Some("hold"),
            Some(false) => Some("unhold"),
            None => None,
        });
        if self.when_held == WhenHeld::Change && self.hold != Some(false) {
            verbs.push("unhold");
        }
        let actions = verbs.into_iter().map(str::to_owned).collect();
        let effect = Effect {
            domain: "package".into(),
            key: self.name.clone().into(),
            actions,
            qualifier: self.version.clone().map(runtime_sdk::Qualifier::Version),
        };
        Footprint::empty().effect(effect)
    }

    /// Rejects invalid values and combinations that no package manager supports.
    pub fn check(&self) -> Result<(), Diagnostic> {
        check_name("name", &self.name)?;
        if self.version.as_deref() == Some("latest") {
            return Err(Diagnostic::at("version", "`latest` is not a version")
                .hint("write `ensure = \"latest\"`"));
        }
        for (attribute, word) in [("version", &self.version), ("architecture", &self.architecture)]
        {
            if let Some(word) = word {
                check_name(attribute, word)?;
            }
        }
        for (attribute, is_set) in [
            ("version", self.version.is_some() && self.ensure != Ensure::Present),
            ("hold", self.hold.is_some() && !self.ensure.installs()),
        ] {
            if is_set {
                return Err(Diagnostic::inapplicable(attribute, self.ensure));
            }
        }
        Ok(())
    }
}

/// Rejects text that no package manager accepts as a name or version. The provider checks the
/// syntax of its own package manager.
pub fn check_name(attribute: &str, word: &str) -> Result<(), Diagnostic> {
    let sound = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.~:_^@".contains(&byte);
    let starts = word.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric());
    if starts
        && word.len() <= MAX_NAME_BYTES
        && word.bytes().all(sound)
        && (attribute == "version" || !word.contains(':'))
    {
        return Ok(());
    }
    let what = format!(
        "`{attribute}` must be 1 to {MAX_NAME_BYTES} letters, digits, `+`, `-`, `.`, `~`, `_`, `^` and `@`, starting with a letter or digit"
    );
    let diagnostic = Diagnostic::at(attribute, what);
    Err(if attribute == "name" && word.contains([' ', ',']) {
        diagnostic
            .hint("for several packages, write `for_each = [\"a\", \"b\"]` and `name = each.key`")
    } else if attribute == "name" && word.contains(['*', '?']) {
        diagnostic.hint("a name cannot have a wildcard; list the packages, as in `for_each = [\"a\", \"b\"]` with `name = each.key`")
    } else if attribute == "name" {
        diagnostic.hint("declare an architecture in `architecture`, and a version in `version`")
    } else {
        diagnostic
    })
}
