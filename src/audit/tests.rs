//! The verdicts on small histories. `tests/audit.rs` produces them with real shops.

mod coverage;
mod notation;
mod stored;

use flashlock_document::Outcome;

use super::file::{EXAMPLE, ShopFile};
use super::history::{
    Answer, Attempt, Books, Effect, Event, EventKind, FORMAT, Header, History, Lane, Observation,
    Rival, Role, Site, Verb,
};
use super::invariant::{Severity, Symptom};
use super::remedy::Remedy;
use super::results::{Audit, Verdict};
use super::trial::{Experiment, Flow, Position, Trial};

/// Returns a run at `step` in which `winners` have succeeded, and the books count `sold`.
fn run(experiment: Experiment, step: usize, winners: &[u64], sold: i64) -> Observation {
    let position = Position {
        step,
        command: None,
        occurrence: 0,
    };
    let trial = Trial::new(experiment, Flow::Purchase, Some(position));
    let attempt = |buyer, answer, is_late| Attempt {
        buyer,
        flow: Flow::Purchase,
        answer,
        is_late,
        longest_request_ms: 100,
        is_sold_out: false,
    };
    let mut attempts: Vec<_> = winners
        .iter()
        .map(|buyer| attempt(*buyer, Answer::Succeeded, false))
        .collect();
    attempts.push(attempt(99, Answer::Refused, true));
    let books = Some(Books {
        sold,
        ..Books::default()
    });
    Observation {
        is_reached: true,
        attempts,
        books,
        final_books: books,
        ..Observation::new(trial)
    }
}

fn audit(observations: Vec<Observation>, configure: fn(&mut Header)) -> Audit {
    let mut header = Header::default();
    for Observation { trial, .. } in &observations {
        if !header.planned.contains(trial) {
            header.planned.push(trial.clone());
            header.experiments.push(trial.experiment);
        }
    }
    header.experiments.dedup();
    configure(&mut header);
    Audit::new(&History {
        spoiled: Vec::new(),
        background: Vec::new(),
        header,
        observations,
        is_finished: true,
        damaged_lines: 0,
    })
}

fn site(command: &str, role: Role) -> Site {
    Site {
        position: Position {
            step: 0,
            command: Some(command.to_string()),
            occurrence: 0,
        },
        text: command.to_string(),
        role,
        touches_books: true,
        round_trips: 1,
        holds_lease: false,
        effect: Effect::None,
        is_consumer: false,
        verb: Verb::Other,
        touches_stock: false,
    }
}

fn findings(audit: &Audit) -> Vec<(Symptom, Severity)> {
    audit
        .findings
        .iter()
        .map(|it| (it.symptom, it.severity))
        .collect()
}

#[test]
fn a_violation_counts_once_it_is_repeated() {
    let oversold = run(Experiment::Interleaving, 0, &[1, 2], 2);
    let safe = run(Experiment::Interleaving, 0, &[1], 1);
    assert_eq!(audit(vec![safe.clone()], |_| ()).outcome, Outcome::Held);
    assert_eq!(
        audit(vec![oversold.clone(), safe], |_| ()).outcome,
        Outcome::Unknown
    );
    assert_eq!(audit(vec![oversold; 2], |_| ()).outcome, Outcome::Violated);
}

#[test]
fn duplicates_and_stranded_units_are_defects_only_against_a_key_or_a_promise() {
    let duplicate = vec![run(Experiment::DoubleClick, 0, &[1, 1], 2); 2];
    let stranded = vec![run(Experiment::LostReply, 0, &[1], 1); 2];
    let both = [duplicate, stranded].concat();

    let silent = audit(both.clone(), |_| ());
    assert_eq!(silent.outcome, Outcome::Held);
    assert_eq!(
        findings(&silent),
        [
            (Symptom::Stranded, Severity::Warning),
            (Symptom::DuplicateOrder, Severity::Warning)
        ]
    );

    let promised = audit(both, |header| {
        header.keyed_flows = vec![Flow::Purchase];
        header.promises.recover_s = Some(1);
    });
    assert_eq!(
        findings(&promised),
        [
            (Symptom::Stranded, Severity::Defect),
            (Symptom::DuplicateOrder, Severity::Defect)
        ]
    );
}

