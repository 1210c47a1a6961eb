use std::collections::{BTreeMap, HashSet};
use std::collections::{BTreeSet, HashMap};

use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{Connection, OptionalExtension, Row, params};

use super::claims::{ClaimConflicts, ClaimIndex, OwnedClaim};
use super::error::StoreError;
use super::recorded::{DroppedPart, doubt_fingerprint};
use super::rows::{canonical_json_or_null, claim_in, parsed};
use super::runs::Receipt;
use super::store::{StateView, Store};
use crate::journal::entry::JournalEvent;

/// Claims and receipt of an accepted bundle, recorded before anything changes.
#[derive(Debug, Clone, PartialEq)]
pub struct Admission {
    /// Run of the admission, which must already be recorded.
    pub run: RunId,
    /// Receipt of the bundle. Its owner takes the claims.
    pub receipt: Receipt,
    /// Claims of the bundle's resources.
    pub resources: Vec<ResourceClaims>,
    /// Skipped resources, which take no new claims and keep the ones they have.
    pub skipped: Vec<ResourceId>,
    pub old: OldObjects,
}

/// Objects that their resources no longer name. Each gets an address of its own, under which it is
/// deleted.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct OldObjects {
    /// Resources that name another object now, each with the address for the old one.
    pub moved: Vec<(ResourceId, ResourceId)>,
    pub parts: Vec<DroppedPart>,
}

/// Claims of one resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceClaims {
    pub resource: ResourceId,
    /// Claims from the bundle and from the inspection of the node.
    pub claims: Vec<Claim>,
    /// Declared attributes, as a JSON object. `None` while they wait for another resource.
    pub declared: Option<CanonicalJson>,
    /// Digest of the claims, and of all that `declared` follows from. While it stays the same, nothing stored is decoded.
    pub digest: Option<[u8; 32]>,
}

/// Data that the last admission has stored with the claims of a resource.
pub struct StoredDeclaration {
    pub attributes: CanonicalJson,
    /// [`ResourceClaims::digest`]. Any other write of the resource's claims clears it.
    pub digest: Option<[u8; 32]>,
}

impl ResourceClaims {
    fn owned_by<'a>(&'a self, owner: &'a OwnerName) -> impl Iterator<Item = OwnedClaim> + 'a {
        self.claims.iter().map(|claim| OwnedClaim {
            claim: claim.clone(),
            owner: owner.clone(),
            resource: self.resource.clone(),
            declared: self.declared.clone(),
        })
    }
}

impl StateView {
    /// Returns the declarations of `owner`, by address.
    pub fn declarations(
        &self,
        owner: &OwnerName,
    ) -> Result<HashMap<String, StoredDeclaration>, StoreError> {
        declarations(&self.connection, owner).map_err(self.failed("read claims"))
    }

    /// Returns the sorted claims of each resource of `owner` whose address is not in `skipped`.
    pub fn claims_except(
        &self,
        owner: &OwnerName,
        skipped: &HashSet<String>,
    ) -> Result<BTreeMap<ResourceId, Vec<Claim>>, StoreError> {
        claims_except(&self.connection, owner, skipped).map_err(self.failed("read claims"))
    }

    /// Returns the conflicts that would prevent an admission. Takes no claims.
    ///
    /// `resources` may conflict with each other, and with resources of other owners if they cannot
    /// share an object. They may also conflict with claims that stay in place: those of `skipped`
    /// resources and of resources with an interrupted change.
    pub fn conflicts(
        &self,
        owner: &OwnerName,
        resources: &[ResourceClaims],
        skipped: &[ResourceId],
    ) -> Result<ClaimConflicts, StoreError> {
        let connection = &self.connection;
        let failed = self.failed("read claims");
        let retaining = resources_keeping_claims(connection, owner, skipped).map_err(&failed)?;
        conflicts_with(connection, owner, resources, &retaining).map_err(&failed)
    }
}

