//! Generates the words of an enum's variants and the matching serde implementations.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Data, DeriveInput, Fields, Ident, LitStr, Variant};

/// A variant and its word.
pub struct VariantWord<'a> {
    pub variant: &'a Variant,
    pub text: String,
}

/// Returns the variants of an enum.
pub fn variants<'a>(input: &'a DeriveInput, what: &str) -> syn::Result<Vec<&'a Variant>> {
    let Data::Enum(data) = &input.data else {
        return Err(syn::Error::new_spanned(
            &input.ident,
            format!("`{}` must be an enum, because it defines {what}", input.ident),
        ));
    };
    if !input.generics.params.is_empty() {
        return Err(syn::Error::new_spanned(
            &input.generics,
            "an enum of attribute values cannot have generic parameters",
        ));
    }
    if data.variants.is_empty() {
        return Err(syn::Error::new_spanned(
            &input.ident,
            format!("`{}` has no variants: add at least one", input.ident),
        ));
    }
    Ok(data.variants.iter().collect())
}

/// Returns the word of a variant without fields: `explicit_word`, or its name in snake case.
pub fn word<'a>(
    variant: &'a Variant,
    explicit_word: Option<LitStr>,
) -> syn::Result<VariantWord<'a>> {
    if !matches!(variant.fields, Fields::Unit) {
        let message = format!("`{}` must be a variant without fields", variant.ident);
        return Err(syn::Error::new_spanned(variant, message));
    }
    let text = explicit_word.map_or_else(|| snake_case(&variant.ident), |text| text.value());
    Ok(VariantWord { variant, text })
}

/// Rejects a word that two variants share.
pub fn check_unique<'a>(texts: impl Iterator<Item = (&'a str, &'a Variant)>) -> syn::Result<()> {
    let mut unique = std::collections::BTreeSet::new();
    for (text, variant) in texts {
        if !unique.insert(text) {
            return Err(syn::Error::new_spanned(variant, format!("duplicate word `{text}`")));
        }
    }
    Ok(())
}

/// Converts `UdpLite` to `udp_lite`.
fn snake_case(ident: &Ident) -> String {
    let mut text = String::new();
    for letter in ident.to_string().trim_start_matches("r#").chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.extend(letter.to_lowercase());
    }
    text
}

/// Generates `Serialize` and `Deserialize` with the words. Deserializing rejects values for which
/// the function `accepts` returns false.
pub fn serde(name: &Ident, words: &[&VariantWord<'_>], accepts: &TokenStream) -> TokenStream {
    let variants = words.iter().map(|word| &word.variant.ident);
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    let values = words.iter().map(|word| &word.variant.ident);
    let known = &texts;
    quote! {
        impl ::runtime_sdk::__serde::Serialize for #name {
            fn serialize<S: ::runtime_sdk::__serde::Serializer>(&self, serializer: S) -> ::core::result::Result<S::Ok, S::Error> {
                serializer.serialize_str(match self { #(Self::#variants => #texts,)* })
            }
        }

        impl<'de> ::runtime_sdk::__serde::Deserialize<'de> for #name {
            fn deserialize<D: ::runtime_sdk::__serde::Deserializer<'de>>(deserializer: D) -> ::core::result::Result<Self, D::Error> {
                let word = <::std::string::String as ::runtime_sdk::__serde::Deserialize>::deserialize(deserializer)?;
                let value = match word.as_str() {
                    #(#known => ::core::option::Option::Some(Self::#values),)*
                    _ => ::core::option::Option::None,
                };
                let unknown = || <D::Error as ::runtime_sdk::__serde::de::Error>::custom("unknown word");
                value.filter(#accepts).ok_or_else(unknown)
            }
        }
    }
}
