//! Whole runs of the commands: what they write, and the number with which they end.

use std::path::Path;
use std::process::{Command, Stdio};

use flashlock::bench::journal::{Answer, Call, Event, Phase, What};
use flashlock::bench::plan::Trial;
use flashlock::report::{Language, Options, Outcome, report};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;
use tempfile::TempDir;

use crate::service::api::check_schema;

fn flashlock(arguments: &[&str]) -> (Option<i32>, String) {
    let ran = Command::new(env!("CARGO_BIN_EXE_flashlock"))
        .args(arguments)
        .output()
        .unwrap();
    (
        ran.status.code(),
        String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into(),
    )
}

fn stored(dir: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(dir.join("report.json")).unwrap()).unwrap()
}

fn results(dir: &Path) -> Vec<Value> {
    stored(dir)["results"].as_array().unwrap().clone()
}

#[test]
fn the_control_oversells_and_the_rest_holds() {
    let out = tempfile::tempdir().unwrap();
    let out_path = out.path().to_str().unwrap();
    let strategies = "db-conditional-update,redis-set-nx,redis-lua";
    let run = [
        "compare",
        "--strategies",
        strategies,
        "--blocks",
        "1",
        "--stock",
        "40",
        "--out",
        out_path,
    ];
    let (code, said) = flashlock(&run);
    assert_eq!(
        code,
        Some(0),
        "{said}\n{}",
        flashlock(&["check", out_path]).1
    );
    let results = results(out.path());
    let names: Vec<_> = results
        .iter()
        .map(|row| row["name"].as_str().unwrap())
        .collect();
    assert!(
        names.contains(&"redis-set-nx + fence") && names.contains(&"no-lock"),
        "{names:?}"
    );
    // With a fence alone, holders overtake each other: it may not sell out.
    for row in results
        .iter()
        .filter(|row| row["name"] != "no-lock + fence")
    {
        for field in [
            "strategy",
            "database",
            "guard",
            "booking",
            "batch_max",
            "answers_per_s_after",
        ] {
            assert!(row.get(field).is_some(), "{field} of {row}");
        }
        let is_unsafe = row["guard"] == "none"
            && !["db-conditional-update", "redis-lua"].contains(&row["strategy"].as_str().unwrap());
        let safety = &row["safety"];
        assert_eq!(
            (safety["verdict"] == "violated", safety["oversold"] != 0),
            (is_unsafe, is_unsafe),
            "{row}"
        );
        assert_eq!(row["durability"]["database"], "fsync");
        let is_control = row["strategy"] == "no-lock";
        assert!(
            is_control || row["selling_rate_per_s"]["value"].as_f64() > Some(0.0),
            "{row}"
        );
    }
    for file in ["report.md", "report.html", "plan.json", "environment.json"] {
        assert!(out.path().join(file).exists(), "{file}");
    }
    let schema = serde_json::from_str(include_str!("../../docs/report.schema.json")).unwrap();
    check_schema(schema, &stored(out.path()), "report.json");
    // Some of the buyers of each strategy have not paid, and others got their units.
    for n in 0..3 {
        let sale =
            std::fs::read_to_string(out.path().join(format!("unpaid-{n:02}.jsonl"))).unwrap();
        assert!(sale.matches(r#""kind":"expiry""#).count() > 5, "{sale}");
    }

    // Who reads the first lines only, as `head` does, gets all files.
    std::fs::remove_file(out.path().join("report.html")).unwrap();
    let mut reporting = Command::new(env!("CARGO_BIN_EXE_flashlock"));
    let reporting = reporting
        .args(["report", out_path])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut reporting = reporting.spawn().unwrap();
    drop(reporting.stdout.take());
    let said = reporting.wait_with_output().unwrap().stderr;
    assert_eq!(String::from_utf8_lossy(&said), "");
    assert!(out.path().join("report.html").exists());

    // What is there is never judged as part of another run.
    let (code, said) = flashlock(&run);
    assert!(code != Some(0) && said.contains("is not empty"), "{said}");
}

/// Other databases, loads and curves are options of the same run.
#[test]
fn a_curve_on_another_database() {
    let out = tempfile::tempdir().unwrap();
    let run = "compare --database sqlite --strategies db-version --vary crowd=1,8 --blocks 1 --stock 20 --out";
    let run: Vec<_> = run.split(' ').chain(out.path().to_str()).collect();
    let (code, said) = flashlock(&run);
    assert_eq!(code, Some(0), "{said}");
    let report = stored(out.path());
    let curves = report["curves"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|row| row["strategy"] == "db-version");
    let points: Vec<_> = curves.map(|row| &row["trial"]["varied"][1]).collect();
    assert_eq!(points.len(), 2 * 2, "with the twin");
    assert_eq!(
        report["results"][0]["name"], "db-version",
        "what can be chosen stands beside the curve"
    );
}

#[test]
fn what_is_not_there_is_refused() {
    for arguments in [
        &["faults", "holder_puase"][..],
        &["compare", "--strategies", "redis-setnx"],
    ] {
        let (code, said) = flashlock(arguments);
        assert_eq!(code, Some(2), "{said}");
    }
    let out = tempfile::tempdir().unwrap();
    let run = [
        "compare",
        "--servers",
        "config",
        "--out",
        out.path().to_str().unwrap(),
    ];
    let (code, said) = flashlock(&run);
    assert!(
        code == Some(2) && said.contains("needs FLASHLOCK_DATABASE_URL"),
        "{said}"
    );
}

/// A cell whose fault does nothing is unknown, whatever comes out of it.
#[test]
fn without_a_fault_nothing_is_proven() {
    let out = tempfile::tempdir().unwrap();
    let out_path = out.path().to_str().unwrap();
    let run = ["faults", "--spare", "--out", out_path];
    // On a disk in memory, where nothing survives.
    let ran = Command::new(env!("CARGO_BIN_EXE_flashlock"))
        .args(run)
        .env("TMPDIR", "/dev/shm")
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&ran.stdout);
    assert_eq!(ran.status.code(), Some(3), "{said}");
    let report = stored(out.path());
    assert!(
        report["faults"]
            .as_array()
            .unwrap()
            .iter()
            .all(|row| row["landed"].is_null()),
        "{said}"
    );
    assert_eq!(
        report["environment"]["postgres"]["an answer survives"],
        "memory"
    );
}

/// Each lock broken in turn, or held too long, oversells exactly what rivals bought; a fence stops all but one of them.
#[test]
fn planted_mistakes_oversell_as_predicted() {
    let out = tempfile::tempdir().unwrap();
    let faults = [
        "release_before_commit",
        "read_before_lock",
        "constant_token",
        "long_work_unrenewed",
        "holder_pause",
    ];
    let cells = faults.map(|fault| format!("{fault}.db-unique-insert"));
    let cells: Vec<&str> = cells.iter().map(String::as_str).collect();
    let out_path = out.path().to_str().unwrap();
    let (code, said) = flashlock(&[&["faults", "--out", out_path], &cells[..]].concat());
    assert_eq!(code, Some(0), "{said}");
    let rows: Value =
        serde_json::from_slice(&std::fs::read(out.path().join("faults.json")).unwrap()).unwrap();
    let mut verdicts: Vec<_> = rows
        .as_array()
        .unwrap()
        .iter()
        .map(|row| {
            let text = |name: &str| row[name].as_str().unwrap();
            let refused = format!("{} refused", row["refused_by_fence"]);
            [
                text("fault"),
                text("guard"),
                text("point"),
                text("verdict"),
                &refused,
            ]
            .join(" ")
        })
        .collect();
    verdicts.sort();
    let expected = [
        "constant_token fence write violated 1.0 refused",
        "holder_pause fence write ok 1.0 refused",
        "holder_pause none close violated(3) 0.0 refused",
        "holder_pause none write violated(3) 0.0 refused",
        "long_work_unrenewed none write violated(3) 0.0 refused",
        "read_before_lock fence read violated(3) 0.0 refused",
        "read_before_lock none read violated(3) 0.0 refused",
        "release_before_commit fence write ok 1.0 refused",
        "release_before_commit none write violated(3) 0.0 refused",
    ];
    assert_eq!(verdicts, expected, "{said}");
    // A violation is told with the writes that prove it.
    let (_, said) = flashlock(&["check", out_path]);
    assert!(
        said.contains("THE FAULT STRIKES")
            && said.contains("as if rival0, rival1, rival2 had not bought"),
        "{said}"
    );
}

/// Writes a sale of two units, sold out or not, of which each took so many milliseconds. `strategy` may name a guard, as
/// in `zookeeper + fence`, and say that its orders are not paid, as in `zookeeper, unpaid`.
fn write_sale(
    dir: &Path,
    strategy: &str,
    block: u16,
    live_orders: u64,
    is_sold_out: bool,
    unit_ms: f64,
) {
    let (way, unpaid) = strategy.split_once(',').unwrap_or((strategy, ""));
    let (name, guard) = way.split_once(" + ").unwrap_or((way, "none"));
    let trial = Trial {
        strategy: name.to_string(),
        guard: guard.to_string(),
        block,
        pay_window_s: (!unpaid.is_empty()).then_some(5),
        is_twin: dir.join(format!("{strategy}-{block}.jsonl")).exists(),
        ..Trial::default()
    };
    let at = |n: u64| (n as f64 * unit_ms * 1e6) as u64;
    let call = |n: u64, answer, order| {
        let call = Call {
            due: 0,
            sent: 0,
            user: format!("u{n}"),
            key: 0,
            answer,
            order,
        };
        Event(at(n + 1), "buyer".into(), What::Call(call))
    };
    let mut events = vec![Event(0, "buyers".into(), What::Phase(Phase::Selling))];
    events.extend((0..live_orders).map(|n| call(n, Answer::Booked, Some(format!("activity.{n}")))));
    events.push(call(
        live_orders,
        if is_sold_out {
            Answer::SoldOut
        } else {
            Answer::Busy
        },
        None,
    ));
    events.push(Event(at(9), "buyers".into(), What::Phase(Phase::Over)));
    events.extend((0..live_orders).map(|n| {
        let (id, user, state) = (
            n.to_string(),
            format!("u{n}"),
            "PENDING_PAYMENT".to_string(),
        );
        Event(
            at(9),
            "database".into(),
            What::Order {
                id,
                user,
                state,
                is_live: true,
                units: 1,
                events: 1,
            },
        )
    }));
    events.push(Event(
        at(9),
        "database".into(),
        What::Stock {
            total: 2,
            available: 0,
        },
    ));
    events.push(Event(at(9), "journal".into(), What::End));
    let lines = [serde_json::to_string(&trial)]
        .into_iter()
        .chain(events.iter().map(serde_json::to_string));
    let lines = lines.collect::<Result<Vec<_>, _>>().unwrap();
    let twin = if trial.is_twin { "-again" } else { "" };
    std::fs::write(
        dir.join(format!("{strategy}-{block}{twin}.jsonl")),
        lines.join("\n"),
    )
    .unwrap();
}

fn run(write: impl Fn(&Path)) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("plan.json"), "{}").unwrap();
    std::fs::write(dir.path().join("environment.json"), "{}").unwrap();
    write(dir.path());
    dir
}

