//! Tests of `report` and `advise` on synthetic journals, which need no servers.

mod conditions;
mod slices;
mod spike;

use std::path::Path;

use flashlock_analysis::report::present;
use flashlock_document::text::Language;
use flashlock_document::{Outcome, Presentation};
use flashlock_service::strategy::StrategyKind;
use flashlock_trial::definition::Trial;
use flashlock_trial::journal::{Answer, Call, Cell, Event, EventKind, Phase};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use strum::IntoEnumIterator;
use tempfile::TempDir;

use super::{Finished, flashlock, report_json};

/// A synthetic trial with a stock of two units.
#[derive(Clone, Copy)]
struct Sale {
    strategy: &'static str,
    guard: &'static str,
    block: u16,
    /// The number of confirmed orders. More than two is overselling.
    orders: u64,
    /// The response to the buyer who comes after the last order.
    last_response: Answer,
    ms_per_order: f64,
    is_a_a_run: bool,
    /// The duration of a throughput slice.
    lasts_ms: Option<u64>,
    pay_window_s: Option<u32>,
    batch_max: u16,
    /// The parameter of a sweep, and its value.
    varied: Option<(&'static str, f64)>,
    /// The number of clients in a step towards saturation.
    saturating: Option<u16>,
    /// The name of a confirmed fault that the sale survives.
    fault: Option<&'static str>,
}

impl Sale {
    fn sold_out(strategy: &'static str) -> Self {
        Self {
            strategy,
            guard: "none",
            block: 0,
            orders: 2,
            last_response: Answer::SoldOut,
            ms_per_order: 5.0,
            is_a_a_run: false,
            lasts_ms: None,
            pay_window_s: None,
            batch_max: 1,
            varied: None,
            saturating: None,
            fault: None,
        }
    }

    fn oversold(strategy: &'static str) -> Self {
        Self {
            orders: 3,
            ..Self::sold_out(strategy)
        }
    }

    fn with_guard(self, guard: &'static str) -> Self {
        Self { guard, ..self }
    }

    fn with_fault(self, fault: &'static str) -> Self {
        Self {
            fault: Some(fault),
            ..self
        }
    }

    fn write_ten_blocks(self, dir: &Path) {
        (0..10).for_each(|block| self.in_block(block).write(dir));
    }

    fn in_block(self, block: u16) -> Self {
        Self { block, ..self }
    }

    fn with_ms_per_order(self, ms_per_order: f64) -> Self {
        Self {
            ms_per_order,
            ..self
        }
    }

    /// Writes the journal to a file in `dir` whose name starts with the strategy.
    fn write(self, dir: &Path) {
        let stored = serde_json::json!({
            "strategy": self.strategy,
            "guard": self.guard,
            "block": self.block,
            "pay_window_s": self.pay_window_s,
            "lasts_ms": self.lasts_ms,
            "is_twin": self.is_a_a_run,
            "batch_max": self.batch_max,
            "varied": self.varied,
            "crowd": self.saturating.unwrap_or_default(),
            "load_percent": self.saturating.map(|_| 100),
            "fault": self.fault,
        });
        self.write_as(&serde_json::from_value(stored).unwrap(), dir);
    }

    fn write_as(self, trial: &Trial, dir: &Path) {
        let mut lines = vec![serde_json::to_string(trial).unwrap()];
        for event in self.events() {
            lines.push(serde_json::to_string(&event).unwrap());
        }

        let kind = self.lasts_ms.map_or("sale", |_| "slice");
        let file = dir.join(format!("{}-{kind}-{}.jsonl", trial.name(), self.block));
        std::fs::write(file, lines.join("\n")).unwrap();
    }

