//! The WIT functions of `packages` and `upgrades`. They authorise each call, and leave the work to [`host_drivers::packages`].

mod convert;
pub(crate) mod host;
mod installed;
#[cfg(test)]
mod tests;
mod undo;
mod upgrades;

use host_access::Permissions;
use host_drivers::packages::cache::PackageCache;

use crate::shared::node::Node;

impl Node {
    pub(crate) fn packages(&self) -> &PackageCache {
        self.state(PackageCache::default)
    }

    /// Announces the objects that resources of the run may touch, as domain and key of their
    /// effects. One query then reads the packages of all resources. This grants no permissions.
    pub fn announce<'e>(&self, objects: impl IntoIterator<Item = (&'e str, &'e [u8])>) {
        self.packages().announce(objects);
    }

    /// Declares what a resource may change, and which resources it requires. A package transaction
    /// of another resource then waits for it, and may make its changes too.
    pub fn declare(&self, permissions: Permissions, requires: impl IntoIterator<Item = String>) {
        self.packages().declared().add(permissions, requires);
    }

    /// Returns how many resources may wait for the same package transaction.
    pub fn package_waiters(&self) -> usize {
        self.packages().declared().max_waiters()
    }

    /// Records that a resource has finished. `is_met` is true if resources that require it may
    /// start.
    pub fn end(&self, resource: &str, is_met: bool) {
        self.packages().declared().end(resource, is_met);
    }

    /// Records that no further resource will start.
    pub fn stop(&self) {
        self.packages().declared().stop();
    }
}
