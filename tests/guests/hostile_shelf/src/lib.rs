//! A provider that misbehaves as its option `behaviour` specifies. It implements the contract
//! directly, because the SDK's traits prevent most misbehaviour. README.md lists the behaviours.

mod act;
#[path = "../../hostile/src/asks/parameters.rs"]
mod asks;
mod definition;
mod lifecycle;
#[path = "../../hostile/src/wasi.rs"]
#[expect(dead_code, reason = "the provider only sleeps")]
mod wasi;

pub struct Shelf;

runtime_sdk::provider::bindings::export!(Shelf with_types_in runtime_sdk::provider::bindings);
