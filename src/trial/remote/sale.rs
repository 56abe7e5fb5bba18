//! Reads a sale's settings and results, and creates its rehearsals.

use flashlock_lab::LabError;
use flashlock_service::domain::activity::Activity;
use reqwest::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{Remote, url};

/// The fields that a read of an activity adds to its settings.
const STATUS_FIELDS: [&str; 3] = ["state", "phase", "available"];

/// How fast a sale has sold, by the database's clock.
#[derive(Debug, Clone, Copy, Deserialize)]
pub struct Speed {
    pub orders: u64,
    pub time_to_sell_out_s: Option<f64>,
}

#[derive(Deserialize)]
struct Results {
    speed: Speed,
}

impl Remote {
    /// Returns an activity's settings, with its current total stock.
    pub async fn settings(&self, activity: Uuid) -> Result<Activity, LabError> {
        let url = url(&self.urls[0], &format!("/v1/activities/{activity}"))?;
        let mut fields: Map<String, Value> = self.get(url).await?;
        fields.retain(|name, _| !STATUS_FIELDS.contains(&name.as_str()));
        serde_json::from_value(fields.into()).map_err(|error| {
            LabError::other(format!(
                "this version cannot read the activity's settings, so use that of the service: {error}"
            ))
        })
    }

    /// Creates a rehearsal with the id and the settings of `activity`, which opens now.
    pub(crate) async fn create_rehearsal(&self, activity: &Activity) -> Result<(), LabError> {
        let mut settings = json!(activity);
        settings["rehearsal"] = json!(true);
        settings["opens_at"] = Value::Null;
        settings["closes_at"] = Value::Null;

        self.own(activity.id);
        let url = url(&self.urls[0], "/v1/activities")?;
        let created = self.request::<IgnoredAny>(Method::POST, url, Some(&settings));
        match created.await {
            // An attempt whose response was 503 may have created it.
            Err(error) if self.settings(activity.id).await.is_err() => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub(crate) async fn speed(&self, activity: Uuid) -> Result<Speed, LabError> {
        let url = url(&self.urls[0], &format!("/v1/activities/{activity}/results"))?;
        Ok(self.get::<Results>(url).await?.speed)
    }
}
