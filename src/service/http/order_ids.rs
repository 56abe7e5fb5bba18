//! Derives the id of an order from its idempotency key.
//!
//! An order id is a hash of the activity, the user and the key, and cc06ec7 hashed them differently. Keys
//! are not stored, so an activity that was converted from that schema keeps the old hash for all its orders.

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::{Extension, Router};
use uuid::Uuid;

use crate::domain::activity::UserId;
use crate::domain::order::OrderId;

/// Derives order ids with the hash that each activity uses. Handlers receive it as an extractor.
#[derive(Debug, Clone, Default)]
pub(crate) struct OrderIds {
    /// The set never changes while the service runs, because the conversion is offline.
    converted_activities: Option<Arc<HashSet<Uuid>>>,
}

impl OrderIds {
    pub(crate) fn new(converted_activities: HashSet<Uuid>) -> Self {
        Self {
            converted_activities: (!converted_activities.is_empty())
                .then(|| Arc::new(converted_activities)),
        }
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
