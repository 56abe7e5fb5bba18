//! Reports the sales that this process lacks an option or a server for.
//!
//! The request is valid, and another process or a restart can serve it. It therefore receives 503, and
//! the cause goes to the operator.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use uuid::Uuid;

use crate::app::{App, CHANGE_STRATEGY, lock};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;

/// An alarm lasts this long after the last request or job that needed its sale.
const ALARM_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(in crate::app) struct Unservable(Mutex<BTreeMap<Uuid, Alarm>>);

#[derive(Debug)]
struct Alarm {
    message: String,
    raised_at: Instant,
    is_rehearsal: bool,
}

impl Unservable {
    /// Turns the reason why a stored activity cannot run here into an alarm and a response.
    pub(in crate::app) fn report(&self, settings: &Activity, cause: &Refusal) -> Refusal {
        let activity = settings.id;
        let message = format!(
            "this process responds with 503: {cause}. To continue without it, {CHANGE_STRATEGY}"
        );
        let mut alarms = lock(&self.0);
        if !alarms.contains_key(&activity) {
            tracing::error!(%activity, "{message}");
        }
        let raised_at = Instant::now();
        alarms.insert(
            activity,
            Alarm {
                message,
                raised_at,
                is_rehearsal: settings.rehearsal,
            },
        );
        Refusal::Unavailable {
            server: "the activity's strategy",
        }
    }

    pub(in crate::app) fn contains(&self, activity: Uuid) -> bool {
        lock(&self.0).contains_key(&activity)
    }

    pub(super) fn clear(&self, activity: Uuid) {
        lock(&self.0).remove(&activity);
    }
}

impl App {
    /// Returns the alarms about the sales that this process cannot serve.
    pub(crate) fn unservable_alarms(&self) -> Vec<(Uuid, String)> {
        let mut alarms = lock(&self.unservable.0);
        alarms.retain(|_, alarm| alarm.raised_at.elapsed() < ALARM_TIME);
        let alarms = alarms.iter().filter(|(_, alarm)| !alarm.is_rehearsal);
        alarms.map(|(id, it)| (*id, it.message.clone())).collect()
    }
}
