//! Variable files that are kept encrypted, for example in git. The user's own `sops` or `age`
//! decrypts them.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value as Json;

use crate::error::ControllerError;
use crate::preparation::read_text;

/// Decrypts a file. Returns its content and the name by which its format is known, or `None` if it
/// is not encrypted.
///
/// `identity` is the file with the keys for `age`.
#[expect(clippy::disallowed_methods, reason = "runs the programs that hold the user's keys")]
pub(super) fn decrypt(
    path: &Path,
    identity: Option<&Path>,
) -> Result<Option<(String, String)>, ControllerError> {
    let extension = path.extension().unwrap_or_default();
    let (program, name) = match extension.to_str() {
        Some("age") => ("age", path.with_extension("")),
        Some("yaml" | "yml") => ("sops", path.with_extension("json")),
        Some("json") if is_sops(path)? => ("sops", path.to_owned()),
        _ => return Ok(None),
    };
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
    let text = String::from_utf8(output.stdout)
        .map_err(|_| failed("the content is not text".to_owned()))?;
    Ok(Some((name.to_string_lossy().into_owned(), text)))
}

/// Returns the reason why a program of the user did not start.
pub(super) fn spawn_error_message(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::NotFound {
        "it is not installed".to_owned()
    } else {
        error.to_string()
    }
}

fn is_sops(path: &Path) -> Result<bool, ControllerError> {
    let json: Option<Json> = serde_json::from_str(&read_text(path)?).ok();
    Ok(json.is_some_and(|json| json.pointer("/sops/mac").is_some()))
}
