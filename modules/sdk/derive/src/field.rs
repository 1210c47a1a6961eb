//! Parses and checks one field of a struct of attributes.

use proc_macro2::{Span, TokenStream};
use quote::ToTokens;
use syn::{Field, GenericArgument, Ident, PathArguments, Type};

use crate::docs;
use crate::options::Options;

/// A field with the data for its descriptor and its reader.
pub struct AttributeField<'a> {
    pub ident: &'a Ident,
    pub ty: &'a Type,
    pub name: String,
    pub doc: String,
    pub options: Options,
    pub kind: FieldKind<'a>,
}

/// Kind of a field. The type is that of the value, or of one block.
pub enum FieldKind<'a> {
    Attribute(&'a Type, Optionality),
    Ensure(&'a Type, Default),
    Block(&'a Type, BlockShape),
}

/// Rule for a missing attribute, derived from the field's type and options.
pub enum Optionality {
    /// `T`: the attribute must be set.
    Required,
    /// `Option<T>`: the attribute may be omitted.
    Optional,
    /// `T` with a default value.
    OrDefault(TokenStream),
}

/// Rule for a default in the vocabulary of `ensure`.
#[derive(Clone, Copy, PartialEq)]
pub enum Default {
    /// `E`: the vocabulary must have a default.
    Some,
    /// `Option<E>`: the vocabulary needs no default.
    None,
}

/// Number of times that a block may occur.
#[derive(Clone, Copy, PartialEq)]
pub enum BlockShape {
    /// Exactly once: `B`.
    Required,
    /// At most once: `Option<B>`.
    Optional,
    /// Any number of times, without labels: `Vec<B>`.
    Repeated,
    /// Any number of times, with labels: `BTreeMap<String, B>`.
    Labelled,
}

impl<'a> AttributeField<'a> {
    /// Parses a named field and checks its options.
    pub fn parse(field: &'a Field, ident: &'a Ident) -> syn::Result<Self> {
        let options = Options::parse(&field.attrs)?;
        for text in options.name.iter().chain(&options.aliases) {
            check_name(&text.value(), text)?;
        }
        let name = match &options.name {
            Some(name) => name.value(),
            None => ident.to_string().trim_start_matches("r#").to_owned(),
        };
        check_name(&name, ident)?;
        let doc = docs::required(&field.attrs, ident, &name)?;
        let kind = kind(&field.ty, &options, &name)?;
        let parsed = Self { ident, ty: &field.ty, name, doc, options, kind };
        parsed.check()?;
        Ok(parsed)
    }

    /// Returns true if the field describes a child block.
    pub fn is_block(&self) -> bool {
        matches!(self.kind, FieldKind::Block(..))
    }

    fn check(&self) -> syn::Result<()> {
        if self.is_block() { self.check_block() } else { self.check_attribute() }
    }

    fn check_block(&self) -> syn::Result<()> {
        let Options {
            aliases,
            identity,
            exported,
            source,
            destructive,
            role,
            checksum_of,
            deprecated,
            sensitive,
            nullable,
            ..
        } = &self.options;
        let spans = [
            *identity,
            *exported,
            *source,
            *destructive,
            role.as_ref().map(Ident::span),
            sensitive.map(|option| option.0),
            nullable.map(|option| option.0),
        ];
        let texts = aliases.iter().chain(checksum_of).chain(deprecated).map(syn::LitStr::span);
        match spans.into_iter().flatten().chain(texts).next() {
            Some(span) => Err(self.wrong(
                span,
                "is a block, which accepts only `block`, `name` and `required`: set other options on its attributes",
            )),
            None => Ok(()),
        }
    }

    fn check_attribute(&self) -> syn::Result<()> {
        let Options { identity, source, checksum_of, sensitive, nullable, required, .. } =
            &self.options;
        if let Some(span) = required {
            return Err(
                self.wrong(*span, "is required unless its type is `Option`: remove `required`")
            );
        }
        if let (Some((span, true)), Some(_)) = (sensitive, identity) {
            return Err(self.wrong(*span, "identifies the object, so it cannot be sensitive: remove `identity` or `sensitive`"));
        }
        if let (Some((span, true)), true) = (sensitive, source.is_some() || checksum_of.is_some()) {
            return Err(self.wrong(
                *span,
                "describes the source of an asset, so it cannot be sensitive: remove `sensitive`",
            ));
        }
        match (&self.kind, nullable) {
            (FieldKind::Ensure(..), Some((span, _))) => Err(self.wrong(
                *span,
                "gets `nullable` from its vocabulary: write `#[ensure(nullable)]` above that enum",
            )),
            (FieldKind::Attribute(_, Optionality::Required), Some((span, _))) => Err(self.wrong(
                *span,
                "is required, so it cannot be null: remove `nullable`, or use the type `Option`",
            )),
            _ => Ok(()),
        }
    }

    /// Returns an error at `span` that starts with the attribute's name.
    pub fn wrong(&self, span: Span, message: &str) -> syn::Error {
        syn::Error::new(span, format!("`{}` {message}", self.name))
    }
}

fn check_name(name: &str, place: &impl ToTokens) -> syn::Result<()> {
    let is_part = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    let is_name = name.len() <= 63
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(is_part);
    if !is_name {
        let message = format!(
            "`{name}` is not a valid attribute name: use lower-case letters, digits and `_`, starting with a letter, at most 63 bytes"
        );
        return Err(syn::Error::new_spanned(place, message));
    }
    if matches!(name, "meta" | "for_each") {
        return Err(syn::Error::new_spanned(
            place,
            format!("`{name}` is reserved: choose another name"),
        ));
    }
    Ok(())
}

fn kind<'a>(ty: &'a Type, options: &Options, name: &str) -> syn::Result<FieldKind<'a>> {
    let at = |span, message: &str| Err(syn::Error::new(span, format!("`{name}` {message}")));
    let optional = only_argument(ty, "Option");
    match (options.block, options.ensure, &options.default) {
        (Some(span), Some(_), _) => {
            at(span, "cannot be both `block` and `ensure`: remove one of them")
        }
        (Some(_), None, Some((span, _))) => {
            at(*span, "is a block, which cannot have a default: remove `default`")
        }
        (Some(_), None, None) => block(ty, options.required.is_some(), name),
        (None, Some(span), _) if name != "ensure" => {
            at(span, "has the option `ensure`, so its name must be `ensure`")
        }
        (None, Some(_), Some((span, _))) => at(
            *span,
            "gets its default from its vocabulary: write `#[ensure(default = …)]` above that enum",
        ),
        (None, Some(_), None) => Ok(optional.map_or(FieldKind::Ensure(ty, Default::Some), |ty| {
            FieldKind::Ensure(ty, Default::None)
        })),
        (None, None, Some((span, _))) if optional.is_some() => at(
            *span,
            "has a default, so it always has a value: use a type without `Option`, or remove `default`",
        ),
        (None, None, Some((_, value))) => {
            Ok(FieldKind::Attribute(ty, Optionality::OrDefault(value.clone())))
        }
        (None, None, None) => Ok(optional
            .map_or(FieldKind::Attribute(ty, Optionality::Required), |ty| {
                FieldKind::Attribute(ty, Optionality::Optional)
            })),
    }
}