fn judged(write: impl Fn(&Path)) -> (Outcome, Vec<Value>) {
    let dir = run(write);
    (
        report(dir.path(), &Options::default()).unwrap(),
        results(dir.path()),
    )
}

/// Only the control proves that a load finds what is unsafe, and it has to do so in each sale.
#[test]
fn a_run_without_proof_is_not_valid() {
    let held = |dir: &Path| write_sale(dir, "db-version", 0, 2, true, 5.0);
    assert_eq!(judged(held).0, Outcome::NotValid);
    let proven = judged(|dir| {
        held(dir);
        write_sale(dir, "no-lock", 0, 3, true, 5.0);
    });
    assert_eq!(proven.0, Outcome::Held);
    let once = judged(|dir| {
        held(dir);
        write_sale(dir, "no-lock", 0, 3, true, 5.0);
        write_sale(dir, "no-lock", 1, 2, true, 5.0);
    });
    assert_eq!(once.0, Outcome::NotValid);
    // A lock that nothing backs up is as good as the load that tried it.
    let markdown = |strategies: &[(&str, u64)]| {
        let dir = run(|dir| {
            strategies
                .iter()
                .for_each(|(strategy, sold)| write_sale(dir, strategy, 0, *sold, true, 5.0));
        });
        report(dir.path(), &Options::default()).unwrap();
        std::fs::read_to_string(dir.path().join("report.md")).unwrap()
    };
    assert!(markdown(&[("redis-set-nx", 2)]).contains("not proven"));
    assert!(!markdown(&[("redis-set-nx", 2), ("no-lock", 3)]).contains("not proven"));
    let unsafe_lock = judged(|dir| write_sale(dir, "redis-set-nx", 0, 3, true, 5.0));
    assert_eq!(unsafe_lock.0, Outcome::Violated);
}

