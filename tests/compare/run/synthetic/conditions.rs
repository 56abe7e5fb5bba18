//! Tests that reports and advice describe the conditions which were asked for, and claim no more
//! than was measured.

use std::path::Path;

use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Load, Workload};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::slices::{sliced_run, speed_of};
use super::{Finished, Language, Report, Sale, Trial, advise, flashlock, replace, run_of};

const SIMPLEST: &str = "db-conditional-update";
/// A synthetic slice lasts for three responses, of which two are orders.
const RESPONSES_PER_ORDER: f64 = 1.5;

/// Writes six slices of `sale`, and of its A/A run if it is the simplest strategy.
fn write_slices(dir: &Path, sale: Sale) {
    for block in 0..6 {
        for is_a_a_run in [false, true] {
            // The two runs alternate between slightly faster and slightly slower.
            let noise = if (block % 2 == 0) == is_a_a_run {
                1.01
            } else {
                0.99
            };
            let slice = Sale {
                block,
                is_a_a_run,
                lasts_ms: Some(100),
                ms_per_order: sale.ms_per_order * noise / RESPONSES_PER_ORDER,
                ..sale
            };
            if !is_a_a_run || sale.strategy == SIMPLEST {
                slice.write(dir);
            }
        }
    }
}

/// Creates a run in which `ms_per_order` gives the time of a strategy at a value of `parameter`,
/// which is zero for the base rows.
fn sweep(parameter: &'static str, values: &[f64], ms_per_order: fn(&str, f64) -> f64) -> TempDir {
    let sales = [SIMPLEST, "db-for-update", "db-buckets"].map(Sale::sold_out);
    let repeat = Sale {
        is_a_a_run: true,
        ..sales[0]
    };
    let dir = run_of(&[&sales[..], &[repeat, Sale::oversold("no-lock")]].concat());
    for sale in sales {
        write_slices(
            dir.path(),
            sale.with_ms_per_order(ms_per_order(sale.strategy, 0.0)),
        );
        for &value in values {
            let point = Sale {
                varied: Some((parameter, value)),
                ..sale
            };
            write_slices(
                dir.path(),
                point.with_ms_per_order(ms_per_order(sale.strategy, value)),
            );
        }
    }
    write_plan(
        dir.path(),
        &json!({"vary": {"name": parameter, "values": values}}),
    );
    dir
}

fn write_plan(dir: &Path, plan: &Value) {
    std::fs::write(dir.join("plan.json"), plan.to_string()).unwrap();
}

/// The buckets are the slowest without a delay, and the fastest with one.
fn buckets_gain(strategy: &str, delay_ms: f64) -> f64 {
    match strategy {
        SIMPLEST => 1.0 + delay_ms,
        "db-for-update" => 1.5 + 3.0 * delay_ms,
        _ => 2.0 + delay_ms * delay_ms / 100.0,
    }
}

fn report(dir: &TempDir) -> Report {
    Report::new(dir.path(), Language::En)
}

#[test]
fn a_sweep_recommends_from_the_values_that_were_asked_for() {
    let dir = sweep("hold_ms", &[10.0], buckets_gain);
    let Report { json, markdown, .. } = report(&dir);
    assert_eq!(json["conclusion"]["name"], "db-buckets");
    assert!(
        markdown.replace(' ', "").contains("|100|db-buckets|"),
        "{markdown}"
    );
    assert!(
        markdown.contains("Orders/s at saturation, hold_ms=10"),
        "{markdown}"
    );
    assert!(!markdown.contains("sweep.svg"), "one value draws no line");
    assert_eq!(advise(dir.path(), "")["ranked"][0]["name"], "db-buckets");
    assert_eq!(
        advise(dir.path(), "hold_ms = 0")["ranked"][0]["name"],
        SIMPLEST
    );

    let dir = sweep("hold_ms", &[0.0, 10.0], buckets_gain);
    let Report { json, markdown, .. } = report(&dir);
    assert_eq!(json["conclusion"]["name"], "db-buckets");
    assert!(markdown.contains("Unbatched, hold_ms=0") && markdown.contains("sweep.svg"));
    assert_eq!(
        advise(dir.path(), "hold_ms = 0")["ranked"][0]["name"],
        SIMPLEST
    );
}

