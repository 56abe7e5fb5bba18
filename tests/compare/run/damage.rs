//! Damage to a stored run voids a trial or is a clear error. It never panics, hangs or exhausts the memory.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use flashlock_trial::definition::Trial;
use flashlock_trial::journal::{self, Event};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::agreement::copy_of;
use super::{Finished, finish, report_json};
use crate::docs::read;

const SALE: &str = "tests/fixtures/850ab16/sale";
const SALE_JOURNAL: &str = "sale-000-00.jsonl";
/// These have a reader's own sale, a library, a spike, a second delay, and faults.
const RUNS: [&str; 5] = [
    SALE,
    "tests/fixtures/095bfcc/run",
    "tests/fixtures/2451d25/run",
    "tests/fixtures/850ab16/run",
    "tests/fixtures/850ab16/faults",
];
const INCONCLUSIVE: Option<i32> = Some(3);
const USAGE_ERROR: Option<i32> = Some(2);
const HUGE_FILE_BYTES: u64 = 80 << 30;

/// Runs a command on `run` with 2 GiB of memory and a minute of processor time.
fn bounded(command: &str, run: &Path) -> Finished {
    let script = format!(r#"ulimit -d 2097152 -t 60 && exec "$0" {command} "$1" </dev/null"#);
    let mut shell = Command::new("bash");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_flashlock")]);
    finish(shell.arg(run))
}

/// Replaces a journal's line with the result of `change`.
fn edit_line(file: &Path, index: usize, change: impl FnOnce(&mut Value)) {
    let mut lines = Vec::from_iter(read(file).lines().map(String::from));
    let mut line = serde_json::from_str(&lines[index]).unwrap();
    change(&mut line);
    lines[index] = line.to_string();
    fs::write(file, lines.join("\n")).unwrap();
}

/// Extends a file with zeros, which take no space on the disk.
fn make_huge(file: &Path) {
    let file = File::options().write(true).open(file).unwrap();
    file.set_len(HUGE_FILE_BYTES).unwrap();
}

/// Applies `damage` to the journal of a candidate's sale, and asserts that only this trial is lost.
#[track_caller]
fn assert_voids_its_trial(damage: impl FnOnce(&Path)) {
    let run = copy_of(SALE);
    let file = run.path().join(SALE_JOURNAL);
    damage(&file);

    let Finished { code, output } = bounded("report", run.path());
    assert_eq!(code, INCONCLUSIVE, "{output}");
    assert_eq!(
        report_json(run.path())["validity"]["damaged_journals"],
        json!([SALE_JOURNAL])
    );
}

#[test]
fn an_impossible_load_voids_its_trial() {
    for (field, value) in [
        ("lasts_ms", json!(100_000_000_000_u64)),
        ("lasts_ms", json!(u64::MAX)),
        ("rate", json!(1e11)),
        ("rate", json!(-1.0)),
        ("rtt_ms", json!(1e300)),
    ] {
        assert_voids_its_trial(|file| edit_line(file, 0, |trial| trial[field] = value));
    }
}

#[test]
fn an_endless_line_voids_its_trial() {
    assert_voids_its_trial(|file| {
        let lines = Vec::from_iter(read(file).lines().take(20).map(String::from));
        fs::write(file, lines.join("\n")).unwrap();
        make_huge(file);
    });
}

#[test]
fn an_endless_file_that_names_no_trial_is_an_error() {
    for name in ["plan.json", "environment.json", SALE_JOURNAL] {
        for is_device in [false, true] {
            let run = copy_of(SALE);
            let file = run.path().join(name);
            if is_device {
                fs::remove_file(&file).unwrap();
                std::os::unix::fs::symlink("/dev/zero", &file).unwrap();
            } else {
                fs::write(&file, "").unwrap();
                make_huge(&file);
            }
            let Finished { code, output } = bounded("report", run.path());
            assert!(code == USAGE_ERROR && output.contains(name), "{output}");
        }
    }
}

#[test]
fn an_impossible_condition_is_not_repeated() {
    for (field, value) in [("hold_ms", json!(1e300)), ("processes", json!(60_000))] {
        let run = copy_of("tests/fixtures/850ab16/faults");
        let file = run.path().join("plan.json");
        let mut plan: Value = serde_json::from_str(&read(&file)).unwrap();
        plan[field] = value;
        fs::write(file, plan.to_string()).unwrap();

        let Finished { code, output } = bounded("faults --repeat", run.path());
        let is_named = output.contains(&format!("plan.json: {field} must be"));
        assert!(code == USAGE_ERROR && is_named, "{output}");
    }
}

/// Returns the JSON pointer of each number in `json`, including those that are stored as text.
fn pointers(json: &Value, pointer: &str) -> Vec<String> {
    let below = |(key, value): (String, &Value)| pointers(value, &format!("{pointer}/{key}"));
    match json {
        Value::Number(_) => vec![pointer.to_string()],
        Value::String(text) if text.parse::<f64>().is_ok() => vec![pointer.to_string()],
        Value::Array(items) => {
            let items = items.iter().enumerate();
            items
                .map(|(index, it)| (index.to_string(), it))
                .flat_map(below)
                .collect()
        }
        Value::Object(fields) => {
            let fields = fields.iter();
            fields
                .map(|(name, it)| (name.clone(), it))
                .flat_map(below)
                .collect()
        }
        Value::Null | Value::Bool(_) | Value::String(_) => Vec::new(),
    }
}

/// Sets a random number of `json` to an extreme value, unless `T` could no longer be parsed.
fn mutate<T: serde::de::DeserializeOwned>(json: &mut Value, rng: &mut StdRng) {
    let Some(pointer) = pointers(json, "").choose(rng).cloned() else {
        return;
    };
    let power = 1_u64 << rng.random_range(0..64);
    let extremes = [
        json!(0),
        json!(power),
        json!(power - 1),
        json!(u64::MAX),
        json!(i64::MAX),
        json!(i64::MIN),
        json!(-1),
        json!(1e308),
        json!(1e-308),
    ];
    for _ in 0..extremes.len() {
        let extreme = extremes.choose(rng).unwrap();
        let mut mutant = json.clone();
        let number = mutant.pointer_mut(&pointer).unwrap();
        *number = match number {
            Value::String(_) => extreme.to_string().into(),
            _ => extreme.clone(),
        };
        if T::deserialize(&mutant).is_ok() {
            *json = mutant;
            return;
        }
    }
}

fn mutate_run(run: &Path, rng: &mut StdRng) {
    for name in ["plan.json", "environment.json"] {
        let mut json = serde_json::from_str(&read(run.join(name))).unwrap();
        if rng.random_bool(0.25) {
            mutate::<Value>(&mut json, rng);
        }
        fs::write(run.join(name), json.to_string()).unwrap();
    }

    // With few damaged journals, the run is still ranked. With many, one case tries more numbers.
    let share = *[0.1, 0.9].choose(rng).unwrap();
    for file in journal::files(run).unwrap() {
        if !rng.random_bool(share) {
            continue;
        }
        let count = read(&file).lines().count();
        // The rare kinds of events are at both ends of a journal.
        let near_end = rng.random_range(1..count.min(12));
        let lines = [near_end, count - near_end, rng.random_range(1..count)];
        edit_line(&file, *lines.choose(rng).unwrap(), |it| {
            mutate::<Event>(it, rng)
        });
        for _ in 0..*[0, 1, 12].choose(rng).unwrap() {
            edit_line(&file, 0, |it| mutate::<Trial>(it, rng));
        }
    }
}

#[test]
fn no_number_in_a_stored_run_crashes_a_command() {
    let cases = std::env::var("PROPTEST_CASES").map_or(30, |it| it.parse().unwrap());
    for (seed, stored) in (0..cases).zip(RUNS.iter().cycle()) {
        let run = copy_of(stored);
        mutate_run(run.path(), &mut StdRng::seed_from_u64(seed));

        for command in ["report", "check", "advise --run"] {
            let Finished { code, output } = bounded(command, run.path());
            let is_answer = matches!(code, Some(0..=5)) && !output.contains("panicked");
            assert!(is_answer, "{command}, seed {seed}: {code:?}\n{output}");
        }
    }
}