/// The sales that hung must not make the others look fast.
#[test]
fn what_did_not_always_sell_out_has_no_rate() {
    let rate = |is_sold_out| {
        let (_, results) = judged(|dir| {
            write_sale(dir, "db-version", 0, 2, true, 5.0);
            write_sale(dir, "db-version", 1, 2, is_sold_out, 5.0);
        });
        results[0]["figures"]["selling_rate_per_s"].clone()
    };
    assert!(rate(true)["value"].is_number());
    assert!(rate(false).is_null());
}

/// Ten blocks of a strategy beside itself, a faster one, and the control; each unit takes `unit_ms`, more or less.
fn write_blocks(dir: &Path, unit_ms: f64, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut about = |ms: f64| ms * rng.random_range(0.97..1.03);
    for block in 0..10 {
        write_sale(dir, "db-conditional-update", block, 2, true, about(unit_ms));
        write_sale(dir, "db-conditional-update", block, 2, true, about(unit_ms));
        write_sale(dir, "redis-lua", block, 2, true, about(unit_ms / 2.0));
        write_sale(dir, "no-lock", block, 3, true, about(unit_ms));
        // A few units that are sold beside faults say nothing of speed.
        write_sale(
            dir,
            "redis-lua, unpaid",
            block,
            2,
            true,
            unit_ms * seed as f64,
        );
    }
}