#[test]
fn an_order_that_a_queue_loses_after_a_fault_is_a_defect_without_a_promise() {
    let lost = vec![run(Experiment::FailedRequest, 0, &[1], 0); 2];
    let audit = audit(lost, |header| header.behavior.is_queued = true);
    assert_eq!(
        findings(&audit),
        [(Symptom::MissingOrder, Severity::Defect)]
    );
    assert_eq!(audit.outcome, Outcome::Violated);
}

#[test]
fn a_second_payment_is_a_defect_without_a_key_or_a_promise() {
    let mut paid_twice = run(Experiment::DoublePay, 0, &[1], 1);
    paid_twice.attempts.pop();
    paid_twice.books.as_mut().unwrap().payments = Some(2);
    assert_eq!(
        findings(&audit(vec![paid_twice; 2], |_| ())),
        [(Symptom::DuplicatePayment, Severity::Defect)]
    );
}

#[test]
fn a_file_may_still_promise_idempotency_keys() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("shop.toml");
    std::fs::write(&path, format!("{EXAMPLE}idempotency_keys = true\n")).unwrap();
    assert_eq!(ShopFile::read(&path).unwrap().promises.recover_s, Some(10));
}

#[test]
fn an_oversell_during_a_request_that_outlasted_a_lease_is_a_limit() {
    let oversold = vec![run(Experiment::Interleaving, 0, &[1, 2], 2); 2];
    let short = audit(oversold.clone(), |header| {
        header.behavior.leases = [("lock".into(), 100)].into()
    });
    assert_eq!(findings(&short), [(Symptom::Oversold, Severity::Limit)]);
    assert_eq!(short.outcome, Outcome::Held);

    let long = audit(oversold, |header| {
        header.behavior.leases = [("lock".into(), 101)].into()
    });
    assert_eq!(long.outcome, Outcome::Violated);
}

#[test]
fn a_missing_order_is_no_defect_while_the_shop_may_be_at_work() {
    let mut missing = run(Experiment::Interleaving, 0, &[1], 0);
    assert_eq!(
        findings(&audit(vec![missing.clone(); 2], |_| ())),
        [(Symptom::MissingOrder, Severity::Defect)]
    );

    missing.doubt = Some("a request timed out".to_string());
    let slow = audit(vec![missing; 2], |_| ());
    assert_eq!(
        (slow.outcome, findings(&slow)),
        (Outcome::Unknown, Vec::new())
    );
}

#[test]
fn overlapping_windows_have_one_cause() {
    let oversold = |experiment, step| vec![run(experiment, step, &[1, 2, 3, 4], 4); 2];
    let runs = [
        oversold(Experiment::Interleaving, 0),
        oversold(Experiment::Interleaving, 1),
        oversold(Experiment::DoubleClick, 1),
        oversold(Experiment::Lease, 0),
        oversold(Experiment::LostReply, 0),
    ];
    let audit = audit(runs.concat(), |_| ());
    let experiments: Vec<_> = audit
        .findings
        .iter()
        .map(|it| it.experiments.len())
        .collect();
    assert_eq!(experiments, [3, 1]);
}

/// Moves the position of `observation` before `command`.
fn before(command: &str, mut observation: Observation) -> Observation {
    observation.trial.position.as_mut().unwrap().command = Some(command.to_string());
    observation
}

#[test]
fn a_lost_update_is_not_hidden_by_a_check_in_an_earlier_request() {
    let oversold = run(Experiment::Interleaving, 1, &[1, 2], 2);
    let mut lost_update = before("UPDATE", run(Experiment::CriticalSection, 1, &[1, 2], 2));
    lost_update.final_books.as_mut().unwrap().left = Some(99);
    let within_request = [before("UPDATE", oversold.clone()), lost_update];
    let runs = [within_request.clone(), within_request].concat();
    assert_eq!(
        findings(&audit(runs.clone(), |_| ())),
        [(Symptom::Oversold, Severity::Defect)]
    );

    assert_eq!(
        findings(&audit([vec![oversold; 2], runs].concat(), |_| ())),
        [
            (Symptom::Oversold, Severity::Defect),
            (Symptom::BooksDisagree, Severity::Defect)
        ]
    );
}

