//! `custom.*`: facts that the operator defines with JSON and YAML files, and with programs, in a
//! directory of the node.
//!
//! `NAME.json`, `NAME.yaml` or `NAME.yml` defines the fact `custom.NAME`, with any value. Every
//! other file must be a program that prints the value as JSON.
//!
//! These facts decide what happens to the node. A broken file is therefore an error, and so is a
//! file that other users could have written. Without the fact, the run might apply another
//! configuration.

use std::io;
use std::time::Instant;

use host_access::text::{escape_bytes, needs_escape};
use host_base::error::HostCallError;
use host_base::native::{RunError, Runner};
use host_base::tree::resolve::{self, PathTarget};
use host_base::tree::root::Root;
use rustix::fd::OwnedFd;
use rustix::fs::{Dir, FileType, Mode, OFlags};
use serde_json::{Map, Value as Json};

use super::MAX_FILE_BYTES;
use super::program::{self, FactFileError};

/// Directory of custom facts on the node.
pub const CUSTOM_FACTS_DIRECTORY: &str = "/etc/runtime/facts.d";

/// Maximum number of files in the directory.
const MAX_FILES: usize = 200;

/// Maximum nesting depth of lists and maps.
const MAX_DEPTH: usize = 32;

/// Largest integer that every JSON implementation represents exactly.
const MAX_INTEGER: u64 = 1 << 53;

/// Error of a custom fact.
#[derive(Debug, thiserror::Error)]
pub enum CustomError {
    /// The directory cannot be read.
    #[error("cannot read the directory of custom facts `{CUSTOM_FACTS_DIRECTORY}`")]
    Directory(#[source] HostCallError),
    /// A file cannot be read.
    #[error("cannot read the custom fact `{path}`")]
    Read {
        /// Escaped path on the node.
        path: String,
        /// Cause of the failure.
        #[source]
        source: HostCallError,
    },
    /// A program cannot be run.
    #[error("cannot run the custom fact `{path}`")]
    Run {
        /// Escaped path on the node.
        path: String,
        /// Cause of the failure.
        #[source]
        source: RunError,
    },
    /// A file is not a valid fact.
    #[error("custom fact `{path}`: {what}")]
    Invalid {
        /// Escaped path on the node.
        path: String,
        /// Reason, and how to fix it.
        what: String,
    },
}

/// Gathers the custom facts of the node, by name. Runs programs one after the other.
pub(super) fn gather(root: &Root, runner: &Runner) -> Result<Map<String, Json>, CustomError> {
    let mut facts = Map::new();
    let until = Instant::now() + program::TOTAL_TIMEOUT;
    for name in fact_file_names(root).map_err(CustomError::Directory)? {
        let path = format!("{CUSTOM_FACTS_DIRECTORY}/{}", escape_bytes(&name));
        let invalid = |what: String| CustomError::Invalid { path: path.clone(), what };
        let (fact, format) = fact_name(&name).map_err(invalid)?;
        let file = open(root, &name).map_err(|error| error.with_path(&path))?;
        let content = match format {
            FactFormat::Json | FactFormat::Yaml => {
                read(file).map_err(|error| error.with_path(&path))?
            }
            FactFormat::Printed if file.mode.intersects(Mode::XUSR | Mode::XGRP | Mode::XOTH) => {
                program::run(root, runner, &file.path, until)
                    .map_err(|error| error.with_path(&path))?
            }
            FactFormat::Printed => {
                let what = "expected an executable file, or a name that ends in `.json`, `.yaml` or `.yml`: run `chmod +x`, rename the file, or move it out of the directory";
                return Err(invalid(what.to_owned()));
            }
        };
        let content =
            String::from_utf8(content).map_err(|_| invalid("invalid UTF-8".to_owned()))?;
        let value = parse(&content, format).map_err(invalid)?;
        if facts.insert(fact.to_owned(), value).is_some() {
            return Err(invalid(format!(
                "duplicate fact `custom.{fact}`: keep only one of its files"
            )));
        }
    }
    Ok(facts)
}

/// Format of a fact file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FactFormat {
    Json,
    Yaml,
    /// JSON that a program prints.
    Printed,
}

/// Returns the sorted names in the directory, or an empty list if it does not exist. Skips hidden
/// files, such as those of editors.
fn fact_file_names(root: &Root) -> Result<Vec<Vec<u8>>, HostCallError> {
    let doing = "listing its files";
    let opened = match resolve::open(
        root,
        CUSTOM_FACTS_DIRECTORY.as_bytes(),
        OFlags::RDONLY | OFlags::DIRECTORY,
    )? {
        PathTarget::Opened { fd, .. } => fd,
        PathTarget::Missing { .. } => return Ok(Vec::new()),
        PathTarget::NotDirectory { .. } => {
            return Err(HostCallError::WrongKind("not a directory".to_owned()));
        }
    };
    let mut names = Vec::new();
    for entry in Dir::new(opened).map_err(|errno| HostCallError::system(errno, doing))? {
        let entry = entry.map_err(|errno| HostCallError::system(errno, doing))?;
        let name = entry.file_name().to_bytes();
        if name.starts_with(b".") {
            continue;
        }
        if names.len() == MAX_FILES {
            return Err(HostCallError::TooLarge(format!(
                "it contains more than {MAX_FILES} files"
            )));
        }
        names.push(name.to_vec());
    }
    names.sort_unstable();
    Ok(names)
}

