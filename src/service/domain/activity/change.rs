//! Applies a change to an activity's settings.

use serde::{Deserialize, Serialize};

use super::validate::check_stock;
use super::{
    Activity, Booking, Deduct, GateKind, Guard, LockScope, LockTerms, RateLimits, SkuStock,
};
use crate::domain::error::Refusal;
use crate::domain::strategy::{Feature, Server, StrategyKind};

/// New values for some of an activity's settings.
#[derive(Debug, Default, PartialEq, Serialize)]
pub(crate) struct SettingsChange {
    pub strategy: Option<StrategyKind>,
    pub guard: Option<Guard>,
    pub lock: Option<LockChange>,
    pub booking: Option<Booking>,
    pub gate: Option<GateChange>,
    pub buckets: Option<i64>,
    pub batch_max: Option<i64>,
    pub deduct: Option<Deduct>,
    pub pay_window_s: Option<i64>,
    pub units_per_user_max: Option<i64>,
    pub limits: Option<bool>,
    pub rate_limits: Option<RateLimits>,
    pub skus: Option<Vec<SkuStock>>,
}

/// New values for some of the lock's settings. The others stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LockChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 100, maximum = 600_000)]
    ttl_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 0, maximum = 30_000)]
    wait_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    watchdog: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scope: Option<LockScope>,
}

/// The gate to put before the strategy, or `none` to remove it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum GateChange {
    RedisLua,
    None,
}

impl SettingsChange {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns `current` with this change, validated like a new activity. A SKU that exists keeps its initial
    /// stock, because its total changes through the ledger.
    pub(crate) fn applied_to(&self, current: &Activity) -> Result<Activity, Refusal> {
        // There is no `..`, so that a new setting cannot be ignored.
        let Self {
            strategy,
            guard,
            lock,
            booking,
            gate,
            buckets,
            batch_max,
            deduct,
            pay_window_s,
            units_per_user_max,
            limits,
            rate_limits,
            ref skus,
        } = *self;
        let mut next = current.with_strategy(strategy.unwrap_or(current.strategy));

        next.guard = guard.or(next.guard);
        if let Some(lock) = lock {
            next.lock = Some(lock.applied_to(next.lock.unwrap_or_default()));
        }
        next.booking = booking.unwrap_or(next.booking);
        next.gate = match gate {
            Some(GateChange::RedisLua) => Some(GateKind::RedisLua),
            Some(GateChange::None) => None,
            None => next.gate,
        };
        next.buckets = buckets.or(next.buckets);
        next.batch_max = batch_max.unwrap_or(next.batch_max);

        next.deduct = deduct.unwrap_or(next.deduct);
        next.pay_window_s = pay_window_s.unwrap_or(next.pay_window_s);
        next.units_per_user_max = units_per_user_max.unwrap_or(next.units_per_user_max);
        next.limits = limits.unwrap_or(next.limits);
        next.rate_limits = rate_limits.or(next.rate_limits);
        if let Some(skus) = skus {
            check_stock(skus)?;
            skus.iter().for_each(|line| next.merge_sku(line));
        }
        next.complete()
    }
}

impl LockChange {
    fn applied_to(self, current: LockTerms) -> LockTerms {
        LockTerms {
            ttl_ms: self.ttl_ms.unwrap_or(current.ttl_ms),
            wait_ms: self.wait_ms.unwrap_or(current.wait_ms),
            watchdog: self.watchdog.unwrap_or(current.watchdog),
            scope: self.scope.unwrap_or(current.scope),
        }
    }
}

impl Activity {
    /// Returns the activity under another strategy, without the settings that this lacks. `deduct` stays, because
    /// it decides which orders hold units.
    pub fn with_strategy(&self, strategy: StrategyKind) -> Self {
        let lacks = |feature| !strategy.spec().supports(feature);
        let mut next = self.clone();
        next.strategy = strategy;
        if lacks(Feature::LockSettings) {
            next.guard = None;
            next.lock = None;
        }
        if let Some(lock) = &mut next.lock
            && lacks(Feature::SkuLocks)
        {
            lock.scope = LockScope::Activity;
        }
        if lacks(Feature::AsyncBooking) {
            next.booking = Booking::Sync;
        }
        if lacks(Feature::Gate) {
            next.gate = None;
        }
        if lacks(Feature::Buckets) {
            next.buckets = None;
        }
        next
    }

