//! Reads doc comments, which become the documentation in descriptors.

use syn::{Attribute, Expr, ExprLit, Lit, Meta};

/// Returns the doc comment as one line of text, or an empty string if there is none.
pub fn text(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(line);
    let words: Vec<String> = lines
        .flat_map(|line| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
        .collect();
    words.join(" ")
}

/// Returns the doc comment of `what`, or an error if there is none.
pub fn required(
    attributes: &[Attribute],
    what: &impl quote::ToTokens,
    name: &str,
) -> syn::Result<String> {
    match text(attributes) {
        text if text.is_empty() => {
            let message = format!(
                "`{name}` has no documentation: describe it for authors of manifests in a `///` comment"
            );
            Err(syn::Error::new_spanned(what, message))
        }
        text => Ok(text),
    }
}

fn line(attribute: &Attribute) -> Option<String> {
    match &attribute.meta {
        Meta::NameValue(pair) if pair.path.is_ident("doc") => match &pair.value {
            Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value()),
            _ => None,
        },
        _ => None,
    }
}