/// Returns the name of the fact that a file defines, and its format.
fn fact_name(file: &[u8]) -> Result<(&str, FactFormat), String> {
    let name = std::str::from_utf8(file).unwrap_or_default();
    let (stem, ending) = name.rsplit_once('.').unwrap_or((name, ""));
    let format = match ending {
        "json" => FactFormat::Json,
        "yaml" | "yml" => FactFormat::Yaml,
        _ => FactFormat::Printed,
    };
    let begins = stem.starts_with(|first: char| first.is_ascii_lowercase());
    let is_part = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    if begins
        && stem.bytes().all(is_part)
        && stem.len() <= 63
        && ending.bytes().all(|byte| byte.is_ascii_alphanumeric())
    {
        Ok((stem, format))
    } else {
        Err("invalid name: expected 1 to 63 lower-case letters, digits and `_`, starting with a letter".to_owned())
    }
}

impl FactFileError {
    fn with_path(self, path: &str) -> CustomError {
        let path = path.to_owned();
        match self {
            FactFileError::Call(source) => CustomError::Read { path, source },
            FactFileError::Run(source) => CustomError::Run { path, source },
            FactFileError::Invalid(what) => CustomError::Invalid { path, what },
        }
    }
}

/// File that only root, or the user of this process, could have written.
struct TrustedFile {
    fd: OwnedFd,
    /// Path without symbolic links.
    path: Vec<u8>,
    mode: Mode,
}

fn open(root: &Root, name: &[u8]) -> Result<TrustedFile, FactFileError> {
    let path = [CUSTOM_FACTS_DIRECTORY.as_bytes(), b"/", name].concat();
    let target = resolve::open(root, &path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)
        .map_err(FactFileError::Call)?;
    let PathTarget::Opened { fd, path } = target else {
        return Err(FactFileError::Call(HostCallError::NotFound));
    };
    let stat = rustix::fs::fstat(&fd).map_err(|errno| {
        FactFileError::Call(HostCallError::system(errno, "reading its attributes"))
    })?;
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
        return Err(FactFileError::Call(HostCallError::WrongKind("not a regular file".to_owned())));
    }
    let mode = Mode::from_raw_mode(stat.st_mode);
    if mode.intersects(Mode::WGRP | Mode::WOTH) || !resolve::is_trusted_owner(root, stat.st_uid) {
        return Err(FactFileError::Invalid(
            "other users can write to the file: check that nobody has changed the file, then change its owner to root, and run `chmod go-w` on it".to_owned(),
        ));
    }
    Ok(TrustedFile { fd, path, mode })
}

fn read(file: TrustedFile) -> Result<Vec<u8>, FactFileError> {
    let mut content = Vec::new();
    let read = io::Read::read_to_end(
        &mut io::Read::take(std::fs::File::from(file.fd), MAX_FILE_BYTES + 1),
        &mut content,
    );
    read.map_err(|error| FactFileError::Call(HostCallError::Other(error.kind().to_string())))?;
    if content.len() as u64 > MAX_FILE_BYTES {
        Err(FactFileError::Invalid(format!("the file exceeds the limit of {MAX_FILE_BYTES} bytes")))
    } else {
        Ok(content)
    }
}

/// Parses and checks a value. Errors contain the position, but never the text.
fn parse(content: &str, format: FactFormat) -> Result<Json, String> {
    let value = match format {
        FactFormat::Json => serde_json::from_str(content).map_err(|error| {
            format!("invalid JSON at line {}, column {}", error.line(), error.column())
        })?,
        FactFormat::Printed => serde_json::from_str(content).map_err(|error| {
            format!(
                "the program printed invalid JSON at line {}, column {}",
                error.line(),
                error.column()
            )
        })?,
        FactFormat::Yaml => {
            serde_saphyr::from_str(content).map_err(|error| match error.location() {
                Some(place) => format!(
                    "invalid or unsupported YAML at line {}, column {}",
                    place.line(),
                    place.column()
                ),
                None => "invalid or unsupported YAML".to_owned(),
            })?
        }
    };
    check(&value, 0)?;
    Ok(value)
}

