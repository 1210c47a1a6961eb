//! Asks modules for what a single desired state does not show: claims that depend on the node, and
//! conflicts within a type. This happens before the first check, and again before each change.

use std::collections::HashMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use runtime_engine::{
    Attempt, AttemptError, CompositionConflict, LifecycleContext, LifecycleError, NodeFootprint,
};
use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::{ResourceId, TypeName};

use super::ResolvedResource;

/// Number of resources with which a module is first asked for conflicts.
const SAMPLE_SIZE: usize = 32;

/// Managed resources of each type, and answers of modules that need not be repeated.
#[derive(Clone, Default)]
pub struct TypeGroups {
    /// Resources with a known desired state. A deferred resource is added once it is resolved.
    members: Arc<Mutex<BTreeMap<TypeName, SharedMembers>>>,
    /// Types whose module does not support `inspect-safety`, and those that do not support
    /// `composition-conflicts`.
    unsupported_types: Arc<Mutex<(BTreeSet<TypeName>, BTreeSet<TypeName>)>>,
    /// Capabilities that the node offers to each type, requested once.
    offered: Arc<Mutex<BTreeMap<TypeName, Arc<Vec<String>>>>>,
}

/// Shared with calls in progress.
type SharedMembers = Arc<GroupMembers>;

#[derive(Clone, Default)]
struct GroupMembers {
    /// Desired states, sorted by address.
    declared: Vec<(ResourceId, CanonicalJson)>,
    deadlines: HashMap<ResourceId, Duration>,
}

impl GroupMembers {
    fn add(&mut self, id: &ResourceId, desired: &CanonicalJson, deadline: Duration) {
        let index = self.declared.partition_point(|(member, _)| member < id);
        self.declared.insert(index, (id.clone(), desired.clone()));
        self.deadlines.insert(id.clone(), deadline);
    }

    fn remove(&mut self, id: &ResourceId) {
        self.declared.retain(|(member, _)| member != id);
        self.deadlines.remove(id);
    }

    /// Returns the longest deadline of all members.
    fn longest_deadline(&self) -> Duration {
        self.deadlines.values().max().copied().unwrap_or_default()
    }
}

impl TypeGroups {
    /// Replaces the groups with all resources that were resolved before the walk.
    pub(super) fn fill<'a>(&self, resolved: impl Iterator<Item = &'a ResolvedResource>) {
        let mut members: BTreeMap<TypeName, GroupMembers> = BTreeMap::new();
        for resolved in resolved {
            let group = members.entry(resolved.id().type_name.clone()).or_default();
            group.declared.push((resolved.id().clone(), resolved.desired.clone()));
            group.deadlines.insert(resolved.id().clone(), resolved.limits().deadline);
        }
        members
            .values_mut()
            .for_each(|group| group.declared.sort_by(|left, right| left.0.cmp(&right.0)));
        *self.members() =
            members.into_iter().map(|(name, group)| (name, Arc::new(group))).collect();
    }

    /// Adds a resource whose desired state has become known.
    pub(super) fn add(&self, resolved: &ResolvedResource) {
        let mut groups = self.members();
        let group = Arc::make_mut(groups.entry(resolved.id().type_name.clone()).or_default());
        group.add(resolved.id(), &resolved.desired, resolved.limits().deadline);
    }

    /// Removes a resource that will not be managed after all.
    pub(super) fn remove(&self, id: &ResourceId) {
        if let Some(group) = self.members().get_mut(&id.type_name) {
            Arc::make_mut(group).remove(id);
        }
    }

    /// Returns the types that have managed resources.
    pub(super) fn types(&self) -> Vec<TypeName> {
        self.members().keys().cloned().collect()
    }

    /// Returns true if the module has reported that its claims never depend on the node.
    pub(super) fn lacks_safety_inspection(&self, type_name: &TypeName) -> bool {
        self.unsupported_types().0.contains(type_name)
    }

    /// Returns the capabilities that the node offers to the type, if they were requested before.
    pub(super) fn offered_capabilities(&self, type_name: &TypeName) -> Option<Arc<Vec<String>>> {
        self.offered.lock().unwrap_or_else(PoisonError::into_inner).get(type_name).cloned()
    }

    /// Stores the capabilities that the node offers to the type.
    pub(super) fn note_offered_capabilities(
        &self,
        type_name: &TypeName,
        offered: Vec<String>,
    ) -> Arc<Vec<String>> {
        let offered = Arc::new(offered);
        self.offered
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(type_name.clone(), Arc::clone(&offered));
        offered
    }

    /// Returns the claims and paths of `resolved` that depend on the node, or `None` if its type
    /// never has any.
    pub async fn safety(
        &self,
        attempt: &mut Attempt,
        resolved: &ResolvedResource,
        reason: &LifecycleContext,
    ) -> Result<Option<NodeFootprint>, AttemptError> {
        let type_name = &resolved.id().type_name;
        if self.unsupported_types().0.contains(type_name) {
            return Ok(None);
        }
        match attempt.inspect_safety(&resolved.desired, reason).await {
            Ok(safety) => Ok(Some(safety)),
            Err(AttemptError::Module(LifecycleError { unsupported: true, .. })) => {
                self.unsupported_types().0.insert(type_name.clone());
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the conflicts among all managed resources of a type. The time limit is the longest
    /// deadline among them.
    pub async fn conflicts(
        &self,
        attempt: &mut Attempt,
        type_name: &TypeName,
        reason: &LifecycleContext,
    ) -> Result<Vec<CompositionConflict>, AttemptError> {
        let Some(group) = self.members().get(type_name).cloned() else { return Ok(Vec::new()) };
        if self.unsupported_types().1.contains(type_name) {
            return Ok(Vec::new());
        }

        let deadline = group.longest_deadline();
        // Most types never have conflicts, and can say so without a copy of a large group.
        let sample = &group.declared[..group.declared.len().min(SAMPLE_SIZE)];
        let mut answer = attempt.composition_conflicts(sample, deadline, reason).await;
        if answer.is_ok() && sample.len() < group.declared.len() {
            answer = attempt.composition_conflicts(&group.declared, deadline, reason).await;
        }

        match answer {
            Err(AttemptError::Module(LifecycleError { unsupported: true, .. })) => {
                self.unsupported_types().1.insert(type_name.clone());
                Ok(Vec::new())
            }
            answer => answer,
        }
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<TypeName, SharedMembers>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unsupported_types(&self) -> MutexGuard<'_, (BTreeSet<TypeName>, BTreeSet<TypeName>)> {
        self.unsupported_types.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_keep_order_and_longest_deadline() {
        let id = |name: &str| format!("thing.{name}").parse::<ResourceId>().unwrap();
        let mut members = GroupMembers::default();
        assert_eq!(members.longest_deadline(), Duration::ZERO);
        for (name, seconds) in [("c", 3), ("a", 9), ("b", 5)] {
            members.add(
                &id(name),
                &CanonicalJson::new(&serde_json::Value::Null).unwrap(),
                Duration::from_secs(seconds),
            );
        }
        assert_eq!(members.longest_deadline(), Duration::from_secs(9));
        members.remove(&id("a"));
        assert_eq!(members.longest_deadline(), Duration::from_secs(5));
        let left: Vec<_> = members.declared.iter().map(|(id, _)| id.to_string()).collect();
        assert_eq!(left, ["thing.b", "thing.c"]);
    }
}
