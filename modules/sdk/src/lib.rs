//! SDK for resource types of `runtime`. A type is one struct and three functions:
//!
//! ```
//! use runtime_sdk::simple::*;
//!
//! /// A file with one line of text.
//! #[derive(Resource)]
//! #[resource(name = "note")]
//! struct Note {
//!     /// Absolute path of the file.
//!     #[attribute(identity)]
//!     path: String,
//!     /// Text of the line.
//!     text: String,
//! }
//!
//! impl Simple for Note {
//!     const NEEDS: &[Need] = &[Need::file("/srv/**", "path")];
//!
//!     fn get(&self) -> Result<Option<Self>> {
//!         Ok(read_file(&self.path)?.map(|text| Self { path: self.path.clone(), text }))
//!     }
//!
//!     fn set(&self, _found: Option<&Self>) -> Result<()> {
//!         write_file(&self.path, &self.text)
//!     }
//!
//!     fn delete(&self) -> Result<()> {
//!         remove_file(&self.path)
//!     }
//! }
//! ```
//!
//! There are three ways to write a type. Take the first that is enough:
//!
//! 1. Declare it in HCL, without this crate.
//! 2. Implement [`Simple`](simple::Simple), as above. It can have a configuration, outputs, rules for
//!    replacement, a stable id and migration.
//! 3. Implement the [`full`] lifecycle.
//!
//! [`FakeHost`](testing::FakeHost) runs both kinds in unit tests, without WebAssembly and without root.

#![deny(missing_docs)]

// The code that `export!` generates refers to this crate as `runtime_sdk`, also inside the crate.
extern crate self as runtime_sdk;

#[expect(missing_docs, reason = "generated: some items of the WIT cannot have documentation")]
#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    unused_qualifications,
    reason = "generated code"
)]
pub mod bindings;

mod access;

mod impact;

pub mod full;

pub mod simple;

mod text;

pub mod provider;

mod source_file;

mod file_name;

mod ownership;

mod chmod;
mod validation_program;

#[doc(hidden)]
pub mod panic;

pub mod testing;

mod adapter;

#[doc(hidden)]
pub mod export;

#[cfg(all(target_family = "wasm", feature = "allocator"))]
mod memory;

#[doc(hidden)]
pub use full::*;
#[doc(hidden)]
pub use serde as __serde;
#[doc(hidden)]
pub use wit_bindgen as __wit_bindgen;

/// Exports the component of a [`ResourceType`](full::ResourceType): `export_resource_type!(File);`. Call it once per
/// crate.
#[macro_export]
macro_rules! export_resource_type {
    ($resource_type:ty) => {
        const _: () = {
            use $crate::export::Exported;
            $crate::__on_start!($crate::export::register::<$resource_type>);
            $crate::export_component!(Exported);
        };
    };
}

/// Exports a component that implements the generated `Guest` traits of [`bindings`]
/// directly. The argument is the identifier of its type. Call
/// it once per crate.
#[macro_export]
macro_rules! export_component {
    ($component:ident) => {
        $crate::__on_start!($crate::panic::report_panics);
        $crate::bindings::export!($component with_types_in $crate::bindings);
    };
}

/// Runs a function when the component starts. The entry must be in the crate of the
/// component: the linker drops it from a library.
#[doc(hidden)]
#[macro_export]
macro_rules! __on_start {
    ($function:expr) => {
        const _: () = {
            #[cfg_attr(target_family = "wasm", used, unsafe(link_section = ".init_array"))]
            static _ON_START: extern "C" fn() = $function;
        };
    };
}

/// Compiles the code of the authoring guide as doc tests of this crate.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/authors/simple-types.md")]
#[doc = include_str!("../../../docs/authors/full-lifecycle.md")]
mod authoring_guide {}
