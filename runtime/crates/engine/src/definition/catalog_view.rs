//! The other resources of a catalog, as definition functions see them.

use wasmtime::component::Resource;

use super::state::{CatalogViewHandle, DefinitionState};
use crate::bindings::runtime::module::catalog_view::{
    Host, HostCatalogView, Peer as WitPeer, ResourceId as WitResourceId,
};
use crate::contract::Peer;
use crate::convert;

impl Host for DefinitionState {}

impl HostCatalogView for DefinitionState {
    fn of_type(
        &mut self,
        _: Resource<CatalogViewHandle>,
        type_name: String,
    ) -> wasmtime::Result<Vec<WitPeer>> {
        Ok(self.peers_where(|peer| peer.id.type_name.as_str() == type_name))
    }

    fn all(&mut self, _: Resource<CatalogViewHandle>) -> wasmtime::Result<Vec<WitPeer>> {
        Ok(self.peers_where(|_| true))
    }

    fn find(
        &mut self,
        _: Resource<CatalogViewHandle>,
        id: WitResourceId,
    ) -> wasmtime::Result<Option<WitPeer>> {
        let key = (id.type_name.as_str(), id.name.as_str());
        let peers = self.peers.as_deref().map_or(&[][..], |peers| &**peers);
        let found = peers
            .binary_search_by(|peer| (peer.id.type_name.as_str(), peer.id.name.as_str()).cmp(&key));
        Ok(found.ok().map(|index| self.to_wit_peer(&peers[index])))
    }

    fn above(
        &mut self,
        _: Resource<CatalogViewHandle>,
        path: Vec<u8>,
    ) -> wasmtime::Result<Vec<WitPeer>> {
        let found = self.peers.iter().flat_map(|peers| peers.above(&path));
        Ok(found.map(|peer| self.to_wit_peer(peer)).collect())
    }

    fn within(
        &mut self,
        _: Resource<CatalogViewHandle>,
        path: Vec<u8>,
    ) -> wasmtime::Result<Vec<WitPeer>> {
        let found = self.peers.iter().flat_map(|peers| peers.within(&path));
        Ok(found.map(|peer| self.to_wit_peer(peer)).collect())
    }

    fn drop(&mut self, handle: Resource<CatalogViewHandle>) -> wasmtime::Result<()> {
        self.table.delete(handle)?;
        Ok(())
    }
}

impl DefinitionState {
    fn peers_where(&self, predicate: impl Fn(&Peer) -> bool) -> Vec<WitPeer> {
        let peers = self.peers.iter().flat_map(|peers| peers.iter());
        peers.filter(|peer| predicate(peer)).map(|peer| self.to_wit_peer(peer)).collect()
    }

    fn to_wit_peer(&self, peer: &Peer) -> WitPeer {
        convert::peer(peer, self.own_type.as_ref())
    }
}
