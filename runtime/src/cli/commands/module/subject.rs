//! Finds the component for a command: a built-in module by its name, or a component file.

use std::borrow::Cow;
use std::path::Path;

use runtime_command::error::CommandError;
use runtime_command::files;
use runtime_model::builtins::Builtin;

use crate::builtins;

/// Returns the built-in module with this name. Any other text is the path of a file, such as
/// `./file`.
pub(super) fn builtin(subject: &Path) -> Option<&'static Builtin> {
    builtins::ALL.named(subject.to_str()?)
}

/// Returns the bytes of the component.
pub(super) fn component(subject: &Path) -> Result<Cow<'static, [u8]>, CommandError> {
    match builtin(subject) {
        Some(builtin) => Ok(Cow::Borrowed(builtin.bytes())),
        None => files::read_component(subject).map(Cow::Owned),
    }
}