impl Store {
    /// Accepts a bundle: records its receipt and takes its claims, in one transaction. Releases
    /// the claims that this version no longer has. Skipped resources and resources with an
    /// interrupted change keep theirs.
    ///
    /// # Errors
    /// - [`ClaimConflicts`] if claims conflict. Nothing is then changed.
    /// - If the run is not recorded, or has ended.
    /// - If the database cannot be written.
    pub fn admit(&mut self, admission: &Admission) -> Result<(), StoreError> {
        let Admission { run, receipt, resources, skipped, old } = admission;
        let mut batch = self.batch()?;
        // The claims of an old object must have its address before they are replaced.
        batch.move_resources(&receipt.owner, &old.moved)?;
        batch.separate_parts(run, &receipt.owner, &old.parts)?;
        let failed = batch.failed("record claims");
        let connection = batch.connection();
        let owner = &receipt.owner;
        let retaining = resources_keeping_claims(connection, owner, skipped).map_err(&failed)?;
        let found = conflicts_with(connection, owner, resources, &retaining).map_err(&failed)?;
        if !found.is_empty() {
            return Err(StoreError::Conflicts(found));
        }
        let number = insert_receipt(batch.connection(), receipt, &failed)?;
        let bound = batch
            .connection()
            .execute(
                "UPDATE runs SET receipt = ?1 WHERE run = ?2 AND ending IS NULL",
                params![number, run.as_str()],
            )
            .map_err(&failed)?;
        if bound != 1 {
            return Err(StoreError::NotOnRecord { what: format!("run `{run}`") });
        }
        replace_claims(batch.connection(), owner, resources, &retaining).map_err(&failed)?;
        batch.log(run, None, JournalEvent::Admitted, None)?;
        batch.commit()?;
        drop(failed);
        self.running.name(run)
    }

    /// Adds claims to a resource of an admitted bundle. If any of them conflicts with a claim of
    /// another resource, adds none and returns the conflicts.
    pub(crate) fn add_claims(
        &mut self,
        owner: &OwnerName,
        resource: &ResourceId,
        claims: Vec<Claim>,
    ) -> Result<ClaimConflicts, StoreError> {
        let batch = self.batch()?;
        let failed = batch.failed("record claims");
        let connection = batch.connection();
        let declared = connection
            .query_row(
                "SELECT attributes FROM declared WHERE owner = ?1 AND resource = ?2",
                [owner.as_str(), &resource.to_string()],
                |row| canonical_json_or_null(row, "attributes"),
            )
            .optional()
            .map_err(&failed)?;
        let added = [ResourceClaims {
            resource: resource.clone(),
            claims,
            declared: declared.flatten(),
            digest: None,
        }];
        // No claim of this manifest is released here, so all of them count.
        let own = holders(connection, owner).map_err(&failed)?;
        let found = conflicts_with(connection, owner, &added, &own).map_err(&failed)?;
        if found.is_empty() {
            insert_claims(connection, owner, &added).map_err(&failed)?;
            batch.commit()?;
        }
        Ok(found)
    }
}

/// Query for claims with the declared attributes of their resources.
const SELECT_CLAIMS: &str = "SELECT * FROM claims LEFT JOIN declared USING (owner, resource)";

/// Returns the conflicts of `resources` with each other, with claims of other owners, and with
/// claims of the resources `skipped` of `owner`.
fn conflicts_with(
    connection: &Connection,
    owner: &OwnerName,
    resources: &[ResourceClaims],
    retaining: &BTreeSet<ResourceId>,
) -> rusqlite::Result<ClaimConflicts> {
    let mut index = ClaimIndex::default();
    let mut of_others = connection.prepare(&format!("{SELECT_CLAIMS} WHERE owner <> ?1"))?;
    for held in of_others.query_map([owner.as_str()], owned_claim)? {
        index.insert(held?);
    }
    let mut of_resource =
        connection.prepare(&format!("{SELECT_CLAIMS} WHERE owner = ?1 AND resource = ?2"))?;
    for resource in retaining {
        for held in of_resource.query_map([owner.as_str(), &resource.to_string()], owned_claim)? {
            index.insert(held?);
        }
    }
    let mut found = ClaimConflicts::default();
    for requested in resources.iter().flat_map(|claimed| claimed.owned_by(owner)) {
        index.check(&requested, &mut found);
        if found.more {
            break;
        }
        // Later resources of the same manifest can conflict with this one too.
        index.insert(requested);
    }
    Ok(found)
}

