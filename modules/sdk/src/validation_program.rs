//! Attribute `validate` of types that change files: the program that must accept a change.

use serde::{Deserialize, Serialize};

use crate::processes::Command;
use crate::{AttributeType, Diagnostic, Effect, Type, Validation, Value, path};

/// Placeholder for the path of the file in an argument.
const FILE_PLACEHOLDER: &str = "{}";

/// Absolute path of a program, and its arguments. `{}` in an argument stands for the path of the
/// file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ValidationProgram(Vec<String>);

impl ValidationProgram {
    /// Creates it from the path of the program and its arguments.
    pub fn new(words: &[&str]) -> Self {
        Self(words.iter().map(|word| (*word).to_owned()).collect())
    }

    /// Returns the path of the program.
    pub fn program(&self) -> &str {
        self.0.first().map(String::as_str).unwrap_or_default()
    }

    /// Returns the program and its arguments, with `path` in place of `{}`.
    pub fn command(&self, path: &str) -> Vec<String> {
        let arguments =
            self.0.iter().skip(1).map(|argument| argument.replace(FILE_PLACEHOLDER, path));
        std::iter::once(self.program().to_owned()).chain(arguments).collect()
    }

    /// Returns the program as the host runs it for a change of the file at `path`.
    pub fn validation(&self, path: &str) -> Validation {
        Validation { attribute: "validate".into(), command: self.command(path) }
    }

    /// Returns the command for [`Semantics::query`](crate::Semantics::query).
    pub fn query(&self, path: &str) -> Command {
        let line = self.command(path);
        let arguments = line.iter().skip(1).map(String::as_str);
        arguments.fold(Command::new(self.program()), Command::argument)
    }

    /// Returns the effect that allows running the program.
    pub fn effect(&self) -> Effect {
        Effect::program(self.program(), &["query"])
    }

    /// Checks the program and its arguments.
    ///
    /// # Errors
    /// If the path is invalid, or an argument contains a NUL character.
    pub fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        let refusal = |what: &str| {
            let hint = "list the absolute path of a program and its arguments, such as `[\"/usr/sbin/nginx\", \"-t\"]`; `{}` is replaced by the path of the file";
            Err(Diagnostic::at(attribute, format!("`{attribute}` {what}")).hint(hint))
        };
        if self.0.is_empty() {
            return refusal("is empty");
        }
        path::check(self.program()).map_err(|error| error.at(attribute))?;
        if self.program() == "/"
            || self.program().chars().any(char::is_control)
            || self.0.iter().any(|word| word.contains('\0'))
        {
            return refusal("contains an invalid program path or a NUL character");
        }
        Ok(())
    }
}

impl AttributeType for ValidationProgram {
    fn attribute_type() -> Type {
        Vec::<String>::attribute_type()
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let validation = Self(Vec::from_value(attribute, value)?);
        validation.check(attribute)?;
        Ok(validation)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn validation_names_a_program() {
        let read = |value: Value| ValidationProgram::from_value("validate", value);
        let validation = read(json!(["/usr/sbin/visudo", "-cf", "{}"])).unwrap();
        assert_eq!(validation.command("/etc/sudoers"), ["/usr/sbin/visudo", "-cf", "/etc/sudoers"]);
        assert_eq!(
            read(json!(["/usr/sbin/nginx", "-t"])).unwrap().command("/x"),
            ["/usr/sbin/nginx", "-t"]
        );
        for wrong in [
            json!([]),
            json!(["visudo", "{}"]),
            json!(["/", "{}"]),
            json!(["/a\n", "{}"]),
            json!(["/a", "{}\0"]),
        ] {
            assert!(read(wrong.clone()).is_err(), "{wrong}");
        }
    }
}
