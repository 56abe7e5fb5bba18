//! What the docs, the dashboard and the alerts say of the code is true.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};
use std::process::Command;

use flashlock_service::domain::error::Refusal;
use flashlock_service::strategy::StrategyKind;
use serde_json::json;
use strum::{IntoEnumIterator, VariantNames};

use crate::service::shop::Shop;

pub fn read(path: impl AsRef<Path>) -> String {
    read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

/// Those below a folder whose names end so.
pub fn files(folder: &Path, end: &str) -> Vec<PathBuf> {
    let entries = read_dir(folder)
        .expect("a folder")
        .map(|entry| entry.expect("an entry").path());
    let below = |path: PathBuf| {
        if path.is_dir() {
            files(&path, end)
        } else {
            vec![path]
        }
    };
    entries
        .flat_map(below)
        .filter(|path| path.to_string_lossy().ends_with(end))
        .collect()
}

/// The words of a text that begin so, up to the first character that no name has.
fn names(text: &str, prefix: &str) -> BTreeSet<String> {
    let rest = text.match_indices(prefix).map(|(at, _)| &text[at..]);
    let is_end = |c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-';
    rest.map(|rest| rest.split(is_end).next().unwrap_or_default().to_string())
        .collect()
}

fn assert_names_all<'a>(document: &str, names: impl IntoIterator<Item = &'a str>) {
    let text = read(document);
    let missing: Vec<&str> = names
        .into_iter()
        .filter(|name| !text.contains(&format!("`{name}`")))
        .collect();
    assert!(missing.is_empty(), "{document} lacks {missing:?}");
}

/// `make test-topologies` runs every ignored test, so nothing else may be a reason to ignore one.
#[test]
fn an_ignored_test_names_what_it_needs() {
    for file in files("tests".as_ref(), ".rs") {
        for line in read(&file).lines().map(str::trim) {
            assert!(
                !line.starts_with("#[ignore") || line.starts_with("#[ignore = \"needs "),
                "{}: {line}",
                file.display()
            );
        }
    }
}

#[test]
fn links_lead_somewhere() {
    for page in files("docs".as_ref(), ".md")
        .into_iter()
        .chain(["README.md", "README.zh.md", "CHANGELOG.md"].map(PathBuf::from))
    {
        let text = read(&page);
        for link in text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next())
        {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            if file.starts_with("http") {
                continue;
            }
            let target = if file.is_empty() {
                page.clone()
            } else {
                page.with_file_name(file)
            };
            assert!(target.exists(), "{}: {link}", page.display());
            let slug = |line: &str| {
                let kept = |c: &char| c.is_alphanumeric() || " -_".contains(*c);
                let title = line.trim_start_matches('#').trim().to_lowercase();
                title
                    .chars()
                    .filter(kept)
                    .collect::<String>()
                    .replace(' ', "-")
            };
            let has_heading = || {
                read(&target)
                    .lines()
                    .any(|line| line.starts_with('#') && slug(line) == heading)
            };
            assert!(
                heading.is_empty() || has_heading(),
                "{}: {link}",
                page.display()
            );
        }
    }
}

#[test]
fn the_help_leads_with_the_main_commands_and_their_examples() {
    let help = |arguments: &[&str]| {
        let result = Command::new(env!("CARGO_BIN_EXE_flashlock"))
            .args(arguments)
            .arg("--help")
            .output()
            .unwrap();
        assert!(result.status.success(), "{arguments:?}");
        String::from_utf8(result.stdout).unwrap()
    };
    assert!(help(&[]).contains("Commands:\n  compare "));
    for command in ["compare", "serve", "audit", "verify", "faults"] {
        assert!(
            help(&[command]).contains(&format!("Examples:\n  flashlock {command} ")),
            "{command}"
        );
    }
    assert!(help(&["compare"]).contains("\nConditions:\n"));
    for flag in ["--time-max-s", "--time-limit-s"] {
        help(&["audit", flag, "5"]);
        help(&["verify", flag, "5"]);
    }
}

#[test]
fn every_option_strategy_and_problem_is_explained() {
    let help = Command::new(env!("CARGO_BIN_EXE_flashlock"))
        .args(["serve", "--help"])
        .output()
        .expect("it runs");
    let options = names(&String::from_utf8_lossy(&help.stdout), "--");
    assert!(options.len() > 10, "{options:?}");
    assert_names_all(
        "docs/operations.md",
        options
            .iter()
            .map(String::as_str)
            .filter(|option| *option != "--help"),
    );
    assert_names_all("docs/rest-api.md", Refusal::VARIANTS.iter().copied());
    let strategies: Vec<String> = StrategyKind::iter()
        .map(|strategy| strategy.to_string())
        .collect();
    for page in ["README.md", "README.zh.md", "docs/strategies.md"] {
        assert_names_all(page, strategies.iter().map(String::as_str));
    }
}

