//! Reads and writes `agent.hcl`.

use std::path::Path;

use private_directory::DirectoryError;
use runtime_command::error::{CommandError, usage};
use runtime_controller::sources::UrlPrefix;
use runtime_distribution::Address;
use runtime_language::blocks::BlockReader;
use runtime_language::literal::quoted;
use runtime_language::source::SourceText;
use serde_json::{Map, Value as Json, json};

use crate::AgentSettings;
use crate::git::GitSource;

pub const SETTINGS_PATH: &str = "/etc/runtime/agent.hcl";

/// The origin of a node's configuration.
pub enum Source {
    Releases { address: Address, channel: String },
    Git(GitSource),
}

impl AgentSettings {
    /// Returns the source. Fails if a setting has no effect with it.
    pub fn source(&self) -> Result<Source, String> {
        let paths = [&self.metrics, &self.ca_file];
        if paths.into_iter().flatten().any(|path| !path.is_absolute()) || self.from.starts_with('.')
        {
            return Err("paths must be absolute".to_owned());
        }
        if self
            .metrics
            .as_ref()
            .is_some_and(|path| path.extension().is_none_or(|extension| extension != "prom"))
        {
            return Err("the node exporter reads only files that end in `.prom`".to_owned());
        }
        if !self.from.starts_with("git+") {
            let address: Address = self.from.parse()?;
            let channel = self.channel.clone().unwrap_or_else(|| address.channel());
            return if self.allow_urls.is_empty() {
                Ok(Source::Releases { address, channel })
            } else {
                Err("URLs for downloads have an effect only with git".to_owned())
            };
        }
        if !self.labels.is_empty() || self.channel.is_some() {
            return Err(
                "git has no channel, and the labels come from `hosts.hcl` in the repository"
                    .to_owned(),
            );
        }
        self.allowed_urls()?;
        self.from.parse().map(Source::Git)
    }

    pub(crate) fn allowed_urls(&self) -> Result<Vec<UrlPrefix>, String> {
        self.allow_urls
            .iter()
            .map(|url| url.parse::<UrlPrefix>().map_err(|error| error.to_string()))
            .collect()
    }

    /// Returns the settings that differ from their defaults.
    pub fn values(&self) -> Map<String, Json> {
        let Json::Object(mut settings) = json!(self) else { unreachable!("it is a struct") };
        settings
            .retain(|_, value| ![json!(null), json!(false), json!([]), json!("")].contains(value));
        settings
    }

    pub fn to_text(&self) -> String {
        let settings = self.values();
        let width = settings.keys().map(String::len).max().unwrap_or_default();
        let text = |value: &Json| value.as_str().map_or(value.to_string(), quoted);
        let line = |(name, value): (&String, &Json)| match value.as_array() {
            Some(items) => {
                format!(
                    "{name:width$} = [{}]\n",
                    items.iter().map(text).collect::<Vec<_>>().join(", ")
                )
            }
            None => format!("{name:width$} = {}\n", text(value)),
        };
        format!(
            "# Written by `runtime agent enable`, whose help explains each setting.\n{}",
            settings.iter().map(line).collect::<String>()
        )
    }

    /// Reads a file that no other user can change.
    pub fn read(path: &Path) -> Result<(Self, Source), CommandError> {
        let invalid = |reason: String| CommandError::InvalidFile { path: path.to_owned(), reason };
        if !path.exists() {
            let message = format!("`{}` does not exist", path.display());
            return Err(usage(message, "run `runtime agent enable` first"));
        }
        let refuse = |error: DirectoryError| match error.hint() {
            Some(rule) => invalid(format!(
                "{error}; check that nobody has changed the settings. The file and {rule}"
            )),
            None => invalid(error.to_string()),
        };
        let real = private_directory::check_ancestors(path).map_err(refuse)?;
        private_directory::own_file(real.parent().unwrap_or(&real), &real).map_err(refuse)?;
        let settings = Self::parse(runtime_controller::read_text(&real)?).map_err(invalid)?;
        let source = settings.source().map_err(invalid)?;
        Ok((settings, source))
    }

    fn parse(text: String) -> Result<Self, String> {
        let source = SourceText::new("agent.hcl", text);
        let describe = |diagnostic: &runtime_language::diagnostic::Diagnostic| {
            format!(
                "line {}: {}",
                diagnostic.span.as_ref().map_or(1, |span| span.line),
                diagnostic.summary
            )
        };
        let body =
            runtime_language::parse::body(&source).map_err(|diagnostic| describe(&diagnostic))?;
        if let Some(block) = body.blocks().next() {
            return Err(format!("unknown block `{}`", block.ident.as_str()));
        }
        let mut reader = BlockReader { source: &source, errors: Vec::new() };
        let values = Map::from_iter(body.attributes().filter_map(|attribute| {
            Some((attribute.key.as_str().to_owned(), reader.constant(attribute)?.0))
        }));
        match reader.errors.first() {
            Some(error) => Err(describe(error)),
            None => serde_json::from_value(values.into()).map_err(|error| error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_survive_their_file() {
        let labels = vec!["web".to_owned(), "${a}\"".to_owned()];
        let settings = AgentSettings {
            from: "/srv/stable".into(),
            labels,
            report_only: true,
            ..AgentSettings::default()
        };
        assert_eq!(json!(AgentSettings::parse(settings.to_text()).unwrap()), json!(settings));
        assert!(
            AgentSettings::parse("reportonly = true".into())
                .unwrap_err()
                .contains("unknown field `reportonly`")
        );
    }
}
