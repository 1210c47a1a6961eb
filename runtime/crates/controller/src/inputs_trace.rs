//! Records everything that a compilation reads, and reads it again for a later run.
//!
//! A compilation is a pure function of these inputs. If they are the same, so is the catalog. The
//! content of a download follows from its checksum, which is in the manifest or in the lock file.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use runtime_engine::MAX_COMPONENT_BYTES;
use runtime_model::digest::AssetDigest;
use runtime_model::digest::Checksum;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use sha2::{Digest as _, Sha256};

use crate::input_files::{directory_name, manifest_directory, read};
use crate::manifest::{FileError, Files, ManifestDirectory};
use crate::request::CompileRequest;
use crate::sources::{Acquire, AcquireError, AcquiredSource, LocalSources};

/// Something that a compilation has read. Paths start at the manifest's directory. Roles come
/// first, because they make other directories readable.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum InputQuery {
    Role(String),
    /// A directory beside the manifest's own from which sources may come.
    SourceDirectory(String),
    Content(String),
    Exists(String),
    Listing(String),
    Source(String),
    PackedSource(String),
    Fact(Vec<String>),
    /// Facts of another host. Their age is never the same.
    HostFacts,
}

type AnswerDigest = [u8; 32];

/// Questions of one compilation, with their answers. A question that got two answers is there
/// twice.
#[derive(Debug, Default)]
pub(crate) struct InputRecorder(Mutex<BTreeSet<(InputQuery, AnswerDigest)>>);

impl InputRecorder {
    pub(crate) fn record(&self, question: InputQuery, answer: AnswerDigest) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert((question, answer));
    }

    /// Records the fact at `path` of all `facts`.
    pub(crate) fn record_fact(&self, path: &[String], facts: &Json) {
        let value = path.iter().try_fold(facts, |value, name| value.as_object()?.get(name));
        self.record(InputQuery::Fact(path.to_vec()), digest_of_fact(value));
    }

    /// Returns the paths of the files whose content was read.
    pub(crate) fn files_read(&self) -> Vec<String> {
        let answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let path = |(question, _): &(InputQuery, _)| {
            if let InputQuery::Content(path) = question { Some(path.clone()) } else { None }
        };
        answers.iter().filter_map(path).collect()
    }

    /// Returns the encoded questions, and the digest of all answers.
    pub(crate) fn finish(&self) -> (String, [u8; 32]) {
        let answers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let questions: Vec<&InputQuery> = answers.iter().map(|(question, _)| question).collect();
        let digest =
            answers.iter().fold(Sha256::new(), |digest, (_, answer)| digest.chain_update(answer));
        (
            serde_json::to_string(&questions).expect("questions are plain data"),
            digest.finalize().into(),
        )
    }
}

/// Returns the digest of the options of `request`, and of the files that they name. `None` if one
/// of those is not a readable regular file, or if the hosts are not in an `.hcl` file.
#[expect(clippy::disallowed_methods, reason = "looks at files from the command line")]
pub fn request_digest(request: &CompileRequest) -> Option<[u8; 32]> {
    // The pattern names every field, so that a new one cannot be forgotten.
    let CompileRequest {
        manifest,
        variables,
        variable_files,
        hosts,
        host,
        facts,
        modules,
        sources,
        unsaved,
        output: _,
        age_identity: _,
        builtins: _,
        cache: _,
        scratch: _,
    } = request;
    let of_hosts = request.hosts_file().inputs()?;
    let directory = std::path::absolute(manifest_directory(manifest)).ok()?;
    let name = directory_name(manifest);
    let paths =
        name.is_none().then_some(manifest).into_iter().chain(variable_files).chain(&of_hosts);
    let paths = paths.chain(modules.iter().map(|(_, path)| path));
    let digest_of = |path: &PathBuf| {
        Some((path.clone(), AssetDigest::of(&path.is_file().then(|| read(path).ok())??)))
    };
    let files: Vec<_> = paths.map(digest_of).collect::<Option<_>>()?;
    Some(
        Sha256::digest(format!(
            "{:?}",
            (directory, name, variables, hosts, host, facts, modules, sources, unsaved, files)
        ))
        .into(),
    )
}

/// Returns the digest of the answers to `questions`, as they are now. `fact` returns a fact of this
/// machine.
pub fn answers_digest(
    request: &CompileRequest,
    questions: &str,
    fact: &dyn Fn(&[String]) -> Option<Json>,
) -> Option<[u8; 32]> {
    let questions: Vec<InputQuery> = serde_json::from_str(questions).ok()?;
    #[expect(
        clippy::disallowed_methods,
        reason = "the directory of the manifest is relative to the working directory"
    )]
    let directory = std::path::absolute(manifest_directory(&request.manifest)).ok()?;
    let mut settings = request.sources.clone();
    for question in &questions {
        if let InputQuery::SourceDirectory(sibling) = question {
            settings.directories.push(directory.join(sibling));
        }
    }
    let (files, sources) =
        (ManifestDirectory::open(&directory).ok()?, LocalSources::new(&directory, &settings).ok()?);
    let mut digest = Sha256::new();
    for question in &questions {
        digest.update(match question {
            InputQuery::Role(path) => digest_of_result(&files.add_role(path), |()| [0; 32]),
            InputQuery::SourceDirectory(_) => [0; 32],
            InputQuery::Content(path) => digest_of_content(&files, path),
            InputQuery::Exists(path) => digest_of_result(&files.exists(path), digest_of_debug),
            InputQuery::Listing(path) => digest_of_result(&files.list(path), digest_of_debug),
            InputQuery::Source(path) => *sources.acquire(path).ok()?.digest.bytes(),
            InputQuery::PackedSource(path) => *sources.pack(path).ok()?.digest.bytes(),
            InputQuery::HostFacts => return None,
            InputQuery::Fact(path) => digest_of_fact(fact(path).as_ref()),
        });
    }
    Some(digest.finalize().into())
}

