//! The spike on real servers: what each finalist sells, and what its losers cost the database.

use serde_json::Value;

use super::ordinary::compare;
use super::report_json;
use crate::service::api::check_schema;

fn check_spike(database: &str, tls: &str) {
    let out = tempfile::tempdir().unwrap();
    let options = format!(
        "--database {database} --strategies db-conditional-update,redis-lua --booking sync \
         --batch-max 64 --ordinary batch,buckets,read-first,lua-gate,flag-buckets --blocks 5 --stock 20 --rtt-ms 0 \
         --profile standard --capacity-blocks 0 --latency-rate 0 --verbose"
    );
    let output = compare(&options, out.path());
    assert!(output.contains("What should I build?"), "{output}");

    let report = report_json(out.path());
    let schema = serde_json::from_str(include_str!("../../../docs/report.schema.json")).unwrap();
    check_schema(schema, &report, "report.json");
    let family = report["plan"]["database"].as_str().unwrap();
    assert_eq!(report["environment"][family]["tls"], tls);
    assert_eq!(report["environment"]["redis"]["tls"], "off");
    let html = std::fs::read_to_string(out.path().join("report.html")).unwrap();
    assert!(html.contains(&format!("database TLS {tls}")));

    // One buyer in twenty sends two purchases. The margins allow for winners and background jobs.
    let statements = [
        ("ordinary read-first, spike", 2.1..2.6),
        // At this low rate, few buyers share a read.
        ("ordinary batch, spike", 0.1..2.6),
        ("ordinary lua-gate, spike", 0.04..0.5),
        ("db-conditional-update, batch 64, spike", 0.01..1.6),
        ("redis-lua, batch 64, spike", 0.01..1.6),
    ];
    let figure = |row: &Value, name: &str| row["figures"][name]["value"].as_f64().expect(name);
    // Background jobs add a fraction of a statement, which varies with the losers in the slice.
    for (design, per_loser) in [
        ("read-first", 2.0..3.0),
        ("buckets", 5.0..6.0),
        ("lua-gate", 0.0..1.0),
        ("flag-buckets", 0.0001..1.0),
    ] {
        let mut rows = report["ordinary"].as_array().unwrap().iter();
        let row = rows.find(|row| row["trial"]["variant"] == design).unwrap();
        assert!(
            per_loser.contains(&figure(row, "statements_per_loser")),
            "{row}"
        );
        assert!(figure(row, "statements_per_winner") >= 4.0, "{row}");
    }
    for (index, (name, expected)) in statements.into_iter().enumerate() {
        let row = &report["spike"][index];
        assert_eq!(row["name"], name);
        assert_eq!(figure(row, "units_sold").round(), 20.0, "{row}");
        assert_eq!(figure(row, "undecided_buyers"), 0.0, "{row}");
        assert!(
            expected.contains(&figure(row, "statements_per_buyer")),
            "{row}"
        );
        for invariant in ["S1", "S2", "S3", "S4", "S5", "S6"] {
            assert_eq!(row["checks"][invariant]["verdict"], "ok", "{row}");
        }
    }
}

/// Every buyer must be served before the sale's time limit, or the counts would be too low.
mod alone {
    use super::check_spike;

    #[test]
    fn losers_send_the_statements_of_their_design_on_postgres() {
        check_spike("postgres", "off");
    }

    #[test]
    #[ignore = "needs MySQL"]
    fn losers_send_the_statements_of_their_design_on_mysql() {
        check_spike("mysql", "on");
    }
}
