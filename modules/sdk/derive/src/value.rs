//! `#[derive(AttributeType)]`: an enum of words, or an untagged union of other types.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Attribute, DeriveInput, Fields, LitStr, Type, Variant};

use crate::words::{self, VariantWord};

/// Generates the implementation for an enum.
pub fn expand(input: &DeriveInput) -> syn::Result<TokenStream> {
    let variants = words::variants(input, "the values of an attribute")?;
    if is_untagged(&input.attrs)? {
        union(input, &variants)
    } else {
        one_of_words(input, &variants)
    }
}

fn is_untagged(attributes: &[Attribute]) -> syn::Result<bool> {
    let mut found = false;
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("attribute")) {
        attribute.parse_nested_meta(|meta| {
            if !meta.path.is_ident("untagged") {
                return Err(meta.error("unknown option: expected `untagged`"));
            }
            found = true;
            Ok(())
        })?;
    }
    Ok(found)
}

fn explicit_word(variant: &Variant) -> syn::Result<Option<LitStr>> {
    let mut word = None;
    for attribute in variant.attrs.iter().filter(|attribute| attribute.path().is_ident("attribute"))
    {
        attribute.parse_nested_meta(|meta| {
            if !meta.path.is_ident("word") {
                return Err(meta.error("unknown option: expected `word = \"…\"`"));
            }
            word = Some(meta.value()?.parse()?);
            Ok(())
        })?;
    }
    Ok(word)
}

fn one_of_words(input: &DeriveInput, variants: &[&Variant]) -> syn::Result<TokenStream> {
    let name = &input.ident;
    if let Some(variant) = variants.iter().find(|variant| !matches!(variant.fields, Fields::Unit)) {
        let message = format!(
            "`{}` has fields: write `#[attribute(untagged)]` above the enum to accept several types, or remove the fields",
            variant.ident
        );
        return Err(syn::Error::new_spanned(variant, message));
    }
    let words = variants
        .iter()
        .map(|variant| words::word(variant, explicit_word(variant)?))
        .collect::<syn::Result<Vec<VariantWord<'_>>>>()?;
    words::check_unique(words.iter().map(|word| (word.text.as_str(), word.variant)))?;
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    let values = words.iter().map(|word| &word.variant.ident);
    let serde = words::serde(name, &words.iter().collect::<Vec<_>>(), &quote!(|_| true));
    Ok(quote! {
        impl ::runtime_sdk::AttributeType for #name {
            fn attribute_type() -> ::runtime_sdk::Type {
                ::runtime_sdk::Type::words(&[#(#texts),*])
            }

            fn from_value(
                attribute: &str,
                value: ::runtime_sdk::Value,
            ) -> ::core::result::Result<Self, ::runtime_sdk::Diagnostic> {
                match value.as_str() {
                    #(::core::option::Option::Some(#texts) => ::core::result::Result::Ok(Self::#values),)*
                    _ => ::core::result::Result::Err(::runtime_sdk::attributes::refusal::<Self>(attribute, &value)),
                }
            }
        }

        #serde
    })
}

fn union(input: &DeriveInput, variants: &[&Variant]) -> syn::Result<TokenStream> {
    let name = &input.ident;
    let types = variants
        .iter()
        .map(|variant| payload_type(variant))
        .collect::<syn::Result<Vec<&Type>>>()?;
    let constructors = variants.iter().map(|variant| &variant.ident);
    Ok(quote! {
        impl ::runtime_sdk::AttributeType for #name {
            fn attribute_type() -> ::runtime_sdk::Type {
                ::runtime_sdk::Type::Union(::std::vec![#(<#types as ::runtime_sdk::AttributeType>::attribute_type()),*])
            }

            fn is_sensitive() -> bool {
                #(<#types as ::runtime_sdk::AttributeType>::is_sensitive())||*
            }

            fn from_value(
                attribute: &str,
                value: ::runtime_sdk::Value,
            ) -> ::core::result::Result<Self, ::runtime_sdk::Diagnostic> {
                #(
                    if let ::core::result::Result::Ok(inner) =
                        <#types as ::runtime_sdk::AttributeType>::from_value(attribute, ::core::clone::Clone::clone(&value))
                    {
                        return ::core::result::Result::Ok(Self::#constructors(inner));
                    }
                )*
                ::core::result::Result::Err(::runtime_sdk::attributes::refusal::<Self>(attribute, &value))
            }
        }
    })
}

fn payload_type(variant: &Variant) -> syn::Result<&Type> {
    match &variant.fields {
        Fields::Unnamed(fields) if fields.unnamed.len() == 1 => Ok(&fields.unnamed[0].ty),
        _ => {
            let message = format!(
                "a variant of an untagged union must have exactly one type, as in `{}(String)`",
                variant.ident
            );
            Err(syn::Error::new_spanned(variant, message))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str) -> String {
        expand(&syn::parse_str(text).unwrap()).unwrap_err().to_string()
    }

    #[test]
    fn errors_suggest_fix() {
        assert_eq!(
            refusal("struct A;"),
            "`A` must be an enum, because it defines the values of an attribute"
        );
        assert_eq!(refusal("enum A {}"), "`A` has no variants: add at least one");
        assert!(
            refusal("enum A { B(String) }")
                .starts_with("`B` has fields: write `#[attribute(untagged)]`")
        );
        assert_eq!(
            refusal("#[attribute(untagged)] enum A { B(String), C }"),
            "a variant of an untagged union must have exactly one type, as in `C(String)`"
        );
        assert_eq!(refusal("enum A { B, #[attribute(word = \"b\")] C }"), "duplicate word `b`");
        assert_eq!(
            refusal("enum A { #[attribute(wrod = \"b\")] C }"),
            "unknown option: expected `word = \"…\"`"
        );
        assert_eq!(
            refusal("#[attribute(tagged)] enum A { B }"),
            "unknown option: expected `untagged`"
        );
    }
}