#[test]
fn the_manual_names_every_setting_of_an_activity() {
    // The error about an unknown field lists the known ones.
    let error =
        serde_json::from_str::<flashlock_service::domain::activity::Activity>(r#"{"unknown": 0}"#)
            .unwrap_err()
            .to_string();
    let (_, known) = error.split_once("expected one of").expect(&error);
    let manual = read("docs/rest-api.md");
    for setting in known.split('`').skip(1).step_by(2) {
        assert!(
            manual.contains(&format!("`{setting}`")) || manual.contains(&format!("\"{setting}\"")),
            "docs/rest-api.md lacks {setting}"
        );
    }
}

#[test]
fn the_head_of_a_script_names_its_keys() {
    for script in files("lua".as_ref(), ".lua") {
        let text = read(&script);
        let head = text
            .lines()
            .find_map(|line| line.strip_prefix("-- KEYS"))
            .expect("KEYS in the head");
        let head = head.split("ARGV").next().unwrap_or_default();
        // `KEYS: lock, waiting` or `KEYS 1 left  2 holds`.
        let named = match head.strip_prefix(':') {
            Some(keys) => keys.split(',').count(),
            None => head
                .split_whitespace()
                .filter(|word| word.parse::<u8>().is_ok())
                .count(),
        };
        let used = names(&text.replace("KEYS[", "KEYS_"), "KEYS_").len();
        assert_eq!(named, used, "{}", script.display());
    }
}

#[test]
fn metrics_are_described_and_alerts_use_no_others() {
    // The compiler warns of a constant there that nothing measures.
    let metrics = names(&read("src/service/metric.rs"), "flashlock_");
    assert!(metrics.len() > 10, "{metrics:?}");
    assert_names_all("docs/operations.md", metrics.iter().map(String::as_str));
    for user in ["compose/alerts.yaml", "compose/dashboard.json"] {
        for used in names(&read(user), "flashlock_") {
            let parts = ["_bucket", "_sum", "_count"];
            let metric = parts
                .iter()
                .find_map(|part| used.strip_suffix(part))
                .unwrap_or(&used);
            assert!(metrics.contains(metric), "{user}: {used}");
        }
    }
}

#[test]
fn alerts_fire_when_they_should() {
    let ran = Command::new("promtool")
        .args(["test", "rules", "compose/alerts_test.yaml"])
        .output()
        .expect("promtool: apt install prometheus");
    assert!(ran.status.success(), "{ran:?}");
}

pub const GUIDE: &str = "docs/guides/deduct-stock.md";
pub const CONVERSION_GUIDE: &str = "docs/guides/convert-a-shop.md";

/// Returns the contents of a page's code blocks in one language.
pub fn code_blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks
        .filter_map(|block| block.strip_prefix(language))
        .collect()
}

/// Returns the first of a page's code blocks in one language that contains `words`.
pub fn code_block_with<'a>(page: &'a str, language: &str, words: &str) -> &'a str {
    let mut blocks = code_blocks(page, language).into_iter();
    let block = blocks.find(|block| block.contains(words));
    block.unwrap_or_else(|| panic!("no block has {words}"))
}

/// Returns the parameters that the guide prints for the URL of a driver.
pub fn url_parameters(driver: &str) -> String {
    let guide = read(GUIDE);
    let (_, row) = guide.split_once(&format!("| {driver} | `")).unwrap();
    row.split_once('`').unwrap().0.to_string()
}

#[test]
fn the_guides_quote_the_spring_shops() {
    let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    for (page, shop) in [
        (GUIDE, "one-unit"),
        (CONVERSION_GUIDE, "one-unit"),
        ("docs/guides/sell-a-real-order.md", "recipes"),
    ] {
        let sources = files(format!("examples/shops/{shop}/src/main").as_ref(), "");
        let source = words(&sources.iter().map(read).collect::<String>());
        let page = read(page);
        let blocks = [code_blocks(&page, "java"), code_blocks(&page, "xml")].concat();
        assert!(!blocks.is_empty());
        for block in blocks {
            assert!(source.contains(&words(block)), "{block}");
        }

        let readme = read(format!("examples/shops/{shop}/README.md"));
        for driver in ["Connector/J", "pgJDBC"] {
            assert!(readme.contains(&url_parameters(driver)), "{driver}");
        }
    }
}

/// Returns the cells of each row in the tables of a page.
fn table_rows(page: &str) -> Vec<Vec<&str>> {
    page.lines()
        .filter_map(|line| line.strip_prefix('|'))
        .map(|row| row.split('|').map(str::trim).collect())
        .collect()
}

const READMES: [&str; 2] = ["README.md", "README.zh.md"];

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
    (
        numbers,
        cell.contains("o recovery") || cell.contains("未恢复"),
    )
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

