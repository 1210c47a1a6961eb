//! Variable files that are kept encrypted, for example in git. The user's own `sops` or `age`
//! decrypts them. Files and values of Ansible's vault need only their password.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use runtime_language::notation::decode_yaml;
use runtime_language::value::{Marks, Value, ValueData};
use zeroize::Zeroizing;

use crate::error::ControllerError;
use crate::input_files::into_text;
use crate::manifest::{HiddenNames, VariableFile, read_variables};
use crate::vault;

/// Files with the keys of the user.
#[derive(Debug, Clone, Default)]
pub struct DecryptionKeys {
    /// Keys for `age`.
    pub age: Option<PathBuf>,
    /// Password of Ansible's vault, or a program that prints it.
    pub vault: Option<PathBuf>,
    pub decryption: Decryption,
}

/// Whether a command needs the values of encrypted files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Decryption {
    #[default]
    Required,
    /// A user without keys gets placeholders.
    Optional,
    Never,
    /// An encrypted file is an error. It could make `sops` send the credentials of this computer to any server.
    Refused,
}

impl DecryptionKeys {
    #[expect(
        clippy::disallowed_methods,
        reason = "reads the user's password, or runs the program that has it"
    )]
    fn vault_password(&self) -> Result<Zeroizing<Vec<u8>>, String> {
        let path = self.vault.as_ref().ok_or("no password is given")?;
        let failed = |error: io::Error| {
            format!("cannot read the password from `{}`: {error}", path.display())
        };
        let mut password = Zeroizing::new(std::fs::read(path).map_err(failed)?);
        if password.starts_with(b"#!") || password.starts_with(b"\x7fELF") {
            let program = std::path::absolute(path).map_err(failed)?;
            let output = Command::new(program)
                .stdin(Stdio::inherit())
                .stderr(Stdio::inherit())
                .output()
                .map_err(failed)?;
            password = Zeroizing::new(output.stdout);
        }
        Ok(Zeroizing::new(password.trim_ascii().to_vec()))
    }
}

/// Returns `value` with the plain text of each value of the vault, which is then sensitive.
fn with_plain_texts(
    value: &Value,
    decrypt: &dyn Fn(&str) -> Result<String, String>,
) -> Result<Value, String> {
    let plain = match value.data() {
        _ if !has_vault(value) => return Ok(value.clone()),
        ValueData::Text(text) => {
            Value::text(decrypt(text)?).map(|text| text.marked(&Marks::sensitive()))
        }
        ValueData::List(items) => Value::list(
            items.iter().map(|item| with_plain_texts(item, decrypt)).collect::<Result<_, _>>()?,
        ),
        ValueData::Object(members) => {
            let member = |(name, member): (&String, _)| {
                Ok((name.clone(), with_plain_texts(member, decrypt)?))
            };
            Value::object(members.iter().map(member).collect::<Result<_, String>>()?)
        }
        _ => Ok(value.clone()),
    };
    plain.map_err(|error| error.to_string())
}

fn has_vault(value: &Value) -> bool {
    match value.data() {
        ValueData::Text(text) => text.starts_with(vault::HEADER),
        ValueData::List(items) => items.iter().any(has_vault),
        ValueData::Object(members) => members.values().any(has_vault),
        _ => false,
    }
}

/// Reads a file that is a vault as a whole, or that has values of one.
fn read_with_vault(
    path: &Path,
    text: String,
    keys: &DecryptionKeys,
) -> Result<VariableFile, ControllerError> {
    let failed = |reason: String| ControllerError::Vault { path: path.to_owned(), reason };
    let read = |text| parse(path, extension(path).unwrap_or("yaml"), text);
    let password = std::cell::LazyCell::new(|| keys.vault_password());
    let decrypt = |text: &str| Ok(vault::decrypt(text, password.as_ref().map_err(String::clone)?)?);
    if text.starts_with(vault::HEADER) {
        return Ok(read(decrypt(&text).map_err(failed)?)?.into_sensitive());
    }
    let mut file = read(text)?;
    for (_, value, _) in &mut file.values {
        *value = with_plain_texts(value, &decrypt).map_err(failed)?;
    }
    Ok(file)
}

fn parse(path: &Path, format: &str, text: String) -> Result<VariableFile, ControllerError> {
    read_variables(&path.to_string_lossy(), format, text).map_err(ControllerError::Manifest)
}

fn extension(path: &Path) -> Option<&str> {
    path.extension()?
        .to_str()
        .filter(|extension| ["age", "yaml", "yml", "json", "hcl"].contains(extension))
}

fn is_of_sops(text: &str) -> bool {
    let document = text.contains("ENC[").then(|| decode_yaml(text).ok()?.json()).flatten();
    document.is_some_and(|json| json.pointer("/sops/mac").is_some())
}

/// Returns an encrypted file without its values. `sops` leaves their names readable.
fn read_without_keys(path: &Path, text: Option<String>) -> Result<VariableFile, ControllerError> {
    let hidden = match text {
        None => HiddenNames::Any,
        Some(text) if text.starts_with(vault::HEADER) => HiddenNames::Any,
        Some(text) if text.contains(vault::HEADER) => {
            let mut file = parse(path, extension(path).unwrap_or("yaml"), text)?;
            let encrypted = file.values.extract_if(.., |(_, value, _)| has_vault(value));
            file.hidden = Some(HiddenNames::Only(encrypted.map(|(name, ..)| name).collect()));
            return Ok(file);
        }
        Some(text) => {
            let document = decode_yaml(&text).ok();
            HiddenNames::Only(
                document
                    .iter()
                    .flat_map(|document| document.ordered_members())
                    .map(|(name, _)| name.clone())
                    .collect(),
            )
        }
    };
    let mut file = parse(path, "hcl", String::new())?;
    file.hidden = Some(hidden);
    Ok(file)
}

/// Reads a file of variables, and decrypts it if necessary. `default_format` is the extension for a
/// file without a known one.
pub(super) fn read_variable_file(
    path: &Path,
    content: Vec<u8>,
    default_format: &str,
    keys: &DecryptionKeys,
) -> Result<VariableFile, ControllerError> {
    let identity = keys.age.as_deref();
    let read = |format: Option<&str>, text| parse(path, format.unwrap_or(default_format), text);
    let text = if extension(path) == Some("age") { None } else { Some(into_text(path, content)?) };
    let with =
        |program, format| Ok(read(format, decrypt(program, path, identity)?)?.into_sensitive());
    let inner_name = path.with_extension("");
    let (decrypted, key) = match text.clone() {
        Some(text) if !is_of_sops(&text) && !text.contains(vault::HEADER) => {
            return read(extension(path), text);
        }
        _ if keys.decryption == Decryption::Never => return read_without_keys(path, text),
        _ if keys.decryption == Decryption::Refused => {
            let message =
                format!("`{}` is encrypted, and the agent decrypts nothing", path.display());
            let hint = "keep the value on the node, and read it with `secret()`";
            return Err(runtime_model::error::ErrorKind::BadData.error(message).hint(hint).into());
        }
        None => (with("age", extension(&inner_name)), &keys.age),
        Some(text) if is_of_sops(&text) => (with("sops", Some("json")), &keys.age),
        Some(text) => (read_with_vault(path, text, keys), &keys.vault),
    };
    match decrypted {
        Err(ControllerError::Decrypt { .. } | ControllerError::Vault { .. })
            if keys.decryption == Decryption::Optional && key.is_none() =>
        {
            read_without_keys(path, text)
        }
        decrypted => decrypted,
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
