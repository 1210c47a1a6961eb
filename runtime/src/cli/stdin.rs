//! Reads standard input: a manifest or a bundle in place of `-`, or a text for a command.
#![allow(clippy::disallowed_methods, reason = "reads standard input")]

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use runtime_command::error::CommandError;

/// Name of a manifest from standard input. Its paths start at the working directory.
pub(super) const MANIFEST_NAME: &str = "stdin.hcl";

const MAX_TEXT_BYTES: u64 = 16 << 20;

#[derive(Clone)]
pub(super) enum PipedSubject {
    Manifest(String),
    Bundle(Arc<File>),
}

fn failed(source: io::Error) -> CommandError {
    CommandError::Read { path: "standard input".into(), source }
}

/// Returns the content of standard input if `subject` is `-`. It is read once.
pub(super) fn subject(subject: &Path) -> Result<Option<PipedSubject>, CommandError> {
    static SUBJECT: OnceLock<Result<PipedSubject, String>> = OnceLock::new();
    let read = || SUBJECT.get_or_init(|| read_subject().map_err(|error| error.to_string())).clone();
    (subject == Path::new("-"))
        .then(read)
        .transpose()
        .map_err(|error| failed(io::Error::other(error)))
}

fn read_subject() -> io::Result<PipedSubject> {
    let mut start = Vec::new();
    io::stdin().take(512).read_to_end(&mut start)?;
    // A failed producer must not release all claims, or delete all objects.
    if start.trim_ascii().is_empty() && start.len() < 512 {
        return Err(io::Error::other("it is empty"));
    }
    let mut whole = start.as_slice().chain(io::stdin());
    if !runtime_bundle::looks_like_bundle(&start) {
        return read_text(whole).map(PipedSubject::Manifest);
    }
    #[cfg(unix)]
    {
        let file = File::from(std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned()?);
        if file.metadata()?.is_file() {
            return Ok(PipedSubject::Bundle(Arc::new(file)));
        }
    }
    let mut file = tempfile::tempfile()?;
    io::copy(&mut whole, &mut file)?;
    file.rewind().map(|()| PipedSubject::Bundle(Arc::new(file)))
}

/// Returns all of standard input.
pub(super) fn text() -> Result<String, CommandError> {
    read_text(io::stdin()).map_err(failed)
}

fn read_text(input: impl io::Read) -> io::Result<String> {
    let text = io::read_to_string(input.take(MAX_TEXT_BYTES + 1))?;
    match text.len() as u64 {
        ..=MAX_TEXT_BYTES => Ok(text),
        _ => Err(io::Error::other(format!("it exceeds {} MiB", MAX_TEXT_BYTES >> 20))),
    }
}
