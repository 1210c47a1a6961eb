//! Reads values of our own types from rows. A value that does not parse means that the database is
//! damaged, because only this program writes it.

use std::error::Error;
use std::str::FromStr;

use runtime_model::canonical;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::digest::TypedDigest;
use runtime_model::key::Key;
use rusqlite::types::Type;
use rusqlite::{Row, RowIndex};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value as Json;

/// Name or position of a column. A name is searched for in each row, so queries that return a row
/// for each resource use positions.
pub(super) trait Column: RowIndex + Copy {}

impl<T: RowIndex + Copy> Column for T {}

/// Parses a name, an id or a similar value from its text.
pub(super) fn parsed<T>(row: &Row<'_>, column: impl Column) -> rusqlite::Result<T>
where
    T: FromStr<Err: Error + Send + Sync + 'static>,
{
    let text = row.get_ref(column)?.as_str();
    text.map_err(|error| conversion_error(row, column, Type::Text, error))?
        .parse()
        .map_err(|error| conversion_error(row, column, Type::Text, error))
}

/// Same as `parsed`, for a column that may be null.
pub(super) fn parsed_or_null<T>(row: &Row<'_>, column: impl Column) -> rusqlite::Result<Option<T>>
where
    T: FromStr<Err: Error + Send + Sync + 'static>,
{
    let text: Option<String> = row.get(column)?;
    text.map(|text| text.parse().map_err(|error| conversion_error(row, column, Type::Text, error)))
        .transpose()
}

/// Reads a digest from its 32 bytes.
pub(super) fn digest<K>(row: &Row<'_>, column: impl Column) -> rusqlite::Result<TypedDigest<K>> {
    row.get(column).map(TypedDigest::from_bytes)
}

/// Reads an enum value from its name.
pub(super) fn word<T>(
    row: &Row<'_>,
    column: impl Column,
    parse: fn(&str) -> Option<T>,
) -> rusqlite::Result<T> {
    let word: String = row.get(column)?;
    parse(&word).ok_or_else(|| conversion_error(row, column, Type::Text, UnknownWord(word)))
}

/// Reads JSON and keeps its text.
pub(super) fn canonical_json(
    row: &Row<'_>,
    column: impl Column,
) -> rusqlite::Result<CanonicalJson> {
    checked_json(row, column, row.get(column)?)
}

/// Same as `canonical_json`, for a column that may be null.
pub(super) fn canonical_json_or_null(
    row: &Row<'_>,
    column: impl Column,
) -> rusqlite::Result<Option<CanonicalJson>> {
    let text: Option<String> = row.get(column)?;
    text.map(|text| checked_json(row, column, text)).transpose()
}

fn checked_json(
    row: &Row<'_>,
    column: impl Column,
    text: String,
) -> rusqlite::Result<CanonicalJson> {
    let is_json = serde_json::from_str::<IgnoredAny>(&text);
    is_json.map_err(|error| conversion_error(row, column, Type::Text, error))?;
    Ok(CanonicalJson::from_canonical(text))
}

/// Reads a row of the table `claims`.
pub(super) fn claim_in(row: &Row<'_>) -> rusqlite::Result<Claim> {
    Ok(Claim {
        domain: row.get("domain")?,
        key: Key(row.get("key")?),
        qualifier: row.get("qualifier")?,
    })
}

/// Deserializes a value from the JSON in a column that may be null.
pub(super) fn read_or_null<T: DeserializeOwned>(
    row: &Row<'_>,
    column: impl Column,
) -> rusqlite::Result<Option<T>> {
    let text: Option<String> = row.get(column)?;
    text.map(|text| {
        serde_json::from_str(&text)
            .map_err(|error| conversion_error(row, column, Type::Text, error))
    })
    .transpose()
}

/// Returns the canonical text of JSON, to be written to a column.
pub(super) fn canonical(json: &Json) -> rusqlite::Result<String> {
    canonical::text(json).map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))
}

fn conversion_error(
    row: &Row<'_>,
    column: impl Column,
    kind: Type,
    error: impl Error + Send + Sync + 'static,
) -> rusqlite::Error {
    match column.idx(row.as_ref()) {
        Ok(index) => rusqlite::Error::FromSqlConversionFailure(index, kind, Box::new(error)),
        Err(error) => error,
    }
}

#[derive(Debug, thiserror::Error)]
#[error("unknown value `{}`", .0.escape_debug())]
struct UnknownWord(String);
