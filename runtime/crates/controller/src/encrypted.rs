//! Variable files that are kept encrypted, for example in git. The user's own `sops` or `age`
//! decrypts them.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use runtime_language::notation::decode_yaml;

use crate::error::ControllerError;
use crate::input_files::read_text;
use crate::manifest::{HiddenNames, VariableFile, read_variables};

fn extension(path: &Path) -> Option<&str> {
    path.extension()?.to_str().filter(|it| ["age", "yaml", "yml", "json", "hcl"].contains(it))
}

pub(super) fn is_encrypted(path: &Path) -> Result<bool, ControllerError> {
    Ok(extension(path) == Some("age") || is_of_sops(&read_text(path)?))
}

fn is_of_sops(text: &str) -> bool {
    let document = text.contains("ENC[").then(|| decode_yaml(text).ok()?.json()).flatten();
    document.is_some_and(|json| json.pointer("/sops/mac").is_some())
}

/// Returns an encrypted file without its values. `sops` leaves their names readable.
pub(super) fn read_without_keys(path: &Path) -> Result<VariableFile, ControllerError> {
    let hidden = match extension(path) {
        Some("age") => HiddenNames::Any,
        _ => {
            let document = decode_yaml(&read_text(path)?).ok();
            HiddenNames::Only(
                document
                    .iter()
                    .flat_map(|it| it.ordered_members())
                    .map(|(name, _)| name.clone())
                    .collect(),
            )
        }
    };
    let mut file = read_variables(&path.to_string_lossy(), "hcl", String::new())
        .map_err(ControllerError::Manifest)?;
    file.hidden = Some(hidden);
    Ok(file)
}

/// Reads a file of variables, and decrypts it if necessary. `default_format` is the extension for a
/// file without a known one. `identity` is the file with the keys for `age`.
pub(super) fn read_variable_file(
    path: &Path,
    default_format: &str,
    identity: Option<&Path>,
) -> Result<VariableFile, ControllerError> {
    let read = |format: Option<&str>, text| {
        read_variables(&path.to_string_lossy(), format.unwrap_or(default_format), text)
            .map_err(ControllerError::Manifest)
    };
    if extension(path) == Some("age") {
        let text = decrypt("age", path, identity)?;
        return Ok(read(extension(&path.with_extension("")), text)?.into_sensitive());
    }
    match read_text(path)? {
        text if is_of_sops(&text) => {
            Ok(read(Some("json"), decrypt("sops", path, identity)?)?.into_sensitive())
        }
        text => read(extension(path), text),
    }
}

#[expect(clippy::disallowed_methods, reason = "runs the programs that hold the user's keys")]
fn decrypt(
    program: &'static str,
    path: &Path,
    identity: Option<&Path>,
) -> Result<String, ControllerError> {
    let failed =
        |reason: String| ControllerError::Decrypt { path: path.to_owned(), program, reason };
    let run = |options: &[&OsStr]| -> Result<_, ControllerError> {
        let mut command = Command::new(program);
        command.arg("--decrypt").args(options).arg(path);
        // The program may ask for a passphrase.
        let output = command
            .stdin(Stdio::inherit())
            .output()
            .map_err(|error| failed(spawn_error_message(&error)))?;
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Ok(if output.status.success() { Ok(output) } else { Err(stderr) })
    };
    let output = match (program, identity) {
        ("sops", _) => run(&["--output-type", "json"].map(OsStr::new))?,
        // A file with a passphrase must not be read with keys.
        (_, Some(identity)) => match run(&["--identity".as_ref(), identity.as_os_str()])? {
            Err(stderr) if stderr.contains("passphrase") => run(&[])?,
            output => output,
        },
        _ => run(&[])?,
    };
    let output = output.map_err(failed)?;
    String::from_utf8(output.stdout).map_err(|_| failed("the content is not text".to_owned()))
}

/// Returns the reason why a program of the user did not start.
pub(super) fn spawn_error_message(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::NotFound {
        "it is not installed".to_owned()
    } else {
        error.to_string()
    }
}
