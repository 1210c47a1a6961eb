//! Writes the graph for Graphviz, which determines the layout.
//!
//! Graphviz interprets escape sequences and entities in quoted labels. Quotes, backslashes and `&`
//! are therefore escaped.

use std::fmt::Write as _;

use super::{ArrowKind, Graph};

pub(super) fn render(graph: &Graph) -> String {
    let mut text = format!("digraph {} {{\n", quoted(&graph.owner));
    text += "  rankdir=LR;\n";
    text += "  node [shape=box, style=\"rounded,filled\", fillcolor=\"#f6f8fa\", fontname=\"sans-serif\"];\n";
    text += "  edge [fontname=\"sans-serif\", fontsize=10];\n";
    for id in &graph.resources {
        let _ = writeln!(text, "  {};", quoted(&id.to_string()));
    }
    for arrow in &graph.arrows {
        let from = &graph.resources[arrow.from];
        let to = &graph.resources[arrow.to];
        let from = quoted(&from.to_string());
        let to = quoted(&to.to_string());
        let _ = writeln!(
            text,
            "  {from} -> {to} [label={}{}];",
            quoted(&arrow.reasons),
            style(arrow.kind)
        );
    }
    text + "}\n"
}

fn style(kind: ArrowKind) -> &'static str {
    match kind {
        ArrowKind::Declared => "",
        ArrowKind::Refresh => ", color=\"#b45309\", fontcolor=\"#b45309\"",
        ArrowKind::Derived => ", style=dashed, color=\"#57606a\", fontcolor=\"#57606a\"",
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('&', "&amp;"))
}