    fn events(self) -> Vec<Event> {
        let mut events = vec![Event(0, "buyers".into(), EventKind::Phase(Phase::Selling))];
        events.extend((0..self.orders).map(|user| self.purchase(user, Answer::Booked)));
        events.push(self.purchase(self.orders, self.last_response));

        if let Some(fault) = self.fault {
            let cell = EventKind::Cell(Cell {
                name: format!("{fault}.{}.{}.write", self.strategy, self.guard).into(),
                breaks: Vec::new(),
                recovery_ms_max: 5000,
                why: "".into(),
            });
            let confirmation = EventKind::Landed {
                sold: 0,
                waiting: 0,
                oversold: 0,
                is_answer_right: true,
            };
            for what in [cell, EventKind::Struck, EventKind::Healed, confirmation] {
                events.push(Event(0, "stage".into(), what));
            }
        }

        let end = self.time_ns(9);
        events.push(Event(end, "buyers".into(), EventKind::Phase(Phase::Over)));
        for user in 0..self.orders {
            let order = EventKind::Order {
                id: user.to_string(),
                user: format!("u{user}"),
                state: "PENDING_PAYMENT".to_string(),
                is_live: true,
                units: 1,
                events: 1,
            };
            events.push(Event(end, "database".into(), order));
        }

        let stock = EventKind::Stock {
            total: 2,
            available: 0,
        };
        events.push(Event(end, "database".into(), stock));
        events.push(Event(end, "journal".into(), EventKind::End));
        events
    }

    fn purchase(self, user: u64, answer: Answer) -> Event {
        let call = Call {
            due: 0,
            sent: 0,
            user: format!("u{user}"),
            key: 0,
            answer,
            order: (answer == Answer::Booked).then(|| format!("activity.{user}")),
        };
        Event(
            self.time_ns(user + 1),
            "buyer".into(),
            EventKind::Call(call),
        )
    }

    fn time_ns(self, step: u64) -> u64 {
        (step as f64 * self.ms_per_order * 1e6) as u64
    }
}

/// Creates a run directory that contains `sales`.
fn run_of(sales: &[Sale]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("plan.json"), "{}").unwrap();
    std::fs::write(dir.path().join("environment.json"), "{}").unwrap();
    for sale in sales {
        sale.write(dir.path());
    }
    dir
}

/// Creates a run of ten blocks with a strategy, its A/A run, a strategy that is twice as fast, and
/// the control. Timings have up to 3% of random noise.
fn ten_blocks(ms_per_order: f64, seed: u64) -> TempDir {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut noisy_ms = || ms_per_order * rng.random_range(0.97..1.03);

    let reference = Sale::sold_out("db-conditional-update");
    let repeat = Sale {
        is_a_a_run: true,
        ..reference
    };
    let faster = Sale::sold_out("redis-lua");
    let expiry = Sale {
        pay_window_s: Some(5),
        ..faster
    };

    let mut sales = Vec::new();
    for block in 0..10 {
        let trials = [
            reference.with_ms_per_order(noisy_ms()),
            repeat.with_ms_per_order(noisy_ms()),
            faster.with_ms_per_order(noisy_ms() / 2.0),
            Sale::oversold("no-lock").with_ms_per_order(noisy_ms()),
            // The expiry trial differs widely between seeds, which comparisons must ignore.
            expiry.with_ms_per_order(ms_per_order * seed as f64),
        ];
        sales.extend(trials.map(|sale| sale.in_block(block)));
    }
    run_of(&sales)
}

/// The output of [`report`].
struct Report {
    outcome: Outcome,
    json: Value,
    markdown: String,
    html: String,
}

impl Report {
    fn new(dir: &Path, lang: Language) -> Self {
        Self {
            outcome: present(
                dir,
                &Presentation {
                    lang,
                    verbose: false,
                },
                flashlock_compare::without_defaults,
            )
            .unwrap(),
            json: report_json(dir),
            markdown: std::fs::read_to_string(dir.join("report.md")).unwrap(),
            html: std::fs::read_to_string(dir.join("report.html")).unwrap(),
        }
    }

    fn of(sales: &[Sale]) -> Self {
        Self::new(run_of(sales).path(), Language::En)
    }
}

