//! Errors for attributes that several package managers do not support. Each provider calls the
//! checks that apply to it.

use runtime_sdk::Diagnostic;

use crate::desired::{ConfigurationFiles, Desired, WhenHeld};

/// Rejects replacing configuration files that were changed on the node.
///
/// # Errors
/// If the desired state requires it.
pub fn replace_configuration_files(manager: &str, desired: &Desired) -> Result<(), Diagnostic> {
    if desired.configuration_files == ConfigurationFiles::Keep {
        return Ok(());
    }
    let what = format!("{manager} cannot replace changed configuration files");
    Err(Diagnostic::at("configuration_files", what))
}

/// Rejects holding a package, releasing a hold, and changing a held package.
///
/// # Errors
/// If the desired state requires it.
pub fn hold(manager: &str, desired: &Desired) -> Result<(), Diagnostic> {
    if desired.hold.is_none() && desired.when_held != WhenHeld::Change {
        return Ok(());
    }
    Err(Diagnostic::at("hold", format!("{manager} cannot hold packages, or change held packages")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Ensure;

    #[test]
    fn error_names_unsupported_attribute() {
        let plain = || Desired::plain("demo", Ensure::Present);
        let at = |result: Result<(), Diagnostic>| result.unwrap_err().attribute;
        assert_eq!(
            (replace_configuration_files("m", &plain()), hold("m", &plain())),
            (Ok(()), Ok(()))
        );
        let replace = Desired { configuration_files: ConfigurationFiles::Replace, ..plain() };
        assert_eq!(
            at(replace_configuration_files("m", &replace)).as_deref(),
            Some("configuration_files")
        );
        for held in [
            Desired { hold: Some(false), ..plain() },
            Desired { when_held: WhenHeld::Change, ..plain() },
        ] {
            assert_eq!(at(hold("m", &held)).as_deref(), Some("hold"));
        }
    }
}
