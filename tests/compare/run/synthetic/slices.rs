//! Tests of the statistics on synthetic slices that are about as noisy as real ones.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::{Language, Report, Sale, advise, flashlock, ranked_names, replace, run_of, ten_blocks};

const STRATEGIES: [&str; 5] = [
    "db-conditional-update",
    "db-for-update",
    "db-version",
    "db-advisory",
    "redis-lua",
];

/// Creates a run of 25 blocks, in which `speed` gives each configuration's true relative speed.
pub(super) fn sliced_run(seed: u64, speed: impl Fn(&Sale) -> f64) -> TempDir {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut configurations = STRATEGIES.map(Sale::sold_out).to_vec();
    configurations.push(Sale {
        is_a_a_run: true,
        ..configurations[0]
    });
    let dir = run_of(&configurations);
    Sale::oversold("no-lock").write(dir.path());

    for block in 0..25 {
        let machine = rng.random_range(0.9..1.1);
        for sale in &configurations {
            let slice = Sale {
                block,
                lasts_ms: Some(100),
                ms_per_order: machine * rng.random_range(0.85..1.15) / speed(sale),
                ..*sale
            };
            slice.write(dir.path());
        }
    }
    dir
}

pub(super) fn speed_of(strategy: &str, speed: f64) -> impl Fn(&Sale) -> f64 {
    move |sale| {
        if sale.strategy == strategy {
            speed
        } else {
            1.0
        }
    }
}

fn report(run: &TempDir) -> Report {
    Report::new(run.path(), Language::En)
}

/// Returns the rows that `--against` reports as changed, each with its verdict.
fn changes(run: &TempDir, baseline: &TempDir) -> Vec<String> {
    let [run, baseline] = [run, baseline].map(|dir| dir.path().to_str().unwrap());
    let finished = flashlock(&["report", run, "--against", baseline]);
    assert_eq!(finished.code, Some(0), "{}", finished.output);
    finished
        .output
        .lines()
        .filter_map(|line| Some([line.split_once(' ')?.0, line.rsplit_once(' ')?.1]))
        .filter(|[_, verdict]| ["worse", "improved"].contains(verdict))
        .map(|words| words.join(" "))
        .collect()
}

#[test]
fn noise_is_not_called_faster_but_speed_is() {
    for seed in 1..=5 {
        for (speed, count) in [(1.0, 0), (1.3, 1)] {
            let markdown = report(&sliced_run(seed, speed_of("db-advisory", speed))).markdown;
            assert_eq!(markdown.matches("| faster ").count(), count, "seed {seed}");
        }
    }
}

#[test]
fn no_difference_counts_if_the_a_a_check_fails() {
    let run = sliced_run(1, |sale| {
        if sale.is_a_a_run {
            1.3
        } else {
            speed_of("db-advisory", 2.0)(sale)
        }
    });
    let Report { json, markdown, .. } = report(&run);
    assert_eq!(json["validity"]["passes_a_a_check"], false);
    assert!(!markdown.contains("| faster "));
    assert!(markdown.contains("identical configurations differed"));
}

#[test]
fn a_slowdown_of_a_fifth_is_found_although_the_machine_drifts() {
    let baseline = sliced_run(0, |_| 1.0);
    for (seed, drift) in (1..).zip([0.92, 0.96, 1.0, 1.04, 1.08]) {
        let unchanged = changes(&sliced_run(seed, |_| drift), &baseline);
        assert!(unchanged.is_empty(), "{drift}: {unchanged:?}");

        let slower = sliced_run(seed, |sale| drift * speed_of("redis-lua", 0.8)(sale));
        assert_eq!(changes(&slower, &baseline), ["redis-lua worse"], "{drift}");
    }

    let all_slower = changes(&sliced_run(6, |_| 0.8), &baseline);
    assert!(all_slower.len() > STRATEGIES.len() / 2, "{all_slower:?}");
}

#[test]
fn slices_are_not_compared_with_a_baseline_of_sell_out_trials() {
    assert!(changes(&sliced_run(1, |_| 1.0), &ten_blocks(5.0, 1)).is_empty());
}

