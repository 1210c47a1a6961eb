//! Claims on paths that symbolic links on the node lead to.
//!
//! Manifests are compared by the text of their paths. But `/etc/nginx/a` and `/srv/nginx/a` can be
//! the same file, which only the node knows. The plan considers the links that exist. Each
//! resource is checked again when it runs, for the links that the run has created.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use host_base::tree::{ObjectHolder, PathClaims};
use host_functions::Node;
use runtime_engine::Module;
use runtime_model::catalog::{
    Catalog, Claim, DIRECTORY_QUALIFIER, PERMISSIONS_QUALIFIER, REST_QUALIFIER,
};
use runtime_model::description::Description;
use runtime_model::ids::TypeName;
use runtime_model::key::Key;
use runtime_model::properties::{OWNERSHIP, Properties};
use runtime_model::report::Outcome;
use runtime_policy::Reach;

use super::NodeResource;
use crate::admission::AdmittedBundle;

/// Suffix of a claim on a tree.
const TREE_SUFFIX: &[u8] = b"/**";

/// Directories of claims, each with its real path if symbolic links lead elsewhere.
#[derive(Debug, Default)]
pub struct RealDirectories(BTreeMap<Vec<u8>, Option<Vec<u8>>>);

impl RealDirectories {
    /// Like [`Self::add_claims`], but a link gives no claim outside the grant of a foreign or contained module. Such a claim
    /// could keep a file from its deletion, or from a rollback.
    pub fn add_granted_claims(
        &mut self,
        node: &Node,
        (admitted, type_name): (&AdmittedBundle, &TypeName),
        claims: &mut Vec<Claim>,
    ) {
        let declared_count = claims.len();
        self.add_claims(node, claims);
        if claims.len() == declared_count {
            return;
        }

        let providers = admitted.providers.get(type_name).into_iter().flat_map(BTreeMap::values);
        let of_type = admitted.modules.get(type_name).map(|module| &module.grant);
        let grants = providers.map(|provider| &provider.grant).chain(of_type);
        let mut limited: Vec<_> = grants.collect();
        if admitted.is_foreign(type_name) {
            limited.retain(|grant| !grant.builtin);
        } else if limited.iter().any(|grant| Reach::of(grant).is_root()) {
            return;
        }

        let mut real = claims.split_off(declared_count);
        real.retain(|claim| limited.iter().any(|grant| is_writable(grant, claim)));
        claims.extend(real);
    }

    /// Adds claims on the real paths to the claims of a resource.
    pub fn add_claims(&mut self, node: &Node, claims: &mut Vec<Claim>) {
        let mut real_claim = |claim: &Claim| {
            let (directory, rest) = split_claim_path(claim, claims)?;
            let real = self
                .0
                .entry(directory.to_vec())
                .or_insert_with(|| real_path_if_different(node, directory))
                .as_deref()?;
            let key = Key([real.strip_suffix(b"/").unwrap_or(real), rest].concat());
            Some(Claim { key, ..claim.clone() }).filter(|real| real.key != claim.key)
        };
        let real: Vec<Claim> = claims
            .iter()
            .filter_map(&mut real_claim)
            .filter(|real| !claims.contains(real))
            .collect();
        claims.extend(real);
    }
}

/// Returns the real path of a directory, if it is another one. The link of a container gives no claim, because a
/// conflict of claims refuses the whole run.
fn real_path_if_different(node: &Node, directory: &[u8]) -> Option<Vec<u8>> {
    node.real_directory(if directory.is_empty() { b"/" } else { directory })
        .filter(|real| real != directory && !node.has_untrusted_link(directory))
}

/// Splits the path of a claim into the directory whose links are resolved, and the rest: a name,
/// or the suffix of a tree. A link at the top of a tree is not resolved if `claims` contains the
/// link itself.
fn split_claim_path<'c>(claim: &'c Claim, claims: &[Claim]) -> Option<(&'c [u8], &'c [u8])> {
    let path = claim.key.0.as_slice();
    let is_claimed =
        |top: &&[u8]| claims.iter().any(|other| other.domain == "path" && other.key.0 == *top);
    let object = path.strip_suffix(TREE_SUFFIX).filter(is_claimed).unwrap_or(path);
    let slash = object.iter().rposition(|byte| *byte == b'/')?;
    if claim.domain != "path" {
        return None;
    }
    Some(path.split_at(slash))
}

