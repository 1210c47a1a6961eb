//! Compiles the exports of all resource types once.
//!
//! `wit-bindgen` generates the conversion of arguments and results as generic functions. Compiled for each type, they took
//! over half of the time of a small module. So each component exports the same type, which calls its [`Adapter`] through a table.

use std::sync::OnceLock;

use crate::bindings::exports::runtime::module::{
    actions, content, definition, exports, lifecycle, orders, records, recovery, refresh, removal,
    safety, test_view,
};
use crate::node::NodeResult;
use crate::{
    Adapter, AssetRef, Context, DefinitionResult, Edge, Footprint, HeldWork, InterruptedOperation,
    Outcome, Prior, RecordedState, ResourceId, ResourceType, Safety, Semantics, TestedState,
};

/// The component of the type that has called [`register`].
pub struct Exported;

static FUNCTIONS: OnceLock<Functions> = OnceLock::new();

/// Defines the table, and implements each interface with it. Each function is followed by the names of its generated conversions.
macro_rules! exports {
    ($($interface:ident $(with $associated:ident)? {
        $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty [$($conversion:ident),*])*
    })*) => {
        struct Functions {
            $($($name: fn($($type),*) -> $result,)*)*
        }

        /// Makes `T` the type of this component.
        pub extern "C" fn register<T: ResourceType>() {
            FUNCTIONS.get_or_init(|| Functions {
                $($($name: <Adapter<T> as $interface::Guest>::$name,)*)*
            });
        }

        $(impl $interface::Guest for Exported {
            $(type $associated = HeldWork;)?

            $(fn $name($($argument: $type),*) -> $result {
                (FUNCTIONS.get().expect("the component has started").$name)($($argument),*)
            })*
        })*

        /// Nothing calls this function. Because it names the conversions, they are compiled here, and a module reuses them.
        #[cfg(target_family = "wasm")]
        #[inline(never)]
        pub fn conversions() -> Vec<*const ()> {
            vec![$($($($interface::$conversion::<Exported> as *const (),)*)*)*
                lifecycle::_export_method_work_apply_cabi::<HeldWork> as *const (),
                lifecycle::_export_method_work_verify_cabi::<HeldWork> as *const (),
                lifecycle::__post_return_method_work_apply::<HeldWork> as *const (),
                lifecycle::__post_return_method_work_verify::<HeldWork> as *const (),
            ]
        }
    };
}

exports! {
    definition {
        fn describe() -> definition::Description
            [_export_describe_cabi, __post_return_describe]
        fn identity(id: ResourceId) -> DefinitionResult<Footprint>
            [_export_identity_cabi, __post_return_identity]
        fn compile(id: ResourceId) -> DefinitionResult<definition::Compiled>
            [_export_compile_cabi, __post_return_compile]
        fn validate(desired: String) -> DefinitionResult<Semantics>
            [_export_validate_cabi, __post_return_validate]
    }
    lifecycle with Work {
        fn check(state: String, context: Context) -> NodeResult<lifecycle::CheckResult>
            [_export_check_cabi, __post_return_check]
    }
    content {
        fn assign_asset(desired: String, slot: String, asset: AssetRef) -> DefinitionResult<String>
            [_export_assign_asset_cabi, __post_return_assign_asset]
    }
    orders {
        fn relationships(id: ResourceId, desired: Option<String>) -> DefinitionResult<Vec<Edge>>
            [_export_relationships_cabi, __post_return_relationships]
    }
    exports {
        fn resolve_export(id: ResourceId, attribute: String) -> DefinitionResult<String>
            [_export_resolve_export_cabi, __post_return_resolve_export]
    }
    test_view {
        fn test_view(desired: String) -> DefinitionResult<TestedState>
            [_export_test_view_cabi, __post_return_test_view]
    }
    removal {
        fn absent_state(recorded: String, lost_secrets: Vec<String>) -> DefinitionResult<String>
            [_export_absent_state_cabi, __post_return_absent_state]
    }
    records {
        fn migrate(from_version: u32, recorded: RecordedState) -> DefinitionResult<RecordedState>
            [_export_migrate_cabi, __post_return_migrate]
        fn equal(attribute: String, left: String, right: String) -> DefinitionResult<bool>
            [_export_equal_cabi, __post_return_equal]
        fn must_replace(attribute: String, prior: String, desired: String) -> DefinitionResult<bool>
            [_export_must_replace_cabi, __post_return_must_replace]
        fn must_replace_on_drift(output: String, recorded: String, observed: String) -> DefinitionResult<bool>
            [_export_must_replace_on_drift_cabi, __post_return_must_replace_on_drift]
        fn read(prior: Prior, context: Context) -> NodeResult<Option<String>>
            [_export_read_cabi, __post_return_read]
    }
    safety {
        fn capabilities() -> Vec<String>
            [_export_capabilities_cabi, __post_return_capabilities]
        fn inspect_safety(state: String, context: Context) -> NodeResult<Safety>
            [_export_inspect_safety_cabi, __post_return_inspect_safety]
        fn composition_conflicts(group: Vec<safety::Declared>, context: Context) -> NodeResult<Vec<safety::Conflict>>
            [_export_composition_conflicts_cabi, __post_return_composition_conflicts]
    }
    actions {
        fn perform(action: String, state: String, context: Context) -> NodeResult<Outcome>
            [_export_perform_cabi, __post_return_perform]
    }
    refresh {
        fn refresh(state: String, context: Context) -> NodeResult<Outcome>
            [_export_refresh_cabi, __post_return_refresh]
    }
    recovery {
        fn recover_interrupted(state: String, operation: InterruptedOperation, context: Context) -> NodeResult<()>
            [_export_recover_interrupted_cabi, __post_return_recover_interrupted]
    }
}
