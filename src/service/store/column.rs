//! Decodes columns into domain types.

use jiff::{SignedDuration, Timestamp};
use serde::de::{DeserializeOwned, IntoDeserializer, value};
use sqlx::Row;
use sqlx::any::AnyRow;

/// Reads text, which MySQL may store as bytes.
pub fn text(row: &AnyRow, column: &str) -> Result<String, sqlx::Error> {
    row.try_get(column).or_else(|_is_binary| {
        let bytes: Vec<u8> = row.try_get(column)?;
        String::from_utf8(bytes).map_err(|error| invalid(column, error))
    })
}

/// Reads text that represents an id, a name or an enum variant.
pub(super) fn parse<T: DeserializeOwned>(row: &AnyRow, column: &str) -> Result<T, sqlx::Error> {
    T::deserialize(text(row, column)?.into_deserializer())
        .map_err(|error: value::Error| invalid(column, error))
}

/// Reads a JSON document.
pub(super) fn json<T: DeserializeOwned>(row: &AnyRow, column: &str) -> Result<T, sqlx::Error> {
    serde_json::from_str(&text(row, column)?).map_err(|error| invalid(column, error))
}

/// Reads a time in Unix milliseconds.
pub(super) fn time(row: &AnyRow, column: &str) -> Result<Timestamp, sqlx::Error> {
    time_or_null(row, column)?.ok_or_else(|| invalid(column, "unexpected NULL"))
}

/// Reads a nullable time in Unix milliseconds.
pub(super) fn time_or_null(row: &AnyRow, column: &str) -> Result<Option<Timestamp>, sqlx::Error> {
    let millis: Option<i64> = row.try_get(column)?;
    // Unlike `from_millisecond`, this covers every timestamp that can be parsed, up to the last
    // fraction of a second.
    let time = millis.map(|millis| Timestamp::from_duration(SignedDuration::from_millis(millis)));
    time.transpose().map_err(|error| invalid(column, error))
}

fn invalid(column: &str, cause: impl Into<sqlx::error::BoxDynError>) -> sqlx::Error {
    sqlx::Error::ColumnDecode {
        index: column.to_string(),
        source: cause.into(),
    }
}
