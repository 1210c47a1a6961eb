//! Queries about claims, and their manual disowning, with one journal entry for each disowned claim.
//!
//! A disowning does not touch the object: it stays on the node as it is, without an owner.

use runtime_model::catalog::{Claim, ClaimedObject, RESOURCE_DOMAIN};
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{Row, params};
use serde::{Deserialize, Serialize};

use super::api_objects::ApiObjectId;
use super::batch::Batch;
use super::error::StoreError;
use super::intents::OpenIntent;
use super::rows::{canonical, claim_in, parsed};
use super::runs;
use super::runs::{RunEnding, RunKind, RunStart};
use super::store::{StateView, Store};
use crate::journal::entry::{JournalEvent, OpenObligation};
use crate::journal::obligation::{CloseReason, ObligationStatus};
use crate::journal::status::IntentResolution;

/// A claim and its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimHolding {
    pub owner: OwnerName,
    pub held: HeldClaim,
}

/// A claim and the resource that holds it. The journal entry of a disowning stores this as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HeldClaim {
    pub resource: ResourceId,
    pub claim: Claim,
}

/// Request to disown claims.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disowning {
    /// New id for the run of the disowning.
    pub run: RunId,
    /// Owner of the claims.
    pub owner: OwnerName,
    /// Object to disown; `None` disowns all objects of the owner.
    pub object: Option<ClaimedObject>,
    /// Resources whose objects should have gone. If one of them holds `object`, all other holders
    /// keep it.
    pub undeleted: Vec<ResourceId>,
    /// Unix time in milliseconds, for display only.
    pub at: i64,
}

/// Result of a disowning.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DisownResult {
    /// Disowned claims, by resource.
    pub claims: Vec<HeldClaim>,
    /// Resources whose recorded state was deleted.
    pub forgotten: Vec<ResourceId>,
    /// Owed refreshes that were dropped.
    pub lapsed: Vec<OpenObligation>,
}

impl DisownResult {
    /// Returns true if there was nothing to disown.
    pub fn is_empty(&self) -> bool {
        self.claims.is_empty() && self.forgotten.is_empty() && self.lapsed.is_empty()
    }
}

impl StateView {
    /// Returns the claims of `owner` on `object`, sorted by owner and resource. `None` means all
    /// owners or all objects.
    pub fn holdings(
        &self,
        owner: Option<&OwnerName>,
        object: Option<&ClaimedObject>,
    ) -> Result<Vec<ClaimHolding>, StoreError> {
        let sql = "SELECT owner, resource, domain, key, qualifier FROM claims \
                   WHERE (?1 IS NULL OR owner = ?1) AND (?2 IS NULL OR (domain = ?2 AND key = ?3)) \
                   ORDER BY owner, resource, domain, key, qualifier";
        let domain = object.map(|object| &object.domain);
        let key = object.map(|object| &object.key.0);
        self.query_all(
            "read claims",
            sql,
            params![owner.map(OwnerName::as_str), domain, key],
            holding,
        )
    }

    /// Returns the claims of all owners but `owner`.
    pub fn holdings_of_others(&self, owner: &OwnerName) -> Result<Vec<ClaimHolding>, StoreError> {
        let sql = "SELECT owner, resource, domain, key, qualifier FROM claims WHERE owner < ?1 OR owner > ?1";
        self.query_all("read claims", sql, [owner.as_str()], holding)
    }

    /// Returns true if `owner` has disowned `object` manually, in a run that is still recorded.
    pub fn has_disowned(
        &self,
        owner: &OwnerName,
        object: &ClaimedObject,
    ) -> Result<bool, StoreError> {
        let is_on_object =
            |held: &HeldClaim| held.claim.domain == object.domain && held.claim.key == object.key;
        Ok(self.disowned_claims(Some(owner), None)?.iter().any(is_on_object))
    }