/// Finds the resource of a catalog that claims a path. The index is built on the first lookup,
/// which happens only if there is a link.
#[derive(Debug)]
pub(super) struct CatalogClaims {
    catalog: Arc<Catalog>,
    /// True for each resource that takes its claims, in the order of the catalog.
    takes_claims: Vec<bool>,
    by_path: OnceLock<BTreeMap<Vec<u8>, Vec<ClaimEntry>>>,
    properties: Vec<OnceLock<Properties>>,
    modules: BTreeMap<TypeName, Module>,
}

/// A claim of the resource at `index`, or a file of its `tree`.
#[derive(Debug)]
struct ClaimEntry {
    index: usize,
    qualifier: String,
}

impl CatalogClaims {
    pub(super) fn new(admitted: &AdmittedBundle, resources: &[NodeResource]) -> Self {
        let takes = |planned: &NodeResource| match planned {
            NodeResource::Ended(report) => {
                !matches!(report.outcome, Outcome::Skipped | Outcome::NoProvider)
            }
            NodeResource::Resolved(_) | NodeResource::Deferred(_) => true,
        };
        let (takes_claims, properties) =
            resources.iter().map(|resource| (takes(resource), OnceLock::new())).unzip();
        let modules =
            admitted.modules.iter().map(|(name, admitted)| (name.clone(), admitted.module.clone()));
        Self {
            catalog: Arc::clone(&admitted.catalog),
            takes_claims,
            by_path: OnceLock::new(),
            properties,
            modules: modules.collect(),
        }
    }

    fn description(&self, index: usize) -> &Description {
        self.modules[&self.catalog.resources[index].id.type_name].description()
    }

    fn properties(&self, index: usize) -> &Properties {
        self.properties[index]
            .get_or_init(|| Properties::of(&self.catalog.resources[index], self.description(index)))
    }

    fn by_path(&self) -> &BTreeMap<Vec<u8>, Vec<ClaimEntry>> {
        self.by_path.get_or_init(|| {
            let mut by_path = BTreeMap::<_, Vec<ClaimEntry>>::new();
            for (index, resource) in self
                .catalog
                .resources
                .iter()
                .enumerate()
                .filter(|(index, _)| self.takes_claims[*index])
            {
                for Claim { key, qualifier, .. } in
                    resource.all_claims().filter(|claim| claim.domain == "path")
                {
                    by_path
                        .entry(key.0.clone())
                        .or_default()
                        .push(ClaimEntry { index, qualifier: qualifier.clone() });
                    let Some(directory) = key.0.strip_suffix(b"**") else {
                        continue;
                    };
                    if qualifier != REST_QUALIFIER {
                        continue;
                    }
                    for name in self.properties(index).files.iter().flatten() {
                        let entry = ClaimEntry { index, qualifier: String::new() };
                        by_path
                            .entry([directory, name.as_bytes()].concat())
                            .or_default()
                            .push(entry);
                    }
                }
            }

            by_path
        })
    }

    /// Returns the entries on `path` and then those on the trees around it, nearest first, each
    /// with its key.
    fn entries_covering<'c>(
        &'c self,
        path: &'c [u8],
    ) -> impl Iterator<Item = (&'c [u8], &'c ClaimEntry)> {
        let slashes = path.iter().enumerate().rev().filter(|(_, byte)| **byte == b'/');
        let keys = std::iter::once(path.to_vec())
            .chain(slashes.map(|(slash, _)| [&path[..slash], TREE_SUFFIX].concat()));
        let found = keys.filter_map(|key| self.by_path().get_key_value(&key));
        found.flat_map(|(key, entries)| entries.iter().map(move |entry| (key.as_slice(), entry)))
    }

    fn address(&self, entry: &ClaimEntry) -> String {
        self.catalog.resources[entry.index].id.to_string()
    }
}

