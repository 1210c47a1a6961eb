//! What the package manager is doing, for a progress bar. A process runs one package manager at a time.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::{Mutex, PoisonError};

/// The text for the progress bar, and the file whose last line may follow it.
static RUNNING: Mutex<Option<(String, Option<File>)>> = Mutex::new(None);

/// Marks a program as running, until it is dropped.
pub(crate) struct RunningTool;

impl RunningTool {
    pub(super) fn new(name: &str, stdout: Option<&File>) -> Self {
        Self::show(format!("{name}: downloading"), stdout)
    }

    /// Shows `text` until the output has a line. The words of that line then replace what follows the colon.
    pub(crate) fn show(text: String, stdout: Option<&File>) -> Self {
        let running = (text, stdout.and_then(|file| file.try_clone().ok()));
        *RUNNING.lock().unwrap_or_else(PoisonError::into_inner) = Some(running);
        Self
    }
}

impl Drop for RunningTool {
    fn drop(&mut self) {
        *RUNNING.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// Returns a text such as `apt-get: Unpacking nginx`, while a package manager downloads or changes something.
pub fn current_phase() -> Option<String> {
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let (text, stdout) = running.as_ref()?;
    let words = stdout.as_ref().and_then(last_words).filter(|words| !words.is_empty());
    let name = text.split(':').next()?;
    Some(words.map_or_else(|| text.clone(), |words| format!("{name}: {words}")))
}

/// Returns the first words of the last line. They end before anything like a URL, which may hold a password.
fn last_words(file: &File) -> Option<String> {
    let mut tail = [0; 1_024];
    let start = file.metadata().ok()?.len().saturating_sub(tail.len() as u64);
    let length = file.read_at(&mut tail, start).ok()?;
    let text = String::from_utf8_lossy(&tail[..length]);
    let is_plain = |word: &&str| {
        word.len() <= 40 && word.chars().all(|c| c.is_ascii_alphanumeric() || "+-._".contains(c))
    };
    let words = text.trim_end().lines().last()?.split_whitespace().take(3).take_while(is_plain);
    Some(words.into_iter().collect::<Vec<_>>().join(" "))
}
