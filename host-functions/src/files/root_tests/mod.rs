//! Tests all parts of the `files` interface that depend on the kernel, on a real file system.

mod backups;
mod change;
mod confine;
mod destination;
mod diff;
mod extended;
mod faults;
mod in_place;
mod limits;
mod links;
mod new_mode;
mod observe;
mod parents;
mod plain_rename;
mod race;
mod remove;
mod secret;
mod storm;

use std::sync::Arc;

use host_access::Permissions;

use crate::shared::testing::{TestAssets, TestAttempt, attempt_on, digest_of};

/// Returns an attempt with these permissions and one more asset in the bundle.
fn with_sensitive(permissions: Permissions, asset: &[u8]) -> TestAttempt {
    let attempt = TestAttempt::new();
    let assets = TestAssets([(digest_of(asset), asset.to_vec())].into());
    let context = attempt_on(
        attempt.context.node().clone(),
        permissions,
        Arc::new(assets),
        attempt.gate.clone(),
    );
    TestAttempt { context, gate: attempt.gate, directory: attempt.directory }
}
