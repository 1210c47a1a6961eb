//! The other resources of a catalog, as definition functions see them.

use runtime_model::key::Key;

use super::PeerQuery;
use super::state::{DefinitionState, unavailable};
use crate::bindings::runtime::module::catalog_view::{
    Host, Peer as WitPeer, ResourceId as WitResourceId,
};
use crate::convert;

/// Maximum number of queries that a call records. A guest can make any number.
const MAX_RECORDED_QUERIES: usize = 64;

/// Maximum size of the path or the name in a recorded query, in bytes.
const MAX_RECORDED_ARGUMENT_BYTES: usize = 4096;

impl Host for DefinitionState {
    fn of_type(&mut self, type_name: String) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(type_name.len(), PeerQuery::OfType(type_name))
    }

    fn all(&mut self) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(0, PeerQuery::All)
    }

    fn find(&mut self, id: WitResourceId) -> wasmtime::Result<Option<WitPeer>> {
        let size = id.type_name.len() + id.name.len();
        Ok(self.select(size, PeerQuery::Find(id.type_name, id.name))?.pop())
    }

    fn above(&mut self, path: Vec<u8>) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(path.len(), PeerQuery::Above(Key(path)))
    }

    fn within(&mut self, path: Vec<u8>) -> wasmtime::Result<Vec<WitPeer>> {
        self.select(path.len(), PeerQuery::Within(Key(path)))
    }
}

impl DefinitionState {
    fn select(
        &mut self,
        argument_bytes: usize,
        query: PeerQuery,
    ) -> wasmtime::Result<Vec<WitPeer>> {
        let (peers, own_type) =
            self.catalog.as_ref().ok_or_else(|| unavailable("catalog-view", "catalog"))?;
        let found = peers.select(&query).into_iter().map(|peer| convert::peer(peer, own_type));
        let found = found.collect();
        match &mut self.peer_queries {
            Some(queries)
                if queries.len() < MAX_RECORDED_QUERIES
                    && argument_bytes <= MAX_RECORDED_ARGUMENT_BYTES =>
            {
                queries.push(query)
            }
            queries => *queries = None,
        }
        Ok(found)
    }
}
