//! Keeps what later runs have learned about an object, when an undo restores the records of an earlier run.
//!
//! The statements of [`inverse`](crate::inverse) go by address. Since their run, an object may have been renamed, created again
//! or given up. With the earlier record alone, the next apply would delete an object that is no longer ours, or forget one that is.

use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::{Claim, DIRECTORY_QUALIFIER};
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use rusqlite::{Connection, params};

use crate::inverse::TABLES;
use crate::rows::{claim_in, parsed};

/// What an undo has done to the objects of a run.
pub struct UndoneRun<'u> {
    pub run: &'u RunId,
    pub owner: &'u OwnerName,
    /// Addresses whose records stay as they are, because their objects do.
    pub left: BTreeSet<String>,
    /// Addresses of built-in types whose objects the undo has changed.
    pub changed_resources: BTreeSet<String>,
    /// Domain and key of each claim on an object that the undo has changed.
    pub changed_objects: BTreeSet<(String, String)>,
    /// Claims that were disowned after the run.
    pub disowned: Vec<Claim>,
    pub builtin_types: BTreeSet<&'u str>,
}

impl UndoneRun<'_> {
    fn has_changed(&self, object: &RecordedObject) -> bool {
        let is_changed = |claim: &Claim| {
            self.changed_objects.contains(&(claim.domain.clone(), claim.key.to_string()))
        };
        self.changed_resources.contains(&object.resource.to_string())
            || object.claims.iter().any(is_changed)
    }

    /// Returns true if the record waits outside the tables while the statements run. Its one claim tells where it belongs afterwards.
    fn sets_aside(&self, object: &RecordedObject) -> bool {
        object.is_later
            && object.claims.iter().any(Claim::is_in_own_domain)
            && !self.builtin_types.contains(object.resource.type_name.as_str())
            && !self.left.contains(&object.resource.to_string())
    }
}

struct RecordedObject {
    resource: ResourceId,
    inputs: String,
    /// Without the directories that many resources share.
    claims: BTreeSet<Claim>,
    is_created: bool,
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
        let sql = "SELECT resource, inputs, coalesce(removal ->> '$.is_created', 0) AS is_created, \
                   run IN (SELECT run FROM runs WHERE sequence > (SELECT sequence FROM runs WHERE run = ?2)) AS is_later \
                   FROM recorded WHERE owner = ?1";
        let mut by_address = BTreeMap::<ResourceId, _>::new();
        let mut records = connection.prepare(sql)?;
        let mut rows = records.query([undone.owner.as_str(), undone.run.as_str()])?;
        while let Some(row) = rows.next()? {
            let object = RecordedObject {
                resource: parsed(row, "resource")?,
                inputs: row.get("inputs")?,
                claims: BTreeSet::new(),
                is_created: row.get("is_created")?,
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

    /// Returns the address at which these records have the object.
    fn address_of(&self, object: &RecordedObject) -> Option<&ResourceId> {
        object.claims.iter().find_map(|claim| self.holders.get(claim))
    }
}

/// Runs `restore`, and then corrects the records that it has left.
pub(crate) fn keep_around(
    connection: &Connection,
    undone: &UndoneRun<'_>,
    restore: impl FnOnce() -> rusqlite::Result<()>,
) -> rusqlite::Result<()> {
    let rows = Rows { connection, owner: undone.owner.as_str() };
    let before = RecordedObjects::read(connection, undone)?;
    rows.copy_all()?;
    for object in before.by_address.values().filter(|object| undone.sets_aside(object)) {
        rows.delete(&object.resource)?;
    }

    restore()?;

    let after = RecordedObjects::read(connection, undone)?;
    let earlier_inputs: BTreeSet<_> = before.by_address.values().map(|old| &old.inputs).collect();
    for object in after.by_address.values() {
        let has_returned =
            before.address_of(object).is_none() && !earlier_inputs.contains(&object.inputs);
        if has_returned && undone.disowned.iter().any(|claim| object.claims.contains(claim)) {
            rows.delete(&object.resource)?;
        } else if has_returned && !undone.has_changed(object) {
            // A run has let go of the object. A manifest that declares it again says anew whether to delete it.
            rows.edit_removal(&object.resource, "json_remove(removal, '$.deletes')")?;
        }
    }

    let later = before.by_address.values().filter(|object| object.is_later);
    for object in later.filter(|object| !undone.has_changed(object)) {
        let is_aside = undone.sets_aside(object);
        let holder = after.address_of(object);
        if is_aside {
            let address = match holder {
                Some(address) => address.clone(),
                None => rows.free_address(&object.resource)?,
            };
            rows.put_back(&object.resource, &address)?;
        } else if object.is_created && holder == Some(&object.resource) {
            rows.edit_removal(&object.resource, "json_set(removal, '$.is_created', json('true'))")?;
        } else if object.is_created
            && !object.claims.is_empty()
            && holder.is_none()
            && rows.is_free(&object.resource)?
        {
            rows.put_back(&object.resource, &object.resource)?;
        }
    }
    rows.drop_copies()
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

    fn edit_removal(&self, resource: &ResourceId, expression: &str) -> rusqlite::Result<()> {
        let sql = format!(
            "UPDATE recorded SET removal = {expression} WHERE owner = ?1 AND resource = ?2"
        );
        self.connection.execute(&sql, params![self.owner, resource.to_string()]).map(drop)
    }

    fn is_free(&self, resource: &ResourceId) -> rusqlite::Result<bool> {
        let sql = "SELECT NOT EXISTS (SELECT 1 FROM recorded WHERE owner = ?1 AND resource = ?2)";
        self.connection.query_row(sql, params![self.owner, resource.to_string()], |row| row.get(0))
    }

    /// Returns `wanted`, or an address that no manifest has if another object is recorded there.
    fn free_address(&self, wanted: &ResourceId) -> rusqlite::Result<ResourceId> {
        let group = wanted.split_key().map_or(wanted.clone(), |(group, _)| group);
        let others = (1..).map_while(|number| group.instance(&format!("later {number}")).ok());
        for address in std::iter::once(wanted.clone()).chain(others) {
            if self.is_free(&address)? {
                return Ok(address);
            }
        }
        Ok(wanted.clone())
    }
}
