//! Parses `#[attribute(…)]` on a field.

use proc_macro2::{Span, TokenStream, TokenTree};
use syn::meta::ParseNestedMeta;
use syn::parse::ParseStream;
use syn::spanned::Spanned as _;
use syn::{Attribute, LitBool, LitStr, Token};

/// All option names, for the error about an unknown one.
const OPTION_NAMES: &str = "`alias`, `block`, `checksum_of`, `configuration`, `default`, `deprecated`, `destructive`, `ensure`, `exported`, `identity`, `name`, `nullable`, `output`, `required`, \
                     `role`, `sensitive` or `source`";

/// The options of a field, with their positions for errors.
#[derive(Default)]
pub struct Options {
    pub name: Option<LitStr>,
    pub aliases: Vec<LitStr>,
    pub identity: Option<Span>,
    pub exported: Option<Span>,
    pub source: Option<Span>,
    pub destructive: Option<Span>,
    pub role: Option<syn::Ident>,
    pub checksum_of: Option<LitStr>,
    pub deprecated: Option<LitStr>,
    pub default: Option<(Span, TokenStream)>,
    pub sensitive: Option<(Span, bool)>,
    pub nullable: Option<(Span, bool)>,
    pub required: Option<Span>,
    pub ensure: Option<Span>,
    pub block: Option<Span>,
    pub configuration: Option<Span>,
    pub output: Option<Span>,
}

impl Options {
    /// Parses every `#[attribute(…)]` in `attributes`.
    pub fn parse(attributes: &[Attribute]) -> syn::Result<Self> {
        let mut options = Self::default();
        for attribute in
            attributes.iter().filter(|attribute| attribute.path().is_ident("attribute"))
        {
            attribute.parse_nested_meta(|meta| options.parse_option(&meta))?;
        }
        Ok(options)
    }

    fn parse_option(&mut self, meta: &ParseNestedMeta<'_>) -> syn::Result<()> {
        let word = meta.path.get_ident().map(ToString::to_string).unwrap_or_default();
        match word.as_str() {
            "name" => set_once(&mut self.name, meta, meta.value()?.parse()?),
            "alias" => {
                self.aliases.push(meta.value()?.parse()?);
                Ok(())
            }
            "identity" => set_once(&mut self.identity, meta, meta.path.span()),
            "exported" => set_once(&mut self.exported, meta, meta.path.span()),
            "source" => set_once(&mut self.source, meta, meta.path.span()),
            "destructive" => set_once(&mut self.destructive, meta, meta.path.span()),
            "required" => set_once(&mut self.required, meta, meta.path.span()),
            "ensure" => set_once(&mut self.ensure, meta, meta.path.span()),
            "block" => set_once(&mut self.block, meta, meta.path.span()),
            "configuration" => set_once(&mut self.configuration, meta, meta.path.span()),
            "output" => set_once(&mut self.output, meta, meta.path.span()),
            "role" => set_once(&mut self.role, meta, meta.value()?.parse()?),
            "checksum_of" => set_once(&mut self.checksum_of, meta, meta.value()?.parse()?),
            "deprecated" => set_once(&mut self.deprecated, meta, meta.value()?.parse()?),
            "default" => {
                set_once(&mut self.default, meta, (meta.path.span(), expression(meta.value()?)?))
            }
            "sensitive" => {
                set_once(&mut self.sensitive, meta, (meta.path.span(), parse_flag(meta)?))
            }
            "nullable" => set_once(&mut self.nullable, meta, (meta.path.span(), parse_flag(meta)?)),
            _ => Err(meta.error(format!("unknown option: expected one of {OPTION_NAMES}"))),
        }
    }
}

fn set_once<T>(place: &mut Option<T>, meta: &ParseNestedMeta<'_>, value: T) -> syn::Result<()> {
    match place.replace(value) {
        None => Ok(()),
        Some(_) => Err(meta.error("duplicate option")),
    }
}

/// Parses `word`, `word = true` or `word = false`.
fn parse_flag(meta: &ParseNestedMeta<'_>) -> syn::Result<bool> {
    if meta.input.peek(Token![=]) { Ok(meta.value()?.parse::<LitBool>()?.value) } else { Ok(true) }
}

/// Returns all tokens up to the next comma. They form an expression, which rustc checks.
fn expression(input: ParseStream<'_>) -> syn::Result<TokenStream> {
    let mut tokens = TokenStream::new();
    while !input.is_empty() && !input.peek(Token![,]) {
        tokens.extend([input.parse::<TokenTree>()?]);
    }
    if tokens.is_empty() {
        Err(input.error("expected a value, as in `default = false`"))
    } else {
        Ok(tokens)
    }
}
