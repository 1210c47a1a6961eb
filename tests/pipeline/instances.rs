//! Reuse of an instance for the definition calls of several resources.

use runtime_engine::{DefinitionError, OneInstance, on_large_stack};
use serde_json::json;
use testkit::{code_cache, guests};

/// Returns true if the instance serves the next resource after `calls` calls with an argument of
/// `size` bytes.
fn is_instance_reused(component: &[u8], calls: usize, size: usize) -> bool {
    let module = code_cache::engine().load(component).unwrap();
    on_large_stack(|| {
        for _ in 0..calls {
            let answer = module.validate(&json!("x".repeat(size)));
            assert!(!matches!(answer, Err(DefinitionError::Call(_))), "{answer:?}");
        }
        OneInstance::new(&module).has_instance()
    })
}

#[test]
fn only_builtin_instances_with_room_are_kept() {
    let builtin = runtime::builtins::ALL.named("file").unwrap().bytes();
    assert!(is_instance_reused(builtin, 1_000, 1));
    assert!(!is_instance_reused(builtin, 1, OneInstance::MAX_IDLE_BYTES));
    assert!(!is_instance_reused(guests::REFRESHABLE, 1, 1));
}
