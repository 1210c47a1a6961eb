//! Makes the records after an undo describe the objects that exist.
//!
//! The statements of [`inverse`](crate::inverse) go by address. But an object may have been renamed, created again or given
//! up since their run, and the undo may have restored only some objects. With the earlier records alone, the next apply would
//! delete an object that is no longer ours, or forget one that is.

use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::{Claim, DIRECTORY_QUALIFIER};
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{Connection, params};

use crate::inverse::TABLES;
use crate::recorded::doubt_fingerprint;
use crate::rows::{claim_in, parsed};

/// What an undo has done to the objects of a run.
pub struct UndoneRun<'u> {
    pub run: &'u RunId,
    pub owner: &'u OwnerName,
    /// Addresses with an object that stays as the run has left it.
    pub left: BTreeSet<String>,
    /// Addresses with an object that the undo has changed.
    pub restored: BTreeSet<String>,
    /// By the domain and key of each claim on an object that has a step.
    pub objects: BTreeMap<(String, String), UndoneObject>,
    /// Claims that were disowned after the run.
    pub disowned: Vec<Claim>,
    pub builtin_types: BTreeSet<&'u str>,
}

/// The result of an undo for one object, from the most certain to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UndoneObject {
    /// The run has created or changed it, and the undo has taken that back.
    Restored,
    /// The run has deleted it, and the undo has created it again.
    Recreated,
    Left,
}

impl UndoneRun<'_> {
    fn result_for(&self, object: &RecordedObject) -> Option<UndoneObject> {
        let result =
            |claim: &Claim| self.objects.get(&(claim.domain.clone(), claim.key.to_string()));
        object.claims.iter().find_map(result).copied()
    }

    /// Returns true for an object that only its foreign module understands. Its one claim identifies it, whatever its address is.
    fn is_foreign(&self, object: &RecordedObject) -> bool {
        !object.claims.is_empty()
            && object.claims.iter().all(Claim::is_in_own_domain)
            && !self.builtin_types.contains(object.resource.type_name.as_str())
    }

    fn is_disowned(&self, object: &RecordedObject) -> bool {
        self.disowned.iter().any(|claim| object.claims.contains(claim))
    }
}

struct RecordedObject {
    resource: ResourceId,
    inputs: String,
    /// The fingerprint of its secrets.
    secrets: Option<String>,
    /// Without the directories that many resources share.
    claims: BTreeSet<Claim>,
    is_created: bool,
    deletes: bool,
    gives_access: bool,
    is_converged: bool,
    /// True if the undone run has written the record.
    is_of_run: bool,
    /// True if a run after the undone one has written the record.
    is_later: bool,
}

/// The records of one owner, by address and by object.
struct RecordedObjects {
    by_address: BTreeMap<ResourceId, RecordedObject>,
    holders: BTreeMap<Claim, ResourceId>,
}

impl RecordedObjects {
    fn read(connection: &Connection, undone: &UndoneRun<'_>) -> rusqlite::Result<Self> {
        let sql = "SELECT resource, inputs, secrets, converged, run = ?2 AS is_of_run, removal ->> '$.access' IS NOT NULL AS gives_access, \
                   coalesce(removal ->> '$.is_created', 0) AS is_created, coalesce(removal ->> '$.deletes', 0) AS deletes, \
                   run IN (SELECT run FROM runs WHERE sequence > (SELECT sequence FROM runs WHERE run = ?2)) AS is_later \
                   FROM recorded WHERE owner = ?1";
        let mut by_address = BTreeMap::<ResourceId, _>::new();
        let mut records = connection.prepare(sql)?;
        let mut rows = records.query([undone.owner.as_str(), undone.run.as_str()])?;
        while let Some(row) = rows.next()? {
            let object = RecordedObject {
                resource: parsed(row, "resource")?,
                inputs: row.get("inputs")?,
                secrets: row.get("secrets")?,
                claims: BTreeSet::new(),
                is_created: row.get("is_created")?,
                deletes: row.get("deletes")?,
                gives_access: row.get("gives_access")?,
                is_converged: row.get("converged")?,
                is_of_run: row.get("is_of_run")?,
                is_later: row.get("is_later")?,
            };
            by_address.insert(object.resource.clone(), object);
        }

        let mut holders = BTreeMap::new();
        let mut claims =
            connection.prepare("SELECT * FROM claims WHERE owner = ?1 AND qualifier <> ?2")?;
        let mut rows = claims.query([undone.owner.as_str(), DIRECTORY_QUALIFIER])?;
        while let Some(row) = rows.next()? {
            if let Some(object) = by_address.get_mut(&parsed(row, "resource")?) {
                let claim = claim_in(row)?;
                holders.insert(claim.clone(), object.resource.clone());
                object.claims.insert(claim);
            }
        }
        Ok(Self { by_address, holders })
    }

    /// Returns the record that these records have of the same object.
    fn find(&self, object: &RecordedObject) -> Option<&RecordedObject> {
        object.claims.iter().find_map(|claim| self.by_address.get(self.holders.get(claim)?))
    }
}