/// Returns the resources of `owner` that keep their claims: those that are skipped, and those with
/// an interrupted change. After an interruption, the state of the object is unknown.
fn resources_keeping_claims(
    connection: &Connection,
    owner: &OwnerName,
    skipped: &[ResourceId],
) -> rusqlite::Result<BTreeSet<ResourceId>> {
    let mut statement = connection
        .prepare("SELECT resource FROM intents WHERE owner = ?1 AND status = 'intended'")?;
    let open = statement.query_map([owner.as_str()], |row| parsed(row, "resource"))?;
    skipped.iter().cloned().map(Ok).chain(open).collect()
}

/// Returns the resources of `owner` that hold a claim.
fn holders(connection: &Connection, owner: &OwnerName) -> rusqlite::Result<BTreeSet<ResourceId>> {
    let mut statement =
        connection.prepare("SELECT DISTINCT resource FROM claims WHERE owner = ?1")?;
    statement.query_map([owner.as_str()], |row| parsed(row, "resource"))?.collect()
}

fn insert_receipt(
    connection: &Connection,
    receipt: &Receipt,
    failed: &impl Fn(rusqlite::Error) -> StoreError,
) -> Result<i64, StoreError> {
    let Receipt { owner, bundle, serial, components, policy, at } = receipt;
    let serial = i64::try_from(*serial)
        .map_err(|_| StoreError::TooLarge { what: "serial", value: *serial })?;
    let components = serde_json::to_string(components)
        .map_err(|error| failed(rusqlite::Error::ToSqlConversionFailure(Box::new(error))))?;
    connection
        .execute(
            "INSERT INTO receipts (owner, bundle, serial, components, policy, at) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
            params![owner.as_str(), bundle.bytes(), serial, components, policy, at],
        )
        .map_err(failed)?;
    Ok(connection.last_insert_rowid())
}

fn replace_claims(
    connection: &Connection,
    owner: &OwnerName,
    resources: &[ResourceClaims],
    retaining: &BTreeSet<ResourceId>,
) -> rusqlite::Result<()> {
    let mut declared = declarations(connection, owner)?;
    let mut unchanged = HashSet::with_capacity(resources.len());
    let mut others = Vec::new();
    for new in resources {
        match declared.remove_entry(&new.resource.to_string()) {
            Some((address, old)) if old.digest.is_some() && old.digest == new.digest => {
                unchanged.insert(address);
            }
            old => others.push((new, old.map(|(_, old)| old.attributes))),
        }
    }
    let mut released = claims_except(connection, owner, &unchanged)?;
    // Only differences are written. Each written row also adds a statement for an undo.
    let mut changed = Vec::new();
    for (new, attributes) in &others {
        let is_stored = released.get(&new.resource).map_or(new.claims.is_empty(), |held| {
            *attributes == new.declared
                && held.iter().collect::<BTreeSet<_>>()
                    == new.claims.iter().collect::<BTreeSet<_>>()
        });
        if is_stored {
            released.remove(&new.resource);
        } else {
            changed.push(ResourceClaims::clone(new));
        }
    }
    released.retain(|resource, _| !retaining.contains(resource));
    if !released.is_empty() || !changed.is_empty() {
        let mut delete =
            connection.prepare("DELETE FROM claims WHERE owner = ?1 AND resource = ?2")?;
        let new_claims: HashMap<_, _> =
            changed.iter().map(|new| (&new.resource, &new.claims)).collect();
        for (resource, held) in &released {
            // Another resource can then set another password, while this one is blocked or skipped.
            let is_kept = |claim| new_claims.get(resource).is_some_and(|new| new.contains(claim));
            if !held.iter().all(is_kept) {
                doubt_fingerprint(connection, owner.as_str(), resource)?;
            }
            delete.execute([owner.as_str(), &resource.to_string()])?;
        }
        insert_claims(connection, owner, &changed)?;
    }
    // Digests come last, since each write of a claim clears one. A retaining resource holds more than its digest covers.
    let mut seal =
        connection.prepare("UPDATE declared SET digest = ?3 WHERE owner = ?1 AND resource = ?2")?;
    for (new, _) in others {
        let digest = if retaining.contains(&new.resource) { None } else { new.digest };
        seal.execute(params![owner.as_str(), new.resource.to_string(), digest])?;
    }
    Ok(())
}

