//! Ages of a password, in days.

use runtime_sdk::Diagnostic;
use runtime_sdk::accounts::PasswordAges;
use serde::{Deserialize, Serialize};

/// Ages of a password. `None` keeps the value on the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ages {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minimum: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maximum: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inactive: Option<u32>,
}

impl Ages {
    /// Returns each age with the name of its attribute.
    pub fn attributes(&self) -> [(&'static str, Option<u32>); 4] {
        [
            ("password_min_age", self.minimum),
            ("password_max_age", self.maximum),
            ("password_warn_days", self.warning),
            ("password_inactive_days", self.inactive),
        ]
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns true if `found` has all ages that are set here.
    pub fn are_met_by(&self, found: &Self) -> bool {
        self.attributes()
            .iter()
            .zip(found.attributes())
            .all(|((_, declared), (_, found))| declared.is_none() || *declared == found)
    }

    /// Returns an error if no day is left on which the user can change the password.
    pub fn refusal(&self) -> Option<Diagnostic> {
        let is_empty =
            self.minimum.zip(self.maximum).is_some_and(|(minimum, maximum)| minimum > maximum);
        let error = Diagnostic::at(
            "password_min_age",
            "`password_min_age` is greater than `password_max_age`",
        );
        is_empty.then(|| {
            error
                .hint("use a smaller `password_min_age`, or the user can never change the password")
        })
    }
}

impl From<PasswordAges> for Ages {
    fn from(ages: PasswordAges) -> Self {
        let PasswordAges { minimum, maximum, warning, inactive, .. } = ages;
        Self { minimum, maximum, warning, inactive }
    }
}

impl From<Ages> for PasswordAges {
    fn from(ages: Ages) -> Self {
        let Ages { minimum, maximum, warning, inactive } = ages;
        Self { minimum, maximum, warning, inactive }
    }
}
