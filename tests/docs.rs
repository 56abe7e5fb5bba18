//! What the docs, the dashboard and the alerts say of the code is true.

mod results;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};
use std::process::Command;

use flashlock_service::domain::busy::BusyCause;
use flashlock_service::domain::error::Refusal;
use flashlock_service::strategy::StrategyKind;
use serde_json::Value;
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
    let mut pages = [
        files("docs".as_ref(), ".md"),
        files("examples".as_ref(), ".md"),
    ]
    .concat();
    pages.retain(|page| {
        !page
            .iter()
            .any(|it| it == "node_modules" || it == "packages")
    });
    pages.extend(["README.md", "README.zh.md", "CHANGELOG.md"].map(PathBuf::from));
    for page in pages {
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
fn every_page_that_the_program_names_exists() {
    let sources = [files("src".as_ref(), ".rs"), files("src".as_ref(), ".ftl")].concat();
    for source in sources {
        let text = read(&source);
        let words = text.split(|it: char| !it.is_ascii_alphanumeric() && !"/-_.".contains(it));
        for path in words.map(|word| word.trim_end_matches('.')) {
            let is_page = path.ends_with(".md")
                && (path.starts_with("docs/") || path.starts_with("examples/"));
            assert!(
                !is_page || Path::new(path).exists(),
                "{}: {path}",
                source.display()
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_openapi_document_is_current_and_the_manual_lists_its_routes() {
    const PATH: &str = "docs/openapi.json";
    let shop = Shop::open("sqlite", 1, "").await;
    let served = shop.get(0, "/openapi.json").await.body;
    if std::env::var_os("WRITE_OPENAPI").is_some() {
        std::fs::write(PATH, format!("{served:#}\n")).unwrap();
    }
    let stored: Value = serde_json::from_str(&read(PATH)).unwrap();
    assert!(stored == served, "{PATH} is outdated: run make openapi");

    let mut routes = BTreeMap::new();
    for (path, methods) in served["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let scope = operation["tags"][0].as_str().unwrap();
            routes.insert(format!("{} {path}", method.to_uppercase()), scope);
        }
    }
    let manual = read("docs/rest-api.md");
    let listed = table_with(&manual, "Scope").into_iter();
    assert_eq!(
        BTreeMap::from_iter(listed.map(|(route, row)| (route.to_string(), row[1]))),
        routes
    );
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
    let causes = <BusyCause as strum::VariantArray>::VARIANTS.iter();
    assert_names_all("docs/rest-api.md", causes.map(<&str>::from));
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

pub const GUIDE: &str = "examples/guides/deduct-stock.md";
pub const CONVERSION_GUIDE: &str = "examples/guides/convert-a-shop.md";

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
        ("examples/guides/sell-a-real-order.md", "recipes"),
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

/// Returns the rows of the first table whose header contains `heading`, by the code in their first cell.
fn table_with<'a>(page: &'a str, heading: &str) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut tables = page.split("\n\n").map(table_rows);
    let table = tables.find(|rows| {
        rows.first()
            .is_some_and(|header| header.concat().contains(heading))
    });
    let rows = table.expect(heading).into_iter().skip(2);
    rows.map(|row| (row[0].rsplit('`').nth(1).unwrap(), row))
        .collect()
}
