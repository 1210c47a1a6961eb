//! Shows a progress bar for downloads on a terminal.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use runtime_controller::sources;

use crate::output::OutputOptions;

/// Returns a progress bar, which is hidden if stderr is no terminal or the output is JSON.
pub fn bar(options: OutputOptions) -> ProgressBar {
    let target = if options.progress && !options.json {
        ProgressDrawTarget::stderr()
    } else {
        ProgressDrawTarget::hidden()
    };
    ProgressBar::with_draw_target(None, target)
}

/// Shows a progress bar for downloads, which happen one after the other.
pub struct DownloadBar {
    bar: ProgressBar,
}

impl DownloadBar {
    pub fn new(options: OutputOptions) -> Self {
        Self { bar: bar(options) }
    }
}

impl Drop for DownloadBar {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

impl sources::DownloadProgress for DownloadBar {
    fn begun(&self, address: &str, size: Option<u64>) {
        let template = match size {
            Some(_) => "{msg} [{wide_bar}] {bytes}/{total_bytes} {bytes_per_sec}",
            None => "{msg} {bytes} {bytes_per_sec}",
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.bar.set_style(style.progress_chars("=> "));
        }
        self.bar.reset();
        match size {
            Some(size) => self.bar.set_length(size),
            None => self.bar.unset_length(),
        }
        let name = address.rsplit('/').find(|part| !part.is_empty()).unwrap_or(address);
        self.bar.set_message(host_access::terminal::line(name));
        tracing::info!(address, size, "downloading");
    }

    fn received(&self, bytes: u64) {
        self.bar.set_position(bytes);
    }

    fn ended(&self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bar_is_hidden_for_json() {
        assert!(bar(OutputOptions::default()).is_hidden());
        assert!(
            bar(OutputOptions { progress: true, json: true, ..OutputOptions::default() })
                .is_hidden()
        );
    }
}
