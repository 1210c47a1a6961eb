//! The other resources of a catalog, as definition functions see them.

use super::Peers;
use super::state::{DefinitionState, unavailable};
use crate::bindings::runtime::module::catalog_view::{
    Host, Peer as WitPeer, ResourceId as WitResourceId,
};
use crate::contract::Peer;
use crate::convert;

impl Host for DefinitionState {
    fn of_type(&mut self, type_name: String) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(|peers| {
            peers.iter().filter(|peer| peer.id.type_name.as_str() == type_name).collect()
        })
    }

    fn all(&mut self) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(|peers| peers.iter().collect())
    }

    fn find(&mut self, id: WitResourceId) -> wasmtime::Result<Option<WitPeer>> {
        let key = (id.type_name.as_str(), id.name.as_str());
        let order = |peer: &Peer| (peer.id.type_name.as_str(), peer.id.name.as_str()).cmp(&key);
        let found = self
            .select(|peers| peers.binary_search_by(order).iter().map(|at| &peers[*at]).collect());
        Ok(found?.pop())
    }

    fn above(&mut self, path: Vec<u8>) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(|peers| peers.above(&path))
    }

    fn within(&mut self, path: Vec<u8>) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(|peers| peers.within(&path))
    }
}

impl DefinitionState {
    fn select(&self, select: impl FnOnce(&Peers) -> Vec<&Peer>) -> wasmtime::Result<Vec<WitPeer>> {
        let (peers, own_type) =
            self.catalog.as_ref().ok_or_else(|| unavailable("catalog-view", "catalog"))?;
        Ok(select(peers).into_iter().map(|peer| convert::peer(peer, own_type)).collect())
    }
}
