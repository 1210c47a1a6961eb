//! `#[derive(Resource)]`: generates the attributes, the description and the exports of a simple type.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{DeriveInput, LitStr};

use crate::field::{FieldKind, Optionality};
use crate::{attributes, docs};

/// Generates the implementations for a struct, and exports its component.
pub fn expand(input: &DeriveInput) -> syn::Result<TokenStream> {
    let mut type_name = None::<LitStr>;
    let mut holds_data = false;
    for attribute in input.attrs.iter().filter(|attribute| attribute.path().is_ident("resource")) {
        attribute.parse_nested_meta(|meta| {
            match meta.path.get_ident().map(ToString::to_string).as_deref() {
                Some("name") => type_name = Some(meta.value()?.parse()?),
                Some("holds_data") => holds_data = true,
                _ => return Err(meta.error("unknown option: expected `name` or `holds_data`")),
            }
            Ok(())
        })?;
    }
    let name = &input.ident;
    let wrong = |message: &str| syn::Error::new_spanned(name, message);
    let type_name = type_name.ok_or_else(|| wrong("add `#[resource(name = \"my_type\")]`"))?;
    let summary = docs::required(&input.attrs, name, &type_name.value())?;
    let mut fields = attributes::fields(input)?;
    for field in &mut fields {
        if !matches!(field.kind, FieldKind::Attribute(..)) || field.name == "ensure" {
            let message =
                "cannot be in a simple type, which has no blocks and gets its own `ensure`";
            return Err(field.wrong(field.ident.span(), message));
        }
        let is_optional = matches!(field.kind, FieldKind::Attribute(_, Optionality::Optional));
        if let Some(span) = field.options.output
            && (!is_optional || field.options.identity.or(field.options.configuration).is_some())
        {
            let message = "is an output: give it the type `Option`, and no other option";
            return Err(field.wrong(span, message));
        }
        field.options.exported = field.options.exported.or(field.options.identity);
    }
    if fields
        .iter()
        .all(|field| field.options.identity.is_none() || field.options.configuration.is_some())
    {
        return Err(wrong("add `#[attribute(identity)]` to the fields that name the object"));
    }
    let attributes = attributes::implementation(input, &fields)?;
    let values = fields.iter().map(|field| {
        let name = &field.name;
        let ident = field.ident;
        quote!((#name, ::runtime_sdk::attributes::exported(&self.#ident)?))
    });
    Ok(quote! {
        #attributes

        impl ::runtime_sdk::simple::Resource for #name {
            const TYPE: &'static str = #type_name;
            const SUMMARY: &'static str = #summary;
            const HOLDS_DATA: bool = #holds_data;

            fn values(
                &self,
            ) -> ::runtime_sdk::DefinitionResult<::std::vec::Vec<(&'static str, ::runtime_sdk::Value)>> {
                ::core::result::Result::Ok(::std::vec![#(#values),*])
            }
        }

        #[cfg(target_family = "wasm")]
        ::runtime_sdk::export_resource_type!(::runtime_sdk::simple::SimpleType<#name>);
    })
}