#[test]
fn a_slowdown_is_found_and_noise_is_not() {
    let baseline = run(|dir| write_blocks(dir, 5.0, 1));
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

    let (code, said) = against(&run(|dir| write_blocks(dir, 5.0, 2)), &[limit]);
    assert_eq!(code, Some(0), "{said}");
    assert!(
        said.contains("not told apart") && !said.contains("worse ") && !said.contains("improved "),
        "{said}"
    );
    let (code, said) = against(&run(|dir| write_blocks(dir, 6.0, 3)), &[limit]);
    assert_eq!(code, Some(4), "{said}");
    assert!(said.contains("worse "), "{said}");
    assert_eq!(
        against(&run(|dir| write_blocks(dir, 6.0, 3)), &[]).0,
        Some(0)
    );

    // A figure that is gone is not within a limit.
    let gone = run(|dir| write_blocks(dir, 5.0, 2));
    replace(
        gone.path(),
        "redis-lua",
        &[(r#"{"phase":"over"}]"#, r#""died"]"#)],
    );
    let (code, said) = against(&gone, &[limit]);
    assert!(code == Some(4) && said.contains("worse"), "{said}");

    // Another load says nothing of it.
    let other = run(|dir| write_blocks(dir, 5.0, 2));
    std::fs::write(other.path().join("plan.json"), r#"{"stock": 7}"#).unwrap();
    let (code, said) = against(&other, &[]);
    assert!(
        code == Some(2) && said.contains("not comparable: another stock"),
        "{said}"
    );
    assert_eq!(against(&other, &["redis-lua.speed < 1"]).0, Some(2));
}

/// Each requirement rules out what cannot meet it, and says what would be chosen without it.
#[test]
fn advice_follows_the_requirements() {
    let dir = run(|dir| write_blocks(dir, 5.0, 1));
    let file = dir.path().join("needs.toml");
    let advice = |needs: &str| -> Value {
        std::fs::write(&file, needs).unwrap();
        let run = [
            "advise",
            "--run",
            dir.path().to_str().unwrap(),
            "--json",
            "--requirements",
        ];
        let (code, said) = flashlock(&[&run[..], &[file.to_str().unwrap()]].concat());
        assert_eq!(code, Some(0), "{said}");
        serde_json::from_str(&said).unwrap()
    };
    assert_eq!(advice("")["ranked"][0]["name"], "db-conditional-update");
    assert_eq!(
        advice(r#"servers = ["redis"]"#)["ranked"][0]["name"],
        "redis-lua"
    );
    // 200 orders a second sell 1,200 units in six seconds, and twice as many do it in three.
    let many = advice("stock = 1200\npeak_rate_per_s = 100000");
    assert_eq!(many["ranked"][0]["name"], "redis-lua");
    assert_eq!(many["ruled_out"][0]["name"], "db-conditional-update");
    assert_eq!(
        many["would_change_it"][0],
        "with a tenth of the stock: db-conditional-update"
    );

    // Ten times as slow between zones, so that the last buyer would wait too long.
    let far = run(|dir| write_blocks(dir, 50.0, 2));
    replace(
        far.path(),
        "",
        &[(r#""varied":null"#, r#""varied":["rtt_ms",1.0]"#)],
    );
    for file in std::fs::read_dir(far.path()).unwrap().map(Result::unwrap) {
        let name = file.file_name().into_string().unwrap();
        std::fs::rename(file.path(), dir.path().join(format!("far-{name}"))).unwrap();
    }
    let few = "stock = 150\npeak_rate_per_s = 100000\n";
    assert_eq!(advice(few)["ranked"][0]["name"], "db-conditional-update");
    assert_eq!(
        advice(&format!("{few}zones = 2"))["ranked"][0]["name"],
        "redis-lua"
    );

    // What was not tried is not recommended, however fast it is.
    for strategy in ["zookeeper + fence", "redis-set-nx + fence", "redis-set-nx"] {
        (0..10).for_each(|block| write_sale(dir.path(), strategy, block, 2, true, 1.0));
    }
    let ranked = |needs: &str| {
        let choices = advice(needs)["ranked"].as_array().unwrap().clone();
        choices
            .iter()
            .map(|choice| choice["name"].as_str().unwrap().to_string())
            .collect::<Vec<_>>()
    };
    assert!(ranked("").contains(&"redis-set-nx + fence".to_string()));
    assert!(!ranked("").contains(&"redis-set-nx".to_string()));
    assert!(!ranked("failover = true").contains(&"redis-set-nx + fence".to_string()));
    assert!(
        ranked("failover = true").contains(&"zookeeper + fence".to_string()),
        "zk_leader_kill"
    );
}

/// Replaces text in the files whose names begin so.
fn replace(dir: &Path, names: &str, replaced: &[(&str, &str)]) {
    for file in std::fs::read_dir(dir).unwrap().map(Result::unwrap) {
        if file.file_name().to_string_lossy().starts_with(names) {
            let text = std::fs::read_to_string(file.path()).unwrap();
            let text = replaced
                .iter()
                .fold(text, |text, (from, to)| text.replace(from, to));
            std::fs::write(file.path(), text).unwrap();
        }
    }
}

/// What a report says of ten blocks in which this text was replaced everywhere.
fn reported(replaced: &[(&str, &str)]) -> (Value, String) {
    let dir = run(|dir| write_blocks(dir, 5.0, 1));
    replace(dir.path(), "", replaced);
    report(dir.path(), &Options::default()).unwrap();
    (
        stored(dir.path()),
        std::fs::read_to_string(dir.path().join("report.md")).unwrap(),
    )
}

#[test]
fn only_what_was_measured_is_ranked() {
    let (_, text) = reported(&[]);
    assert!(
        text.contains(" faster ") && !text.contains("not told apart from"),
        "{text}"
    );

    // The buyers' own core was busy all the time.
    let begin = (
        r#"{"phase":"selling"}]"#,
        "{\"work\":{\"cpu_us\":0}}]\n[0,\"buyers\",{\"phase\":\"selling\"}]",
    );
    let end = (
        r#"{"phase":"over"}]"#,
        "{\"work\":{\"cpu_us\":10000}}]\n[10000000,\"buyers\",{\"phase\":\"over\"}]",
    );
    let (json, text) = reported(&[begin, end]);
    assert!(
        text.contains(" client-bound ") && !text.contains(" faster "),
        "{text}"
    );
    assert_eq!(json["validity"]["client_bound"][0], "db-conditional-update");

    // Buyers at a rate sell it out at their own rate.
    let (json, text) = reported(&[(r#""rate":null"#, r#""rate":100.0"#)]);
    assert!(json["results"][0]["selling_rate_per_s"].is_null(), "{json}");
    assert!(
        text.contains("How long do buyers wait?") && !text.contains("Which sells faster?"),
        "{text}"
    );

    // Work of a server that died is not known.
    let died = (
        r#"{"phase":"over"}]"#,
        "\"died\"]\n[9,\"buyers\",{\"phase\":\"over\"}]",
    );
    let (json, _) = reported(&[begin, end, died]);
    assert!(json["results"][0]["figures"]["buyers_cores"].is_null());
    assert_eq!(json["validity"]["disturbed"][0], "db-conditional-update");
}

/// Whatever is said in words is said in Chinese: only names, options and commands stay as they are.
#[test]
fn the_chinese_report_is_complete() {
    let dir = run(|dir| write_blocks(dir, 5.0, 1));
    report(dir.path(), &Options { lang: Language::Zh }).unwrap();
    let text = std::fs::read_to_string(dir.path().join("report.md")).unwrap();
    let path = dir.path().to_str().unwrap();
    let (_, against) = flashlock(&["report", path, "--against", path, "--lang", "zh"]);
    let text = text + &against.replace("  ", "|");
    let cells = text.lines().flat_map(|line| line.split('|')).map(str::trim);
    let is_word = |word: &str| word.len() > 1 && word.chars().all(|c| c.is_ascii_lowercase());
    let in_english = cells
        .filter(|cell| !cell.contains("flashlock"))
        .filter(|cell| {
            let words: Vec<_> = cell.split(' ').collect();
            words
                .windows(2)
                .any(|two| is_word(two[0]) && is_word(two[1]))
        });
    let in_english: Vec<_> = in_english.collect();
    assert!(in_english.is_empty(), "{in_english:#?}");
}
