//! The checks accept what a design permits, and still detect its anomalies.

use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Configuration, Subject, Variant};
use flashlock_trial::journal::Phase;

use super::*;

fn violations(variant: Option<Variant>, events: &[Event]) -> String {
    let trial = Trial {
        subject: Subject::of_service(Configuration::plain(StrategyKind::NoLock), variant),
        ..Trial::default()
    };
    violations_of(&trial, events)
}

fn violations_of(trial: &Trial, events: &[Event]) -> String {
    let failed = failed_checks_of(trial, events);
    let ids: Vec<_> = failed.split(' ').filter(|id| !id.ends_with('-')).collect();
    ids.join(" ")
}

/// Four users order two units. Two pay in time, one pays too late, and one never pays.
fn sale_with_deduction_on_payment() -> Vec<Event> {
    vec![
        returned("payments", 30, "1"),
        returned("payments", 40, "2"),
        returned("refund-due", 50, "3"),
        order("1", "u1", "PAID", 1, 2),
        order("2", "u2", "PAID", 1, 2),
        order("3", "u3", "CLOSED", 0, 2),
        order("4", "u4", "PENDING_PAYMENT", 0, 1),
        stock(0),
        call(20, "u1", 0, Booked, Some("1")),
        call(21, "u2", 0, Booked, Some("2")),
        call(22, "u3", 0, Booked, Some("3")),
        call(23, "u4", 0, Booked, Some("4")),
        call(90, "u5", 0, SoldOut, None),
        Event(99, "journal".into(), EventKind::End),
    ]
}

#[test]
fn with_deduction_on_payment_only_paid_orders_hold_units() {
    let variant = Some(Variant::DeductOnPayment);
    let valid = sale_with_deduction_on_payment();
    assert_eq!(violations(variant, &valid), "");
    assert_eq!(violations(None, &valid), "S1 S4");

    let pending = "PENDING_PAYMENT";
    for (index, anomaly, expected) in [
        (2, returned("payments", 50, "3"), "S1 S4"),
        (2, returned("refund-due", 30, "3"), "S7"),
        (3, order("1", "u1", "PAID", 0, 2), "S2 S4"),
        (3, order("1", "u1", pending, 0, 1), "S2 S4"),
        (5, order("3", "u3", "PAID", 1, 2), "S1 S2 S4"),
        (5, order("3", "u3", pending, 0, 1), "S4"),
        (6, order("4", "u4", pending, 1, 1), "S1 S2 S4"),
        (6, order("4", "u4", "CLOSED", 0, 2), "S4"),
        (7, stock(1), "S2 S7"),
    ] {
        let mut events = valid.clone();
        events[index] = anomaly;
        assert_eq!(
            violations(variant, &events),
            expected,
            "{:?}",
            events[index]
        );
    }
}

#[test]
fn tokens_are_ordered_within_a_sku_but_not_across_skus() {
    let with_lower_token = |lock: &str, row: &'static str| {
        let mut grant = granted(30, 1);
        grant.2.try_as_lock_mut().unwrap().name = lock.to_string();
        let mut write = write(1, 0, 1, "u4");
        write.1 = row.into();
        let mut events = valid_history();
        let end = events.pop().unwrap();
        events.extend([grant, write, end]);
        violations(Some(Variant::SkuLocks), &events)
    };
    assert_eq!(with_lower_token("other", "tea1"), "");
    assert_eq!(with_lower_token("sale", "database"), "L3 L4");
}

#[test]
fn a_gate_may_refuse_a_unit_only_while_a_duplicate_reserves_it() {
    let sale = |duplicate_refused_at| {
        [
            call(20, "u1", 0, Booked, Some("1")),
            call(duplicate_refused_at, "u1", 1, AlreadyBought, None),
            call(40, "u2", 0, SoldOut, None),
            call(70, "u3", 0, Booked, Some("3")),
            stock(0),
            order("1", "u1", "PENDING_PAYMENT", 1, 1),
            order("3", "u3", "PENDING_PAYMENT", 1, 1),
            Event(99, "journal".into(), EventKind::End),
        ]
    };
    assert_eq!(violations(Some(Variant::Gate), &sale(45)), "");
    assert_eq!(violations(Some(Variant::Gate), &sale(25)), "S7");
    assert_eq!(violations(None, &sale(45)), "S7");

    let redis_lua = Trial {
        subject: StrategyKind::RedisLua.into(),
        ..Trial::default()
    };
    assert_eq!(violations_of(&redis_lua, &sale(45)), "");
    assert_eq!(violations_of(&redis_lua, &sale(25)), "S7");
}

#[test]
fn each_purchase_that_bypassed_a_slow_gate_explains_one_late_order() {
    let sale = |fallbacks: u64| {
        // The counter is cumulative, so fallbacks from earlier sales explain nothing.
        let sample = |at, total| {
            let counters = [("flashlock_gate_fallbacks_total".into(), total)];
            Event(at, "flashlock".into(), EventKind::Work(counters.into()))
        };
        [
            sample(1, 5),
            Event(2, "buyers".into(), EventKind::Phase(Phase::Selling)),
            call(20, "u1", 0, SoldOut, None),
            call(40, "u2", 0, Booked, Some("2")),
            call(41, "u3", 0, Booked, Some("3")),
            sample(50, 5 + fallbacks),
            Event(51, "buyers".into(), EventKind::Phase(Phase::Over)),
            stock(0),
            order("2", "u2", "PENDING_PAYMENT", 1, 1),
            order("3", "u3", "PENDING_PAYMENT", 1, 1),
            Event(99, "journal".into(), EventKind::End),
        ]
    };
    let verdicts = [0, 1, 2].map(|fallbacks| violations(Some(Variant::Gate), &sale(fallbacks)));
    assert_eq!(verdicts, ["S7", "S7", ""]);
}
