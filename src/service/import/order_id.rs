//! Keeps the idempotency keys of converted activities valid.
//!
//! An order id is a hash of the activity, the user and the idempotency key, and cc06ec7 hashed them
//! differently. Keys are not stored, so old ids cannot be recomputed. Instead, a converted activity
//! keeps the old hash for all its orders.

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::{Extension, Router};
use uuid::Uuid;

use super::error::ImportError;
use super::schema::{self, Stage};
use crate::domain::activity::UserId;
use crate::domain::order::OrderId;
use crate::store::{Migrator, text};

/// Derives order ids with the hash that each activity uses. Handlers receive it as an extractor.
#[derive(Debug, Clone, Default)]
pub(crate) struct OrderIds {
    /// The set never changes while the service runs, because the conversion is offline.
    converted_activities: Option<Arc<HashSet<Uuid>>>,
}

impl OrderIds {
    /// Reads which activities were converted, and fails if the database still needs `flashlock
    /// migrate`.
    ///
    /// Call this before opening the store, which would accept a partly converted database.
    pub(crate) async fn load(database_url: &str) -> Result<Self, ImportError> {
        let mut database = Migrator::connect(database_url).await?;
        let converted_activities = match schema::stage(&mut database).await? {
            Stage::Unconverted => return Err(ImportError::Unconverted),
            Stage::Copying => return Err(ImportError::Unfinished),
            Stage::NothingToImport => None,
            Stage::Converted => Some(Arc::new(converted_activities(&mut database).await?)),
        };
        database.close().await?;
        Ok(Self {
            converted_activities,
        })
    }

    /// Makes the converted activities known to the handlers of `router`. Without any, it adds no
    /// layer.
    pub(crate) fn attach(self, router: Router) -> Router {
        if self.converted_activities.is_some() {
            router.layer(Extension(self))
        } else {
            router
        }
    }

    pub(crate) fn derive(&self, activity: Uuid, user: &UserId, key: &str) -> OrderId {
        if self
            .converted_activities
            .as_ref()
            .is_some_and(|converted| converted.contains(&activity))
        {
            let name = format!("{}\u{1f}{user}\u{1f}{key}", activity.simple());
            OrderId {
                activity,
                purchase: Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()),
            }
        } else {
            OrderId::new(activity, user, key)
        }
    }
}

impl<S: Sync> FromRequestParts<S> for OrderIds {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}

async fn converted_activities(database: &mut Migrator) -> sqlx::Result<HashSet<Uuid>> {
    let rows = database
        .rows(database.dialect.sql("SELECT id FROM legacy_activity"))
        .await?;
    let parse =
        |id: String| Uuid::parse_str(&id).map_err(|error| sqlx::Error::Decode(error.into()));
    rows.iter()
        .map(|row| text(row, "id").and_then(parse))
        .collect()
}
