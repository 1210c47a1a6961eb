//! Writes the graph as a Mermaid flowchart, for Markdown.
//!
//! Mermaid interprets Markdown, HTML, entities and directives in labels. Every character with a
//! possible special meaning is therefore written as a Mermaid entity, such as `#35;`.

use std::fmt::Write as _;

use super::{ArrowKind, Graph};

/// Characters that need no escape in a label, in addition to letters and digits.
const UNESCAPED_PUNCTUATION: &str = " _-.:/,()";

pub(super) fn render(graph: &Graph) -> String {
    let mut text = "flowchart LR\n".to_owned();
    for (index, id) in graph.resources.iter().enumerate() {
        let _ = writeln!(text, "  r{index}[\"{}\"]", escaped(&id.to_string()));
    }
    for arrow in &graph.arrows {
        let from = arrow.from;
        let to = arrow.to;
        let label = escaped(&arrow.reasons);
        let _ = match arrow.kind {
            ArrowKind::Declared => writeln!(text, "  r{from} -- \"{label}\" --> r{to}"),
            ArrowKind::Refresh => writeln!(text, "  r{from} == \"{label}\" ==> r{to}"),
            ArrowKind::Derived => writeln!(text, "  r{from} -. \"{label}\" .-> r{to}"),
        };
    }
    text
}

fn escaped(text: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || UNESCAPED_PUNCTUATION.contains(c);
    text.chars()
        .map(|c| if plain(c) { c.to_string() } else { format!("#{};", u32::from(c)) })
        .collect()
}
