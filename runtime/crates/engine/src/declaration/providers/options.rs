//! Defaults for a declaration without an options block.

use serde_json::Value as Json;

use crate::{ChildBlock, ModuleDiagnostic, ParameterError, Parameters, Provider};

/// Empty options, for a declaration without an options block.
pub struct NoOptions(pub Provider);

impl Parameters for NoOptions {
    fn read(&self, name: &str) -> Result<Option<Json>, ParameterError> {
        let is_option = self.0.description().options.iter().any(|option| option.name == name);
        if is_option { Ok(None) } else { Err(ParameterError::Unknown) }
    }

    fn children(&self, _block: &str) -> Result<Vec<ChildBlock>, ParameterError> {
        Err(ParameterError::Unknown)
    }
}

/// Returns the error for a missing options block if the provider has a required option.
pub fn missing_option(provider: &Provider) -> Option<ModuleDiagnostic> {
    let name = provider.name();
    let option = provider.description().options.iter().find(|option| option.required)?;
    let message = format!("the provider `{name}` needs the option `{}`", option.name);
    let hint = Some(format!("write `{name} {{ {} = … }}`", option.name));
    Some(ModuleDiagnostic { attribute: None, message, hint })
}