/// Returns the rows of a README's two tables of figures, by the name that ends their first cell.
fn figure_tables(readme: &str) -> [BTreeMap<&str, Vec<&str>>; 2] {
    let named = |row: Vec<&'_ str>| row[0].ends_with('`');
    let tables = readme.split("\n\n").map(table_rows);
    let tables = tables.filter(|rows| rows.last().cloned().is_some_and(named));
    let tables = Vec::from_iter(tables.map(|rows| {
        let rows = rows.into_iter().skip(2);
        rows.map(|row| (row[0].rsplit('`').nth(1).unwrap(), row))
            .collect()
    }));
    tables.try_into().unwrap()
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
fn the_readmes_have_the_figures_and_the_chart_of_the_published_libraries() {
    const CHART: &str = "docs/results/locks/charts/locks.svg";
    let svg = read(CHART);
    let charted = Vec::from_iter(svg.lines().filter_map(|line| {
        let (_, text) = line.strip_suffix("</text>")?.split_once('>')?;
        Some(text)
    }));
    let report = read("docs/results/locks/report.md");
    let on_mysql = read("docs/results/locks-mysql/report.md");
    let ratios = [&report, &on_mysql].map(|report| ratios_of_the_update(report));

    for path in READMES {
        let readme = read(path);
        let [libraries, _] = figure_tables(&readme);
        assert_eq!(libraries.len(), 10, "{path}");
        for (name, row) in &libraries {
            let figures = ["Orders/s", "p99 (ms)", "Outage, process killed (s)"]
                .map(|column| published(&report, name, column).unwrap());
            assert_eq!(row[2..5], figures, "{path}: {name}");
            for (index, column) in [
                (5, "Outage, node killed (s)"),
                (6, "Outage, node frozen (s)"),
                (7, "Lease (s)"),
            ] {
                let expected = published_cell(&report, name, column);
                assert_eq!(
                    outcome(row[index]),
                    outcome(expected),
                    "{path}: {column} of {name}"
                );
            }
            let bars = [*name, figures[0], figures[1]];
            assert!(charted.windows(3).any(|it| it == bars), "{bars:?}");
        }

        let (opening, _) = readme.split_once("\n## ").unwrap();
        for ratio in ratios.as_flattened() {
            let mut words = opening
                .split_whitespace()
                .map(|it| it.trim_end_matches('.'));
            assert!(words.any(|word| word == ratio), "{path}: {ratio}");
        }
        assert!(readme.contains(CHART), "{path}");
    }
}

#[test]
fn the_readmes_have_the_figures_of_the_published_strategies() {
    let report = read("docs/results/replicated/report.md");
    for path in READMES {
        let readme = read(path);
        let [_, strategies] = figure_tables(&readme);
        assert_eq!(strategies.len(), 7, "{path}");
        for (name, row) in strategies {
            for (index, column) in [
                (2, "Unbatched, Orders/s"),
                (3, "p99 (ms)"),
                (5, "Outage, holder killed"),
                (6, "Outage, node killed"),
            ] {
                let expected = published(&report, name, column);
                assert_eq!(number(row[index]), expected, "{path}: {column} of {name}");
            }
        }
    }
}

/// The README's table has seven strategies, and `docs/strategies.md` cites its report for the others.
#[tokio::test(flavor = "multi_thread")]
async fn the_api_has_the_figures_of_the_published_strategies() {
    const REPORT: &str = "docs/results/replicated/report.md";
    let shop = Shop::open("sqlite", 1, "").await;
    let response = shop.get(0, "/v1/strategies").await;
    let strategies = response.body.as_array().unwrap();
    let report = read(REPORT);
    let readme = read("README.md");
    let [_, classic] = figure_tables(&readme);
    let parse = |printed: Option<&str>| printed.map(|it| it.replace(',', "").parse().unwrap());
    let (_, latencies) = report.split_once("| Latency at ").unwrap();
    let (buyers_per_s, latencies) = latencies.split_once(' ').unwrap();
    let latencies = table_rows(latencies.split_once("\n\n").unwrap().0);
    assert_eq!(strategies.len(), StrategyKind::iter().count());

    for strategy in strategies {
        let name = strategy["name"].as_str().unwrap();
        if name == "no-lock" {
            assert_eq!(strategy.get("published"), None);
            continue;
        }
        let printed = match classic.get(name) {
            Some(row) => [2, 3, 5, 6].map(|index| number(row[index])),
            None => {
                let latency = latencies.iter().find(|row| row[0] == name);
                let rate = published(&report, name, "Unbatched, Orders/s");
                [rate, latency.map(|row| row[2]), None, None]
            }
        };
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

        let conditions = &figures["conditions"];
        assert_eq!(conditions["report"], REPORT);
        assert_eq!(conditions["database"], "postgres");
        assert_eq!(conditions["replicated"], true);
        assert_eq!(conditions["batch_max"], 1);
        let load = printed[1].map(|_| buyers_per_s.parse::<u32>().unwrap());
        assert_eq!(conditions["p99_buyers_per_s"], json!(load), "{name}");
        let delay = conditions["round_trip_ms"].as_f64().unwrap();
        let processor = conditions["processor"].as_str().unwrap();
        for words in [
            format!(" {delay} ms added to each round trip"),
            format!(" {processor}, {} shared cores", conditions["cores"]),
        ] {
            assert!(report.contains(&words), "{name}: {words}");
        }
    }
}