#[test]
fn other_clients_in_the_baseline_are_no_change_in_speed() {
    let batched = |speed, clients: u16| {
        let run = sliced_run(1, speed_of("redis-lua", speed));
        let crowd = format!(r#""crowd":{clients},"#);
        replace(
            run.path(),
            "",
            &[
                (r#""batch_max":1,"#, r#""batch_max":64,"#),
                (r#""crowd":0,"#, &crowd),
            ],
        );
        run
    };
    let slower = batched(0.5, 256);
    for (clients, is_compared) in [(256, true), (64, false)] {
        let baseline = batched(1.0, clients);
        assert_eq!(changes(&slower, &baseline).is_empty(), !is_compared);

        let [run, baseline] = [&slower, &baseline].map(|dir| dir.path().to_str().unwrap());
        let limit = "redis-lua.selling_rate_per_s < 0.9 * baseline";
        let finished = flashlock(&["report", run, "--against", baseline, "--fail-if", limit]);
        assert_eq!(
            finished.code == Some(0),
            !is_compared,
            "{}",
            finished.output
        );
        assert_eq!(
            finished.output.contains("skipped for redis-lua"),
            !is_compared
        );
    }
}

#[test]
fn a_truncated_slice_is_named() {
    let run = sliced_run(1, |_| 1.0);
    let file = "db-version-slice-3.jsonl";
    replace(run.path(), file, &[(r#""end"]"#, "")]);
    let json = report(&run).json;
    assert_eq!(json["validity"]["damaged_journals"][0], file);
    assert_eq!(json["outcome"], "unknown");
}

#[test]
fn measured_overtaking_is_shown_but_chooses_no_strategy() {
    let run = sliced_run(1, |_| 1.0);
    let best = || ranked_names(&advise(run.path(), "fairness = true")).remove(0);
    assert_eq!(best(), "db-conditional-update");

    let late_winner = (
        r#""due":0,"sent":0,"user":"u1""#,
        r#""due":9000000,"sent":9000000,"user":"u1""#,
    );
    replace(run.path(), "db-conditional-update-sale", &[late_winner]);
    assert_eq!(best(), "db-conditional-update");
    let advice = advise(run.path(), "fairness = true");
    assert!(
        advice["ranked"][0]
            .to_string()
            .contains("lost their unit to a later one"),
        "{advice}"
    );
    assert!(
        !ranked_names(&advice).contains(&"db-version".to_string()),
        "{advice}"
    );
}

#[test]
fn a_lease_check_is_unsafe_even_without_a_scenario_that_shows_it() {
    let lease = Sale::sold_out("rslock").with_guard("lease");
    let run = run_of(&[
        lease,
        lease.with_fault("holder_pause"),
        Sale::oversold("no-lock"),
    ]);
    let json = report(&run).json;
    assert_eq!(json["outcome"], "held");
    assert_eq!(
        json["conclusion"].get("name"),
        Some(&serde_json::Value::Null)
    );
}

#[test]
fn a_slice_that_booked_less_than_it_acknowledged_is_inconclusive() {
    let run = sliced_run(1, |_| 1.0);
    replace(
        run.path(),
        "redis-lua-slice-3",
        &[(r#""available":0"#, r#""available":1"#)],
    );
    assert_eq!(report(&run).json["outcome"], "unknown");
}

#[test]
fn a_suspended_slice_is_in_no_metric_and_the_report_says_so() {
    let run = run_of(&[Sale::sold_out("db-version"), Sale::oversold("no-lock")]);
    let slice = Sale {
        lasts_ms: Some(100),
        ..Sale::sold_out("db-version")
    };
    slice.write(run.path());
    let undisturbed = report(&run);
    assert!(undisturbed.json["validity"]["suspensions"].is_null());
    assert!(!undisturbed.markdown.contains("was suspended"));

    for (block, ms_per_order, counter) in [(1, 5.0, "repeated_after_ms"), (2, 5e3, "suspended_ms")]
    {
        let slice = slice.in_block(block).with_ms_per_order(ms_per_order);
        slice.write(run.path());
        let marked = format!("\"watch\",{{\"work\":{{\"{counter}\":10000}}}}]\n[0,\"journal\"");
        let file = format!("db-version-slice-{block}");
        replace(run.path(), &file, &[(r#""journal""#, &marked)]);
    }
    let Report { json, markdown, .. } = report(&run);
    let rate =
        |json: &serde_json::Value| json["results"][0]["selling_rate_per_s"]["value"].as_f64();
    assert_eq!(rate(&json).map(f64::round), Some(133.0));
    assert_eq!(rate(&undisturbed.json).map(f64::round), Some(133.0));
    assert_eq!(
        json["validity"]["suspensions"],
        serde_json::json!({"repeated_trials": 1, "dropped_trials": 1, "longest_s": 10.0})
    );
    assert!(
        markdown.contains("suspended for up to 10.0 s"),
        "{markdown}"
    );
}
