//! Options of providers for a package manager that the host supports.
//!
//! All of these providers have `index_max_age`. Each one declares in [`OfferedOptions`] which other
//! options it has.

use runtime_sdk::provider::OptionsSemantics;
use runtime_sdk::{
    Asset, Attribute, Attributes, Compiled, DefinitionResult, Diagnostic, Footprint, Parameters,
};
use serde::{Deserialize, Serialize};

/// Minimum of `index_max_age`, in seconds. A younger index was fetched in the same run.
const MIN_INDEX_AGE_SECONDS: u64 = 60;

/// Placeholder in the doc comments of [`FromFile`] for the extension of a package file.
const EXTENSION_PLACEHOLDER: &str = ".SUFFIX";

/// Options that a provider has besides `index_max_age`.
#[derive(Debug, Clone, Copy)]
pub struct OfferedOptions {
    /// True if it has `recommends`.
    pub recommends: bool,
    /// True if it has `start_services` and `release`.
    pub is_apt: bool,
    /// Extension of its package files (`.deb`), if it has `source` and `checksum`.
    pub file_extension: Option<&'static str>,
}

/// Option of every provider.
#[derive(Attributes)]
struct Index {
    /// Maximum age of the package index in seconds, at least 60. An older index is fetched again if
    /// a version depends on it. The default for `latest` is one day. Regardless of its age, the index is fetched if it lacks a declared
    /// package or version, or if the list of repositories has changed since.
    index_max_age: Option<u64>,
}

/// Option of providers whose packages recommend other packages.
#[derive(Attributes)]
struct RecommendsOption {
    /// If true, recommended packages are installed too. If omitted, the configuration of the node's
    /// package manager decides. Not with `source`.
    recommends: Option<bool>,
}

/// Options that only apt has.
#[derive(Attributes)]
struct AptOptions {
    /// If false, installing or upgrading the package and its dependencies starts and restarts no
    /// unit of systemd. They are still enabled. A `service` can then start it with its
    /// configuration in place. The default is true.
    start_services: Option<bool>,
    /// Release to install from, such as `bookworm-backports`, as with `apt-get -t`. An installed
    /// package is upgraded to the version of that release.
    release: Option<String>,
}

/// Options of providers that can install a package file.
#[derive(Attributes)]
struct FromFile {
    /// A package file to install from, `….SUFFIX`: beneath the manifest's directory, or an `https`
    /// URL, which requires a `checksum`. The file is installed if the package is missing, or has
    /// a lower version.
    #[attribute(source)]
    source: Option<String>,
    /// Expected digest of `source`: `sha256:` and 64 lower-case hex digits, or `sha512:` and 128.
    #[attribute(checksum_of = "source")]
    checksum: Option<String>,
}

/// Compiled options. `None` for omitted options and for those that the provider does not have.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// Maximum age of the index, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index_max_age: Option<u64>,
    /// True if recommended packages are installed too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recommends: Option<bool>,
    /// False if packages do not start their services.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_services: Option<bool>,
    /// Release to install from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Package file to install from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Asset>,
}

impl OfferedOptions {
    /// Returns the descriptors of the options.
    pub(crate) fn attributes(self) -> Vec<Attribute> {
        let mut attributes = Index::attributes();
        if self.recommends {
            attributes.extend(RecommendsOption::attributes());
        }
        if self.is_apt {
            attributes.extend(AptOptions::attributes());
        }
        if let Some(suffix) = self.file_extension {
            attributes.extend(FromFile::attributes().into_iter().map(|attribute| {
                let document = attribute.document().replace(EXTENSION_PLACEHOLDER, suffix);
                attribute.doc(&document)
            }));
        }
        attributes
    }

