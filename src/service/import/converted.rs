//! Finds the activities that were converted, whose orders keep their old ids.

use std::collections::HashSet;

use uuid::Uuid;

use super::error::ImportError;
use super::schema::{self, Stage};
use crate::store::{Migrator, text};

/// Returns the converted activities, and fails if the database still needs `flashlock migrate`.
///
/// Call this before opening the store, which would accept a partly converted database.
pub(crate) async fn converted_activities(database_url: &str) -> Result<HashSet<Uuid>, ImportError> {
    let mut database = Migrator::connect(database_url).await?;
    let converted = match schema::stage(&mut database).await? {
        Stage::Unconverted => return Err(ImportError::Unconverted),
        Stage::Copying => return Err(ImportError::Unfinished),
        Stage::NothingToImport => HashSet::new(),
        Stage::Converted => read_ids(&mut database).await?,
    };
    database.close().await?;
    Ok(converted)
}

async fn read_ids(database: &mut Migrator) -> sqlx::Result<HashSet<Uuid>> {
    let rows = database
        .rows(database.dialect.sql("SELECT id FROM legacy_activity"))
        .await?;
    let parse =
        |id: String| Uuid::parse_str(&id).map_err(|error| sqlx::Error::Decode(error.into()));
    rows.iter()
        .map(|row| text(row, "id").and_then(parse))
        .collect()
}
