//! Colours of text on a terminal.

use anstyle::{AnsiColor, Style};

/// Styles for each kind of text.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Palette {
    /// Created objects and added lines.
    pub create: Style,
    /// Updated objects.
    pub update: Style,
    /// Deleted or replaced objects, and removed lines.
    pub delete: Style,
    pub error: Style,
    pub warning: Style,
    pub hint: Style,
    /// Headings and names.
    pub strong: Style,
    /// Less important text.
    pub dim: Style,
}

impl Palette {
    /// Returns styles that add no escape sequences.
    pub fn plain() -> Self {
        Self::default()
    }

    /// Returns styles with the 16 colours that every terminal theme defines.
    pub fn coloured() -> Self {
        Self {
            create: AnsiColor::Green.on_default(),
            update: AnsiColor::Yellow.on_default(),
            delete: AnsiColor::Red.on_default(),
            error: AnsiColor::Red.on_default().bold(),
            warning: AnsiColor::Yellow.on_default().bold(),
            hint: AnsiColor::Cyan.on_default(),
            strong: Style::new().bold(),
            dim: Style::new().dimmed(),
        }
    }
}

/// Returns `text` in `style`, followed by a reset.
pub(super) fn paint(style: Style, text: &str) -> String {
    format!("{style}{text}{style:#}")
}