#[test]
fn a_default_run_leads_with_the_delay() {
    let dir = sweep("rtt_ms", &[1.0], |strategy, ms| {
        buckets_gain(strategy, 10.0 * ms)
    });
    write_plan(dir.path(), &json!({}));
    let Report { json, markdown, .. } = report(&dir);
    assert_eq!(json["conclusion"]["name"], "db-buckets");
    assert!(
        markdown.replace(' ', "").contains("|100|db-buckets|"),
        "{markdown}"
    );
    let (summary, details) = markdown.split_once("## Performance").unwrap();
    assert!(!summary.contains("loopback") && details.contains("| loopback "));
    assert_eq!(
        advise(dir.path(), "zones = 2")["ranked"][0]["name"],
        "db-buckets"
    );
}

#[test]
fn the_model_counts_round_trips_and_labels_its_estimates() {
    let dir = sweep("rtt_ms", &[1.0, 5.0], buckets_gain);
    let model = &report(&dir).json["results"][1]["model"];
    assert!(
        (model["round_trips_per_order"].as_f64().unwrap() - 3.0).abs() < 0.01,
        "{model}"
    );
    assert!(
        model["errors"][0]["error"].as_f64().unwrap().abs() < 0.01,
        "{model}"
    );

    let advice = advise(dir.path(), "rtt_ms = 2.5");
    let rate = |name: &str| {
        let mut ranked = advice["ranked"].as_array().unwrap().iter();
        ranked.find(|choice| choice["name"] == name).unwrap()["rate"].clone()
    };
    assert_eq!(rate("db-for-update")["basis"], "estimate");
    assert_eq!(
        rate("db-for-update")["per_s"].as_f64().unwrap().round(),
        111.0
    );
    assert_eq!(rate("db-buckets")["basis"], "lower_bound");

    // The buckets are the fastest at 5 ms, and their round trips give an estimate for 50 ms.
    let far = advise(dir.path(), "rtt_ms = 50\nstock = 10");
    assert_eq!(far["answer"]["name"], "db-buckets");
    assert_eq!(far["ranked"][0]["rate"]["basis"], "estimate");
    assert!(
        far["answer"]["assumed"].to_string().contains("50 ms"),
        "{far}"
    );
}

#[test]
fn a_default_run_fits_its_round_trips_between_1_and_3_ms() {
    // The processor adds a millisecond on loopback, where the slope would be too low.
    let dir = sweep("rtt_ms", &[1.0, 3.0], |strategy, ms| {
        buckets_gain(strategy, ms) + f64::from(ms == 0.0)
    });
    write_plan(dir.path(), &json!({}));
    let json = report(&dir).json;
    let count = json["results"][1]["model"]["round_trips_per_order"].as_f64();
    assert!((count.unwrap() - 3.0).abs() < 0.01, "{count:?}");
    assert!(!json["curves"].to_string().contains("rtt_ms 3"));

    // The slope is printed only if the same blocks measured both delays.
    for is_interleaved in [false, true] {
        write_plan(dir.path(), &json!({"interleaves_delays": is_interleaved}));
        let Report { json, markdown, .. } = report(&dir);
        assert_eq!(
            json["results"][1]["model"]["is_slope_reliable"],
            is_interleaved
        );
        assert_eq!(markdown.contains("| 3.0 "), is_interleaved, "{markdown}");
    }
}

#[test]
fn a_p99_within_the_margin_of_the_model_gets_no_tick() {
    let dir = sweep("rtt_ms", &[1.0], buckets_gain);
    let file = dir.path().join("sale.toml");
    let screen = |requirements: &str| {
        std::fs::write(&file, requirements).unwrap();
        let [run, file] = [dir.path(), &file].map(|path| path.to_str().unwrap());
        let output = flashlock(&["advise", "--run", run, "--requirements", file]).output;
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    };

    let unknown = screen("p99_ms = 1\npeak_rate_per_s = 10");
    assert!(
        unknown.contains("? borderline") && !unknown.contains('✓'),
        "{unknown}"
    );
    assert!(unknown.contains("This assumes transactions like flashlock's"));
    let queued = screen("p99_ms = 100\nstock = 1000\nrtt_ms = 1");
    assert!(
        queued.contains("exceeds your p99 of 100 ms") && !queued.contains('✓'),
        "{queued}"
    );
    let slow = screen("stock = 100000\nrtt_ms = 1\nfairness = false");
    assert!(slow.contains("Without p99_ms, advise allows 5 s"), "{slow}");
    let ordinary = screen("transactions = 'ordinary'");
    assert!(
        ordinary.contains("did not measure transactions=ordinary") && !ordinary.contains('✓'),
        "{ordinary}"
    );
}