#[test]
fn a_partial_sweep_starts_the_critical_section_at_a_write() {
    let probe = |command, rival| {
        let mut observation = before(command, run(Experiment::CriticalSection, 0, &[1, 2], 2));
        observation.attempts.pop();
        observation.rival = Some(rival);
        observation
    };
    let runs = vec![
        probe("UPDATE", Rival::Finished(Answer::Succeeded)),
        probe("COMMIT", Rival::Blocked),
    ];
    let audit = audit(runs, |header| {
        let commands = [
            ("UPDATE", Role::Write),
            ("SELECT", Role::Read),
            ("COMMIT", Role::Commit),
            ("POST", Role::Boundary),
        ];
        let sites = commands.map(|(command, role)| site(command, role));
        header.behavior.sites = [(Flow::Purchase, sites.to_vec())].into();
    });
    let section = audit.critical_section.unwrap();
    assert_eq!(section.starts_with.unwrap(), "UPDATE");
    assert_eq!((section.round_trips, section.is_complete), (2, false));
}

#[test]
fn a_position_that_was_never_reached_is_untested() {
    let mut unreached = run(Experiment::Interleaving, 0, &[1], 1);
    unreached.is_reached = false;
    assert_eq!(
        audit(vec![unreached.clone()], |_| ()).outcome,
        Outcome::Unknown
    );

    let partial = audit(
        vec![unreached, run(Experiment::Interleaving, 1, &[1], 1)],
        |_| (),
    );
    let result = &partial.experiments[0];
    assert_eq!(
        (result.verdict, result.tested, result.untested),
        (Verdict::Pass, 1, 1)
    );
}

#[test]
fn a_warning_that_was_seen_once_is_kept_and_makes_a_strict_run_inconclusive() {
    let stranded = run(Experiment::Kill, 0, &[1], 1);
    let mut missed = run(Experiment::Kill, 0, &[1, 2, 3], 3);
    missed.is_reached = false;
    let runs = vec![stranded, missed];

    let lenient = audit(runs.clone(), |_| ());
    assert_eq!(findings(&lenient), [(Symptom::Stranded, Severity::Warning)]);
    assert_eq!(lenient.experiments[0].verdict, Verdict::Warning);
    assert_eq!(
        audit(runs, |header| header.is_strict = true).outcome,
        Outcome::Unknown
    );
}

#[test]
fn a_second_symptom_of_one_experiment_is_repeated_too() {
    let lost = run(Experiment::LostReply, 1, &[1], 0);
    let mut history = History::new(Header::default());
    history.header.promises.recover_s = Some(1);
    history.observations = vec![run(Experiment::LostReply, 0, &[1], 1); 2];
    history.observations.push(lost);
    history.observations = history
        .observations
        .into_iter()
        .map(|it| before("INSERT", it))
        .collect();
    assert!(super::finding::needs_repeat(
        &history,
        &history.observations[2].trial
    ));
}

#[test]
fn an_oversell_at_the_time_limit_is_kept() {
    let mut cut_short = run(Experiment::Interleaving, 1, &[1, 2], 2);
    cut_short.is_cut_short = true;
    cut_short.final_books = None;
    let audit = audit(
        vec![run(Experiment::Interleaving, 0, &[1], 1), cut_short],
        |_| (),
    );
    assert_eq!(findings(&audit), [(Symptom::Oversold, Severity::Defect)]);
    assert_eq!(audit.outcome, Outcome::Unknown);
}

#[test]
fn a_counter_has_lost_a_unit_only_if_it_was_short_while_positive() {
    let with_left = |left| {
        let mut observation = run(Experiment::DoublePay, 0, &[1], 3);
        observation.books = Some(Books {
            held: None,
            sold: 1,
            left: Some(left),
            payments: None,
        });
        observation.final_books.as_mut().unwrap().left = Some(-1);
        findings(&audit(vec![observation; 2], |header| {
            header.format = FORMAT
        }))
    };
    assert_eq!(with_left(1), [(Symptom::LostUnit, Severity::Warning)]);
    assert_eq!(with_left(2), []);
}

fn plan_write(header: &mut Header) {
    let write = Site {
        effect: Effect::Change,
        ..site("UPDATE", Role::Write)
    };
    let trial = Trial::new(
        Experiment::Interleaving,
        Flow::Purchase,
        Some(write.position.clone()),
    );
    if !header.planned.contains(&trial) {
        header.planned.push(trial);
    }
    header.behavior.sites = [(Flow::Purchase, vec![write])].into();
}

