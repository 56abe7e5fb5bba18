//! The results page, the READMEs and the API have the figures of the published reports.

use std::collections::BTreeSet;

use flashlock_service::strategy::StrategyKind;
use serde_json::{Value, json};
use strum::IntoEnumIterator;

use super::{read, table_rows, table_with};
use crate::service::api::validator;
use crate::service::shop::Shop;

/// The runs whose figures share a table, and so must measure the same code.
const REPLICATED_RUNS: [&str; 3] = ["replicated", "replicated-mysql", "statements"];
const READMES: [&str; 2] = ["README.md", "README.zh.md"];
const RESULTS: &str = "docs/results.md";
const STRATEGIES_REPORT: &str = "docs/results/replicated/report.md";

/// Returns the number with which a table cell begins, as it is printed, unless it has none.
fn number(cell: &str) -> Option<&str> {
    let word = cell.trim_start_matches("✓ ").split([' ', '\\']).next()?;
    Some(word).filter(|word| word.ends_with(|last: char| last.is_ascii_digit()))
}

/// Returns the numbers of a cell in ascending order, and whether it says that a sale did not recover.
fn outcome(cell: &str) -> (Vec<f64>, bool) {
    let words = cell.split(|it: char| !it.is_ascii_digit() && it != '.');
    let mut numbers = Vec::from_iter(words.filter_map(|word| word.parse().ok()));
    numbers.sort_by(f64::total_cmp);
    (numbers, cell.contains("o recovery"))
}

fn published<'a>(report: &'a str, name: &str, column: &str) -> Option<&'a str> {
    number(published_cell(report, name, column))
}

/// Returns the cell of `name` in the first table of a report that has that row and the `column`.
fn published_cell<'a>(report: &'a str, name: &str, column: &str) -> &'a str {
    let cell = report.split("\n\n").find_map(|block| {
        let rows = table_rows(block);
        let index = rows.first()?.iter().position(|it| *it == column)?;
        Some(rows.iter().find(|row| row[0] == name)?[index])
    });
    cell.unwrap_or_else(|| panic!("the report has no {column} of {name}"))
}

/// Returns the ratios of the conditional update's rate to the fastest lock's and to Redisson's.
fn ratios_of_the_update(report: &str) -> [String; 2] {
    let (before, _) = report.split_once(" times the rate of").unwrap();
    let (_, to_fastest) = before.rsplit_once(' ').unwrap();
    let rate = |name| {
        let printed = published(report, name, "Orders/s").unwrap();
        printed.parse::<f64>().unwrap()
    };
    let to_redisson = rate("update-last") / rate("redisson");
    [to_fastest.to_string(), format!("{to_redisson:.1}")]
}

#[test]
fn the_results_have_the_figures_and_the_chart_of_the_published_libraries() {
    const CHART: &str = "results/locks/charts/locks.svg";
    let svg = read(format!("docs/{CHART}"));
    let charted = Vec::from_iter(svg.lines().filter_map(|line| {
        let (_, text) = line.strip_suffix("</text>")?.split_once('>')?;
        Some(text)
    }));
    let report = read("docs/results/locks/report.md");
    let page = read(RESULTS);
    assert!(page.contains(CHART));

    let libraries = table_with(&page, "Lease (s)");
    assert_eq!(libraries.len(), 10);
    for (name, row) in &libraries {
        let figures = ["Orders/s", "p99 (ms)", "Outage, process killed (s)"]
            .map(|column| published(&report, name, column).unwrap());
        assert_eq!(row[1..4], figures, "{name}");
        for (index, column) in [
            (4, "Outage, node killed (s)"),
            (5, "Outage, node frozen (s)"),
            (6, "Lease (s)"),
        ] {
            let expected = published_cell(&report, name, column);
            assert_eq!(outcome(row[index]), outcome(expected), "{column} of {name}");
        }
        let bars = [*name, figures[0], figures[1]];
        assert!(charted.windows(3).any(|it| it == bars), "{bars:?}");
    }

    let sentence = page
        .lines()
        .find(|it| it.contains("as fast as Redisson"))
        .unwrap();
    for ratio in ratios_of_the_update(&report) {
        let mut words = sentence.split(' ').map(|it| it.trim_end_matches('.'));
        assert!(words.any(|word| word == ratio), "{ratio}");
    }
}

/// Returns the label in a report of the strategy `name` with its default guard.
fn label(name: &str) -> String {
    if name.parse::<StrategyKind>().unwrap().has_lock() {
        format!("{name} + fence")
    } else {
        name.to_string()
    }
}

/// Asserts that each numbered cell of a strategy's `row` has the figure of that column in the report at `path`.
fn assert_published(path: &str, name: &str, row: &[&str], columns: &[(usize, &str)]) {
    let report = read(path);
    for (index, column) in columns {
        assert_eq!(
            number(row[*index]),
            published(&report, &label(name), column),
            "{column} of {name}"
        );
    }
}

#[test]
fn the_results_have_the_figures_of_the_published_strategies() {
    let page = read(RESULTS);
    let strategies = table_with(&page, "p50 (ms)");
    assert_eq!(
        strategies.len(),
        StrategyKind::iter().count() - 1,
        "all but the control"
    );
    for (name, row) in strategies {
        assert_published(
            STRATEGIES_REPORT,
            name,
            &row,
            &[(1, "Batched, Orders/s"), (2, "Unbatched, Orders/s")],
        );
        let on_mysql = [(5, "Batched, Orders/s"), (6, "Unbatched, Orders/s")];
        assert_published(
            "docs/results/replicated-mysql/report.md",
            name,
            &row,
            &on_mysql,
        );
        if !row[3..5].concat().is_empty() {
            assert_published(
                STRATEGIES_REPORT,
                name,
                &row,
                &[(3, "p50 (ms)"), (4, "p99 (ms)")],
            );
        }
    }

    let outages = table_with(&page, "Holder frozen");
    assert_eq!(outages.len(), 7);
    for (name, row) in outages {
        let columns = [
            (2, "Outage, holder killed"),
            (3, "Outage, holder frozen"),
            (4, "Outage, node killed"),
            (5, "Outage, node frozen"),
        ];
        assert_published(STRATEGIES_REPORT, name, &row, &columns);
    }
}

