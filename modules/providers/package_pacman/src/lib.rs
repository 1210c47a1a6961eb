//! Provider `pacman` of the resource type `package`: pacman, on Arch and derived systems.
//!
//! This crate defines only the specific part: supported systems, options, architecture names and
//! limits of the package manager. `package_provider` has the part that all such providers share.
//! The host calls the package manager.

use package_provider::{Desired, NativeManager, OfferedOptions, Provider, cannot};
use runtime_sdk::Diagnostic;

/// Specific part of the provider.
pub struct Pacman;

runtime_sdk::export_provider!(Provider<Pacman>);

impl NativeManager for Pacman {
    const NAME: &'static str = "pacman";
    const SUMMARY: &'static str = "Packages of pacman, on Arch and derived systems.";
    const SYSTEMS: &'static [&'static str] = &["arch"];
    const ARCHITECTURES: &'static [(&'static str, &'static str)] =
        &[("amd64", "x86_64"), ("arm64", "aarch64"), ("all", "any"), ("noarch", "any")];
    const OFFERS: OfferedOptions =
        OfferedOptions { recommends: false, is_apt: false, file_extension: Some(".pkg.tar.zst") };

    fn refuse(desired: &Desired) -> Result<(), Diagnostic> {
        cannot::replace_configuration_files(Self::NAME, desired)?;
        cannot::hold(Self::NAME, desired)
    }
}

#[cfg(test)]
mod tests {
    use package_provider::{ConfigurationFiles, Ensure, WhenHeld};

    use super::*;

    #[test]
    fn architecture_names_are_translated() {
        assert_eq!(Provider::<Pacman>::architecture("amd64"), "x86_64");
        assert_eq!(Provider::<Pacman>::architecture("noarch"), "any");
    }

    #[test]
    fn hold_and_replace_are_unsupported() {
        let demo = || Desired::plain("demo", Ensure::Present);
        assert_eq!(Pacman::refuse(&demo()), Ok(()));
        let error =
            Pacman::refuse(&Desired { configuration_files: ConfigurationFiles::Replace, ..demo() })
                .unwrap_err();
        assert_eq!(error.message, "pacman cannot replace changed configuration files");
        let error = Pacman::refuse(&Desired { hold: Some(true), ..demo() }).unwrap_err();
        assert_eq!(error.message, "pacman cannot hold packages, or change held packages");
        assert!(Pacman::refuse(&Desired { when_held: WhenHeld::Change, ..demo() }).is_err());
    }
}
