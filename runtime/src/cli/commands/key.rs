//! `runtime key`, and the key of the commands that sign.
#![allow(clippy::disallowed_methods, reason = "reads and writes the key files that the user names")]

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_signing::{KeyError, PublicKey, SecretKey};
use serde_json::json;
use zeroize::Zeroizing;

use crate::cli::args::{KeyNewArgs, KeyShowArgs};

const MAX_KEY_FILE_BYTES: u64 = 4096;

pub(super) fn new(
    args: &KeyNewArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let name = args.name.display().to_string();
    let name = name.strip_suffix(".key").unwrap_or(&name);
    let [secret_path, public_path] =
        ["key", "pub"].map(|extension| PathBuf::from(format!("{name}.{extension}")));
    if let Some(path) =
        [&secret_path, &public_path].into_iter().find(|path| path.symlink_metadata().is_ok())
    {
        let message = format!("`{}` exists already", path.display());
        return Err(usage(message, "choose another name"));
    }
    let password = args.password.then(|| new_password(environment)).transpose()?;
    let (secret, public) = SecretKey::generate(password)
        .map_err(|source| CommandError::Key { path: secret_path.clone(), source })?;
    create(&secret_path, &secret, 0o600)?;
    create(&public_path, &public.to_file(), 0o644)?;
    let remark = format!(
        "wrote `{name}.pub`, and the secret key `{name}.key`: keep it out of your repository\n"
    );
    Ok(CommandResult { remark, ..answer(&public) })
}

pub(super) fn show(
    args: &KeyShowArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let text = read_file(&args.file)?;
    match text.lines().nth(1).and_then(|line| line.trim().parse().ok()) {
        Some(public) => Ok(answer(&public)),
        None => Ok(answer(&parse(&text, &args.file, environment)?.public_key())),
    }
}

fn answer(key: &PublicKey) -> CommandResult {
    CommandResult::data(format!("{key}\n"), json!({ "key": key }))
}

/// Fails if an output would replace a key.
pub(super) fn refuse_as_output(path: &Path) -> Result<(), CommandError> {
    if path.is_file() && read_file(path).is_ok_and(|text| text.starts_with("untrusted comment:")) {
        let message = format!("`{}` is a key", path.display());
        return Err(usage(message, "name another file for the output"));
    }
    Ok(())
}

/// Reads a secret key, and asks for its password if it has one.
pub(super) fn read(path: &Path, environment: &Environment) -> Result<SecretKey, CommandError> {
    parse(&read_file(path)?, path, environment)
}

fn parse(text: &str, path: &Path, environment: &Environment) -> Result<SecretKey, CommandError> {
    let prompt = format!("Password of `{}`: ", path.display());
    SecretKey::parse(text, || password(&prompt, environment).ok()).map_err(|source| match source {
        KeyError::NoPassword => usage(
            format!("the key `{}` has a password", path.display()),
            "run the command in a terminal, or set $RUNTIME_KEY_PASSWORD",
        ),
        source => CommandError::Key { path: path.to_owned(), source },
    })
}

fn password(prompt: &str, environment: &Environment) -> Result<String, CommandError> {
    let asked = || rpassword::prompt_password(prompt).map_err(CommandError::Password);
    environment.variable(&["runtime_key_password"]).map_or_else(asked, Ok)
}

fn new_password(environment: &Environment) -> Result<String, CommandError> {
    let first = password("Password: ", environment)?;
    if first.is_empty() || first != password("Password again: ", environment)? {
        return Err(usage("the passwords are empty or differ", "run the command again"));
    }
    Ok(first)
}

fn read_file(path: &Path) -> Result<Zeroizing<String>, CommandError> {
    let mut text = Zeroizing::new(String::new());
    let read =
        File::open(path).and_then(|file| file.take(MAX_KEY_FILE_BYTES).read_to_string(&mut text));
    read.map(|_| text).map_err(|source| CommandError::Read { path: path.to_owned(), source })
}

#[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes"))]
fn create(path: &Path, text: &str, mode: u32) -> Result<(), CommandError> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    let file = options.write(true).create_new(true).open(path);
    let written =
        file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
    written.map_err(|source| CommandError::Write { path: path.to_owned(), source })
}