    /// Returns the claims that `owner`, or else anybody, has disowned in the runs that are still recorded, or only in those `after` a run.
    pub fn disowned_claims(
        &self,
        owner: Option<&OwnerName>,
        after: Option<&RunId>,
    ) -> Result<Vec<HeldClaim>, StoreError> {
        let failed = self.failed("read the journal");
        let sql = "SELECT detail FROM events JOIN runs USING (run) WHERE (?1 IS NULL OR runs.owner = ?1) AND event = ?2 AND detail IS NOT NULL \
                   AND runs.sequence > coalesce((SELECT sequence FROM runs WHERE run = ?3), -1)";
        let mut statement = self.connection.prepare(sql).map_err(&failed)?;
        let values = params![
            owner.map(OwnerName::as_str),
            JournalEvent::Disowned.as_str(),
            after.map(RunId::as_str)
        ];

        let mut claims = Vec::new();
        for detail in statement.query_map(values, |row| row.get::<_, String>(0)).map_err(&failed)? {
            claims.extend(serde_json::from_str::<HeldClaim>(&detail.map_err(&failed)?));
        }
        Ok(claims)
    }

    /// Returns what a disowning would remove. Writes nothing.
    ///
    /// # Errors
    /// [`StoreError::Blocked`] if an affected resource has an interrupted change, because the
    /// state of its object is unknown. Also if the database cannot be read.
    pub fn disownable(
        &self,
        Disowning { owner, object, undeleted, .. }: &Disowning,
    ) -> Result<DisownResult, StoreError> {
        let mut claims: Vec<HeldClaim> = self
            .holdings(Some(owner), object.as_ref())?
            .into_iter()
            .map(|holding| holding.held)
            .collect();
        if object.is_some() && claims.iter().any(|held| undeleted.contains(&held.resource)) {
            claims.retain(|held| undeleted.contains(&held.resource));
        }
        let concerns = |resource: &ResourceId| {
            let is_named = |object: &ClaimedObject| {
                object.domain == RESOURCE_DOMAIN
                    && object.key.to_string() == resource.to_string()
                    && undeleted.contains(resource)
            };
            object.as_ref().is_none_or(is_named)
                || claims.iter().any(|held| held.resource == *resource)
        };
        let is_lost = |open: &OpenIntent| open.status.is_lost() && concerns(&open.resource);
        if let Some(open) = self.open_intents(Some(owner))?.into_iter().find(is_lost) {
            return Err(StoreError::Blocked { resource: open.resource, intent: open.intent });
        }
        // After a failed rename, the record of an API object is with a resource that claims another one.
        let is_disowned = |id: &ApiObjectId| object.as_ref().is_none_or(|object| id.is(object));
        let mut recorded = self.recorded_of(owner)?;
        recorded.retain(|resource, record| {
            concerns(resource) || record.removal.api_object.as_deref().is_some_and(is_disowned)
        });
        let forgotten = recorded.into_keys().collect();

        for (id, entry) in self.api_objects(owner, None)? {
            let is_held = claims.iter().any(|held| held.claim == id.claim);
            if entry.awaits_deletion() && is_disowned(&id) && !is_held {
                claims.push(HeldClaim { resource: entry.resource, claim: id.claim });
            }
        }

        // After the disowning of a single object, its resource is still declared. It takes the
        // object again with the next version, and owes its refresh until then.
        let lapsed = if object.is_none() { self.open_obligations(owner)? } else { Vec::new() };
        let lapsed =
            lapsed.into_iter().filter(|owed| owed.status == ObligationStatus::Owed).collect();
        Ok(DisownResult { claims, forgotten, lapsed })
    }
}

