//! A resource type that misbehaves as its attribute `behaviour` specifies: `spin@compile`,
//! `write-other@check`.
//!
//! Without a behaviour, it creates an empty file at `path` if no object exists there. It
//! implements the contract directly, because the SDK's traits prevent most misbehaviour. README.md
//! lists the behaviours.

mod acts;

mod asks;

mod behaviour;

mod calls;

mod definition;

mod desired;

mod lifecycle;

mod outputs;

mod spoil;

mod storm;

mod wasi;

pub use behaviour::{Act, Behaviour, EntryPoint};

pub struct Hostile;

runtime_sdk::export_component!(Hostile);