#[test]
fn the_report_opens_with_a_conclusion_that_follows_its_figures_and_then_a_chart() {
    for (lock_ms, headline) in [(20.0, "You do not need a lock"), (2.5, "A lock was faster")] {
        let dir = ten_blocks(5.0, 1);
        for (lock, ms) in [("etcd", lock_ms), ("redis-set-nx", 40.0)] {
            Sale::sold_out(lock)
                .with_guard("fence")
                .with_ms_per_order(ms)
                .write_ten_blocks(dir.path());
        }
        let markdown = Report::new(dir.path(), Language::En).markdown;
        assert!(!markdown.contains("times the rate"), "{markdown}");
        let mut rest = markdown.as_str();
        for part in [
            headline,
            "wait for 1 round trip",
            "wait for 7, on any machine",
            "etcd + fence was the fastest",
            "charts/throughput.svg",
            "| Distributed lock",
            "| redis-set-nx + fence",
            "| Alternative",
            "| db-conditional-update",
            "unprotected control",
        ] {
            rest = rest
                .split_once(part)
                .unwrap_or_else(|| panic!("{part}: {markdown}"))
                .1;
        }
    }
    let markdown = Report::new(ten_blocks(5.0, 1).path(), Language::En).markdown;
    assert!(
        markdown.contains("does not show whether to use a lock"),
        "{markdown}"
    );
}