/// Runs `restore`, which must skip the addresses that it gets, and then corrects the records that it has left.
pub(crate) fn restore_and_merge(
    connection: &Connection,
    undone: &UndoneRun<'_>,
    restore: impl FnOnce(&BTreeSet<String>) -> rusqlite::Result<()>,
) -> rusqlite::Result<()> {
    let rows = Rows { connection, owner: undone.owner.as_str() };
    let present = RecordedObjects::read(connection, undone)?;
    rows.copy_all()?;

    // The statements rebuild the records of these objects from nothing, so that no two objects mix at one address.
    let mut skipped = undone.left.clone();
    let mut types_of_modules = BTreeSet::new();
    for object in present.by_address.values().filter(|object| undone.is_foreign(object)) {
        rows.delete(&object.resource)?;
        types_of_modules.insert(object.resource.type_name.as_str());
    }
    skipped.retain(|address| {
        address
            .parse()
            .is_ok_and(|id: ResourceId| !types_of_modules.contains(id.type_name.as_str()))
    });
    restore(&skipped)?;

    let earlier = RecordedObjects::read(connection, undone)?;
    merge_objects_of_modules(&rows, undone, &present, &earlier)?;
    correct_other_objects(&rows, undone, &present, &earlier)?;
    doubt_secrets(&rows, &present, &RecordedObjects::read(connection, undone)?)?;
    rows.drop_copies()
}

/// No undo restores a password on a server, and a later run may have set another one under any address. So a fingerprint
/// only stays if the object had it right before the undo. Otherwise the next apply sets the declared secrets again.
fn doubt_secrets(
    rows: &Rows<'_>,
    present: &RecordedObjects,
    merged: &RecordedObjects,
) -> rusqlite::Result<()> {
    for object in merged.by_address.values().filter(|object| object.secrets.is_some()) {
        let is_confirmed = present.by_address.get(&object.resource).is_some_and(|last| {
            last.is_converged && last.secrets == object.secrets && last.claims == object.claims
        });
        if !is_confirmed {
            doubt_fingerprint(rows.connection, rows.owner, &object.resource)?;
        }
    }
    Ok(())
}

/// Chooses between the `present` record of each object and the `earlier` one, which the tables have now.
fn merge_objects_of_modules(
    rows: &Rows<'_>,
    undone: &UndoneRun<'_>,
    present: &RecordedObjects,
    earlier: &RecordedObjects,
) -> rusqlite::Result<()> {
    use UndoneObject::{Left, Recreated, Restored};

    // A failed or killed creation leaves a record, and perhaps no step that names its object.
    let result_for = |new: &RecordedObject| {
        let is_left =
            (new.is_of_run && !new.is_converged) || undone.left.contains(&new.resource.to_string());
        undone.result_for(new).or(is_left.then_some(Left))
    };

    for old in earlier.by_address.values().filter(|object| undone.is_foreign(object)) {
        let address = &old.resource;
        let is_same = |new: &&RecordedObject| new.inputs == old.inputs;
        let new = present.find(old).or(present.by_address.get(address).filter(is_same));
        match (new, undone.result_for(old).or_else(|| result_for(new?))) {
            (None, _) if undone.is_disowned(old) => rows.delete(address)?,
            (None, Some(Left)) => rows.delete(address)?,
            (None, Some(Recreated)) => {}
            // A run has let go of the object. A manifest that declares it again says anew whether to delete it.
            (None, _) => rows.set_flag(address, "deletes", false)?,
            (Some(new), Some(Restored | Recreated)) if new.is_later => {
                rows.set_flag(address, "deletes", new.deletes)?;
            }
            (Some(_), Some(Restored | Recreated)) => {}
            (Some(new), None) if !new.is_later => {}
            (Some(new), _) if new.claims != old.claims => {}
            (Some(new), None | Some(Left)) => rows.put_back(&new.resource, address)?,
        }
    }

    for new in present.by_address.values().filter(|object| undone.is_foreign(object)) {
        let stays = match result_for(new) {
            Some(Restored | Recreated) => false,
            Some(Left) => true,
            // The run has only found or adopted such an object.
            None => !new.is_of_run,
        };
        // After a failed replacement, a record of the old object has the claim of the new one.
        let is_old_object =
            || earlier.by_address.get(&new.resource).is_some_and(|old| old.inputs == new.inputs);
        if stays
            && earlier.find(new).is_none()
            && !is_old_object()
            && let Some(address) = rows.free_address(&new.resource)?
        {
            rows.put_back(&new.resource, &address)?;
        }
    }
    Ok(())
}

