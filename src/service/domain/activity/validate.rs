//! Validates the settings of a new activity.

use std::collections::HashSet;

use jiff::{SignedDuration, Timestamp};
use strum::IntoEnumIterator;
use unicode_width::UnicodeWidthChar;

use super::{Activity, Booking, Deduct, LockScope, LockTerms, Sku, SkuStock, is_units, require};
use crate::domain::error::Refusal;
use crate::domain::strategy::{Family, Feature, StrategyKind};

const BUCKETS_DEFAULT: i64 = 16;
const NAME_CHARS_MAX: usize = 100;

impl Activity {
    /// Validates a new activity's settings, and fills in the defaults of its strategy.
    pub fn complete(mut self) -> Result<Self, Refusal> {
        // Times are stored in whole milliseconds.
        for time in [&mut self.opens_at, &mut self.closes_at] {
            *time = Timestamp::from_duration(SignedDuration::from_millis(time.as_millisecond()))
                .map_err(Refusal::invalid)?;
        }
        if self.strategy.has_lock() {
            self.guard.get_or_insert_default();
            self.lock.get_or_insert_default();
        }
        if self.strategy.spec().supports(Feature::Buckets) {
            self.buckets.get_or_insert(BUCKETS_DEFAULT);
        }
        self.check()?;
        Ok(self)
    }

    fn check(&self) -> Result<(), Refusal> {
        // There is no `..`, so that a new setting has to be considered here.
        let Self {
            id: _,
            name,
            strategy: _,
            guard,
            lock,
            skus,
            opens_at,
            closes_at,
            pay_window_s,
            units_per_user_max,
            batch_max,
            booking,
            limits: _,
            rate_limits: _,
            gate,
            buckets,
            deduct,
            rehearsal: _,
            key_suffix: _,
            period: _,
        } = self;
        name.as_deref().map_or(Ok(()), check_name)?;
        check_stock(skus)?;

        if self.lock_scope() == LockScope::Sku {
            self.require_feature(Feature::SkuLocks, "/lock/scope", "lock.scope sku")?;
        }
        if *booking == Booking::Async {
            self.require_feature(Feature::AsyncBooking, "/booking", "booking async")?;
        }
        if guard.is_some() || lock.is_some() {
            let pointer = guard.map_or("/lock", |_| "/guard");
            self.require_feature(Feature::LockSettings, pointer, "guard or lock")?;
        }
        if gate.is_some() {
            self.require_feature(Feature::Gate, "/gate", "gate")?;
        }
        if buckets.is_some() {
            self.require_feature(Feature::Buckets, "/buckets", "buckets")?;
        }
        if *deduct == Deduct::OnPayment {
            self.require_feature(Feature::DeductOnPayment, "/deduct", "deduct on-payment")?;
        }

        require(opens_at < closes_at, "/closes_at", "must be after opens_at")?;
        require(
            (1..=2_592_000).contains(pay_window_s),
            "/pay_window_s",
            "must be 1 to 2,592,000 (30 days)",
        )?;
        require(
            is_units(*units_per_user_max),
            "/units_per_user_max",
            "must be 1 to 100,000,000",
        )?;
        for line in skus {
            if line.units_per_user_max > Some(*units_per_user_max) {
                return Err(Refusal::invalid_field(
                    "/units_per_user_max",
                    format!(
                        "units_per_user_max is {units_per_user_max} for a whole order, so it must be raised \
                         to allow more of {}",
                        line.sku
                    ),
                ));
            }
        }
        require(
            (1..=500).contains(batch_max),
            "/batch_max",
            "must be 1 to 500",
        )?;
        require(
            buckets.is_none_or(|buckets| (2..=64).contains(&buckets)),
            "/buckets",
            "must be 2 to 64",
        )?;
        self.effective_rate_limits().check()?;
        check_lock(lock.unwrap_or_default())
    }

    fn require_feature(
        &self,
        feature: Feature,
        pointer: &str,
        setting: &str,
    ) -> Result<(), Refusal> {
        if self.strategy.spec().supports(feature) {
            return Ok(());
        }
        let alternatives: Vec<&str> = StrategyKind::iter()
            .filter(|kind| kind.spec().supports(feature) && kind.spec().family != Family::Control)
            .map(Into::into)
            .collect();
        Err(Refusal::invalid_field(
            pointer,
            format!(
                "{} does not support {setting}; these strategies do: {}",
                self.strategy,
                alternatives.join(", ")
            ),
        ))
    }
}

/// Validates an activity's name. Its length is counted in Unicode code points.
pub(crate) fn check_name(name: &str) -> Result<(), Refusal> {
    require(
        (1..=NAME_CHARS_MAX).contains(&name.chars().count()),
        "/name",
        "must have 1 to 100 characters",
    )?;
    require(
        !name.chars().any(char::is_control),
        "/name",
        "must not have control characters, such as line breaks",
    )?;
    let is_visible = |it: char| !it.is_whitespace() && it.width() != Some(0);
    require(name.contains(is_visible), "/name", "must not be blank")
}

pub(super) fn check_stock(skus: &[SkuStock]) -> Result<(), Refusal> {
    let distinct: HashSet<&Sku> = skus.iter().map(|line| &line.sku).collect();
    require(
        (1..=100).contains(&skus.len()),
        "/skus",
        "must have 1 to 100 entries",
    )?;
    require(
        distinct.len() == skus.len(),
        "/skus",
        "must not repeat a SKU",
    )?;
    for (index, line) in skus.iter().enumerate() {
        let pointer = format!("/skus/{index}/stock");
        require(is_units(line.stock), &pointer, "must be 1 to 100,000,000")?;
        require(
            line.units_per_user_max.is_none_or(is_units),
            &format!("/skus/{index}/units_per_user_max"),
            "must be 1 to 100,000,000",
        )?;
    }
    Ok(())
}

fn check_lock(lock: LockTerms) -> Result<(), Refusal> {
    let LockTerms {
        ttl_ms,
        wait_ms,
        watchdog: _,
        scope: _,
    } = lock;
    require(
        (100..=600_000).contains(&ttl_ms),
        "/lock/ttl_ms",
        "must be 100 to 600,000",
    )?;
    require(
        (0..=30_000).contains(&wait_ms),
        "/lock/wait_ms",
        "must be 0 to 30,000",
    )
}