impl PathClaims for CatalogClaims {
    fn other_holder(&self, path: &[u8], resource: &str) -> Option<ObjectHolder> {
        let holders = self
            .entries_covering(path)
            .filter(|(_, entry)| entry.qualifier != PERMISSIONS_QUALIFIER);
        holders
            .map(|(key, entry)| ObjectHolder { resource: self.address(entry), path: key.to_vec() })
            .find(|holder| holder.resource != resource)
    }

    fn declared_by_others(
        &self,
        directory: &[u8],
        path: &[u8],
        resource: &str,
    ) -> Option<[bool; 3]> {
        let own = self
            .by_path()
            .get(&[directory, TREE_SUFFIX].concat())?
            .iter()
            .find(|entry| self.address(entry) == resource)?;

        let mut declared = None;
        for (key, entry) in
            self.entries_covering(path).filter(|(_, entry)| entry.index != own.index)
        {
            let theirs = self.properties(entry.index);
            let is_tree = key.ends_with(TREE_SUFFIX);
            let is_nearer = key.strip_suffix(TREE_SUFFIX).unwrap_or(key).len() > directory.len();
            // An archive leaves to `permissions` what it does not declare itself.
            let fills_in = is_tree
                && entry.qualifier == PERMISSIONS_QUALIFIER
                && own.qualifier != PERMISSIONS_QUALIFIER;
            let is_specific = match entry.qualifier.as_str() {
                DIRECTORY_QUALIFIER => false,
                REST_QUALIFIER => is_nearer && theirs.files.is_none(),
                PERMISSIONS_QUALIFIER => is_nearer,
                _ => true,
            };

            if is_specific || fills_in {
                for (flag, (role, _)) in
                    declared.get_or_insert([false; 3]).iter_mut().zip(OWNERSHIP)
                {
                    // A type without the attribute has its own idea of it.
                    *flag |= !is_tree && !self.description(entry.index).has_role(role);
                    *flag |= theirs.declares(role)
                        && (is_specific || !self.properties(own.index).declares(role));
                }
            }
        }

        declared
    }
}

/// Returns true if `claim` is on a path or a tree that `grant` may write completely.
fn is_writable(grant: &host_access::Grant, claim: &Claim) -> bool {
    claim.domain == host_access::PATH && runtime_policy::covers(&grant.files.write, &claim.key.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_path(key: &str) -> Claim {
        Claim { domain: "path".into(), key: key.into(), qualifier: String::new() }
    }

    #[test]
    fn claims_follow_links_of_parents() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("srv/nginx")).unwrap();
        std::fs::create_dir(root.path().join("etc")).unwrap();
        std::os::unix::fs::symlink("/srv/nginx", root.path().join("etc/nginx")).unwrap();
        std::os::unix::fs::symlink("/", root.path().join("top")).unwrap();
        let node = Node::open(root.path(), &[]).unwrap();
        let add = |claims: &mut Vec<Claim>| RealDirectories::default().add_claims(&node, claims);
        let added = |key: &str| {
            let mut claims = vec![on_path(key)];
            add(&mut claims);
            claims.split_off(1).into_iter().map(|claim| claim.key.display()).collect::<Vec<_>>()
        };
        assert_eq!(added("/etc/nginx/a"), ["/srv/nginx/a"]);
        assert_eq!(added("/etc/nginx/new/a"), ["/srv/nginx/new/a"]);
        assert_eq!(added("/etc/nginx/**"), ["/srv/nginx/**"]);
        assert_eq!(added("/top/a"), ["/a"]);
        let mut with_link = vec![on_path("/etc/nginx"), on_path("/etc/nginx/**")];
        RealDirectories::default().add_claims(&node, &mut with_link);
        assert_eq!(with_link.len(), 2, "the link is removed, not its target");
        for plain in ["/etc/nginx", "/srv/nginx/a", "/a", "/"] {
            assert_eq!(added(plain), [""; 0], "{plain}");
        }
    }
}