/// Rejects values with deep nesting, large integers or invisible characters.
fn check(value: &Json, depth: usize) -> Result<(), String> {
    if depth > MAX_DEPTH {
        return Err(format!("lists and maps are nested more than {MAX_DEPTH} levels deep"));
    }
    let plain = |text: &str| {
        if text.contains(|c: char| needs_escape(c) && !matches!(c, '\n' | '\t' | '\r')) {
            Err("a text contains control characters or other invisible characters".to_owned())
        } else {
            Ok(())
        }
    };
    match value {
        Json::Null | Json::Bool(_) => Ok(()),
        Json::Number(number) => match number.as_i64().map(i64::unsigned_abs).or(number.as_u64()) {
            Some(size) if size > MAX_INTEGER => {
                Err("an integer is beyond 2^53: write it as text".to_owned())
            }
            _ => Ok(()),
        },
        Json::String(text) => plain(text),
        Json::Array(items) => items.iter().try_for_each(|item| check(item, depth + 1)),
        Json::Object(members) => members
            .iter()
            .try_for_each(|(name, member)| plain(name).and_then(|()| check(member, depth + 1))),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, chown};

    use serde_json::json;

    use super::super::tests::root_with;
    use super::*;

    /// Gathers facts from files. `host-functions/tests/processes/facts.rs` tests programs.
    fn gather(root: &Root) -> Result<Map<String, Json>, CustomError> {
        super::gather(root, &Runner::this_program())
    }

    fn refusal(name: &str, content: &str) -> String {
        let (_directory, root) = root_with(&[(&format!("etc/runtime/facts.d/{name}"), content)]);
        gather(&root).expect_err(name).to_string()
    }

    #[test]
    fn each_file_defines_one_fact() {
        let (_directory, root) = root_with(&[
            ("etc/runtime/facts.d/rack.json", r#"{"row": 4, "name": "b"}"#),
            ("etc/runtime/facts.d/roles.yaml", "- web\n- db\n"),
            ("etc/runtime/facts.d/site.yml", "text: |\n  two\n  lines\n"),
            ("etc/runtime/facts.d/.roles.yaml.swp", "\0"),
        ]);
        let expected = json!({"rack": {"row": 4, "name": "b"}, "roles": ["web", "db"], "site": {"text": "two\nlines\n"}});
        assert_eq!(Json::from(gather(&root).unwrap()), expected);
        let (_directory, root) = root_with(&[]);
        assert!(gather(&root).unwrap().is_empty());
    }

    #[test]
    fn errors_name_position_without_content() {
        assert_eq!(
            refusal("a.json", "{\n  \"hunter2\": }"),
            "custom fact `/etc/runtime/facts.d/a.json`: invalid JSON at line 2, column 14"
        );
        let yaml = refusal("a.yaml", "a: [hunter2\nb: 1\n");
        assert!(
            yaml.starts_with(
                "custom fact `/etc/runtime/facts.d/a.yaml`: invalid or unsupported YAML"
            ),
            "{yaml}"
        );
        assert!(!yaml.contains("hunter2"), "{yaml}");
        assert!(
            refusal("a.txt", "x").contains("expected an executable file")
                && refusal("a", "x").contains("run `chmod +x`")
        );
        assert!(refusal("a.b.sh", "").contains("invalid name"));
        assert!(refusal("A.json", "1").contains("invalid name"));
        assert!(
            refusal("a.json", &format!("\"{}\"", "x".repeat(MAX_FILE_BYTES as usize)))
                .contains("limit of 65536 bytes")
        );
        assert!(refusal("a.json", "9007199254740993").contains("beyond 2^53"));
        assert!(refusal("a.json", r#""\u001b[0m""#).contains("control characters"));
        assert!(
            refusal("a.json", &format!("{}{}", "[".repeat(40), "]".repeat(40)))
                .contains("32 levels deep")
        );
    }

    #[test]
    fn yaml_alias_bomb_is_rejected() {
        let mut bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for level in 1..12 {
            let list = vec![format!("*a{}", level - 1); 10].join(", ");
            bomb += &format!("a{level}: &a{level} [{list}]\n");
        }
        assert!(refusal("bomb.yaml", &bomb).contains("invalid or unsupported YAML"));
    }

    #[test]
    fn duplicate_fact_files_are_rejected() {
        let (_directory, root) =
            root_with(&[("etc/runtime/facts.d/a.json", "1"), ("etc/runtime/facts.d/a.yaml", "1")]);
        assert!(gather(&root).unwrap_err().to_string().contains("duplicate fact `custom.a`"));
    }

    mod root {
        use super::*;

        #[test]
        #[ignore = "needs root"]
        fn file_writable_by_others_is_rejected() {
            let (directory, root) = root_with(&[("etc/runtime/facts.d/a.json", "1")]);
            let path = directory.path().join("etc/runtime/facts.d/a.json");
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o664)).unwrap();
            assert!(
                gather(&root)
                    .unwrap_err()
                    .to_string()
                    .contains("other users can write to the file: check that nobody has changed")
            );
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
            gather(&root).unwrap();
            chown(&path, Some(12345), None).unwrap();
            assert!(
                gather(&root)
                    .unwrap_err()
                    .to_string()
                    .contains("other users can write to the file: check that nobody has changed")
            );
        }
    }
}
