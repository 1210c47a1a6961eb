//! Resources of a catalog, indexed by path. The definition function `relationships` queries them to
//! derive the order of resources.

use std::collections::BTreeMap;
use std::ops::Deref;

use runtime_model::key::Key;
use serde::{Deserialize, Serialize};

use crate::contract::Peer;

/// A call of `catalog-view`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum PeerQuery {
    All,
    OfType(String),
    /// Type and name.
    Find(String, String),
    Above(Key),
    Within(Key),
}

/// Snapshot of a catalog, sorted by address. It is queried once for each resource, so paths are
/// indexed.
#[derive(Debug)]
pub struct Peers {
    list: Vec<Peer>,
    /// For each affected path, the indices into `list` of the resources that change it, in order.
    by_path: BTreeMap<Vec<u8>, Vec<usize>>,
}

impl Peers {
    /// Creates the snapshot. `list` can be in any order.
    pub fn new(mut list: Vec<Peer>) -> Self {
        list.sort_by(|left, right| left.id.cmp(&right.id));
        let mut by_path: BTreeMap<Vec<u8>, Vec<usize>> = BTreeMap::new();
        for (index, path) in list
            .iter()
            .enumerate()
            .flat_map(|(index, peer)| peer.affected_paths.iter().map(move |path| (index, path)))
        {
            by_path.entry(path.0.clone()).or_default().push(index);
        }
        Self { list, by_path }
    }

    pub(crate) fn select(&self, query: &PeerQuery) -> Vec<&Peer> {
        match query {
            PeerQuery::All => self.iter().collect(),
            PeerQuery::OfType(name) => {
                self.iter().filter(|peer| peer.id.type_name.as_str() == name).collect()
            }
            PeerQuery::Find(type_name, name) => {
                let key = (type_name.as_str(), name.as_str());
                let order =
                    |peer: &Peer| (peer.id.type_name.as_str(), peer.id.name.as_str()).cmp(&key);
                self.binary_search_by(order).iter().map(|index| &self[*index]).collect()
            }
            PeerQuery::Above(path) => self.above(&path.0),
            PeerQuery::Within(path) => self.within(&path.0),
        }
    }

    /// Returns the resources that change a directory above `path`, sorted by address.
    fn above(&self, path: &[u8]) -> Vec<&Peer> {
        self.at_indices(directories_above(path).filter_map(|directory| self.by_path.get(directory)))
    }

    /// Returns the resources that change `path` or a path below it, sorted by address.
    fn within(&self, path: &[u8]) -> Vec<&Peer> {
        if !path.starts_with(b"/") {
            return Vec::new();
        }
        let directory = path.strip_suffix(b"/").unwrap_or(path);
        // This range has all paths beneath the directory, because `0` is the next byte after `/`.
        let first = [directory, b"/"].concat();
        let end = [directory, b"0"].concat();
        let beneath = self.by_path.range(first..end).map(|(_, indices)| indices);
        self.at_indices(self.by_path.get(path).into_iter().chain(beneath))
    }

    /// Returns the resources at these indices, without duplicates.
    fn at_indices<'p>(&'p self, indices: impl Iterator<Item = &'p Vec<usize>>) -> Vec<&'p Peer> {
        let mut indices: Vec<usize> = indices.flatten().copied().collect();
        indices.sort_unstable();
        indices.dedup();
        indices.into_iter().map(|index| &self.list[index]).collect()
    }
}

impl Deref for Peers {
    type Target = [Peer];

    fn deref(&self) -> &[Peer] {
        &self.list
    }
}

/// Returns the directories above an absolute, normalized path.
fn directories_above(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    let ends = path.iter().enumerate().filter(|(at, byte)| **byte == b'/' && at + 1 < path.len());
    ends.map(|(at, _)| if at == 0 { &b"/"[..] } else { &path[..at] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_above_returns_all_ancestors() {
        let above = |path: &'static str| {
            directories_above(path.as_bytes())
                .map(|directory| str::from_utf8(directory).unwrap())
                .collect::<Vec<_>>()
        };
        assert_eq!(above("/a/bc/d"), ["/", "/a", "/a/bc"]);
        assert_eq!(above("/a"), ["/"]);
        for none in ["/", "", "a"] {
            assert!(above(none).is_empty(), "{none}");
        }
    }

    #[test]
    fn peers_are_unique_and_sorted() {
        let peer = |name: &str, paths: &[&str]| Peer {
            id: format!("file.{name}").parse().unwrap(),
            desired: None,
            claims: vec![],
            effects: vec![],
            affected_paths: paths.iter().map(|path| (*path).into()).collect(),
        };
        let peers = Peers::new(vec![
            peer("c", &["/"]),
            peer("b", &["/a", "/a/b"]),
            peer("a", &["/a/b"]),
            peer("d", &["/ab", "/a/b/c"]),
        ]);
        let names = |found: Vec<&Peer>| {
            found.into_iter().map(|peer| peer.id.name.as_str().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(names(peers.above(b"/a/b/c")), ["a", "b", "c"]);
        assert_eq!(names(peers.within(b"/a")), ["a", "b", "d"]);
        assert_eq!(names(peers.within(b"/a/b/c")), ["d"]);
        assert_eq!(names(peers.within(b"/")), ["a", "b", "c", "d"]);
        for none in ["/a/b/c/d", "", "a", "a/b"] {
            assert_eq!(names(peers.within(none.as_bytes())), [""; 0], "{none}");
            assert_eq!(
                names(peers.above(none.as_bytes())).is_empty(),
                !none.starts_with('/'),
                "{none}"
            );
        }
    }
}
