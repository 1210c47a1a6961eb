//! Lets a run on this machine compile its manifest.

use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use runtime_bundle::Bundle;
use runtime_controller::{CompileRequest, LocalCompilation};
use runtime_model::cache::CacheSource;
use runtime_node::{ManifestCompiler, ModuleFilter, SharedEngine};

use crate::observe::DownloadBar;
use crate::output::OutputOptions;
use crate::signals;

/// A manifest that is compiled at most once, so that an apply does what its plan has shown.
pub struct LocalManifest {
    request: CompileRequest,
    output: OutputOptions,
    compiled: OnceLock<Bundle>,
    texts: OnceLock<Vec<PathBuf>>,
    cache_file: Mutex<Option<Vec<u8>>>,
}

impl LocalManifest {
    pub fn new(request: CompileRequest, output: OutputOptions) -> Self {
        Self {
            request,
            output,
            compiled: OnceLock::new(),
            texts: OnceLock::new(),
            cache_file: Mutex::default(),
        }
    }
}

impl fmt::Debug for LocalManifest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.request.fmt(f)
    }
}

impl ManifestCompiler for LocalManifest {
    fn compile(
        &self,
        engine: &SharedEngine,
        module_filter: ModuleFilter,
        cache: CacheSource<'_>,
    ) -> Result<Bundle, Box<dyn Error + Send + Sync>> {
        if let Some(compiled) = self.compiled.get() {
            return Ok(compiled.clone());
        }
        let request = CompileRequest {
            engine: engine.clone(),
            module_filter: Some(module_filter),
            ..self.request.clone()
        };
        let progress = Arc::new(DownloadBar::new(self.output));
        let LocalCompilation { bundle, cache_file, texts } = signals::with_default_effect(|| {
            runtime_controller::compile_here(&request, cache, progress)
        })?;
        *self.cache_file.lock().unwrap_or_else(PoisonError::into_inner) = cache_file;
        self.texts.get_or_init(|| texts);
        Ok(self.compiled.get_or_init(|| bundle).clone())
    }

    fn texts(&self) -> Vec<PathBuf> {
        self.texts.get().cloned().unwrap_or_default()
    }

    fn private_files(&self) -> Vec<PathBuf> {
        self.request.private_files()
    }

    fn take_cache_file(&self) -> Option<Vec<u8>> {
        self.cache_file.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}