fn digest_of_debug(value: &impl std::fmt::Debug) -> AnswerDigest {
    Sha256::digest(format!("{value:?}")).into()
}

fn digest_of_fact(value: Option<&Json>) -> AnswerDigest {
    digest_of_debug(&value.map(Json::to_string))
}

/// An error is an answer too: `try` and optional files go on after it.
fn digest_of_result<T>(
    result: &Result<T, FileError>,
    digest: impl FnOnce(&T) -> AnswerDigest,
) -> AnswerDigest {
    // The second round keeps a file from having the digest of an error.
    result
        .as_ref()
        .map_or_else(|error| digest_of_debug(&digest_of_debug(&error.describe())), digest)
}

fn digest_of_content(files: &ManifestDirectory, path: &str) -> AnswerDigest {
    let hash = |mut file: Box<dyn Read + Send>| {
        let (mut digest, mut buffer) = (Sha256::new(), [0; 8192]);
        loop {
            match file.read(&mut buffer).map_err(FileError::Io)? {
                0 => return Ok(digest.finalize().into()),
                count => digest.update(&buffer[..count]),
            }
        }
    };
    digest_of_result(&files.open(path).and_then(hash), |digest| *digest)
}

/// The files beside a manifest. Records which of them are read.
pub(crate) struct RecordedFiles {
    directory: ManifestDirectory,
    path: PathBuf,
    /// Texts that replace those of the files.
    unsaved: crate::request::UnsavedFiles,
    recorder: Arc<InputRecorder>,
}

impl RecordedFiles {
    pub(crate) fn open(
        path: &Path,
        request: &CompileRequest,
        recorder: &Arc<InputRecorder>,
    ) -> io::Result<Self> {
        let (unsaved, recorder) = (Arc::clone(&request.unsaved), Arc::clone(recorder));
        Ok(Self {
            directory: ManifestDirectory::open(path)?,
            path: path.to_owned(),
            unsaved,
            recorder,
        })
    }

    /// Reads the component of a module. Records the digest of exactly the bytes that it returns.
    pub(crate) fn read_component(&self, path: &str) -> Result<Vec<u8>, FileError> {
        self.record_content(path, self.directory.read_at_most(path, MAX_COMPONENT_BYTES as u64))
    }

    fn record_content(
        &self,
        path: &str,
        content: Result<Vec<u8>, FileError>,
    ) -> Result<Vec<u8>, FileError> {
        self.record_result(InputQuery::Content(path.to_owned()), content, |content| {
            Sha256::digest(content).into()
        })
    }

    fn record_result<T>(
        &self,
        question: InputQuery,
        result: Result<T, FileError>,
        digest: impl FnOnce(&T) -> AnswerDigest,
    ) -> Result<T, FileError> {
        self.recorder.record(question, digest_of_result(&result, digest));
        result
    }
}

impl Files for RecordedFiles {
    fn add_role(&self, directory: &str) -> Result<(), FileError> {
        self.record_result(
            InputQuery::Role(directory.to_owned()),
            self.directory.add_role(directory),
            |()| [0; 32],
        )
    }

    fn read(&self, path: &str) -> Result<Vec<u8>, FileError> {
        let content = match self.unsaved.get(&self.path.join(path)) {
            Some(text) => Ok(text.clone().into_bytes()),
            None => self.directory.read(path),
        };
        self.record_content(path, content)
    }

    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, FileError> {
        self.recorder
            .record(InputQuery::Content(path.to_owned()), digest_of_content(&self.directory, path));
        self.directory.open(path)
    }

    fn exists(&self, path: &str) -> Result<bool, FileError> {
        self.record_result(
            InputQuery::Exists(path.to_owned()),
            self.directory.exists(path),
            digest_of_debug,
        )
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, FileError> {
        self.record_result(
            InputQuery::Listing(directory.to_owned()),
            self.directory.list(directory),
            digest_of_debug,
        )
    }
}

/// Records the local sources that another acquirer reads. An error ends the compilation.
pub(crate) struct RecordedSources {
    pub(crate) inner: Arc<dyn Acquire>,
    pub(crate) recorder: Arc<InputRecorder>,
}

impl Acquire for RecordedSources {
    fn permits(&self, address: &str) -> Result<(), AcquireError> {
        self.inner.permits(address)
    }

    fn local(&self, path: &str) -> Result<AcquiredSource, AcquireError> {
        self.inner.local(path).inspect(|source| {
            self.recorder.record(InputQuery::Source(path.to_owned()), *source.digest.bytes())
        })
    }

    fn directory(&self, path: &str) -> Result<AcquiredSource, AcquireError> {
        self.inner.directory(path).inspect(|source| {
            self.recorder.record(InputQuery::PackedSource(path.to_owned()), *source.digest.bytes())
        })
    }

    fn pinned(&self, address: &str) -> Option<AssetDigest> {
        self.inner.pinned(address)
    }

    fn fetch(&self, address: &str, checksum: Checksum) -> Result<AcquiredSource, AcquireError> {
        self.inner.fetch(address, checksum)
    }
}