    fn merge_sku(&mut self, line: &SkuStock) {
        match self.skus.iter_mut().find(|known| known.sku == line.sku) {
            Some(known) => {
                known.units_per_user_max = line.units_per_user_max.or(known.units_per_user_max)
            }
            None => self.skus.push(line.clone()),
        }
    }

    /// Takes from `opened` the settings that [`Self::fixed_setting_changed_by`] compares.
    pub(crate) fn keep_fixed_settings(&mut self, opened: Self) {
        self.deduct = opened.deduct;
        self.pay_window_s = opened.pay_window_s;
        self.units_per_user_max = opened.units_per_user_max;
        self.limits = opened.limits;
        self.rate_limits = opened.rate_limits;
        self.skus = opened.skus;
    }

    /// Returns the servers on which a change to `next` would put a new task.
    pub(crate) fn servers_added_by(&self, next: &Self) -> impl Iterator<Item = Server> {
        let adds_gate = next.gate.is_some() && self.gate.is_none();
        let shares_limits =
            next.effective_rate_limits().shared && !self.effective_rate_limits().shared;
        let of_strategy = next
            .strategy
            .spec()
            .server
            .filter(|_| next.strategy != self.strategy);
        of_strategy
            .into_iter()
            .chain((adds_gate || shares_limits).then_some(Server::Redis))
    }

    /// Returns the first setting in which `next` differs, among those that are fixed from the opening on.
    pub(crate) fn fixed_setting_changed_by(&self, next: &Self) -> Option<&'static str> {
        [
            ("deduct", self.deduct != next.deduct),
            ("pay_window_s", self.pay_window_s != next.pay_window_s),
            (
                "units_per_user_max",
                self.units_per_user_max != next.units_per_user_max,
            ),
            ("limits", self.limits != next.limits),
            (
                "rate_limits",
                self.effective_rate_limits() != next.effective_rate_limits(),
            ),
            ("skus", self.skus != next.skus),
        ]
        .into_iter()
        .find_map(|(setting, differs)| differs.then_some(setting))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use strum::IntoEnumIterator;

    use super::*;

    fn activity(mut settings: Value) -> Activity {
        settings["skus"] = json!([{"sku": "tea", "stock": 5}]);
        settings["opens_at"] = json!("2030-01-01T00:00:00Z");
        settings["closes_at"] = json!("2030-01-02T00:00:00Z");
        let activity: Activity = serde_json::from_value(settings).unwrap();
        activity.complete().unwrap()
    }

    fn to(strategy: StrategyKind) -> SettingsChange {
        SettingsChange {
            strategy: Some(strategy),
            ..SettingsChange::default()
        }
    }

    #[test]
    fn any_strategy_can_follow_any_variant() {
        for settings in [
            json!({"strategy": "redlock", "guard": "lease", "gate": "redis-lua", "lock": {"scope": "sku"}}),
            json!({"strategy": "redis-watch", "booking": "async"}),
            json!({"strategy": "db-buckets", "buckets": 4}),
        ] {
            let current = activity(settings);
            for strategy in StrategyKind::iter() {
                let next = to(strategy).applied_to(&current).unwrap();
                assert_eq!(next.strategy, strategy);
                assert_eq!(current.fixed_setting_changed_by(&next), None);
            }
        }
    }

    #[test]
    fn the_settings_that_both_strategies_have_stay() {
        let lock = json!({"ttl_ms": 700, "wait_ms": 20, "watchdog": false, "scope": "sku"});
        let current = activity(json!({"strategy": "redlock", "guard": "lease", "lock": lock}));
        let change = SettingsChange {
            lock: serde_json::from_value(json!({"wait_ms": 30})).unwrap(),
            ..to(StrategyKind::Etcd)
        };
        let next = json!(change.applied_to(&current).unwrap());
        assert_eq!(next["guard"], "lease");
        assert_eq!(
            next["lock"],
            json!({"ttl_ms": 700, "wait_ms": 30, "watchdog": false, "scope": "sku"})
        );
    }

    #[test]
    fn deduction_on_payment_is_never_dropped() {
        let current =
            activity(json!({"strategy": "db-conditional-update", "deduct": "on-payment"}));
        let refusal = to(StrategyKind::Etcd).applied_to(&current).unwrap_err();
        assert!(refusal.to_string().contains("deduct"), "{refusal}");
    }
}