/// Creates a run whose batched strategy books `first` orders/s, and then the rates of `steps` as its
/// clients are multiplied. Async booking books 5,000/s, and accepts 7,500/s.
fn saturation(first: f64, steps: &[f64]) -> TempDir {
    let [booked, accepted] = [SIMPLEST, "redis-lua"].map(|strategy| Sale {
        batch_max: 64,
        ..Sale::sold_out(strategy)
    });
    let dir = run_of(&[booked, accepted, Sale::oversold("no-lock")]);
    for (sale, first, steps) in [(booked, first, steps), (accepted, 5000.0, &[5000.0])] {
        let slice = Sale {
            lasts_ms: Some(100),
            ..sale
        };
        slice
            .with_ms_per_order(1e3 / first / RESPONSES_PER_ORDER)
            .write(dir.path());
        for (rate, clients) in steps.iter().zip([256, 1024]) {
            let step = Sale {
                saturating: Some(clients),
                ..slice
            };
            step.with_ms_per_order(1e3 / rate / RESPONSES_PER_ORDER)
                .write(dir.path());
        }
    }
    replace(dir.path(), "redis-lua", &[(r#""sync""#, r#""async""#)]);
    for prefix in ["redis-lua, batch 64-slice", "redis-lua, batch 64, 256"] {
        replace(dir.path(), prefix, &[("booked", "accepted")]);
    }
    dir
}

#[test]
fn only_a_saturated_rate_is_a_threshold() {
    let too_much = "stock = 100000";
    for (steps, is_saturated) in [
        (&[][..], false),
        (&[2000.0, 3000.0], false),
        (&[2000.0, 2100.0], true),
    ] {
        let dir = saturation(1000.0, steps);
        let markdown = report(&dir).markdown;
        assert_eq!(
            markdown.contains("| 2,100 (1,024 clients)"),
            is_saturated,
            "{markdown}"
        );

        let advice = advise(dir.path(), too_much);
        let is_ranked = advice["ranked"][0]["name"] == "db-conditional-update, batch 64";
        assert_eq!(is_ranked, !is_saturated, "{advice}");
    }
}

#[test]
fn the_map_asks_for_a_queue_only_where_batching_does_not_hold() {
    // A peak with more clients does not show that a design holds.
    for (first, peak, needs) in [
        (1000.0, 1000.0, "queue"),
        (1000.0, 7000.0, "queue"),
        (7000.0, 7100.0, "batching"),
    ] {
        let dir = saturation(first, &[peak, peak]);
        let environment = json!({"redis": {"an answer survives": "second"}});
        std::fs::write(dir.path().join("environment.json"), environment.to_string()).unwrap();
        let json = report(&dir).json;
        let mut cells = json["map"].as_array().unwrap().iter();
        let cell = cells
            .find(|it| it["units"] == 1000.0 && it["buyers_per_s"] == 10_000.0)
            .unwrap();
        assert_eq!(cell["needs"], needs, "{cell}");
    }
}

#[test]
fn a_capacity_that_its_own_trial_refutes_is_marked() {
    for (ms_per_order, is_refuted) in [(0.1, false), (10.0, true)] {
        let dir = run_of(&[Sale::sold_out(SIMPLEST), Sale::oversold("no-lock")]);
        let trial = Trial {
            subject: SIMPLEST.parse::<StrategyKind>().unwrap().into(),
            workload: Workload::Latency { percent: 70 },
            load: Load {
                rate: Some(100.0),
                lasts_ms: Some(5000),
                ..Load::default()
            },
            ..Trial::default()
        };
        Sale {
            orders: 300,
            ms_per_order,
            ..Sale::sold_out(SIMPLEST)
        }
        .write_as(&trial, dir.path());
        let Report { json, markdown, .. } = report(&dir);
        assert_eq!(json["results"][0]["is_capacity_refuted"], is_refuted);
        assert_eq!(markdown.contains("refuted by this trial"), is_refuted);
    }
}

#[test]
fn an_interval_never_contradicts_its_verdict() {
    let mut checked = 0;
    for seed in 1..=3 {
        let [run, baseline] =
            [1.08, 1.0].map(|speed| sliced_run(seed, speed_of("db-advisory", speed)));
        let [run_dir, baseline_dir] = [&run, &baseline].map(|dir| dir.path().to_str().unwrap());
        let against = flashlock(&["report", run_dir, "--against", baseline_dir]).output;
        let text = report(&run).markdown.replace('\\', "") + &against;

        let verdicts = ["no significant difference", "| faster ", "| tied "];
        for line in text.lines() {
            let Some(verdict) = verdicts.into_iter().find(|it| line.contains(it)) else {
                continue;
            };
            let (_, interval) = line.rsplit_once('[').unwrap();
            let (low, high) = interval.split_once(']').unwrap().0.split_once('–').unwrap();
            let [low, high] = [low, high].map(|end| end.parse::<f64>().unwrap());
            let agrees = match verdict {
                "| faster " => low >= 1.0,
                "| tied " => low < 1.1 && high <= 1.5,
                _ => (low..=high).contains(&1.0),
            };
            assert!(agrees, "{line}");
            checked += 1;
        }
    }
    assert!(checked > 10, "{checked}");
}

#[test]
fn a_published_report_gives_the_same_advice_as_its_journals() {
    let dir = sweep("rtt_ms", &[1.0, 5.0], buckets_gain);
    report(&dir);
    let published = tempfile::tempdir().unwrap();
    std::fs::copy(
        dir.path().join("report.json"),
        published.path().join("report.json"),
    )
    .unwrap();

    let summary = |advice: Value| {
        [&advice["ranked"], &advice["ruled_out"]].map(|choices| {
            let choices = choices.as_array().unwrap().iter();
            choices
                .map(|choice| [choice["name"].clone(), choice["reasons"].clone()])
                .collect::<Vec<_>>()
        })
    };
    for requirements in ["", "zones = 1", "rtt_ms = 3\nstock = 1000"] {
        let [stored, original] =
            [&published, &dir].map(|dir| summary(advise(dir.path(), requirements)));
        assert_eq!(stored, original, "{requirements}");
    }
}

#[test]
fn a_slow_sale_mentions_buyers_who_gave_up_only_if_there_are_any() {
    let page = |buyers: u32| {
        let slow = Sale {
            lasts_ms: Some(1000),
            ..Sale::sold_out(SIMPLEST).with_ms_per_order(2000.0)
        };
        let dir = run_of(&[slow, Sale::oversold("no-lock")]);
        let rate = format!(r#""rate":{buyers}"#);
        replace(dir.path(), SIMPLEST, &[(r#""rate":null"#, &rate)]);
        let requirements = json!({"stock": 2, "buyers": buyers});
        write_plan(dir.path(), &json!({ "requirements": requirements }));
        report(&dir)
    };

    // Three buyers receive a response, the last after six seconds.
    let served = page(3).markdown;
    assert!(served.contains("But its p99 was 6"), "{served}");
    assert!(!served.contains("of the buyers gave up"), "{served}");
    let Report {
        json,
        markdown: abandoned,
        ..
    } = page(5);
    assert!(abandoned.contains("## No design holds"), "{abandoned}");
    assert_eq!(
        json["conclusion"],
        json!({"name": null, "closest": SIMPLEST})
    );
    assert!(abandoned.contains("2 of the buyers gave up"), "{abandoned}");
}

#[test]
fn runs_under_different_conditions_are_not_comparable() {
    let [run, baseline] = [1, 2].map(|seed| sliced_run(seed, |_| 1.0));
    let [run_dir, baseline_dir] = [&run, &baseline].map(|dir| dir.path().to_str().unwrap());
    for (plan, expected_code) in [
        (json!({"rtt_ms": 0.0, "processes": 2}), 0),
        (json!({"rtt_ms": 1.0}), 2),
        (json!({"hold_ms": 1.0}), 2),
        (json!({"processes": 3}), 2),
        (json!({"skus": 2}), 2),
    ] {
        write_plan(run.path(), &plan);
        let Finished { code, output } = flashlock(&["report", run_dir, "--against", baseline_dir]);
        assert_eq!(code, Some(expected_code), "{plan}: {output}");
    }

    write_plan(run.path(), &json!({"extra_statements": 3, "seed": 7}));
    let Finished { code, output } = flashlock(&["report", run_dir, "--against", baseline_dir]);
    assert_eq!(code, Some(2), "{output}");
    assert!(
        output.ends_with("they differ in extra_statements (--extra-statements)\n"),
        "{output}"
    );
}
