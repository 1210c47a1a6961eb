//! The derive macros of `runtime-sdk`, which re-exports them next to the traits of the same names.
//!
//! A macro generates descriptors and readers from an author's fields, types and doc comments, so
//! that they always match. The generated code only calls the SDK. Errors point to the field or
//! variant that causes them and suggest a fix. `testing::check_description` and the host check
//! rules that involve several types.

mod docs;

mod ensure;

mod field;

mod attributes;

mod options;

mod resource;

mod value;

mod words;

use proc_macro::TokenStream;

/// Derives descriptors, readers and exports from a struct whose fields are attributes. See the
/// trait of this name.
#[proc_macro_derive(Attributes, attributes(attribute))]
pub fn attributes(input: TokenStream) -> TokenStream {
    derive(input, attributes::expand)
}

/// Derives a whole resource type from a struct whose fields are attributes. See the trait of this
/// name.
#[proc_macro_derive(Resource, attributes(attribute, resource))]
pub fn resource(input: TokenStream) -> TokenStream {
    derive(input, resource::expand)
}

/// Derives a type for attribute values from an enum. See the trait of this name.
#[proc_macro_derive(AttributeType, attributes(attribute))]
pub fn attribute_type(input: TokenStream) -> TokenStream {
    derive(input, value::expand)
}

/// Derives the vocabulary of `ensure` from an enum. See the trait of this name.
#[proc_macro_derive(Ensure, attributes(ensure))]
pub fn ensure(input: TokenStream) -> TokenStream {
    derive(input, ensure::expand)
}

fn derive(
    input: TokenStream,
    expand: fn(&syn::DeriveInput) -> syn::Result<proc_macro2::TokenStream>,
) -> TokenStream {
    let expanded = syn::parse(input).and_then(|input| expand(&input));
    expanded.unwrap_or_else(|error| error.to_compile_error()).into()
}
