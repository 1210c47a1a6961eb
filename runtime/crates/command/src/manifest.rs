//! Lets a run on this machine compile its manifest, if it needs the bundle.

use std::error::Error;
use std::fmt;
use std::sync::{Arc, LazyLock, OnceLock};

use runtime_bundle::BundleFile;
use runtime_controller::{CompileRequest, TargetFacts};
use runtime_model::source_trace::SourceTrace;
use runtime_node::ManifestCompiler;

use crate::observe::DownloadBar;
use crate::output::OutputOptions;
use crate::signals;

/// A manifest that is compiled at most once, so that an apply does what its plan has shown.
pub struct LocalManifest {
    request: CompileRequest,
    output: OutputOptions,
    compiled: OnceLock<(BundleFile, Option<SourceTrace>)>,
}

impl LocalManifest {
    pub fn new(request: CompileRequest, output: OutputOptions) -> Self {
        Self { request, output, compiled: OnceLock::new() }
    }
}

impl fmt::Debug for LocalManifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.request.fmt(f)
    }
}

impl ManifestCompiler for LocalManifest {
    fn compile(&self) -> Result<(BundleFile, Option<SourceTrace>), Box<dyn Error + Send + Sync>> {
        if let Some(compiled) = self.compiled.get() {
            return Ok(compiled.clone());
        }
        let progress = Arc::new(DownloadBar::new(self.output));
        let compiled = signals::with_default_effect(|| {
            runtime_controller::compile_here(&self.request, progress)
        })?;
        Ok(self.compiled.get_or_init(|| compiled).clone())
    }

    fn private_files(&self) -> Vec<std::path::PathBuf> {
        self.request.private_files()
    }

    fn request_digest(&self) -> Option<[u8; 32]> {
        // The files may have changed back since the bundle was compiled.
        runtime_controller::request_digest(&self.request).filter(|_| self.compiled.get().is_none())
    }

    fn answers_digest(&self, questions: &str) -> Option<[u8; 32]> {
        let TargetFacts::Own(root) = &self.request.facts else { return None };
        let facts = LazyLock::new(|| runtime_node::facts(root).ok());
        runtime_controller::answers_digest(&self.request, questions, &|path| {
            facts.as_ref()?.get(path)
        })
    }
}