#[test]
fn a_write_that_the_time_limit_left_out_makes_the_run_inconclusive() {
    let audit = audit(vec![run(Experiment::Interleaving, 0, &[1], 1)], plan_write);
    assert_eq!(audit.outcome, Outcome::Unknown);
    assert_eq!(audit.experiments[0].verdict, Verdict::Inconclusive);
    let summary = coverage::summary(&audit);
    for line in [
        "that the time limit left untested: 1.",
        "? Stopped before all writes were tested: Interleaving (1 of 2)",
    ] {
        assert!(summary.contains(line), "{summary}");
    }
}

#[test]
fn a_race_of_actions_that_the_time_limit_left_out_makes_the_run_inconclusive() {
    let audit = audit(vec![run(Experiment::Actions, 0, &[1, 2], 2)], |header| {
        header
            .planned
            .push(run(Experiment::Actions, 1, &[1, 2], 2).trial)
    });
    assert_eq!(
        (audit.outcome, findings(&audit)),
        (Outcome::Unknown, Vec::new())
    );
}

#[test]
fn only_a_strict_run_needs_a_result_at_a_write_that_was_never_reached() {
    let mut unreached = before("UPDATE", run(Experiment::Interleaving, 0, &[1], 1));
    unreached.is_reached = false;
    let runs = vec![run(Experiment::Interleaving, 0, &[1], 1), unreached];
    let lenient = audit(runs.clone(), plan_write);
    assert_eq!(lenient.outcome, Outcome::Held);
    let summary = super::report::summary(&lenient, "run".as_ref());
    assert!(format!("{:?}", summary.conclusions[0].headline).contains("audit-coverage"));

    let strict = audit(runs, |header| {
        plan_write(header);
        header.is_strict = true;
    });
    assert_eq!(strict.outcome, Outcome::Unknown);
}

#[test]
fn buyers_who_meet_after_a_wait_for_a_lock_do_not_widen_the_window() {
    let oversold = |command| before(command, run(Experiment::Interleaving, 0, &[1, 2], 2));
    let lock = EventKind::Command(notation::command("SET lock 1 NX"));
    let mut by_chance = oversold("SELECT");
    by_chance.events = [lock, EventKind::Blocked]
        .map(|kind| Event {
            at_ms: 0,
            lane: Lane::B,
            program: None,
            kind,
        })
        .into();

    let audit = audit(
        [vec![by_chance; 2], vec![oversold("COMMIT"); 2]].concat(),
        |header| {
            let unlock = Site {
                holds_lease: true,
                ..site("DEL", Role::Redis)
            };
            let sites = vec![
                site("SELECT", Role::Read),
                unlock,
                site("COMMIT", Role::Commit),
            ];
            header.behavior.sites = [(Flow::Purchase, sites)].into();
        },
    );
    assert_eq!(audit.findings[0].remedy, Remedy::CommitBeforeUnlock);
}

#[test]
fn the_example_file_is_valid_with_all_of_its_options() {
    let is_option = |line: &str| {
        line.starts_with('[')
            || line
                .split_once(" = ")
                .is_some_and(|(key, _)| !key.contains(' '))
    };
    let uncommented = EXAMPLE.lines().map(|line| {
        line.strip_prefix("# ")
            .filter(|it| is_option(it) && !it.starts_with("schema"))
            .unwrap_or(line)
    });
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("shop.toml");
    for (text, purchase_steps) in [
        (EXAMPLE.to_string(), 1),
        (Vec::from_iter(uncommented).join("\r\n"), 2),
    ] {
        std::fs::write(&path, format!("\u{feff}{text}")).unwrap();
        assert_eq!(
            ShopFile::read(&path).unwrap().purchase.len(),
            purchase_steps
        );
    }

    std::fs::write(&path, EXAMPLE.replace("\nstart =", "\nstart\u{a0}=")).unwrap();
    let error = ShopFile::read(&path).err().unwrap();
    assert!(error.contains("no-break"), "{error}");
}

/// Replay files of 1bc9cdd name this experiment for such shops.
#[test]
fn a_second_order_applies_to_a_purchase_with_a_poll() {
    let file = ShopFile::read("../../examples/shops/spring/shop.toml".as_ref()).unwrap();
    assert!(Experiment::SecondOrder.applies_to(&file));
}
