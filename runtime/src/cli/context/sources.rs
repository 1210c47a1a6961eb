//! Settings for the sources of assets, from options and environment variables.

use std::path::{Path, PathBuf};

use runtime_controller::sources;
use zeroize::Zeroizing;

use super::super::args::SourceOptions;
use super::super::error::CliError;
use super::{Environment, absolute};

pub(super) fn settings(
    options: &SourceOptions,
    environment: &Environment,
) -> Result<sources::SourceSettings, CliError> {
    Ok(sources::SourceSettings {
        pins: Default::default(),
        directories: options
            .allowed_directories
            .iter()
            .map(|directory| absolute(directory))
            .collect::<Result<_, _>>()?,
        addresses: options.allowed_addresses.clone(),
        max_size: options.max_source_size.unwrap_or(sources::DEFAULT_MAX_SIZE),
        timeout: options.source_timeout.unwrap_or(sources::DEFAULT_TIMEOUT),
        ca_file: options.ca_file.clone(),
        proxy: environment.proxy(),
        logins: options.url_logins.as_deref().map(logins).transpose()?.unwrap_or_default(),
    })
}

#[expect(clippy::disallowed_methods, reason = "reads the file that the user named")]
fn logins(path: &Path) -> Result<sources::Logins, CliError> {
    let text = std::fs::read_to_string(path)
        .map_err(|source| CliError::Read { path: path.to_owned(), source })?;
    Zeroizing::new(text).parse().map_err(|line| CliError::Usage {
        message: format!("line {line} of `{}` is not a login", path.display()),
        hint: "write `https://HOST/PATH/ login USER:PASSWORD` or `https://HOST/PATH/ header NAME: VALUE`".to_owned(),
    })
}

impl Environment {
    /// Returns the first of these variables that is set to valid text. As in other tools, the
    /// lower-case name takes precedence.
    pub fn variable(&self, names: &[&str]) -> Option<String> {
        let find = |name: &str| {
            self.variables.iter().find(|(found, _)| found == name)?.1.to_str().map(str::to_owned)
        };
        names.iter().find_map(|name| find(name).or_else(|| find(&name.to_ascii_uppercase())))
    }

    /// Returns the `ssh` program with its options, separated by spaces in `$RUNTIME_SSH`.
    pub fn ssh(&self) -> Vec<String> {
        let command = self.variable(&["runtime_ssh"]).unwrap_or_else(|| "ssh".to_owned());
        command.split_whitespace().map(str::to_owned).collect()
    }

    /// Returns the file with the user's keys for `age`: that of `sops`, if it exists.
    pub fn age_identity(&self) -> Option<PathBuf> {
        let configuration = || {
            Some(self.home.as_ref()?.join(".config/sops/age/keys.txt")).filter(|path| path.exists())
        };
        self.variable(&["sops_age_key_file"]).map(PathBuf::from).or_else(configuration)
    }

    /// Returns the settings for registries and web servers.
    pub fn client(&self, ca_file: Option<&Path>) -> runtime_distribution::ClientSettings {
        let docker = self.variable(&["docker_config"]).map(PathBuf::from);
        let docker = docker.or_else(|| Some(self.home.as_ref()?.join(".docker")));
        runtime_distribution::ClientSettings {
            ca_file: ca_file.map(Path::to_owned),
            proxy: self.proxy(),
            docker_config: docker.map(|directory| directory.join("config.json")),
            scratch: self.scratch.clone(),
        }
    }

    fn proxy(&self) -> sources::ProxySettings {
        sources::ProxySettings {
            https: self.variable(&["https_proxy", "all_proxy"]),
            none: self.variable(&["no_proxy"]).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    #[test]
    fn lowercase_proxy_variables_take_precedence() {
        let environment = |variables: &[(&str, &str)]| Environment {
            variables: variables
                .iter()
                .map(|(name, value)| (OsString::from(name), OsString::from(value)))
                .collect(),
            ..Environment::default()
        };
        let proxy = |variables: &[(&str, &str)]| environment(variables).proxy();
        assert_eq!(proxy(&[]), sources::ProxySettings::default());
        assert_eq!(
            proxy(&[("HTTPS_PROXY", "b"), ("https_proxy", "a"), ("NO_PROXY", "x")])
                .https
                .as_deref(),
            Some("a")
        );
        assert_eq!(
            proxy(&[("ALL_PROXY", "c"), ("HTTPS_PROXY", "b"), ("NO_PROXY", "x")]).https.as_deref(),
            Some("b")
        );
        assert_eq!(proxy(&[("ALL_PROXY", "c"), ("no_proxy", "x")]).none, "x");
        assert_eq!(proxy(&[("http_proxy", "d")]).https, None);
    }

    #[test]
    fn sources_have_default_limits() {
        let bounded = settings(&SourceOptions::default(), &Environment::default()).unwrap();
        assert_eq!((bounded.max_size, bounded.timeout.as_secs()), (1 << 30, 900));
        assert!(bounded.directories.is_empty() && bounded.addresses.is_empty());
        let options = SourceOptions {
            allowed_directories: vec!["shared".into()],
            ..SourceOptions::default()
        };
        assert!(settings(&options, &Environment::default()).unwrap().directories[0].is_absolute());
    }
}
