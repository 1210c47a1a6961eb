//! The agent: a node fetches its own configuration (docs/jobs/agent.md). Other systems than Linux get only its settings.
//!
//! A run asks its source what the node should run, and applies that. The state keeps the last good revision of each
//! manifest, so that no run needs the network to repair drift.
#![allow(clippy::disallowed_methods, reason = "the agent's own settings, state and metrics")]

#[cfg(target_os = "linux")]
mod apply;
#[cfg(target_os = "linux")]
mod fleet;
#[cfg(target_os = "linux")]
mod git;
#[cfg(target_os = "linux")]
mod metrics;
#[cfg(target_os = "linux")]
mod pause;
#[cfg(target_os = "linux")]
mod rollback;
#[cfg(target_os = "linux")]
mod run;
#[cfg(target_os = "linux")]
mod settings;
#[cfg(target_os = "linux")]
mod source;
#[cfg(target_os = "linux")]
mod state;
#[cfg(target_os = "linux")]
mod status;

use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

#[cfg(target_os = "linux")]
pub use self::{
    pause::{is_paused, note_disabled, note_hotfix, pause, repaired_manifests},
    run::{AgentRunRequest, run},
    settings::{SETTINGS_PATH, Source},
    state::fleet_directory,
    status::status,
};

/// The options that /etc/runtime/agent.hcl keeps.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AgentSettings {
    /// `oci://REGISTRY/REPOSITORY:TAG`, `https://HOST/DIRECTORY`, `/DIRECTORY`, or
    /// `git+ssh://HOST/REPOSITORY#BRANCH:MANIFEST`
    #[arg(long, value_name = "ADDRESS", default_value = "", hide_default_value = true)]
    pub from: String,
    /// Label of this machine, which selects bundles; can be repeated
    #[arg(long = "label", value_name = "LABEL", value_delimiter = ',')]
    pub labels: Vec<String>,
    /// Name that a release must be signed for [default: REPOSITORY:TAG, or the name of the directory]
    #[arg(long, value_name = "NAME")]
    pub channel: Option<String>,
    /// Only plan, and change nothing
    #[arg(long)]
    pub report_only: bool,
    /// Stay with a new release that fails, instead of going back to the last good one
    #[arg(long)]
    pub no_undo: bool,
    /// Write metrics to this file, for the node exporter of Prometheus
    #[arg(long, value_name = "FILE.prom")]
    pub metrics: Option<PathBuf>,
    /// Trust the certificates in this file, in addition to those of the system
    #[arg(long, value_name = "FILE.pem")]
    pub ca_file: Option<PathBuf>,
    /// Name of this machine in `hosts.hcl` [default: its hostname]
    #[arg(long, value_name = "NAME")]
    pub host: Option<String>,
    /// With git: allow downloads from this `https` URL and everything below it; can be repeated
    #[arg(long = "allow-url", value_name = "PREFIX")]
    pub allow_urls: Vec<String>,
}
