//! Tests of `report`, `check` and `advise` on copies of a run that was recorded on real servers.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Finished, check_schema, flashlock, report_json};

/// A comparison of `redis-set-nx` with and without fencing, with one block and three faults.
struct Recorded(TempDir);

impl Recorded {
    fn new() -> Self {
        // Reports quote the directory, so its name tests their escaping.
        let run = Self(TempDir::with_prefix("<u>run ").unwrap());
        for file in fs::read_dir("tests/fixtures/222d87d/run")
            .unwrap()
            .map(Result::unwrap)
        {
            fs::copy(file.path(), run.0.path().join(file.file_name())).unwrap();
        }
        run
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap()
    }

    /// Runs a command with the run directory as its last argument.
    fn command(&self, arguments: &[&str]) -> Finished {
        flashlock(&[arguments, &[self.0.path().to_str().unwrap()]].concat())
    }

    /// Replaces text in every file of the run.
    fn replace(&self, from: &str, to: &str) {
        for file in fs::read_dir(self.0.path()).unwrap().map(Result::unwrap) {
            let content = fs::read_to_string(file.path()).unwrap();
            fs::write(file.path(), content.replace(from, to)).unwrap();
        }
    }

    /// Returns the content of each chart that `report.md` embeds.
    fn charts(&self) -> Vec<String> {
        self.read("report.md")
            .lines()
            .filter_map(|line| {
                line.strip_prefix("![")?
                    .strip_suffix(')')?
                    .rsplit_once("](")
            })
            .map(|(_, path)| self.read(path))
            .collect()
    }

    fn json(&self) -> Value {
        self.command(&["report"]);
        report_json(self.0.path())
    }
}

#[test]
fn a_safe_row_is_ok_and_has_no_failure_text() {
    let report = Recorded::new().json();
    let fenced = &report["results"][1];
    assert_eq!(report["map"][0]["name"], "redis-set-nx + fence");
    assert_eq!(fenced["safety"]["verdict"], "ok");
    assert!(
        fenced["safety"]["invariants"]
            .as_array()
            .unwrap()
            .contains(&json!("L4"))
    );
    for finding in fenced["checks"].as_object().unwrap().values() {
        assert_eq!(finding["says"], "");
    }
}

#[test]
fn the_advice_for_the_service_points_to_no_java_method() {
    let output = Recorded::new().command(&["advise", "--run"]).output;
    assert!(output.contains("redis-set-nx"), "{output}");
    assert!(!output.contains("Designs."), "{output}");
}

#[test]
fn stalls_follow_the_defaults_and_not_the_lease_of_the_scenario() {
    let stall = &Recorded::new().json()["results"][1]["stall"];
    assert_eq!(stall["before_write"]["seconds"], 10.0);
    assert_eq!(stall["before_write"]["setting"], "lock.ttl_ms");
    assert_eq!(stall["worst"]["seconds"], 12.0);
}

