//! The settings of a project, from `runtime.hcl` and `--set`. docs/reference/settings.md describes each.

use std::path::PathBuf;
use std::time::Duration;

use runtime_controller::sources::UrlPrefix;
use runtime_model::confirm::ConfirmMode;

/// `None` stands for the default of the code that uses the setting.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// True with `--untrusted`. No other setting then comes from the project.
    pub is_untrusted: bool,
    pub undo_on_failure: bool,
    pub confirm: Option<ConfirmMode>,
    pub fail_fast: bool,
    pub parallelism: Option<usize>,
    pub batch: Option<usize>,
    pub max_failed: usize,
    pub login_timeout: Option<Duration>,
    pub host_timeout: Option<Duration>,
    pub programs: Vec<PathBuf>,
    pub allow_sources: Vec<PathBuf>,
    pub allow_urls: Vec<UrlPrefix>,
    pub url_logins: Option<PathBuf>,
    pub ca_file: Option<PathBuf>,
    /// In bytes.
    pub max_source_size: Option<u64>,
    pub source_timeout: Option<Duration>,
    pub rehearsal_start: Vec<String>,
    pub rehearsal_network: bool,
    /// In bytes.
    pub rehearsal_memory: Option<u64>,
}
