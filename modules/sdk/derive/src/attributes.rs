//! `#[derive(Attributes)]`: generates descriptors, a reader for each field, and exports.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote};
use syn::{Data, DeriveInput, Fields};

use crate::field::{AttributeField, BlockShape, Default, FieldKind, Optionality};

/// Generates the implementation for a struct.
pub fn expand(input: &DeriveInput) -> syn::Result<TokenStream> {
    let fields = fields(input)?;
    for field in &fields {
        if let Some(span) = field.options.configuration.or(field.options.output) {
            return Err(field.wrong(span, "has an option that only `#[derive(Resource)]` takes"));
        }
    }
    implementation(input, &fields)
}

/// Generates the implementation for a struct with these fields.
pub fn implementation(
    input: &DeriveInput,
    fields: &[AttributeField<'_>],
) -> syn::Result<TokenStream> {
    check(fields)?;
    let name = &input.ident;
    let visibility = &input.vis;
    let attributes = fields.iter().filter_map(descriptor);
    let blocks = fields.iter().filter_map(block);
    let readers = fields.iter().map(|field| reader(field, visibility));
    let exports = fields.iter().filter(|field| field.options.exported.is_some()).map(export);
    let idents: Vec<_> = fields.iter().map(|field| field.ident).collect();
    let whole = fields.iter().map(read_expression);
    let ensure = fields.iter().find_map(vocabulary);
    Ok(quote! {
        impl #name {
            #(#readers)*
        }

        impl ::runtime_sdk::Attributes for #name {
            fn attributes() -> ::std::vec::Vec<::runtime_sdk::Attribute> {
                ::std::vec![#(#attributes),*]
            }

            fn blocks() -> ::std::vec::Vec<::runtime_sdk::Block> {
                ::std::vec![#(#blocks),*]
            }

            #ensure

            fn read(parameters: &::runtime_sdk::Parameters<'_>) -> ::runtime_sdk::DefinitionResult<Self> {
                ::core::result::Result::Ok(Self { #(#idents: #whole),* })
            }

            fn export(
                attribute: &str,
                parameters: &::runtime_sdk::Parameters<'_>,
            ) -> ::runtime_sdk::DefinitionResult<::runtime_sdk::Value> {
                match attribute {
                    #(#exports)*
                    _ => ::core::result::Result::Err(::runtime_sdk::attributes::not_exported(attribute)),
                }
            }
        }

        // Uses the struct and its fields, because they may only describe attributes. This avoids
        // warnings about dead code.
        const _: fn(&#name) = |attributes| {
            let #name { #(#idents: _),* } = attributes;
            #(let _ = &attributes.#idents;)*
        };
    })
}

pub fn fields(input: &DeriveInput) -> syn::Result<Vec<AttributeField<'_>>> {
    let named = match &input.data {
        Data::Struct(data) => match &data.fields {
            Fields::Named(fields) => Some(fields),
            _ => None,
        },
        _ => None,
    };
    let Some(named) = named else {
        let message = format!("`{}` must be a struct with named fields", input.ident);
        return Err(syn::Error::new_spanned(&input.ident, message));
    };
    if !input.generics.params.is_empty() {
        return Err(syn::Error::new_spanned(
            &input.generics,
            "a struct of attributes cannot have generic parameters",
        ));
    }
    let fields = named
        .named
        .iter()
        .filter_map(|field| field.ident.as_ref().map(|ident| AttributeField::parse(field, ident)));
    collect_or_combine_errors(fields)
}

/// Returns all values, or one error that combines all errors.
fn collect_or_combine_errors<T>(
    results: impl Iterator<Item = syn::Result<T>>,
) -> syn::Result<Vec<T>> {
    let mut values = Vec::new();
    let mut errors: Option<syn::Error> = None;
    for result in results {
        match (result, &mut errors) {
            (Ok(value), _) => values.push(value),
            (Err(error), Some(errors)) => errors.combine(error),
            (Err(error), None) => errors = Some(error),
        }
    }
    errors.map_or(Ok(values), Err)
}

/// Checks the fields together: names must be unique, and checksums must refer to a source.
fn check(fields: &[AttributeField<'_>]) -> syn::Result<()> {
    let mut names = BTreeSet::new();
    for field in fields {
        let aliases = field.options.aliases.iter().map(syn::LitStr::value);
        for name in aliases.chain([field.name.clone()]) {
            if !names.insert(name.clone()) {
                let message = format!(
                    "duplicate name `{name}`: attributes, their aliases and blocks share one namespace"
                );
                return Err(syn::Error::new_spanned(field.ident, message));
            }
        }
        if let Some(of) = &field.options.checksum_of
            && !fields
                .iter()
                .any(|other| other.name == of.value() && other.options.source.is_some())
        {
            let message = format!(
                "`{}` is the checksum of `{}`, which is not a source: add `#[attribute(source)]` to that field",
                field.name,
                of.value()
            );
            return Err(syn::Error::new_spanned(of, message));
        }
    }
    Ok(())
}

/// Returns the descriptor of an attribute, or `None` for a block.
fn descriptor(field: &AttributeField<'_>) -> Option<TokenStream> {
    let name = &field.name;
    let doc = &field.doc;
    let options = &field.options;
    let start = match &field.kind {
        FieldKind::Block(..) => return None,
        FieldKind::Ensure(ty, _) => quote!(::runtime_sdk::Attribute::ensure::<#ty>()),
        FieldKind::Attribute(ty, taken) => {
            let start = if options.sensitive.is_none_or(|(_, hides)| hides) {
                quote!(::runtime_sdk::Attribute::of::<#ty>(#name))
            } else {
                quote!(::runtime_sdk::Attribute::new(#name, <#ty as ::runtime_sdk::AttributeType>::attribute_type()))
            };
            let nullable =
                options.nullable.is_none_or(|(_, nullable)| nullable).then(|| quote!(.nullable()));
            match taken {
                Optionality::Required => quote!(#start.required()),
                Optionality::Optional => quote!(#start #nullable),
                Optionality::OrDefault(value) => quote!(#start #nullable .default_value(#value)),
            }
        }
    };
    let aliases = options.aliases.iter().map(|alias| quote!(.alias(#alias)));
    let sensitive = options.sensitive.filter(|(_, hides)| *hides).map(|_| quote!(.sensitive()));
    let identity = options.identity.map(|_| quote!(.identity()));
    let exported = options.exported.map(|_| quote!(.exported()));
    let source = options.source.map(|_| quote!(.source()));
    let destructive = options.destructive.map(|_| quote!(.destructive()));
    let configuration = options.configuration.map(|_| quote!(.configuration()));
    let output = options.output.map(|_| quote!(.output()));
    let role = options.role.as_ref().map(|role| quote!(.role(::runtime_sdk::Role::#role)));
    let checksum_of = options.checksum_of.as_ref().map(|of| quote!(.checksum_of(#of)));
    let deprecated = options.deprecated.as_ref().map(|advice| quote!(.deprecated(#advice)));
    Some(
        quote!(#start #(#aliases)* #sensitive #identity #exported #source #destructive #configuration #output #role #checksum_of #deprecated .doc(#doc)),
    )
}

/// Returns the descriptor of a block, or `None` for an attribute.
fn block(field: &AttributeField<'_>) -> Option<TokenStream> {
    let FieldKind::Block(ty, shape) = &field.kind else { return None };
    let name = &field.name;
    let doc = &field.doc;
    let constructor = match shape {
        BlockShape::Required | BlockShape::Optional => quote!(single),
        BlockShape::Repeated => quote!(repeated),
        BlockShape::Labelled => quote!(labelled),
    };
    let required = (*shape == BlockShape::Required || field.options.required.is_some())
        .then(|| quote!(.required()));
    Some(quote! {
        ::runtime_sdk::Block::#constructor(#name)
            #required
            .attributes(<#ty as ::runtime_sdk::Attributes>::attributes())
            .doc(#doc)
    })
}

/// Generates `ensure_vocabulary` if the field is `ensure`.
fn vocabulary(field: &AttributeField<'_>) -> Option<TokenStream> {
    let FieldKind::Ensure(ty, _) = &field.kind else { return None };
    Some(quote! {
        fn ensure_vocabulary() -> ::core::option::Option<::runtime_sdk::EnsureVocabulary> {
            ::core::option::Option::Some(<#ty as ::runtime_sdk::Ensure>::vocabulary())
        }
    })
}

/// Generates the function that reads a field.
fn reader(field: &AttributeField<'_>, visibility: &syn::Visibility) -> TokenStream {
    let ident = field.ident;
    let name = &field.name;
    let ty = field.ty;
    let doc = format!("Reads only `{name}`. {}", field.doc);
    let child = quote!(::runtime_sdk::Child<'parameters>);
    let ty = ty.to_token_stream();
    let (result, body) = match &field.kind {
        FieldKind::Attribute(_, Optionality::Required) => {
            (ty, quote!(::runtime_sdk::attributes::required(parameters, #name)))
        }
        FieldKind::Attribute(_, Optionality::Optional) => {
            (ty, quote!(::runtime_sdk::attributes::optional(parameters, #name)))
        }
        FieldKind::Attribute(_, Optionality::OrDefault(value)) => {
            (ty, quote!(::runtime_sdk::attributes::or_default(parameters, #name, || #value)))
        }
        FieldKind::Ensure(words, Default::Some) => {
            let message = "`ensure` needs a default in its vocabulary, or the type `Option`";
            let check = quote!(const { assert!(<#words as ::runtime_sdk::Ensure>::VOCABULARY.default.is_some(), #message) };);
            (ty, quote!(#check <#words as ::runtime_sdk::Ensure>::required(parameters)))
        }
        FieldKind::Ensure(words, Default::None) => {
            (ty, quote!(<#words as ::runtime_sdk::Ensure>::resolve(parameters)))
        }
        FieldKind::Block(_, BlockShape::Required) => {
            (child, quote!(parameters.required_child(#name)))
        }
        FieldKind::Block(_, BlockShape::Optional) => {
            (quote!(::core::option::Option<#child>), quote!(parameters.child(#name)))
        }
        FieldKind::Block(_, BlockShape::Repeated | BlockShape::Labelled) => {
            (quote!(::std::vec::Vec<#child>), quote!(parameters.children(#name)))
        }
    };
    quote! {
        #[doc = #doc]
        #[allow(dead_code, reason = "a definition need not read every attribute by itself")]
        #visibility fn #ident<'parameters>(
            parameters: &::runtime_sdk::Parameters<'parameters>,
        ) -> ::runtime_sdk::DefinitionResult<#result> {
            #body
        }
    }
}

/// Generates the expression for a field in `read`, which reads all fields.
fn read_expression(field: &AttributeField<'_>) -> TokenStream {
    let ident = field.ident;
    match &field.kind {
        FieldKind::Block(ty, BlockShape::Required) => {
            quote!(Self::#ident(parameters)?.read::<#ty>()?)
        }
        FieldKind::Block(ty, BlockShape::Optional) => {
            quote!(Self::#ident(parameters)?.map(|child| child.read::<#ty>()).transpose()?)
        }
        FieldKind::Block(ty, BlockShape::Repeated) => quote! {
            Self::#ident(parameters)?.iter().map(|child| child.read::<#ty>()).collect::<::runtime_sdk::DefinitionResult<_>>()?
        },
        FieldKind::Block(ty, BlockShape::Labelled) => quote! {
            Self::#ident(parameters)?
                .iter()
                .map(|child| ::core::result::Result::Ok((child.required_label()?.to_owned(), child.read::<#ty>()?)))
                .collect::<::runtime_sdk::DefinitionResult<_>>()?
        },
        _ => quote!(Self::#ident(parameters)?),
    }
}

fn export(field: &AttributeField<'_>) -> TokenStream {
    let ident = field.ident;
    let name = &field.name;
    match &field.kind {
        FieldKind::Ensure(ty, _) => {
            quote!(#name => <#ty as ::runtime_sdk::Ensure>::export(parameters),)
        }
        _ => quote!(#name => ::runtime_sdk::attributes::exported(&Self::#ident(parameters)?),),
    }
}

#[cfg(test)]
mod tests;