#[test]
fn a_run_is_valid_only_if_the_control_oversells_in_every_trial() {
    let safe = Sale::sold_out("db-version");
    let control = Sale::oversold("no-lock");
    let lucky_control = Sale::sold_out("no-lock").in_block(1);
    assert_eq!(Report::of(&[safe]).outcome, Outcome::NotValid);
    assert_eq!(Report::of(&[safe, control]).outcome, Outcome::Held);
    assert_eq!(
        Report::of(&[safe, control, lucky_control]).outcome,
        Outcome::NotValid
    );

    // An unguarded lock counts as tested only if the same load made the control oversell.
    let lock = Sale::sold_out("redis-set-nx");
    assert!(Report::of(&[lock]).markdown.contains("not proven"));
    assert!(!Report::of(&[lock, control]).html.contains("not proven"));

    let at_a_fixed_rate = run_of(&[lock, control]);
    replace(
        at_a_fixed_rate.path(),
        "redis-set-nx",
        &[(r#""rate":null"#, r#""rate":5.0"#)],
    );
    let Report { outcome, html, .. } = Report::new(at_a_fixed_rate.path(), Language::En);
    assert!(outcome == Outcome::Held && html.contains("not proven"));

    let unsafe_lock = Sale::oversold("redis-set-nx");
    assert_eq!(Report::of(&[unsafe_lock]).outcome, Outcome::Violated);
}

/// Averaging only the trials that finished would overstate the throughput.
#[test]
fn a_row_that_did_not_always_sell_out_has_no_throughput() {
    let first = Sale::sold_out("db-version");
    let second = first.in_block(1);
    let stalled = Sale {
        last_response: Answer::Busy,
        ..second
    };
    let throughput = |sales: &[Sale]| {
        Report::of(sales).json["results"][0]["figures"]["selling_rate_per_s"].clone()
    };

    assert!(throughput(&[first, second])["value"].is_number());
    assert!(throughput(&[first, stalled]).is_null());
}

#[test]
fn a_design_that_is_too_slow_to_sell_out_costs_only_its_own_rank() {
    let stalled = Sale {
        last_response: Answer::Busy,
        ..Sale::sold_out("db-conditional-update")
    };
    let mut sales = vec![
        stalled,
        Sale::sold_out("db-advisory"),
        Sale::oversold("no-lock"),
    ];
    let report = Report::of(&sales);
    assert_eq!(report.outcome, Outcome::Unknown);
    assert_eq!(report.json["conclusion"]["name"], "db-advisory");

    sales.push(Sale::oversold("db-version"));
    let report = Report::of(&sales);
    assert_eq!(report.outcome, Outcome::Violated);
    assert!(report.json["conclusion"].is_null());
}

#[test]
fn an_inconclusive_row_names_its_own_cause_and_remedy() {
    let sale = Sale::sold_out("db-version");
    let stalled = Sale {
        last_response: Answer::Busy,
        ..sale
    };
    let slice = Sale {
        lasts_ms: Some(100),
        ..sale
    };
    let paused = sale.with_fault("holder_pause");
    let unchanged = ("", "");
    let died = (r#"{"phase":"over"}]"#, r#""died"]"#);
    let failed = (
        r#""journal","end"]"#,
        r#""harness",{"fault":"could not run: no port"}]"#,
    );
    let cases = [
        (stalled, unchanged, "did not sell out", "lower --stock"),
        (stalled, died, "a server crashed", "idle machine"),
        (sale, (r#""end"]"#, ""), "is truncated", "disk has space"),
        (sale, failed, "could not run (no port)", "fix that error"),
        (
            slice,
            (r#""available":0"#, r#""available":1"#),
            "a slice deducted",
            "repeat the run",
        ),
        (
            paused,
            unchanged,
            "no observation confirmed",
            "flashlock faults",
        ),
    ];
    for (trial, replacement, cause, remedy) in cases {
        let dir = run_of(&[
            trial,
            Sale::sold_out("db-advisory"),
            Sale::oversold("no-lock"),
        ]);
        replace(dir.path(), "db-version", &[replacement]);
        if trial.fault.is_some() {
            remove_lines(dir.path(), "landed");
        }
        let report = Report::new(dir.path(), Language::En);
        assert_eq!(report.outcome, Outcome::Unknown, "{cause}");

        let lines = report.markdown.lines();
        let warnings = Vec::from_iter(lines.filter(|line| line.starts_with("Inconclusive")));
        let [warning] = warnings[..] else {
            panic!("{cause}: {warnings:?}");
        };
        assert!(
            warning.contains("db-version") && warning.contains(remedy),
            "{warning}"
        );
        for (_, _, other, _) in cases {
            assert_eq!(warning.contains(other), other == cause, "{warning}");
        }
    }
}

/// Removes the lines that contain `part` from every file in `dir`.
fn remove_lines(dir: &Path, part: &str) {
    for file in std::fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let text = std::fs::read_to_string(file.path()).unwrap();
        let kept = Vec::from_iter(text.lines().filter(|line| !line.contains(part)));
        std::fs::write(file.path(), kept.join("\n")).unwrap();
    }
}

#[test]
fn a_fenced_lock_gets_no_plain_tick_even_if_it_never_ran_unfenced() {
    let lock = Sale::sold_out("etcd").with_guard("fence");
    let dir = run_of(&[
        lock,
        lock.with_fault("holder_pause"),
        Sale::oversold("no-lock"),
    ]);
    let output = flashlock(&["report", dir.path().to_str().unwrap()]).output;
    assert!(
        output.contains("! safe only if fenced") && !output.contains('✓'),
        "{output}"
    );
}

#[test]
fn only_violations_are_highlighted_in_either_language() {
    let dir = run_of(&[Sale::sold_out("db-version"), Sale::oversold("no-lock")]);
    for lang in [Language::En, Language::Zh] {
        let html = Report::new(dir.path(), lang).html;
        // The control has its row in the summary, and violates S1 and S2.
        assert_eq!(html.matches(r#"class="bad""#).count(), 3, "{html}");
    }
}

#[test]
fn a_slowdown_is_found_and_noise_is_not() {
    let baseline = ten_blocks(5.0, 1);
    let against = |now: &TempDir, limits: &[&str]| {
        let limits = limits.iter().flat_map(|limit| ["--fail-if", limit]);
        let run = [
            "report",
            now.path().to_str().unwrap(),
            "--against",
            baseline.path().to_str().unwrap(),
        ];
        flashlock(&run.into_iter().chain(limits).collect::<Vec<_>>())
    };
    let limit = "redis-lua.selling_rate_per_s < 0.9 * baseline";

    let Finished { code, output } = against(&ten_blocks(5.0, 2), &[limit]);
    assert_eq!(code, Some(0), "{output}");
    assert!(
        output.contains("no significant difference")
            && !output.contains("worse")
            && !output.contains("improved"),
        "{output}"
    );
    let Finished { code, output } = against(&ten_blocks(6.0, 3), &[limit]);
    assert_eq!(code, Some(4), "{output}");
    assert!(output.contains("worse"), "{output}");
    assert_eq!(against(&ten_blocks(6.0, 3), &[]).code, Some(0));

    // A metric that only the baseline has breaches the limit.
    let gone = ten_blocks(5.0, 2);
    replace(
        gone.path(),
        "redis-lua",
        &[(r#"{"phase":"over"}]"#, r#""died"]"#)],
    );
    let Finished { code, output } = against(&gone, &[limit]);
    assert!(code == Some(4) && output.contains("worse"), "{output}");

    // Runs with different loads are not comparable.
    let other = ten_blocks(5.0, 2);
    std::fs::write(other.path().join("plan.json"), r#"{"stock": 7}"#).unwrap();
    let Finished { code, output } = against(&other, &[]);
    assert!(
        code == Some(2) && output.contains("not comparable: they differ in stock"),
        "{output}"
    );
    assert_eq!(against(&other, &["redis-lua.speed < 1"]).code, Some(2));
}

/// Each requirement rules out the configurations that fail it, and the advice names the
/// configuration that a relaxed requirement would select.
#[test]
fn advice_follows_the_requirements() {
    let dir = ten_blocks(5.0, 1);
    let advice = |requirements: &str| advise(dir.path(), requirements);
    assert_eq!(advice("")["ranked"][0]["name"], "db-conditional-update");
    assert_eq!(
        advice(r#"servers = ["Redis"]"#)["ranked"][0]["name"],
        "db-conditional-update"
    );
    // Selling 1,200 units takes 6 s at 200 orders/s, which is too long, and 3 s at 400 orders/s.
    let many = advice("stock = 1200\npeak_rate_per_s = 100000\nrtt_ms = 0");
    assert_eq!(many["ranked"][0]["name"], "redis-lua");
    assert_eq!(many["ruled_out"][0]["name"], "db-conditional-update");
    assert_eq!(
        many["would_change_it"][0],
        "with a tenth of the stock: db-conditional-update"
    );

    // Across zones, sales are ten times slower, so the last buyer would wait too long.
    let far = ten_blocks(50.0, 2);
    replace(
        far.path(),
        "",
        &[(r#""varied":null"#, r#""varied":["rtt_ms",1.0]"#)],
    );
    for file in std::fs::read_dir(far.path()).unwrap().map(Result::unwrap) {
        let name = file.file_name().into_string().unwrap();
        std::fs::rename(file.path(), dir.path().join(format!("far-{name}"))).unwrap();
    }
    let few = "stock = 120\npeak_rate_per_s = 100000\n";
    assert_eq!(advice(few)["ranked"][0]["name"], "redis-lua");
    assert_eq!(
        advice(&format!("{few}rtt_ms = 0"))["ranked"][0]["name"],
        "db-conditional-update"
    );

    // An unguarded lock is not recommended, however fast it is.
    for (strategy, guard) in [
        ("zookeeper", "fence"),
        ("redis-set-nx", "fence"),
        ("redis-set-nx", "none"),
        ("redlock", "fence"),
    ] {
        let sale = Sale {
            guard,
            ms_per_order: 1.0,
            ..Sale::sold_out(strategy)
        };
        sale.write_ten_blocks(dir.path());
        sale.with_fault("holder_pause").write(dir.path());
    }
    let ranked = |requirements: &str| ranked_names(&advice(&format!("{requirements}\nrtt_ms = 0")));
    assert!(ranked("").contains(&"redis-set-nx + fence".to_string()));
    assert!(!ranked("").contains(&"redis-set-nx".to_string()));

    // Only scenarios of this run, or of the one that --faults names, count as evidence for failover.
    assert_eq!(ranked("failover = true"), ["db-conditional-update"]);
    let failover = Sale::sold_out("zookeeper")
        .with_guard("fence")
        .with_fault("zk_leader_kill");
    let faults = tempfile::tempdir().unwrap();
    for name in ["plan.json", "environment.json"] {
        std::fs::copy(dir.path().join(name), faults.path().join(name)).unwrap();
    }
    let with_faults = ["--faults", faults.path().to_str().unwrap()];
    failover.write(faults.path());
    assert_eq!(
        ranked_names(&advise_with(
            dir.path(),
            "failover = true\nrtt_ms = 0",
            &with_faults
        )),
        ["db-conditional-update", "zookeeper + fence"]
    );
    failover.write(dir.path());
    assert_eq!(
        ranked("failover = true"),
        ["db-conditional-update", "zookeeper + fence"]
    );

    // ZooKeeper queues its waiters, whereas RedLock clients poll.
    let fair = ranked("fairness = true");
    assert!(ranked("").contains(&"redlock + fence".to_string()));
    assert!(!fair.contains(&"redlock + fence".to_string()));
    assert!(fair.contains(&"zookeeper + fence".to_string()));
}

#[test]
fn untested_and_known_unsafe_locks_are_never_recommended() {
    let lease = Sale::sold_out("redis-set-nx").with_guard("lease");
    let fence = lease.with_guard("fence");
    let dir = run_of(&[lease, fence, Sale::oversold("no-lock")]);
    assert!(ranked_names(&advise(dir.path(), "")).is_empty());

    // Both guards survive a pause before the write, but only fencing survives one at COMMIT.
    lease.with_fault("holder_pause").write(dir.path());
    fence.with_fault("holder_pause").write(dir.path());
    let advice = advise(dir.path(), "");
    assert_eq!(ranked_names(&advice), ["redis-set-nx + fence"]);
    assert_eq!(
        advice["ruled_out"][0]["reasons"][0],
        "It is known to oversell in holder_pause.redis-set-nx.lease.commit."
    );
}

#[test]
fn a_faster_strategy_is_chosen_only_if_the_simplest_does_not_hold() {
    for (ms_per_order, expected) in [(5.0, "db-conditional-update"), (20.0, "db-advisory")] {
        let dir = ten_blocks(ms_per_order, 1);
        Sale::sold_out("db-advisory")
            .with_ms_per_order(2.0)
            .write_ten_blocks(dir.path());
        assert_eq!(
            Report::new(dir.path(), Language::En).json["map"][0]["name"],
            expected
        );
    }
}

#[test]
fn a_missing_point_of_a_sweep_leaves_its_cell_empty() {
    let point = |strategy, ms| Sale {
        varied: Some(("rtt_ms", ms)),
        ..Sale::sold_out(strategy)
    };
    let report = Report::of(&[
        point("db-version", 1.0),
        point("db-version", 2.0),
        point("redis-lua", 2.0),
    ]);
    let markdown = report.markdown.replace(' ', "");
    assert!(markdown.contains("|redis-lua|–|200|"), "{markdown}");
}

#[test]
fn the_summary_says_when_to_choose_a_faster_strategy() {
    let markdown = report_with(&[]).markdown;
    for row in [
        "|100|db-conditional-update|",
        "|300|redis-lua|",
        "|3,000|none|",
    ] {
        assert!(markdown.replace(' ', "").contains(row), "{row}: {markdown}");
    }
    assert!(
        markdown.contains("It also needs Redis") && markdown.contains("could not judge the losers")
    );
    assert!(!markdown.contains("Batched,"));
}

#[test]
fn encryption_is_unknown_unless_the_run_recorded_it() {
    let report = Report::of(&[Sale::sold_out("db-version")]);
    assert!(report.markdown.contains("database TLS unknown"));
}

#[test]
fn the_summary_has_a_row_for_every_strategy() {
    let dir = ten_blocks(0.5, 1);
    for strategy in StrategyKind::iter().filter(|kind| *kind != StrategyKind::NoLock) {
        for guard in ["none", "fence"] {
            let sale = Sale::sold_out(strategy.into()).with_guard(guard);
            sale.write(dir.path());
            sale.with_fault("holder_pause").write(dir.path());
            Sale {
                batch_max: 64,
                ..sale
            }
            .write(dir.path());
        }
    }

    for (lang, batched) in [("en", " Batched"), ("zh", "批量")] {
        let output = flashlock(&["report", dir.path().to_str().unwrap(), "--lang", lang]).output;
        let width = output.lines().map(textwrap::core::display_width).max();
        assert!(width <= Some(100), "{output}");
        assert!(output.contains(batched), "{output}");
        for strategy in StrategyKind::iter() {
            let mut names = output
                .lines()
                .map(|line| line.trim().split([' ', '（']).next());
            assert!(
                names.any(|name| name == Some(strategy.into())),
                "{strategy}: {output}"
            );
        }
    }
}

/// Runs `flashlock advise --json` on the run in `dir`, with `requirements` in TOML.
fn advise(dir: &Path, requirements: &str) -> Value {
    advise_with(dir, requirements, &[])
}

fn advise_with(dir: &Path, requirements: &str, options: &[&str]) -> Value {
    let file = dir.join("requirements.toml");
    std::fs::write(&file, requirements).unwrap();

    let dir = dir.to_str().unwrap();
    let file = file.to_str().unwrap();
    let command = ["advise", "--run", dir, "--json", "--requirements", file];
    let Finished { code, output } = flashlock(&[&command, options].concat());
    assert_eq!(code, Some(0), "{output}");
    serde_json::from_str(&output).unwrap()
}

fn ranked_names(advice: &Value) -> Vec<String> {
    let choices = advice["ranked"].as_array().unwrap().iter();
    choices
        .map(|choice| choice["name"].as_str().unwrap().to_string())
        .collect()
}

/// Applies each `(from, to)` replacement to the files in `dir` whose names start with `prefix`.
fn replace(dir: &Path, prefix: &str, replacements: &[(&str, &str)]) {
    for file in std::fs::read_dir(dir).unwrap().map(Result::unwrap) {
        if file.file_name().to_string_lossy().starts_with(prefix) {
            let text = std::fs::read_to_string(file.path()).unwrap();
            let text = replacements
                .iter()
                .fold(text, |text, (from, to)| text.replace(from, to));
            std::fs::write(file.path(), text).unwrap();
        }
    }
}

/// Reports on [`ten_blocks`] after applying `replacements` to every journal.
fn report_with(replacements: &[(&str, &str)]) -> Report {
    let dir = ten_blocks(5.0, 1);
    replace(dir.path(), "", replacements);
    Report::new(dir.path(), Language::En)
}

#[test]
fn unreliable_measurements_are_not_ranked() {
    let Report { markdown, .. } = report_with(&[]);
    assert!(
        markdown.contains("| faster ") && !markdown.contains("| tied "),
        "{markdown}"
    );

    // The load generator saturated its core.
    let begin = (
        r#"{"phase":"selling"}]"#,
        "{\"work\":{\"cpu_us\":0}}]\n[0,\"buyers\",{\"phase\":\"selling\"}]",
    );
    let end = (
        r#"{"phase":"over"}]"#,
        "{\"work\":{\"cpu_us\":10000}}]\n[10000000,\"buyers\",{\"phase\":\"over\"}]",
    );
    let Report { json, markdown, .. } = report_with(&[begin, end]);
    assert!(
        markdown.contains(" client-bound ") && !markdown.contains("| faster "),
        "{markdown}"
    );
    assert_eq!(json["validity"]["client_bound"][0], "db-conditional-update");

    // Under open-loop load, throughput only reflects the arrival rate.
    let Report { json, markdown, .. } = report_with(&[(r#""rate":null"#, r#""rate":100.0"#)]);
    assert!(json["results"][0]["selling_rate_per_s"].is_null(), "{json}");
    assert!(
        markdown.contains("### Latency") && !markdown.contains("Throughput ratio"),
        "{markdown}"
    );

    // A trial in which a server died contributes no metrics.
    let died = (
        r#"{"phase":"over"}]"#,
        "\"died\"]\n[9,\"buyers\",{\"phase\":\"over\"}]",
    );
    let Report { json, .. } = report_with(&[begin, end, died]);
    assert!(json["results"][0]["figures"]["buyers_cores"].is_null());
    assert_eq!(json["validity"]["disturbed"][0], "db-conditional-update");
}

/// Only names, options and commands stay untranslated.
#[test]
fn the_chinese_report_is_complete() {
    let dir = ten_blocks(5.0, 1);
    let markdown = Report::new(dir.path(), Language::Zh).markdown;
    let path = dir.path().to_str().unwrap();
    let against = flashlock(&["report", path, "--against", path, "--lang", "zh"]).output;

    let text = markdown + &against.replace("  ", "|");
    let untranslated: Vec<_> = text
        .split(['\n', '|'])
        .filter(|cell| !cell.contains("flashlock") && has_english_phrase(cell))
        .collect();
    assert!(untranslated.is_empty(), "{untranslated:#?}");
}

/// Returns whether `text` contains two consecutive lowercase ASCII words.
fn has_english_phrase(text: &str) -> bool {
    let is_word = |word: &&str| word.len() > 1 && word.chars().all(|c| c.is_ascii_lowercase());
    let words: Vec<_> = text.split(' ').collect();
    words.windows(2).any(|pair| pair.iter().all(is_word))
}

#[test]
fn a_suspended_fault_scenario_is_inconclusive_instead_of_slow() {
    let paused = Sale::sold_out("db-version").with_fault("holder_pause");
    let dir = run_of(&[paused.with_ms_per_order(10_000.0)]);
    let outcome = || Report::new(dir.path(), Language::En).outcome;
    assert_eq!(outcome(), Outcome::Violated);

    let suspended = "\"watch\",{\"work\":{\"suspended_ms\":10000}}]\n[0,\"journal\"";
    replace(dir.path(), "db-version", &[(r#""journal""#, suspended)]);
    assert_eq!(outcome(), Outcome::Unknown);
}

#[test]
fn a_limit_that_could_not_be_checked_does_not_pass() {
    let unbatched = Sale::sold_out("db-version");
    let batched = Sale {
        batch_max: 64,
        ..unbatched
    };
    let dir = run_of(&[unbatched, batched, Sale::oversold("no-lock")]);
    let expect = |bound: &str, expected, message| {
        let limit = format!("db-version.selling_rate_per_s < {bound}");
        let Finished { code, output } =
            flashlock(&["report", dir.path().to_str().unwrap(), "--fail-if", &limit]);
        assert!(
            code == Some(expected) && output.contains(message),
            "{limit}: {code:?} {output}"
        );
    };
    expect("1", 0, "");
    expect("NaN", 2, "expected a condition");

    let died = (r#"{"phase":"over"}]"#, r#""died"]"#);
    replace(dir.path(), "db-version, batch 64", &[died]);
    expect("1", 3, "not checked for db-version, batch 64");

    // This plan ends with expiry trials, which the run lacks.
    batched.write(dir.path());
    let plan = r#"{"database": "sqlite", "servers": "lab"}"#;
    std::fs::write(dir.path().join("plan.json"), plan).unwrap();
    expect("1", 3, "this run is partial");
    expect("1000", 4, "the limit is 1000");
}