/// Other objects share their claims, as the lines of a file do. So their earlier records stand, with two corrections.
fn correct_other_objects(
    rows: &Rows<'_>,
    undone: &UndoneRun<'_>,
    present: &RecordedObjects,
    earlier: &RecordedObjects,
) -> rusqlite::Result<()> {
    let is_changed = |object: &RecordedObject| {
        undone.restored.contains(&object.resource.to_string())
            || undone.result_for(object).is_some_and(|result| result != UndoneObject::Left)
    };

    // No apply deletes an object that a run has let go of.
    let present_inputs: BTreeSet<_> = present.by_address.values().map(|new| &new.inputs).collect();
    for old in earlier.by_address.values().filter(|object| !undone.is_foreign(object)) {
        if present.find(old).is_some() || present_inputs.contains(&old.inputs) {
            continue;
        }
        let is_dropped_later = || {
            let is_gone = !old.gives_access && !present.by_address.contains_key(&old.resource);
            Ok::<_, rusqlite::Error>(
                is_gone && rows.was_on_record_after(undone.run, &old.resource)?,
            )
        };
        if undone.is_disowned(old) {
            rows.delete(&old.resource)?;
        } else if !is_changed(old) || is_dropped_later()? {
            rows.set_flag(&old.resource, "deletes", false)?;
        }
    }

    // No undo forgets an object that a later run has created.
    for new in present.by_address.values().filter(|object| !undone.is_foreign(object)) {
        if !new.is_later || !new.is_created || new.claims.is_empty() || is_changed(new) {
            continue;
        }
        match earlier.find(new) {
            Some(old) if old.resource == new.resource => {
                rows.set_flag(&new.resource, "is_created", true)?
            }
            None if rows.is_free(&new.resource)? => rows.put_back(&new.resource, &new.resource)?,
            _ => {}
        }
    }
    Ok(())
}

/// The rows of one owner in all tables of resources.
struct Rows<'c> {
    connection: &'c Connection,
    owner: &'c str,
}

impl Rows<'_> {
    fn copy_all(&self) -> rusqlite::Result<()> {
        TABLES.iter().try_for_each(|(table, ..)| {
            let sql = format!(
                "CREATE TEMP TABLE copied_{table} AS SELECT * FROM {table} WHERE owner = ?1"
            );
            self.connection.execute(&sql, [self.owner]).map(drop)
        })
    }

    fn drop_copies(&self) -> rusqlite::Result<()> {
        let drop_copy =
            |table| self.connection.execute_batch(&format!("DROP TABLE copied_{table}"));
        TABLES.iter().try_for_each(|(table, ..)| drop_copy(table))
    }

    fn delete(&self, resource: &ResourceId) -> rusqlite::Result<()> {
        // The record goes first, because its trigger notes its claims.
        TABLES.iter().rev().try_for_each(|(table, ..)| {
            let sql = format!("DELETE FROM {table} WHERE owner = ?1 AND resource = ?2");
            self.connection.execute(&sql, params![self.owner, resource.to_string()]).map(drop)
        })
    }

    /// Replaces the rows at the address `to` with the copied rows of `from`.
    fn put_back(&self, from: &ResourceId, to: &ResourceId) -> rusqlite::Result<()> {
        self.delete(to)?;
        TABLES.iter().try_for_each(|(table, key, others)| {
            let columns = [*key, others].concat().join(", ");
            let values = columns.replace("resource", "?3");
            let sql = format!(
                "INSERT INTO {table} ({columns}) SELECT {values} FROM copied_{table} WHERE owner = ?1 AND resource = ?2"
            );
            let addresses = params![self.owner, from.to_string(), to.to_string()];
            self.connection.execute(&sql, addresses).map(drop)
        })
    }

    /// Sets a member of the record's `removal`.
    fn set_flag(&self, resource: &ResourceId, name: &str, value: bool) -> rusqlite::Result<()> {
        let sql = format!(
            "UPDATE recorded SET removal = json_set(coalesce(removal, '{{}}'), '$.{name}', json('{value}')) WHERE owner = ?1 AND resource = ?2"
        );
        self.connection.execute(&sql, params![self.owner, resource.to_string()]).map(drop)
    }

    /// Returns true if the last change that `run` has made to the record has not deleted it.
    fn was_on_record_after(&self, run: &RunId, resource: &ResourceId) -> rusqlite::Result<bool> {
        let sql = "SELECT coalesce((SELECT statement LIKE 'DELETE%' FROM inverse WHERE run = ?1 AND resource = ?2 \
                   AND (statement LIKE 'DELETE FROM recorded%' OR statement LIKE 'INSERT OR REPLACE INTO recorded%') \
                   ORDER BY sequence DESC LIMIT 1), 0)";
        self.connection
            .query_row(sql, params![run.as_str(), resource.to_string()], |row| row.get(0))
    }

    fn is_free(&self, resource: &ResourceId) -> rusqlite::Result<bool> {
        let sql = "SELECT NOT EXISTS (SELECT 1 FROM recorded WHERE owner = ?1 AND resource = ?2)";
        self.connection.query_row(sql, params![self.owner, resource.to_string()], |row| row.get(0))
    }

    /// Returns `usual`, or an address that no manifest has if another object is recorded there.
    fn free_address(&self, usual: &ResourceId) -> rusqlite::Result<Option<ResourceId>> {
        let group = usual.split_key().map_or(usual.clone(), |(group, _)| group);
        let others = (1..).map_while(|number| group.instance(&format!("later {number}")).ok());
        for address in std::iter::once(usual.clone()).chain(others) {
            if self.is_free(&address)? {
                return Ok(Some(address));
            }
        }
        Ok(None)
    }
}