#[test]
fn an_interrupted_run_is_partial_and_not_ranked() {
    for missing in ["unpaid-00.jsonl", "fault-002.jsonl"] {
        let run = Recorded::new();
        fs::remove_file(run.path(missing)).unwrap();

        let report = run.json();
        assert_eq!(report["validity"]["is_partial"], true);
        assert!(report["conclusion"].is_null());
        assert!(run.command(&["report"]).output.contains("Partial report"));
        assert!(
            run.command(&["advise", "--json", "--run"])
                .output
                .contains(r#""ranked": []"#)
        );
    }
}

#[test]
fn checking_one_journal_gives_a_verdict_on_that_journal() {
    let run = Recorded::new();
    for (file, expected_code, verdict) in [
        ("fault-000.jsonl", 1, "violates No overselling (S1)"),
        ("000-03.jsonl", 1, "violates No overselling (S1)"),
        ("unpaid-00.jsonl", 0, "Passed: this journal"),
    ] {
        let Finished { code, output } = flashlock(&["check", run.path(file).to_str().unwrap()]);
        assert_eq!(code, Some(expected_code), "{output}");
        assert!(output.lines().last().unwrap().contains(verdict), "{output}");
    }
}

#[test]
fn damaged_files_are_named() {
    for file in ["plan.json", "environment.json", "000-01.jsonl"] {
        let run = Recorded::new();
        fs::write(run.path(file), "{").unwrap();
        let Finished { code, output } = run.command(&["report"]);
        assert!(code == Some(2) && output.contains(file), "{output}");
    }

    let run = Recorded::new();
    let file = "unpaid-00.jsonl";
    fs::write(run.path(file), &run.read(file)[..2000]).unwrap();
    assert_eq!(run.json()["validity"]["damaged_journals"], json!([file]));
    let Finished { code, output } = run.command(&["check"]);
    assert!(code == Some(3) && output.contains(file), "{output}");
}

#[test]
fn an_unknown_server_in_the_requirements_is_an_error() {
    let run = Recorded::new();
    let file = run.path("sale.toml");
    fs::write(&file, r#"servers = ["reddis"]"#).unwrap();

    let Finished { code, output } =
        run.command(&["advise", "--requirements", file.to_str().unwrap(), "--run"]);
    assert_eq!(code, Some(2), "{output}");
    assert!(
        output.contains("sale.toml") && output.contains("unknown server"),
        "{output}"
    );
}

#[test]
fn only_verbose_output_has_the_full_tables() {
    let run = Recorded::new();
    let summary = run.command(&["report"]).output;
    let verbose = run.command(&["report", "--verbose"]).output;

    let setup = "PostgreSQL 15, 2 service processes, 4 clients, AMD EPYC, 2 shared cores";
    assert!(summary.contains(setup), "{summary}");
    assert!(summary.contains("safe only if fenced"), "{summary}");
    for part in [
        "Results by invariant",
        "safe, stalls up to 10 s†",
        "What should I build?",
    ] {
        assert!(verbose.contains(part) && !summary.contains(part), "{part}");
    }
    assert_eq!(verbose.lines().last(), summary.lines().last());
}

#[test]
fn a_report_ends_with_the_version_the_machine_and_the_command() {
    let run = Recorded::new();
    run.command(&["report"]);
    let markdown = run.read("report.md");
    assert!(markdown.contains("version not recorded"), "{markdown}");

    let run = Recorded::new();
    run.replace(
        r#""cpu":"#,
        r#""harness_version": "9.8.7", "date": "2030-01-02", "cpu":"#,
    );
    run.command(&["report"]);
    let markdown = run.read("report.md");
    let last = markdown.lines().last().unwrap();
    for part in [
        "To cite: flashlock, version 9.8.7, 2030-01-02.",
        "Machine: AMD EPYC, 2 cores",
        "Command: flashlock compare ",
        "--crowd 4",
    ] {
        assert!(last.contains(part), "{part}: {last}");
    }
    assert!(!last.contains("--database postgres"), "{last}");
    assert!(
        run.read("report.html")
            .contains("To cite: flashlock, version 9.8.7")
    );
}

#[test]
fn timelines_show_whether_the_stale_write_was_accepted() {
    let run = Recorded::new();
    run.command(&["report"]);
    let charts = run.charts();

    let unfenced = charts
        .iter()
        .find(|svg| svg.contains("<title>redis-set-nx:"))
        .unwrap();
    assert!(unfenced.contains("Reads stock 19") && unfenced.contains("Lease expires"));
    assert!(unfenced.contains("accepted: 16 → 18") && !unfenced.contains("rejected"));

    let fenced = charts
        .iter()
        .find(|svg| svg.contains("<title>redis-set-nx + fence:"))
        .unwrap();
    assert!(fenced.contains("Stale write rejected") && !fenced.contains("accepted"));
}

#[test]
fn every_link_in_the_page_has_a_target() {
    let run = Recorded::new();
    run.command(&["report"]);
    let html = run.read("report.html");

    let unescaped = html.replace("&#x2f;", "/");
    let links = unescaped
        .split("href=\"")
        .skip(1)
        .map(|it| it.split_once('"').unwrap().0);
    let files = Vec::from_iter(links.filter(|link| !link.starts_with('#')));
    assert!(
        files.contains(&"report.csv") && files.contains(&"charts/throughput.svg"),
        "{files:?}"
    );
    for file in files {
        assert!(run.path(file).is_file(), "{file}");
    }

    assert!(html.contains("href=\"#timeline-2"));
    for link in html.split("href=\"#").skip(1) {
        let (anchor, _) = link.split_once('"').unwrap();
        assert_eq!(
            html.matches(&format!(" id=\"{anchor}\"")).count(),
            1,
            "{anchor}"
        );
    }
}

#[test]
fn text_from_paths_and_journals_is_escaped() {
    let run = Recorded::new();
    // The label of a library is the only free text in the name of a subject.
    run.replace(
        r#""guard":"fence""#,
        r#""guard":"=<u>|\n[x](y) on redis","variant":"library""#,
    );
    run.replace("holder_pause", "<u>");
    run.command(&["report"]);

    let markdown = run.read("report.md");
    let outside_code: String = markdown.split("```").step_by(2).collect();
    assert!(markdown.contains(r"=&lt;u>\| \[x\](y)"), "{markdown}");
    for output in [run.read("report.html"), outside_code, run.charts().concat()] {
        assert!(
            output.contains("&lt;u") && !output.contains("<u>"),
            "{output}"
        );
    }

    let csv = run.read("report.csv");
    assert!(csv.contains(",'=<u>") && !csv.contains(",="), "{csv}");
}

#[test]
fn findings_and_chart_legends_are_translated() {
    let run = Recorded::new();
    run.replace(r#""batch_max":1,"#, r#""batch_max":8,"#);
    run.command(&["report", "--lang", "zh"]);

    assert!(run.read("report.html").contains("库存 20 件，却售出 43 件"));
    let charts = run.charts().concat();
    assert!(
        charts.contains("批量 8") && !charts.contains("batch"),
        "{charts}"
    );
}

#[test]
fn the_schema_accepts_added_fields() {
    let mut report = Recorded::new().json();
    for object in [
        "",
        "/validity",
        "/results/0",
        "/results/0/safety",
        "/results/0/durability",
        "/results/0/selling_rate_per_s",
    ] {
        report.pointer_mut(object).unwrap()["added"] = json!([true]);
    }
    let schema = serde_json::from_str(include_str!("../../../docs/report.schema.json")).unwrap();
    check_schema(schema, &report, "report.json");
}

#[test]
fn advice_says_when_the_requirements_exceed_what_was_measured() {
    let run = Recorded::new();
    let file = run.path("sale.toml");
    let advice = |requirements| {
        fs::write(&file, requirements).unwrap();
        run.command(&["advise", "--requirements", file.to_str().unwrap(), "--run"])
            .output
            .replace("\n ", "")
    };

    assert!(advice("peak_rate_per_s = 10").contains("✓ holds"));
    let flooded = advice("peak_rate_per_s = 1000000");
    assert!(
        flooded.contains("The losers are the limit") && !flooded.contains('✓'),
        "{flooded}"
    );
    assert!(advice("stock = 100000").contains("The winners are the limit"));
    assert!(advice("stock = 100000").contains("--batch-max"));
}

#[test]
fn late_database_timestamps_do_not_reorder_a_timeline() {
    let run = Recorded::new();
    let mut journal = String::new();
    for line in run.read("fault-001.jsonl").lines() {
        let mut event: Value = serde_json::from_str(line).unwrap();
        if event[2]["write"].is_object() {
            event[0] = json!(event[0].as_u64().unwrap() + 50_000_000);
        }
        journal += &format!("{event}\n");
    }
    fs::write(run.path("fault-001.jsonl"), journal).unwrap();
    run.command(&["report"]);

    let svg = run
        .charts()
        .into_iter()
        .find(|svg| svg.contains("token #1"))
        .unwrap();
    let steps = [
        "token #2",
        "19 → 18",
        "token #3",
        "18 → 17",
        "token #5",
        "16 → 15",
    ];
    assert!(
        steps.map(|step| svg.find(step).unwrap()).is_sorted(),
        "{svg}"
    );
}

#[test]
fn a_fault_run_stays_complete_when_the_matrix_grows() {
    let run = Recorded::new();
    let plan = json!({"only": [], "strategies": [], "profile": "full", "spare": false});
    fs::write(run.path("plan.json"), plan.to_string()).unwrap();

    for (planned, is_partial) in [("3", false), ("4", true)] {
        let environment = json!({"matrix": {"scenarios": planned}});
        fs::write(run.path("environment.json"), environment.to_string()).unwrap();
        assert_eq!(run.json()["validity"]["is_partial"], is_partial);
    }
}

#[test]
fn advice_on_a_published_report_fits_one_screen_and_names_its_source() {
    let run = Recorded::new();
    let file = run.path("sale.toml");
    fs::write(
        &file,
        "stock = 10000\npeak_rate_per_s = 5000\nbatching = false\nrtt_ms = 2\np99_ms = 50",
    )
    .unwrap();

    for (report, database) in [
        ("docs/results/compare/report.json", "PostgreSQL"),
        ("tests/fixtures/a54a5ab/published.json", "PostgreSQL"),
    ] {
        let arguments = [
            "advise",
            "--run",
            report,
            "--requirements",
            file.to_str().unwrap(),
        ];
        for arguments in [&arguments[..], &arguments[..3]] {
            let Finished { code, output } = flashlock(arguments);
            let width = output.lines().map(textwrap::core::display_width).max();
            assert!(
                code == Some(0) && output.lines().count() <= 50 && width <= Some(100),
                "{output}"
            );
            assert!(
                output.contains(database) && output.contains("db-conditional-update"),
                "{output}"
            );
        }
    }
}

#[test]
fn the_results_of_one_sale_are_no_evidence_for_another() {
    let run = Recorded::new();
    let file = run.path("sale.toml");
    let advice = |requirements| {
        fs::write(&file, requirements).unwrap();
        let file = file.to_str().unwrap();
        flashlock(&[
            "advise",
            "--run",
            "tests/fixtures/2a7f1a9/own-sale.json",
            "--requirements",
            file,
        ])
        .output
    };

    let same = advice(include_str!("../../../examples/sale.toml"));
    assert!(
        same.contains("No design holds") && same.contains("The closest is db-buckets"),
        "{same}"
    );
    let other = advice("stock = 1000000");
    assert!(
        other.contains("did not measure stock=1000000") && !other.contains("Recommended:"),
        "{other}"
    );
}

#[test]
fn a_chart_states_its_conditions_and_the_rate_of_its_table() {
    let run = Recorded::new();
    let report = run.json();
    for chart in run.charts() {
        assert!(chart.contains("PostgreSQL"), "{chart}");
        assert!(
            !chart.contains("var(") && chart.contains("fill: #9dbbe0"),
            "{chart}"
        );
    }

    let rate = report["results"][1]["figures"]["selling_rate_per_s"]["value"]
        .as_f64()
        .unwrap();
    let chart = run.read("charts/throughput.svg");
    let is_rate = |text: &&str| {
        text.replace(',', "")
            .parse()
            .is_ok_and(|shown: f64| (shown - rate).abs() <= 0.5)
    };
    let shown = chart.split(['<', '>']).rfind(is_rate).expect(&chart);
    assert!(run.read("report.md").contains(&format!("| {shown}")));
}

#[test]
fn advice_explains_its_design_and_says_if_nothing_was_required() {
    let run = Recorded::new();
    let file = run.path("sale.toml");
    for (requirements, is_empty) in [("", true), ("# stock = 5\n", true), ("stock = 5", false)] {
        fs::write(&file, requirements).unwrap();
        let output = run
            .command(&["advise", "--requirements", file.to_str().unwrap(), "--run"])
            .output;
        assert_eq!(
            output.contains("Nothing was required"),
            is_empty,
            "{output}"
        );
        assert!(output.contains("Orders take turns on a key"), "{output}");
    }
}

#[test]
fn the_advice_says_that_its_times_assume_a_warm_process() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for requirements in [
        "",
        "stock = 1000\ntransactions = 'ordinary'",
        "stock = 1000000",
    ] {
        fs::write(&file, requirements).unwrap();
        for (option, assumption) in [
            ("--lang=en", "assume a warm process"),
            ("--lang=zh", "假设进程已预热"),
            ("--json", "assume a warm process"),
        ] {
            let output = flashlock(&["advise", "--requirements", path, option]).output;
            for part in [assumption, "examples/guides/convert-a-shop.md"] {
                assert!(output.contains(part), "{part}: {output}");
            }
        }
    }
}
