//! The messages between the main process and a worker, and the tables that `build.rs` generates
//! from `wit/`.
//!
//! The two sides take turns. The main process sends a [`Request`]. The worker sends a [`Reply`],
//! and if that is the call of an import, it waits for the answer and replies again.

#![allow(unused_qualifications, reason = "generated")]

use std::marker::PhantomData;

use wasmtime::component::types::ComponentFunc;
use wasmtime::component::{Lift, Linker, Lower, Resource, ResourceAny};

use super::serve::{RunningInstance, WorkerState, forward, forward_drop};
use super::wire::{Decoder, Encoder, Wire, wire_flags, wire_record, wire_variant};
use crate::interfaces::ComponentOutline;
use crate::limits::{Exceeded, Usage};

/// Message of the main process. The arguments of a call follow it.
pub(super) enum Request {
    /// Creates the instance, and drops the one before.
    Instantiate(InstanceKind),
    /// Calls the export with this number.
    Call(usize),
}

/// The functions that an instance is for. It also decides the imports that the instance can call.
#[derive(Debug, Clone, Copy)]
pub(crate) enum InstanceKind {
    Definition,
    /// Holds the memory limit, in bytes.
    Lifecycle(usize),
}

/// Message of a worker, after its [`Usage`].
pub(super) enum Reply {
    /// Calls the import with this number. The arguments follow.
    Import(usize),
    /// The request has ended. Its result follows.
    Return,
    StackOverflow,
    /// The guest called this import, which its kind of instance lacks.
    Impure(String),
    Trap(String),
}

/// Second message of the main process, after the worker has said that it is confined.
pub(crate) struct WorkerProgram {
    /// Machine code of the module, or of the interpreter.
    pub(crate) code: Vec<u8>,
    /// Text of a declared type.
    pub(crate) declared: Option<String>,
    /// Machine code of the adapter, for a module of the small world.
    pub(crate) adapter: Option<Vec<u8>>,
}

/// Answer to [`WorkerProgram`].
pub(crate) enum LoadReply {
    /// The code is valid, and has this outline. The error says why it does not fit the contract.
    Loaded((ComponentOutline, Result<(), String>)),
    InvalidCode(String),
    InvalidDeclaration(String),
    /// The module belongs to the small world, and the program has no adapter.
    NeedsAdapter,
}

wire_variant!(Request { 0 Instantiate(kind), 1 Call(number), });
wire_variant!(InstanceKind { 0 Definition, 1 Lifecycle(bytes), });
wire_variant!(Reply { 0 Import(number), 1 Return, 2 StackOverflow, 3 Impure(name), 4 Trap(text), });
wire_variant!(LoadReply { 0 Loaded(result), 1 InvalidCode(text), 2 InvalidDeclaration(text), 3 NeedsAdapter, });
wire_variant!(Exceeded { 0 Memory, 1 Table, });
wire_record!(Usage { memory, exceeded });
wire_record!(WorkerProgram { code, declared, adapter });
wire_record!(ComponentOutline { imports, exports });

/// An exported function of the contract, with the types of its parameters and its result.
pub(crate) struct Export<P, R> {
    /// Index into [`EXPORTS`].
    pub(crate) number: usize,
    types: PhantomData<fn(P) -> R>,
}

/// A type in the signature of an exported function.
pub(crate) trait Value: Wire + Lower + Lift + Send + Sync + 'static {}

impl<T: Wire + Lower + Lift + Send + Sync + 'static> Value for T {}

macro_rules! exports {
    ($($module:ident $interface:literal {
        $($number:literal $constant:ident $name:literal $parameters:ty => $result:ty;)*
    })*) => {
        /// Interface and name of each exported function.
        pub(crate) const EXPORTS: &[(&str, &str)] = &[$($(($interface, $name),)*)*];

        /// One module for each exported interface, with one constant for each function.
        pub(crate) mod exports {
            $(pub(crate) mod $module {
                use super::super::*;

                $(pub(crate) const $constant: Export<$parameters, $result> =
                    Export { number: $number, types: PhantomData };)*
            })*
        }

        /// Fails unless `function` has the signature of the export with this number.
        pub(crate) fn check_signature<T>(
            number: usize,
            function: &ComponentFunc,
            linked: &wasmtime::component::InstancePre<T>,
        ) -> wasmtime::Result<()> {
            match number {
                $($($number => function.typecheck::<$parameters, ($result,)>(&linked.instance_type()),)*)*
                _ => wasmtime::bail!("unknown export"),
            }
        }

        /// Calls the export with this number, in a worker. Returns the reply.
        pub(super) fn call_export(
            number: usize,
            arguments: Decoder<'_>,
            instance: &mut RunningInstance<'_>,
        ) -> wasmtime::Result<Encoder> {
            match number {
                $($($number => instance.call(exports::$module::$constant, arguments),)*)*
                _ => wasmtime::bail!("unknown export"),
            }
        }
    };
}

macro_rules! imports {
    ($($interface:literal { $($number:literal $forward:expr, $name:literal;)* })*) => {
        /// Interface and name of each imported function and resource.
        pub(crate) const IMPORTS: &[(&str, &str)] = &[$($(($interface, $name),)*)*];

        /// Makes the functions of the interfaces for which `is_linked` holds call the main process.
        pub(super) fn link_imports(
            linker: &mut Linker<WorkerState>,
            is_linked: impl Fn(&str) -> bool,
        ) -> wasmtime::Result<()> {
            $(if is_linked($interface) {
                let _interface = &mut linker.instance($interface)?;
                $($forward(_interface, $name, $number)?;)*
            })*
            Ok(())
        }
    };
}

macro_rules! dispatcher {
    ($function:ident($host:ty) $($number:literal $($method:ident)::+ [$($argument:ident)*] [$($suffix:tt)*];)*) => {
        /// Calls the host function with this number, in the main process. Returns its answer.
        pub(crate) async fn $function(
            host: &mut $host,
            number: usize,
            arguments: Decoder<'_>,
        ) -> wasmtime::Result<Encoder> {
            match number {
                $($number => {
                    let ($($argument,)*) = arguments.finish()?;
                    let answer = $($method)::+(host, $($argument),*) $($suffix)*;
                    HostAnswer::encode(answer, host)
                })*
                _ => wasmtime::bail!("the worker called an import that is not available"),
            }
        }
    };
}

/// The result of a host function of `H`.
trait HostAnswer<H> {
    /// Returns the message for the worker, or the error that ends the call.
    fn encode(self, host: &mut H) -> wasmtime::Result<Encoder>;
}

impl<T: Wire, H> HostAnswer<H> for wasmtime::Result<T> {
    fn encode(self, _: &mut H) -> wasmtime::Result<Encoder> {
        Ok(Encoder::new().with(&self?))
    }
}

#[cfg(target_os = "linux")]
impl<T: Wire> HostAnswer<host_functions::HostContext>
    for Result<T, host_base::error::HostCallError>
{
    fn encode(self, host: &mut host_functions::HostContext) -> wasmtime::Result<Encoder> {
        use host_functions::bindings::runtime::host::types::Host as _;

        let answer = match self {
            Ok(value) => Ok(value),
            Err(error) => Err(host.convert_host_error(error)?),
        };
        Ok(Encoder::new().with(&answer))
    }
}

include!(concat!(env!("OUT_DIR"), "/protocol.rs"));