#[test]
fn the_results_have_the_rates_of_the_published_designs() {
    let page = read(RESULTS);
    let designs = table_with(&page, "Design");
    for (index, run) in REPLICATED_RUNS.iter().enumerate() {
        let report = read(format!("docs/results/{run}/report.md"));
        let measured = designs.iter().filter(|(_, row)| !row[index + 1].is_empty());
        assert!(measured.clone().count() >= 5, "{run}");
        for (name, row) in measured {
            assert_eq!(
                number(row[index + 1]),
                published(&report, name, "Orders/s"),
                "{name} in {run}"
            );
        }
    }
}

/// Returns the `report.json` of a published run, which must fit the schema.
fn valid_report(run: &str) -> Value {
    let validate = validator(serde_json::from_str(&read("docs/report.schema.json")).unwrap());
    let report = serde_json::from_str(&read(format!("docs/results/{run}/report.json"))).unwrap();
    assert_eq!(validate(&report), Ok(()), "{run}");
    report
}

#[test]
fn the_replicated_reports_fit_the_schema_and_are_from_one_commit() {
    let commits = BTreeSet::from(REPLICATED_RUNS.map(|run| {
        let commit = &valid_report(run)["environment"]["machine"]["commit"];
        commit.as_str().unwrap().to_string()
    }));
    assert_eq!(commits.len(), 1, "{commits:?}");
}

#[test]
fn the_published_fault_matrix_fits_the_schema() {
    assert_ne!(
        valid_report("faults")["faults"].as_array().unwrap().len(),
        0
    );
}

#[test]
fn the_readmes_have_the_figures_of_the_published_strategies() {
    let report = read(STRATEGIES_REPORT);
    for path in READMES {
        let readme = read(path);
        let strategies = table_with(&readme, "p99");
        assert_eq!(strategies.len(), 7, "{path}");
        for (name, row) in strategies {
            let columns = [
                (2, "Batched, Orders/s"),
                (3, "Unbatched, Orders/s"),
                (4, "p99 (ms)"),
                (6, "Outage, holder killed"),
            ];
            assert_published(STRATEGIES_REPORT, name, &row, &columns);

            // The run freezes a lock's holder before its write, and the others before their COMMIT.
            let measured = if row[7] == "0" { row[8] } else { row[7] };
            let frozen = published_cell(&report, &label(name), "Outage, holder frozen");
            assert_eq!(outcome(measured), outcome(frozen), "{path}: {name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_has_the_figures_of_the_published_strategies() {
    let shop = Shop::open("sqlite", 1, "").await;
    let response = shop.get(0, "/v1/strategies").await;
    let strategies = response.body.as_array().unwrap();
    let report = read(STRATEGIES_REPORT);
    let page = read(RESULTS);
    let rates = table_with(&page, "p50 (ms)");
    let outages = table_with(&page, "Holder frozen");
    let parse = |printed: Option<&str>| printed.map(|it| it.replace(',', "").parse().unwrap());
    let (_, latencies) = report.split_once("# Latency at ").unwrap();
    let (buyers_per_s, _) = latencies.split_once(' ').unwrap();
    assert_eq!(strategies.len(), StrategyKind::iter().count());

    for strategy in strategies {
        let name = strategy["name"].as_str().unwrap();
        if name == "no-lock" {
            assert_eq!(strategy.get("published"), None);
            continue;
        }
        let outage = |index: usize| number(outages.get(name)?[index]);
        let printed = [
            number(rates[name][2]),
            number(rates[name][4]),
            outage(2),
            outage(4),
        ];
        let figures = &strategy["published"];
        let served = [
            "orders_per_s",
            "p99_ms",
            "process_outage_s",
            "node_outage_s",
        ]
        .map(|field| figures.get(field).map(|it| it.as_f64().unwrap()));
        assert_eq!(
            served,
            printed.map(parse),
            "{name}: run docs/results/rates.sh"
        );

        let batched = figures["batched"]["orders_per_s"].as_f64();
        assert_eq!(batched, parse(number(rates[name][1])), "{name}");

        let conditions = &figures["conditions"];
        assert_eq!(conditions["report"], STRATEGIES_REPORT);
        assert_eq!(conditions["database"], "postgres");
        assert_eq!(conditions["replicated"], true);
        assert_eq!(conditions["batch_max"], 1);
        let load = printed[1].map(|_| buyers_per_s.parse::<u32>().unwrap());
        assert_eq!(conditions["p99_buyers_per_s"], json!(load), "{name}");
        let delay = conditions["round_trip_ms"].as_f64().unwrap();
        let processor = conditions["processor"].as_str().unwrap();
        for words in [
            format!("version {}", conditions["version"].as_str().unwrap()),
            format!("), {}. Machine", conditions["date"].as_str().unwrap()),
            format!(" {delay} ms added to each round trip"),
            format!(" {processor}, {} shared cores", conditions["cores"]),
        ] {
            assert!(report.contains(&words), "{name}: {words}");
        }
    }
}