    /// Compiles the declared options. Options that the provider does not have are not read.
    pub(crate) fn compile(self, parameters: &Parameters) -> DefinitionResult<Compiled<Options>> {
        let index_max_age = Index::index_max_age(parameters)?;
        let (source, checksum) = match self.file_extension {
            Some(_) => (FromFile::source(parameters)?, FromFile::checksum(parameters)?),
            None => (None, None),
        };
        if source.is_none() && checksum.is_some() {
            return Err(
                Diagnostic::at("checksum", "`checksum` has no effect without `source`").into()
            );
        }
        let recommends =
            if self.recommends { RecommendsOption::recommends(parameters)? } else { None };
        if source.is_some() && recommends.is_some() {
            let hint = "remove it, and change the default of the package manager with a `file`, such as `APT::Install-Recommends` in `/etc/apt/apt.conf.d`";
            let error = Diagnostic::at("recommends", "`recommends` has no effect with `source`");
            return Err(error.hint(hint).into());
        }

        let (start_services, release) = if self.is_apt {
            (AptOptions::start_services(parameters)?, AptOptions::release(parameters)?)
        } else {
            (None, None)
        };
        let options = Options {
            index_max_age,
            recommends,
            start_services,
            release,
            source: source.as_ref().map(|_| Asset::pending()),
        };
        self.check(&options)?;
        let compiled = Compiled::new(options);
        match source {
            Some(source) => compiled.source_file("source", source, checksum),
            None => Ok(compiled),
        }
    }

    /// Rejects options that [`compile`](Self::compile) cannot return.
    pub(crate) fn check(self, options: &Options) -> Result<(), Diagnostic> {
        if options.index_max_age.is_some_and(|age| age < MIN_INDEX_AGE_SECONDS) {
            return Err(Diagnostic::at(
                "index_max_age",
                format!("`index_max_age` must be at least {MIN_INDEX_AGE_SECONDS} seconds"),
            ));
        }
        if options.release.is_some() && options.source.is_some() {
            return Err(Diagnostic::at("release", "`release` has no effect with `source`"));
        }
        for (option, is_offered, is_set) in [
            ("recommends", self.recommends, options.recommends.is_some()),
            ("start_services", self.is_apt, options.start_services.is_some()),
            ("release", self.is_apt, options.release.is_some()),
            ("source", self.file_extension.is_some(), options.source.is_some()),
        ] {
            if is_set && !is_offered {
                return Err(Diagnostic::at(
                    option,
                    format!("this provider has no option `{option}`"),
                ));
            }
        }
        Ok(())
    }
}

impl Options {
    pub(crate) fn semantics(&self) -> Result<OptionsSemantics, Diagnostic> {
        let semantics = OptionsSemantics::new(Footprint::empty()).capability("packages.read");
        Ok(match &self.source {
            None => semantics,
            Some(source) => semantics.asset(
                source
                    .name()
                    .ok_or_else(|| Diagnostic::at("source", "the package file has no asset"))?,
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(offers: OfferedOptions) -> Vec<String> {
        offers.attributes().iter().map(|attribute| attribute.name().to_owned()).collect()
    }

    #[test]
    fn provider_has_only_offered_options() {
        assert_eq!(
            names(OfferedOptions { recommends: false, is_apt: false, file_extension: None }),
            ["index_max_age"]
        );
        let files =
            OfferedOptions { recommends: false, is_apt: false, file_extension: Some(".deb") };
        assert_eq!(names(files), ["index_max_age", "source", "checksum"]);
        let all = OfferedOptions { recommends: true, ..files };
        assert_eq!(names(all), ["index_max_age", "recommends", "source", "checksum"]);
        let source = &all.attributes()[2];
        assert!(
            source.document().starts_with("A package file to install from, `….deb`: beneath"),
            "{}",
            source.document()
        );
        assert!(source.is_source());
        assert_eq!(all.attributes()[3].source_of_checksum(), Some("source"));
    }

    #[test]
    fn check_rejects_unoffered_options() {
        let none = OfferedOptions { recommends: false, is_apt: false, file_extension: None };
        let plain = Options {
            index_max_age: None,
            recommends: None,
            start_services: None,
            release: None,
            source: None,
        };
        assert!(none.check(&plain).is_ok());
        assert!(none.check(&Options { recommends: Some(false), ..plain.clone() }).is_err());
        assert!(none.check(&Options { source: Some(Asset::pending()), ..plain }).is_err());
    }
}
