//! Text of a report in the state: JSON, or for a large report gzip of JSON in Base64.
//!
//! The state keeps a hundred reports of each manifest, and every apply checks all its pages.

use std::io::{self, BufWriter, Read as _};

use base64::engine::general_purpose::STANDARD;
use base64::read::DecoderReader;
use base64::write::EncoderStringWriter;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use runtime_model::error::ErrorKind;
use runtime_model::ids::RunId;
use runtime_model::report::{REPORT_VERSION, Report};

use crate::error::NodeError;

/// Maximum number of resources in a report that is stored as plain JSON.
const MAX_UNCOMPRESSED_RESOURCES: usize = 200;

/// Beginning of every gzip stream, in Base64.
const GZIP_BASE64_PREFIX: &str = "H4sI";

/// Maximum size of a decompressed report, in bytes. SQLite has the same limit for plain ones.
const MAX_DECOMPRESSED_BYTES: u64 = 1_000_000_000;

pub(crate) fn encode(report: &Report) -> String {
    let text = if report.resources.len() > MAX_UNCOMPRESSED_RESOURCES {
        compress(report).ok()
    } else {
        serde_json::to_string(report).ok()
    };
    text.expect("a report is plain data")
}

fn compress(report: &Report) -> io::Result<String> {
    let mut writer =
        BufWriter::new(GzEncoder::new(EncoderStringWriter::new(&STANDARD), Compression::fast()));
    serde_json::to_writer(&mut writer, report)?;
    Ok(writer.into_inner()?.finish()?.into_inner())
}

/// Reads a report of the current version. Recognises another version regardless of the remaining
/// content.
pub(crate) fn decode(run: &RunId, text: &str) -> Result<Report, NodeError> {
    #[derive(serde::Deserialize)]
    struct Version {
        report_version: u32,
    }

    let unreadable = |source| {
        NodeError::from(
            ErrorKind::Io.error(format!("cannot read the report of run `{run}`")).cause(source),
        )
    };
    let decompress = || {
        io::read_to_string(
            GzDecoder::new(DecoderReader::new(text.as_bytes(), &STANDARD))
                .take(MAX_DECOMPRESSED_BYTES),
        )
    };
    let json = text
        .starts_with(GZIP_BASE64_PREFIX)
        .then(decompress)
        .transpose()
        .map_err(serde_json::Error::io)
        .map_err(unreadable)?;
    let json = json.as_deref().unwrap_or(text);

    let version = serde_json::from_str::<Version>(json).map_err(unreadable)?.report_version;
    if version != REPORT_VERSION {
        let message = format!(
            "the report of run `{run}` has version {version}, but this program reads only version {REPORT_VERSION}"
        );
        return Err(ErrorKind::Io
            .error(message)
            .hint("use the version of `runtime` that wrote the report")
            .into());
    }

    serde_json::from_str(json).map_err(unreadable)
}

#[cfg(test)]
mod tests {
    use runtime_report::samples;

    use super::*;

    fn run() -> RunId {
        "00112233445566778899aabbccddeeff".parse().unwrap()
    }

    #[test]
    fn report_of_other_version_is_refused() {
        let report = samples::applied(vec![samples::failed()]);
        let text = serde_json::to_string(&report).unwrap();
        assert_eq!(decode(&run(), &text).unwrap(), report);
        let error = decode(&run(), r#"{"report_version":1,"what":{"ever":true}}"#).unwrap_err();
        insta::assert_snapshot!(error, @"the report of run `00112233445566778899aabbccddeeff` has version 1, but this program reads only version 2");
        assert!(error.hint().is_some());
        let unreadable = decode(&run(), r#"{"report_version":2}"#).unwrap_err();
        assert!(unreadable.to_string().starts_with("cannot read the report"), "{unreadable}");
    }
}
