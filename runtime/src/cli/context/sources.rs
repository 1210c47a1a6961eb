//! Settings for the sources of assets, from options and environment variables.

use std::path::Path;

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_controller::sources;
use zeroize::Zeroizing;

use super::absolute;

pub(super) fn settings(environment: &Environment) -> Result<sources::SourceSettings, CommandError> {
    let options = &environment.settings;
    Ok(sources::SourceSettings {
        pins: Default::default(),
        directories: options
            .allow_sources
            .iter()
            .map(|directory| absolute(directory))
            .collect::<Result<_, _>>()?,
        addresses: options.allow_urls.clone(),
        max_size: options.max_source_size.unwrap_or(sources::DEFAULT_MAX_SIZE),
        timeout: options.source_timeout.unwrap_or(sources::DEFAULT_TIMEOUT),
        ca_file: options.ca_file.clone(),
        proxy: environment.proxy(),
        s3: sources::S3Settings::from_variables(|names| environment.variable(names)),
        logins: options.url_logins.as_deref().map(logins).transpose()?.unwrap_or_default(),
    })
}

#[expect(clippy::disallowed_methods, reason = "reads the file that the user named")]
fn logins(path: &Path) -> Result<sources::Logins, CommandError> {
    let text = std::fs::read_to_string(path)
        .map_err(|source| CommandError::Read { path: path.to_owned(), source })?;
    Zeroizing::new(text).parse().map_err(|line| {
        usage(
            format!("line {line} of `{}` is not a login", path.display()),
            "write `https://HOST/PATH/ login USER:PASSWORD` or `https://HOST/PATH/ header NAME: VALUE`",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_have_default_limits() {
        let bounded = settings(&Environment::default()).unwrap();
        assert_eq!((bounded.max_size, bounded.timeout.as_secs()), (1 << 30, 900));
        assert!(bounded.directories.is_empty() && bounded.addresses.is_empty());
        let mut environment = Environment::default();
        environment.settings.allow_sources.push("shared".into());
        assert!(settings(&environment).unwrap().directories[0].is_absolute());
    }
}
