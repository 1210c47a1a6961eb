//! Shows the documentation of a name.

use lsp_types::{Hover, HoverContents, MarkupContent, MarkupKind};
use runtime_controller::DraftChecker;
use runtime_language::functions;

use super::completion::{attribute, enclosing_description};
use super::cursor::{BlockHeader, Cursor, CursorPosition};

/// Returns the documentation of the word at a position. `text_after` is the text after the word, and
/// `declaration` that of the item which the word refers to.
pub(super) fn hover(
    cursor: &Cursor<'_>,
    text_after: &str,
    declaration: Option<String>,
    drafts: &mut DraftChecker,
) -> Option<Hover> {
    let word = cursor.word;
    let text = match &cursor.position {
        _ if declaration.is_some() && cursor.path.len() < 2 => {
            format!("```hcl\n{}\n```", declaration?)
        }
        CursorPosition::Name => match attribute(&cursor.blocks, word, drafts) {
            Some(attribute) => {
                format!("`{}`: {}\n\n{}", attribute.name, attribute.attribute_type, attribute.doc)
            }
            None => enclosing_description(&cursor.blocks, drafts)?.0.block(word)?.doc.clone(),
        },
        CursorPosition::Label(BlockHeader { name: "resource", labels }) if labels.is_empty() => {
            drafts.describe(word)?.summary.clone()
        }
        CursorPosition::Value(_) => match cursor.path.as_slice() {
            [] if text_after.trim_start().starts_with('(') => functions::find(word)
                .map(|function| format!("`{}`\n\n{}", function.signature(), function.doc))?,
            [type_name, _] => {
                let description = drafts.describe(type_name)?;
                let attribute = description.attribute(word).map(|attribute| &attribute.doc);
                attribute.or_else(|| description.output(word).map(|output| &output.doc))?.clone()
            }
            _ => return None,
        },
        _ => return None,
    };
    let contents = HoverContents::Markup(MarkupContent { kind: MarkupKind::Markdown, value: text });
    Some(Hover { contents, range: None })
}