impl Store {
    /// Disowns claims of one owner, in one transaction with the run that does it. Adds a journal
    /// entry for each claim, and deletes the recorded state of the affected resources. Failed
    /// changes of these resources are settled as abandoned. If all objects are disowned, the
    /// refreshes that the owner owes are dropped. Records nothing if there is nothing to disown.
    pub fn disown(&mut self, disown: &Disowning) -> Result<DisownResult, StoreError> {
        let Disowning { run, owner, object, at, .. } = disown;
        let disowned = self.view().disownable(disown)?;
        let failed = self.view().open_intents(Some(owner))?.into_iter();
        let failed = failed.filter(|open| {
            object.is_none()
                || disowned.forgotten.contains(&open.resource)
                || disowned.claims.iter().any(|held| held.resource == open.resource)
        });
        let failed: Vec<OpenIntent> = failed.collect();
        if disowned.is_empty() && failed.is_empty() {
            return Ok(disowned);
        }
        let listed = self.view().api_objects(owner, None)?;
        let mut batch = self.batch()?;
        let start = RunStart {
            author: None,
            run: run.clone(),
            kind: RunKind::Disown,
            owner: Some(owner.clone()),
            at: *at,
        };
        runs::begin(&mut batch, &start)?;
        for held in &disowned.claims {
            disown_claim(&mut batch, disown, held)?;
        }
        super::admission::delete_unclaimed_declarations(batch.connection(), owner)
            .map_err(batch.failed("disown claims"))?;
        for open in failed {
            batch.resolve(
                run,
                open.intent,
                IntentResolution::Abandoned,
                Some("the object was disowned"),
            )?;
        }
        forget(&batch, owner, &disowned.forgotten)?;
        // An undo can still bring a deleted object back, which then needs its entry.
        for (id, entry) in &listed {
            if entry.may_exist() && object.as_ref().is_none_or(|object| id.is(object)) {
                batch.forget_api_object(owner, id)?;
            }
        }
        for owed in &disowned.lapsed {
            batch.close_obligation(
                owed.obligation,
                CloseReason::Orphaned,
                Some("the claims of the owner were disowned"),
            )?;
        }
        runs::end(&mut batch, run, RunEnding::Disowned, *at, None)?;
        batch.commit()?;
        Ok(disowned)
    }
}

fn disown_claim(
    batch: &mut Batch<'_>,
    disown: &Disowning,
    held: &HeldClaim,
) -> Result<(), StoreError> {
    let failed = batch.failed("disown claims");
    let HeldClaim { resource, claim: Claim { domain, key, qualifier } } = held;
    batch
        .connection()
        .execute(
            "DELETE FROM claims WHERE domain = ?1 AND key = ?2 AND qualifier = ?3 AND owner = ?4 AND resource = ?5",
            params![domain, key.0, qualifier, disown.owner.as_str(), resource.to_string()],
        )
        .map_err(&failed)?;
    crate::recorded::doubt_fingerprint(batch.connection(), disown.owner.as_str(), resource)
        .map_err(&failed)?;
    let json = serde_json::to_value(held)
        .map_err(|error| failed(rusqlite::Error::ToSqlConversionFailure(Box::new(error))))?;
    let detail = canonical(&json).map_err(&failed)?;
    batch.log(&disown.run, None, JournalEvent::Disowned, Some(&detail))
}

/// Deletes the recorded state of `resources`, within a transaction.
pub(super) fn forget(
    batch: &Batch<'_>,
    owner: &OwnerName,
    resources: &[ResourceId],
) -> Result<(), StoreError> {
    let failed = batch.failed("delete recorded state");
    for resource in resources {
        let key = params![owner.as_str(), resource.to_string()];
        batch
            .connection()
            .execute("DELETE FROM recorded WHERE owner = ?1 AND resource = ?2", key)
            .map_err(&failed)?;
    }
    Ok(())
}

fn holding(row: &Row<'_>) -> rusqlite::Result<ClaimHolding> {
    Ok(ClaimHolding {
        owner: parsed(row, "owner")?,
        held: HeldClaim { resource: parsed(row, "resource")?, claim: claim_in(row)? },
    })
}

#[cfg(test)]
mod tests;
