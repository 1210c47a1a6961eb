//! Lets a built-in type list its objects: `discovery::export_function!(discover)`. Add the type to [`LISTING_TYPES`] too.

pub use findings::*;
pub use serde_json::json;

#[doc(hidden)]
#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    unused_qualifications,
    reason = "generated code"
)]
pub mod bindings {
    wit_bindgen::generate!({
        path: "../../../wit",
        world: "runtime:unstable/discovery@0.1.0",
        pub_export_macro: true,
        runtime_path: "::runtime_sdk::__wit_bindgen::rt",
    });
}

/// Returns the host's answer, and adds its gaps to `found`.
pub fn ask<T: serde::de::DeserializeOwned>(
    found: &mut Listing<Finding>,
    query: survey::Query,
) -> Vec<T> {
    let answer = runtime_sdk::unstable::survey::read(&json!(query).to_string());
    let answer = found.or_gap("the host", answer).map(|text| serde_json::from_str(&text));
    let listing: Listing<T> =
        answer.and_then(|answer| found.or_gap("the host", answer)).unwrap_or_default();
    found.gaps.extend(listing.gaps);
    listing.items
}

#[doc(hidden)]
pub fn answer(
    discover: fn(&mut Listing<Finding>, Option<String>),
    name: Option<String>,
) -> Result<String, String> {
    let mut found = Listing::default();
    discover(&mut found, name);
    serde_json::to_string(&found).map_err(|error| error.to_string())
}

/// Exports a function that adds the object with a name to a listing, or else all objects that no package explains.
#[macro_export]
macro_rules! export_function {
    ($function:ident) => {
        struct Exported;

        impl $crate::bindings::Guest for Exported {
            fn discover(name: Option<String>) -> Result<String, String> {
                $crate::answer($function, name)
            }
        }

        $crate::bindings::export!(Exported with_types_in $crate::bindings);
    };
}
