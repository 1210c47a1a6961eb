//! Desired state of the values.

use runtime_sdk::path::AbsolutePath;
use runtime_sdk::values::{masked, secret_slot};
use runtime_sdk::{
    AttributeType, Diagnostic, Mode, Presence, Principal, Type, ValidationProgram, Value,
};
use serde::{Deserialize, Serialize};
use serde_json::Map;
use text_files::assignments::Dialect;
use text_files::readers::Reader;

use crate::Format;

/// Maximum depth of nested values.
const MAX_DEPTH: usize = 16;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, runtime_sdk::Attributes)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Absolute path of the file.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// Values by name. An object is a section, or contains nested values. A list sets a name
    /// several times in files with lines, and the declared values replace all that the name has.
    /// `null` removes a value from this file. One that you drop from `values` stays in the file,
    /// unless a run has added it and `removed` is `"delete"`. Each text may be sensitive.
    #[attribute(identity)]
    pub values: Settings,
    /// `absent` removes all values that `values` names.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Format of the file. If omitted, it follows from the name of the file.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// If true, a missing file is created with mode 0644. Otherwise the resource waits for the
    /// others, which may create it, and then fails.
    #[attribute(default = false)]
    pub create: bool,
    /// Owner of the file: a user name or a numeric id. If omitted, it stays.
    #[attribute(role = Owner)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Principal>,
    /// Group of the file: a name or a numeric id. If omitted, it stays.
    #[attribute(role = Group)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Principal>,
    /// Permissions of the file, such as `0640`. If omitted, they stay. A new file with a sensitive
    /// value gets 0600.
    #[attribute(role = Mode)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// Program that must accept the new file: its absolute path and its arguments. `{}` stands for
    /// the path of the file. Files of sshd, sudo and apt have a default.
    #[attribute(identity)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate: Option<ValidationProgram>,
}

impl Desired {
    /// Returns the format of the file.
    pub fn file_format(&self) -> Result<Format, Diagnostic> {
        let unknown = || {
            Diagnostic::at("format", "the format does not follow from the name of the file")
                .hint("set `format` to `ini`, `env`, `space`, `json`, `toml` or `yaml`")
        };
        self.format.or_else(|| Format::of(&self.path)).ok_or_else(unknown)
    }

    /// Fails if the program that reads a well-known file would not get a value as it is declared.
    pub fn check_reader(&self) -> Result<(), Diagnostic> {
        let is_git = self.path.ends_with("gitconfig") || self.path.ends_with("git/config");
        let values = self.values.masked().0;
        let members = values.iter().flat_map(|(name, value)| {
            value.as_object().into_iter().flatten().chain([(name, value)])
        });
        for (name, value) in members {
            let reason = match value {
                Value::Array(items)
                    if items.len() > 1
                        && Reader::of(&self.path).is_some_and(|reader| !reader.adds_up(name)) =>
                {
                    "only one of its lines would count; join the values in one text"
                }
                Value::String(text)
                    if *self.path == "/etc/environment"
                        && text.contains(['#', '"', '$', '`', '\\']) =>
                {
                    "a login reads no `#` and no escapes in this file"
                }
                Value::String(text)
                    if is_git && text.contains(['#', ';']) && !text.starts_with('"') =>
                {
                    "git would take a part for a comment; put double quotes around the text"
                }
                _ => continue,
            };
            return Err(Diagnostic::at("values", format!("`{name}` cannot be set: {reason}")));
        }
        Ok(())
    }

    /// Returns the dialect of a file with one value a line.
    pub fn dialect(&self) -> Option<Dialect> {
        match self.file_format().ok()? {
            Format::Ini => Some(Dialect::of_ini(&self.path)),
            Format::Env => Some(Dialect::Shell),
            // For other programs, `host` is an ordinary name.
            Format::Space
                if self.path.contains("ssh") || self.values.0.values().any(Value::is_object) =>
            {
                Some(Dialect::Ssh)
            }
            Format::Space => Some(Dialect::Space),
            Format::Json | Format::Toml | Format::Yaml => None,
        }
    }
}

/// Values by name. Objects contain nested values, and `null` removes a value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(pub Map<String, Value>);

impl Settings {
    /// Returns the names of all values, such as `mysqld.port`.
    pub fn names(&self) -> Vec<String> {
        names(&self.masked().0, "")
    }

    pub fn parts(&self) -> Vec<runtime_sdk::Part> {
        self.names().iter().map(|name| runtime_sdk::Part::value(name)).collect()
    }

    /// Returns the values with a fixed text for each sensitive one.
    pub fn masked(&self) -> Self {
        Self(self.0.iter().map(|(name, value)| (name.clone(), masked(value.clone()))).collect())
    }

    /// Returns the same names, all without a value.
    pub fn without_values(&self) -> Self {
        Self(without_values(&self.masked().0))
    }

    /// Checks that there are values, and that they do not nest too deep.
    pub fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        if self.0.is_empty() {
            return Err(Diagnostic::at(attribute, format!("`{attribute}` is empty")));
        }
        let is_too_deep = self.0.values().any(|value| depth(value) > MAX_DEPTH);
        if is_too_deep || self.names().iter().any(|name| name.contains(char::is_control)) {
            let message = format!(
                "`{attribute}` has a name with a control character, or more than {MAX_DEPTH} levels"
            );
            return Err(Diagnostic::at(attribute, message));
        }
        Ok(())
    }
}

impl AttributeType for Settings {
    fn attribute_type() -> Type {
        Value::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        if secret_slot(&value).is_some() {
            return Err(Diagnostic::at(
                attribute,
                format!("the names in `{attribute}` are sensitive"),
            )
            .hint("make only the values sensitive: `{ password = var.password }`"));
        }
        let Value::Object(values) = value else {
            return Err(Diagnostic::at(
                attribute,
                format!("`{attribute}` must be an object, such as `{{ name = \"value\" }}`"),
            ));
        };
        let settings = Self(values);
        settings.check(attribute)?;
        Ok(settings)
    }
}

fn names(values: &Map<String, Value>, prefix: &str) -> Vec<String> {
    let name = |(name, value): (&String, &Value)| match value {
        Value::Object(nested) if !nested.is_empty() => names(nested, &format!("{prefix}{name}.")),
        _ => vec![format!("{prefix}{name}")],
    };
    values.iter().flat_map(name).collect()
}

fn without_values(values: &Map<String, Value>) -> Map<String, Value> {
    let without = |(name, value): (&String, &Value)| match value {
        Value::Object(nested) if !nested.is_empty() => {
            (name.clone(), without_values(nested).into())
        }
        _ => (name.clone(), Value::Null),
    };
    values.iter().map(without).collect()
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or_default(),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or_default(),
        _ => 0,
    }
}
