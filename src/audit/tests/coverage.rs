//! A run starts where defects are likeliest, and gets no tick for what it has not tried.

use flashlock_document::Outcome;

use super::{audit, notation, run, site};
use crate::file::ShopFile;
use crate::history::{Behavior, Header, KeptMessages, Observation, Role};
use crate::results::Audit;
use crate::trial::{Experiment, Flow};
use crate::{report, schedule};

pub(super) fn summary(audit: &Audit) -> String {
    let summary = report::summary(audit, "run".as_ref());
    let conclusions = summary
        .conclusions
        .into_iter()
        .flat_map(|it| [it.headline].into_iter().chain(it.reasons));
    Vec::from_iter(conclusions.chain(summary.notes).map(|it| it.to_string())).join("\n")
}

fn safe(step: usize) -> Observation {
    Observation {
        ended_s: 10.0 + 2.0 * step as f64,
        duration_s: 2.0,
        ..run(Experiment::Interleaving, step, &[1], 1)
    }
}

#[test]
fn a_partial_run_has_a_count_and_an_estimate_instead_of_a_tick() {
    let audit = audit(vec![safe(0), safe(1)], |header| {
        header.planned.extend((2..85).map(|it| safe(it).trial))
    });
    assert_eq!(audit.whole_plan_s, Some(12.0 + 83.0 * 2.0));
    let summary = summary(&audit);
    assert!(
        summary.contains("Interleaving (2 of 85)")
            && summary.contains("about 180 s")
            && !summary.contains('✓'),
        "{summary}"
    );
}

#[test]
fn a_silent_consumer_is_untested_and_fails_a_strict_run_if_a_message_waits() {
    let runs = vec![Observation {
        silent_queues: ["close".to_string()].into(),
        ..safe(0)
    }];
    let without_message = audit(runs.clone(), |header| header.is_strict = true);
    assert_eq!(without_message.outcome, Outcome::Held);
    let summary = summary(&without_message);
    assert!(
        summary.starts_with('!') && summary.contains("delay queue: close"),
        "{summary}"
    );

    let with_message = audit(runs, |header| {
        header.is_strict = true;
        header.behavior.sites =
            [(Flow::Purchase, vec![site("PUBLISH delay", Role::Publish)])].into();
    });
    assert_eq!(with_message.outcome, Outcome::Unknown);
}

#[test]
fn a_task_that_stays_unacknowledged_is_named() {
    let keep = |header: &mut Header| {
        header.behavior.kept_messages = Some(KeptMessages {
            queues: ["celery".to_string()].into(),
            are_scheduled: true,
        })
    };
    let summary = summary(&audit(vec![safe(0)], keep));
    assert!(
        summary.starts_with('!') && summary.contains("celery unacknowledged"),
        "{summary}"
    );
}

#[test]
fn races_begin_after_the_read_of_the_stock_and_end_at_a_background_table() {
    let commands = [
        "DELETE FROM event",
        "SELECT stock FROM product",
        "SELECT rate FROM tax",
        "INSERT INTO orders",
        "COMMIT",
    ];
    let mut sites = notation::sites(&commands.map(notation::command));
    sites[0].is_consumer = true;
    sites[0].touches_books = false;
    sites[2].touches_books = false;
    let behavior = Behavior {
        sites: [(Flow::Purchase, sites)].into(),
        quantities: [(3, [commands[2].to_string()].into())].into(),
        ..Behavior::default()
    };
    let file = ShopFile::read("../../examples/shops/python/shop.toml".as_ref()).unwrap();
    let plan = schedule::with_holds(&[Experiment::Interleaving], &file, &behavior, Vec::new());

    let trials = Vec::from_iter(plan.iter().map(|it| {
        (
            behavior.site_of(&it.trial).unwrap().text.as_str(),
            it.trial.units(),
            it.trial.stock(),
        )
    }));
    assert_eq!(trials[..2], [(commands[2], 1, 1), (commands[2], 3, 4)]);
    assert_eq!(trials.last().unwrap().0, commands[0]);
}
