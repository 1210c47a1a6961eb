//! Provider `dnf` of the resource type `package`: rpm with dnf, on Fedora, Red Hat and derived
//! systems.
//!
//! This crate defines only the specific part: supported systems, options, architecture names and
//! limits of the package manager. `package_provider` has the part that all such providers share.
//! The host calls the package manager.

use package_provider::{Desired, NativeManager, OfferedOptions, Provider, cannot};
use runtime_sdk::Diagnostic;

/// Specific part of the provider.
pub struct Dnf;

runtime_sdk::export_provider!(Provider<Dnf>);

impl NativeManager for Dnf {
    const NAME: &'static str = "dnf";
    const SUMMARY: &'static str =
        "Packages of rpm and dnf, on Fedora, Red Hat and derived systems.";
    const SYSTEMS: &'static [&'static str] =
        &["fedora", "rhel", "centos", "rocky", "almalinux", "amzn"];
    const ARCHITECTURES: &'static [(&'static str, &'static str)] =
        &[("amd64", "x86_64"), ("arm64", "aarch64"), ("all", "noarch"), ("i386", "i686")];
    const OFFERS: OfferedOptions =
        OfferedOptions { recommends: true, is_apt: false, file_extension: Some(".rpm") };

    fn refuse(desired: &Desired) -> Result<(), Diagnostic> {
        cannot::replace_configuration_files(Self::NAME, desired)
    }
}

#[cfg(test)]
mod tests {
    use package_provider::{ConfigurationFiles, Ensure, WhenHeld};

    use super::*;

    #[test]
    fn architecture_names_are_translated() {
        assert_eq!(Provider::<Dnf>::architecture("amd64"), "x86_64");
        assert_eq!(Provider::<Dnf>::architecture("all"), "noarch");
    }

    #[test]
    fn only_replacing_files_is_unsupported() {
        let demo = || Desired::plain("demo", Ensure::Present);
        assert_eq!(
            Dnf::refuse(&Desired { hold: Some(true), when_held: WhenHeld::Change, ..demo() }),
            Ok(())
        );
        let error =
            Dnf::refuse(&Desired { configuration_files: ConfigurationFiles::Replace, ..demo() })
                .unwrap_err();
        assert_eq!(error.message, "dnf cannot replace changed configuration files");
    }
}