fn block<'a>(ty: &'a Type, required: bool, name: &str) -> syn::Result<FieldKind<'a>> {
    if let Some(inner) = only_argument(ty, "Option") {
        if required {
            let message = format!("`{name}` is required: use a type without `Option`");
            return Err(syn::Error::new_spanned(ty, message));
        }
        return Ok(FieldKind::Block(inner, BlockShape::Optional));
    }
    if let Some(inner) = only_argument(ty, "Vec") {
        return Ok(FieldKind::Block(inner, BlockShape::Repeated));
    }
    match arguments(ty, "BTreeMap").as_deref() {
        Some([_, inner]) => Ok(FieldKind::Block(inner, BlockShape::Labelled)),
        _ => Ok(FieldKind::Block(ty, BlockShape::Required)),
    }
}

/// Returns `T` if the type is `Wrapper<T>`.
fn only_argument<'a>(ty: &'a Type, wrapper: &str) -> Option<&'a Type> {
    match arguments(ty, wrapper)?.as_slice() {
        [inner] => Some(inner),
        _ => None,
    }
}

/// Returns the type arguments, if the last name of the type is `wrapper`.
fn arguments<'a>(ty: &'a Type, wrapper: &str) -> Option<Vec<&'a Type>> {
    let Type::Path(path) = ty else { return None };
    let last = path.path.segments.last().filter(|last| last.ident == wrapper)?;
    let PathArguments::AngleBracketed(arguments) = &last.arguments else { return None };
    let types = arguments.args.iter().filter_map(|argument| match argument {
        GenericArgument::Type(ty) => Some(ty),
        _ => None,
    });
    Some(types.collect())
}
