//! Provider `apt` of the resource type `package`: dpkg with apt-get, on Debian and derived
//! systems.
//!
//! This crate defines only the specific part: supported systems, options, architecture names and
//! limits of the package manager. `package_provider` has the part that all such providers share.
//! The host calls the package manager.

use package_provider::{Desired, NativeManager, OfferedOptions, Provider};
use runtime_sdk::Diagnostic;

/// Specific part of the provider.
pub struct Apt;

runtime_sdk::export_provider!(Provider<Apt>);

impl NativeManager for Apt {
    const NAME: &'static str = "apt";
    const SUMMARY: &'static str = "Packages of dpkg and apt-get, on Debian and derived systems.";
    const SYSTEMS: &'static [&'static str] = &["debian", "ubuntu"];
    const ARCHITECTURES: &'static [(&'static str, &'static str)] =
        &[("x86_64", "amd64"), ("aarch64", "arm64"), ("noarch", "all"), ("i686", "i386")];
    const OFFERS: OfferedOptions =
        OfferedOptions { recommends: true, is_apt: true, file_extension: Some(".deb") };

    /// Checks only the package name, since apt supports all attributes of the resource type.
    fn refuse(desired: &Desired) -> Result<(), Diagnostic> {
        let is_sound =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"+-.".contains(&byte);
        if desired.name.bytes().all(is_sound) {
            return Ok(());
        }
        Err(Diagnostic::at(
            "name",
            "the name of a dpkg package can contain only lower-case letters, digits, `+`, `-` and `.`",
        ))
    }
}

#[cfg(test)]
mod tests {
    use package_provider::{ConfigurationFiles, Ensure, WhenHeld};

    use super::*;

    #[test]
    fn architecture_names_are_translated() {
        assert_eq!(Provider::<Apt>::architecture("x86_64"), "amd64");
        assert_eq!(Provider::<Apt>::architecture("noarch"), "all");
        assert_eq!(Provider::<Apt>::architecture("amd64"), "amd64");
    }

    #[test]
    fn only_invalid_names_are_rejected() {
        let demo = |name: &str| Desired::plain(name, Ensure::Present);
        let asks_much = Desired {
            hold: Some(true),
            when_held: WhenHeld::Change,
            configuration_files: ConfigurationFiles::Replace,
            ..demo("libdemo-c++1.0")
        };
        assert_eq!(Apt::refuse(&asks_much), Ok(()));
        assert_eq!(Apt::refuse(&demo("Demo")).unwrap_err().attribute.as_deref(), Some("name"));
        assert!(Apt::refuse(&demo("de_mo")).is_err());
    }
}