fn declarations(
    connection: &Connection,
    owner: &OwnerName,
) -> rusqlite::Result<HashMap<String, StoredDeclaration>> {
    let read = |row: &Row<'_>| {
        let attributes = CanonicalJson::from_canonical(row.get_ref(1)?.as_str()?);
        Ok((row.get(0)?, StoredDeclaration { attributes, digest: row.get(2)? }))
    };
    connection
        .prepare("SELECT resource, attributes, digest FROM declared WHERE owner = ?1")?
        .query_map([owner.as_str()], read)?
        .collect()
}

fn claims_except(
    connection: &Connection,
    owner: &OwnerName,
    skipped: &HashSet<String>,
) -> rusqlite::Result<BTreeMap<ResourceId, Vec<Claim>>> {
    let sql =
        "SELECT resource, domain, key, qualifier FROM claims WHERE owner = ?1 ORDER BY 1, 2, 3, 4";
    let mut query = connection.prepare(sql)?;
    let mut claims = BTreeMap::<_, Vec<_>>::new();
    let mut rows = query.query([owner.as_str()])?;
    while let Some(row) = rows.next()? {
        if !skipped.contains(row.get_ref(0)?.as_str()?) {
            claims.entry(parsed(row, 0)?).or_default().push(claim_in(row)?);
        }
    }
    Ok(claims)
}

fn insert_claims(
    connection: &Connection,
    owner: &OwnerName,
    resources: &[ResourceClaims],
) -> rusqlite::Result<()> {
    let mut insert = connection.prepare(
        "INSERT INTO claims (domain, key, qualifier, owner, resource) VALUES (?1, ?2, ?3, ?4, ?5) ON CONFLICT DO NOTHING",
    )?;
    let mut declare = connection.prepare(
        "INSERT INTO declared (owner, resource, attributes) VALUES (?1, ?2, ?3) \
         ON CONFLICT DO UPDATE SET attributes = excluded.attributes WHERE attributes <> excluded.attributes",
    )?;
    let mut forget =
        connection.prepare("DELETE FROM declared WHERE owner = ?1 AND resource = ?2")?;
    for ResourceClaims { resource, claims, declared, .. } in resources {
        let resource = resource.to_string();
        for Claim { domain, key, qualifier } in claims {
            insert.execute(params![domain, key.0, qualifier, owner.as_str(), resource])?;
        }
        match declared {
            Some(attributes) => declare.execute([owner.as_str(), &resource, attributes.text()])?,
            None => forget.execute([owner.as_str(), &resource])?,
        };
    }
    delete_unclaimed_declarations(connection, owner)
}

/// Deletes the declared attributes of the resources of `owner` that no longer hold a claim.
pub(super) fn delete_unclaimed_declarations(
    connection: &Connection,
    owner: &OwnerName,
) -> rusqlite::Result<()> {
    let sql = "DELETE FROM declared WHERE owner = ?1 AND resource NOT IN (SELECT resource FROM claims WHERE owner = ?1)";
    connection.execute(sql, [owner.as_str()]).map(drop)
}

fn owned_claim(row: &Row<'_>) -> rusqlite::Result<OwnedClaim> {
    Ok(OwnedClaim {
        claim: claim_in(row)?,
        owner: parsed(row, "owner")?,
        resource: parsed(row, "resource")?,
        declared: canonical_json_or_null(row, "attributes")?,
    })
}
