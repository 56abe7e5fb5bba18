//! Ordinary transactions on real servers, and the advice that rests on them.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{Finished, ON_DISK, finish, flashlock, report_json};

const ALL: &str = "update-first,update-last,for-update,version,buckets,unit-rows,redis-lock,lua,read-first,lua-gate,\
    read-buckets,flag-buckets,lua-buckets,flag-update-last,read-version,lua-for-update,batch";

pub(super) fn compare(options: &str, out: &Path) -> String {
    let mut arguments = vec!["compare", "--out", out.to_str().unwrap()];
    arguments.extend(options.split_whitespace());
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    let Finished { code, output } = finish(command.args(arguments).env("TMPDIR", ON_DISK));
    let check = || flashlock(&["check", out.to_str().unwrap()]).output;
    assert_eq!(code, Some(0), "{output}\n{}", check());
    output
}

fn row<'a>(report: &'a Value, name: &str) -> &'a Value {
    let mut rows = report["ordinary"].as_array().unwrap().iter();
    rows.find(|row| row["name"] == name).expect(name)
}

fn every_design_passes_the_checks(database: &str) {
    let out = tempfile::tempdir().unwrap();
    let output = compare(
        &format!(
            "--database {database} --strategies db-conditional-update --batch-max 1 --ordinary {ALL} \
             --profile standard --capacity-blocks 0 --blocks 1 --stock 40 --crowd 16 --rtt-ms 0 --verbose"
        ),
        out.path(),
    );
    let output = Vec::from_iter(output.split_whitespace()).join(" ");
    assert!(output.contains("oversells if Redis loses data"), "{output}");
    assert!(
        output.contains("deducts the stock in Redis alone"),
        "{output}"
    );

    let report = report_json(out.path());
    for design in ALL.split(',') {
        let row = row(&report, &format!("ordinary {design}"));
        for invariant in ["S1", "S2", "S3", "S4", "S5", "S6", "S7"] {
            assert_eq!(row["checks"][invariant]["verdict"], "ok", "{row}");
        }
        assert!(row["selling_rate_per_s"]["value"].as_f64() > Some(0.0));
        assert!(
            row["figures"]["refusals_per_s"]["value"].as_f64() > Some(0.0),
            "{row}"
        );
        assert_eq!(row["safety"]["can_oversell"], design == "lua");
    }
    for released in ["results", "curves", "loads"] {
        assert!(!report[released].to_string().contains("ordinary"));
    }
    assert_ne!(report["conclusion"]["name"], "ordinary lua");

    // The strategy has an outage too, whereas `lua` locks no row at which its process could be killed.
    let [pauses, crashes] = ["pauses", "crashes"].map(|it| report[it].as_array().unwrap());
    assert_eq!(pauses[0]["figures"]["second_holders"]["value"], 1.0);
    assert_eq!(pauses[0]["checks"]["S1"]["verdict"], "ok");
    assert_eq!(crashes.len(), ALL.split(',').count());
    for row in crashes {
        assert!(row["figures"]["outage_ms"]["value"].is_number(), "{row}");
    }
}

#[test]
fn every_design_passes_the_checks_on_postgres() {
    every_design_passes_the_checks("postgres");
}

#[test]
fn every_design_passes_the_checks_on_mariadb() {
    every_design_passes_the_checks("mariadb");
}

#[test]
#[ignore = "needs MySQL"]
fn every_design_passes_the_checks_on_mysql() {
    every_design_passes_the_checks("mysql");
}

/// A round trip takes so long here that no load on the machine hides it, and each is a lower bound.
#[test]
fn each_statement_under_the_lock_costs_a_round_trip() {
    let out = tempfile::tempdir().unwrap();
    compare(
        "--strategies db-conditional-update --batch-max 1 --ordinary update-first \
         --extra-statements 4 --blocks 1 --stock 20 --crowd 4 --rtt-ms 10",
        out.path(),
    );
    let report = report_json(out.path());
    let rate = &row(&report, "ordinary update-first")["selling_rate_per_s"]["value"];
    assert!(rate.as_f64() < Some(1e3 / (7.0 * 10.0)), "{rate}");
}

/// The retries of `version` take so long that it gets one slice, too few for any test. A sweep
/// lets the quick profile give advice.
#[test]
fn a_design_that_is_too_slow_to_rank_is_not_recommended() {
    let out = tempfile::tempdir().unwrap();
    compare(
        "--strategies db-conditional-update --batch-max 1 --ordinary version,buckets,lua \
         --stock 20 --crowd 32 --rtt-ms 6 --vary processes=2",
        out.path(),
    );
    let report = report_json(out.path());
    assert_eq!(row(&report, "ordinary version")["slices"], 1);
    assert!(row(&report, "ordinary buckets")["slices"].as_u64() >= Some(5));
    let file = out.path().join("sale.toml");
    std::fs::write(
        &file,
        "stock = 100\nbuyers = 100\ntransactions = 'ordinary'",
    )
    .unwrap();
    let [run, file] = [out.path(), &file].map(|path| path.to_str().unwrap());
    let advice = flashlock(&["advise", "--run", run, "--requirements", file]).output;
    assert!(
        [
            "Recommended: ordinary buckets",
            "The closest is ordinary buckets"
        ]
        .iter()
        .any(|it| advice.contains(it)),
        "{advice}"
    );
}

#[test]
fn a_readers_own_sale_runs_with_ordinary_transactions() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("sale.toml");
    let sale = "stock = '40'\nbuyers = 100\nskus = 2\ntransactions = 'Ordinary'\n\
        extra_statements = 1\ntolerated_loss = 'all'\nservers = ['redis']";
    std::fs::write(&file, sale).unwrap();
    let out = dir.path().join("run");
    compare(&format!("--requirements {}", file.display()), &out);

    let report = report_json(&out);
    assert_eq!(report["plan"]["extra_statements"], 1);
    let rows = report["results"].as_array().unwrap();
    let sales: Vec<_> = rows.iter().filter(|it| it["name"] != "no-lock").collect();
    let names: Vec<_> = sales.iter().map(|row| &row["name"]).collect();
    let designs = [
        "batch",
        "lua-gate",
        "read-first",
        "unit-rows",
        "update-first",
        "update-last",
        "buckets",
        "flag-buckets",
        "lua-buckets",
        "read-buckets",
    ];
    assert_eq!(
        names,
        designs
            .map(|it| Value::from(format!("ordinary {it}")))
            .each_ref()
    );
    for row in sales {
        assert_eq!(row["trial"]["skus"], 2);
        assert_eq!(
            row["figures"]["units_sold"]["value"]
                .as_f64()
                .map(f64::round),
            Some(40.0)
        );
    }
}
