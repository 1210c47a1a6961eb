//! The facts of hosts: those that this run has gathered, and else those that an earlier one has saved.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use private_directory::Durability;
use runtime_model::digest::AssetDigest;
use serde_json::Value as Json;

use crate::input_files::read_text;
use crate::inventory::HostsFile;
use crate::manifest::{Host, OtherFacts, OtherHosts};

/// Asks a host for its facts.
pub type GatherFacts = Box<dyn Fn(&Host) -> Result<Json, String> + Send + Sync>;

/// Facts of the hosts of one file.
pub struct KnownFacts {
    hosts: Vec<Host>,
    /// Directory of the saved facts. `None` without a cache.
    directory: Option<PathBuf>,
    /// Answers of this run, by the name of the host.
    answers: Mutex<BTreeMap<String, Result<Json, String>>>,
    /// `None` for a command that connects to no host.
    pub gather: Option<GatherFacts>,
}

impl fmt::Debug for KnownFacts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KnownFacts").finish_non_exhaustive()
    }
}

impl KnownFacts {
    #[expect(clippy::disallowed_methods, reason = "the inventory may be a relative path")]
    pub fn new(file: &HostsFile, hosts: &[Host], cache: Option<&Path>) -> Self {
        // Two projects may use one name for different machines.
        let absolute = std::path::absolute(file.path()).unwrap_or_default();
        let project = file.path().canonicalize().unwrap_or(absolute);
        let project = AssetDigest::of(project.as_os_str().as_encoded_bytes()).hex();
        let directory = cache.map(|cache| cache.join("facts").join(project));
        Self { hosts: hosts.to_vec(), directory, answers: Mutex::default(), gather: None }
    }

    fn path(&self, host: &Host) -> Option<PathBuf> {
        let identity = format!("{}\n{}", host.name, host.network_address());
        Some(self.directory.as_ref()?.join(AssetDigest::of(identity.as_bytes()).hex()))
    }

    /// Notes what a host has answered, and saves its facts for later runs.
    pub fn note(&self, host: &Host, answer: Result<Json, String>) {
        if let Some((path, facts)) = self.path(host).zip(answer.as_ref().ok())
            && let Err(error) = save(&path, facts)
        {
            tracing::warn!(host = host.name, %error, "cannot save the facts");
        }
        self.answers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(host.name.clone(), answer);
    }

    /// Returns the facts that an earlier run has saved.
    #[expect(clippy::disallowed_methods, reason = "reads the cache")]
    pub fn saved(&self, host: &Host) -> Option<OtherFacts> {
        let path = self.path(host)?;
        let age = path.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
        let facts: Json = serde_json::from_str(&read_text(&path).ok()?).ok()?;
        facts.is_object().then_some(OtherFacts { facts, age: Some(age) })
    }

    fn answer(&self, name: &str) -> Option<Result<Json, String>> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }
}

impl OtherHosts for KnownFacts {
    fn facts(&self, name: &str) -> Result<OtherFacts, String> {
        let host = self.hosts.iter().find(|host| host.name == name);
        let host = host.ok_or_else(|| format!("unknown host `{name}`"))?;
        if let Some(gather) = self.gather.as_ref()
            && self.answer(name).is_none()
        {
            self.note(host, gather(host));
        }
        let reason = match self.answer(name) {
            Some(Ok(facts)) => return Ok(OtherFacts { facts, age: None }),
            Some(Err(reason)) => reason,
            None => format!("run `runtime facts --on {name}` once"),
        };
        self.saved(host).ok_or_else(|| format!("no facts of `{name}` are saved: {reason}"))
    }
}

#[expect(clippy::disallowed_methods, reason = "writes the cache")]
fn save(path: &Path, facts: &Json) -> std::io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    let mut builder = std::fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(directory)?;
    private_directory::replace(path, facts.to_string().as_bytes(), 0o600, Durability::Cached)
}
