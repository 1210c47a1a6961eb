//! Asks the program that reads a well-known file.

use runtime_sdk::{HostCall as _, NodeResult, Validation, assets};
use text_files::readers::{self, Reader};
use text_files::text_file::{MAX_BYTES, read_text};

use crate::desired::Desired;

/// Answers of the program.
#[derive(Debug, Clone, Default)]
pub struct ReaderAnswers {
    /// Reason why a value of the content would not be in force.
    pub overridden: Option<String>,
    /// Command that must accept the content, if the resource names none.
    pub validation: Option<Validation>,
}

pub fn query(desired: &Desired) -> NodeResult<ReaderAnswers> {
    let (Some(content), path) = (desired.content_name(), &desired.path) else {
        return Ok(ReaderAnswers::default());
    };
    let validation = if desired.validate.is_none() { readers::validation(path)? } else { None };
    let Some(reader) =
        Reader::of(path).filter(|reader| !reader.has_defaults_in(path) && !desired.is_sensitive())
    else {
        return Ok(ReaderAnswers { overridden: readers::replaced(path)?, validation });
    };
    let bytes = match assets::read(content, 0, MAX_BYTES as u32) {
        // A resource that is no longer declared has only the digest.
        Err(runtime_sdk::HostError::Denied(_)) => {
            return Ok(ReaderAnswers { overridden: None, validation });
        }
        bytes => bytes.before_change("read the content")?,
    };
    Ok(ReaderAnswers {
        overridden: reader.overridden(
            path,
            &String::from_utf8_lossy(&bytes),
            &|_| true,
            read_text,
        )?,
        validation,
    })
}
