//! The rows of a run, judged and measured from its journals, and printed three times from one list of sections.

mod against;
mod chart;
mod matrix;
mod run;
mod section;
mod zh;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use comfy_table::ContentArrangement;
use comfy_table::presets::ASCII_MARKDOWN;
use serde::Serialize;
use strum::IntoEnumIterator;

use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::{self, Finding, Verdict};
use crate::harness::bench::explain::explain;
use crate::harness::bench::figure::{self, Figure, Part};
use crate::harness::bench::journal::Cell;
use crate::harness::bench::plan::{CONTROL, Trial, servers_of};
use crate::harness::bench::seen::Seen;
use crate::harness::bench::{journal, stats};
pub use against::Limit;
pub use run::Run;
use section::{Section, USUAL_LOAD};

/// A line below the head, and nothing else.
const TERMINAL: &str = "     ──            ";
const TERMINAL_WIDTH: u16 = 160;
/// Cells with one of these stand out.
const BAD: [&str; 3] = ["violated", "oversells", "UNEXPECTED"];
/// All buyers share one core. Busier than this, they are what is measured.
const BUYERS_CORES_MAX: f64 = 0.85;
/// With more at p99, latencies are the buyers' own as well.
const LATE_MAX_MS: f64 = 1.0;

/// How a run is reported.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Options {
    /// The language of the report
    #[arg(long, value_enum, default_value_t)]
    pub lang: Language,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    #[default]
    En,
    Zh,
}

/// What a run comes to; the command ends with its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Held = 0,
    /// A promise was broken where it must hold, or held where it must break.
    Violated = 1,
    Unknown = 3,
    /// A figure is beyond what `--fail-if` allows.
    BeyondLimit = 4,
    /// What must oversell did not: the load would not find what is unsafe.
    NotValid = 5,
}

/// The trials that differ only in their block.
#[derive(Debug, Serialize)]
pub struct Row {
    pub name: String,
    pub trial: Trial,
    pub figures: BTreeMap<&'static str, Value>,
    /// The worst of its trials.
    pub checks: BTreeMap<&'static str, Finding>,
    /// How many trials there are, and in how many of them it oversold, sold out, and lost a server. What was measured
    /// in the last says nothing.
    pub trials: usize,
    pub oversold_in: usize,
    pub sold_out_in: usize,
    pub void: usize,
    landed: Option<(i64, bool)>,
    fault: Option<String>,
    /// The cell of the matrix of faults that it is.
    cell: Option<Cell>,
    #[serde(skip)]
    strip: Option<matrix::Strip>,
    /// The selling rate in each block.
    #[serde(skip)]
    rates: BTreeMap<u16, f64>,
    /// Units over time, in one block.
    #[serde(skip)]
    curve: Vec<(f64, f64)>,
    /// How long so many of 100 buyers waited at most, in milliseconds.
    #[serde(skip)]
    percentiles: Vec<(f64, f64)>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub struct Value {
    pub value: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<[f64; 2]>,
}

/// Judges and measures the journals in `dir`.
pub fn load(dir: &Path) -> io::Result<Run> {
    let stored = |name: &str| std::fs::read(dir.join(name));
    let rows = rows(&journal::read(dir)?);
    let outcome = outcome(&rows);
    let (faults, rows): (Vec<_>, Vec<_>) =
        rows.into_iter().partition(|row| row.trial.fault.is_some());
    let (curves, rows): (Vec<_>, Vec<_>) =
        rows.into_iter().partition(|row| row.trial.varied.is_some());
    let (loads, results): (Vec<_>, Vec<_>) = rows
        .into_iter()
        .partition(|row| row.trial.lasts_ms.is_some() || row.trial.pay_window_s.is_some());
    Ok(Run {
        outcome,
        plan: serde_json::from_slice(&stored("plan.json")?)?,
        environment: serde_json::from_slice(&stored("environment.json")?)?,
        results,
        loads,
        curves,
        faults,
    })
}

/// Reports the journals in `dir`: in the terminal, and there in three formats.
pub fn report(dir: &Path, options: &Options) -> io::Result<Outcome> {
    let run = load(dir)?;
    let mut sections = section::all(&run, dir);
    let mut title = "Ways to sell, compared".to_string();
    if options.lang == Language::Zh {
        title = zh::translated(&title);
        sections.iter_mut().for_each(zh::translate);
    }
    let mut markdown = format!("# {title}\n\n");
    for section in &sections {
        let Section { title, note, .. } = section;
        markdown += &format!(
            "## {title}\n\n{note}\n\n{}\n\n",
            table(section, ASCII_MARKDOWN)
        );
    }
    std::fs::write(dir.join("report.md"), markdown)?;
    std::fs::write(
        dir.join("report.json"),
        serde_json::to_vec_pretty(&run.json())?,
    )?;
    std::fs::write(
        dir.join("faults.json"),
        serde_json::to_vec_pretty(&matrix::json(&run.faults))?,
    )?;
    let (lang, bad) = match options.lang {
        Language::En => ("en", BAD.map(String::from)),
        Language::Zh => ("zh", BAD.map(zh::translated)),
    };
    let page = minijinja::render!(include_str!("report/page.html"), sections, title, lang, bad);
    std::fs::write(dir.join("report.html"), page)?;
    sections.iter().for_each(print);
    println!("{}: report.html, report.md, report.json", dir.display());
    Ok(run.outcome)
}

/// Says whether the run in `dir` is better or worse than the one in `baseline`, and whether a figure is beyond a limit.
pub fn compare(
    dir: &Path,
    baseline: Option<&Path>,
    limits: &[Limit],
    options: &Options,
) -> io::Result<Outcome> {
    let run = load(dir)?;
    let baseline = baseline.map(load).transpose()?;
    if let Some(baseline) = &baseline {
        against::check_comparable(&run, baseline).map_err(io::Error::other)?;
        let mut section = against::section(&run, baseline);
        if options.lang == Language::Zh {
            zh::translate(&mut section);
        }
        print(&section);
    }
    let mut outcome = run.outcome;
    for limit in limits {
        for broken in limit
            .broken(&run, baseline.as_ref())
            .map_err(io::Error::other)?
        {
            println!("{broken}");
            // What is oversold is not only slow.
            if outcome == Outcome::Held {
                outcome = Outcome::BeyondLimit;
            }
        }
    }
    Ok(outcome)
}

fn print(section: &Section) {
    println!(
        "{}\n{}\n\n{}\n",
        section.title,
        section.note,
        table(section, TERMINAL)
    );
}

/// Judges the journals in `dir`, or one of them, and shows what breaks a promise.
pub fn check(dir: &Path) -> io::Result<Outcome> {
    let trials = journal::read(dir)?;
    let (begun, count) = (
        Instant::now(),
        trials.iter().map(|(_, events)| events.len()).sum::<usize>(),
    );
    for ((trial, events), file) in trials.iter().zip(journal::files(dir)?) {
        let seen = Seen::new(trial, events);
        for check in check::CHECKS {
            let finding = check.judge(&seen);
            if finding.verdict == Verdict::Violated {
                println!("{}", explain(&seen, check, &finding, &file));
            }
        }
    }
    println!(
        "{count} events judged in {:.1} s",
        begun.elapsed().as_secs_f64()
    );
    let outcome = outcome(&rows(&trials));
    println!("{outcome:?}");
    Ok(outcome)
}

/// Where a run goes unless it is said: named by the time, as no two runs share a folder.
pub fn new_folder(command: &str) -> PathBuf {
    let now = jiff::Timestamp::now();
    PathBuf::from(format!("run/{}-{command}", now.strftime("%Y%m%d-%H%M%S")))
}

fn rows(trials: &[(Trial, Vec<journal::Event>)]) -> Vec<Row> {
    let mut named: BTreeMap<String, Vec<Seen>> = BTreeMap::new();
    for (trial, events) in trials {
        named
            .entry(trial.name())
            .or_default()
            .push(Seen::new(trial, events));
    }
    let mut rows: Vec<_> = named
        .into_iter()
        .map(|(name, trials)| row(name, &trials))
        .collect();
    let place = |row: &Row| StrategyKind::iter().position(|kind| kind == row.kind());
    rows.sort_by_key(|row| (row.trial.fault.clone(), place(row)));
    rows
}

fn row(name: String, trials: &[Seen]) -> Row {
    // A crowd that waits for answers hides how long they take, and buyers at a rate how fast it could sell.
    let is_said = |figure: &&Figure| match trials[0].trial.rate {
        Some(_) => figure.name != "selling_rate_per_s",
        None => !figure::LATENCY.iter().any(|f| f.name == figure.name),
    };
    let measured = || trials.iter().filter(|seen| !seen.is_void());
    let figures = figure::all().filter(is_said).filter_map(|figure| {
        let parts: Vec<Part> = measured().map(figure.of).collect();
        Some((figure.name, together(parts)?))
    });
    let oversold = |seen: &&Seen| check::CHECKS[0].judge(seen).verdict == Verdict::Violated;
    let rate = |seen: &Seen| Some((seen.trial.block, seen.booked() / seen.selling_s()?));
    Row {
        figures: figures.collect(),
        checks: check::worst(trials.iter()),
        trials: trials.len(),
        oversold_in: trials.iter().filter(oversold).count(),
        sold_out_in: measured().filter(|seen| seen.is_sold_out()).count(),
        void: trials.iter().filter(|seen| seen.is_void()).count(),
        landed: trials[0].landed(),
        fault: trials[0].fault().map(String::from),
        cell: trials[0].cell().cloned(),
        strip: matrix::Strip::of(&trials[0]),
        rates: measured().filter_map(rate).collect(),
        curve: trials[trials.len() / 2].sold_over_time(),
        percentiles: percentiles(measured().flat_map(Seen::waits).collect()),
        trial: trials[0].trial.clone(),
        name,
    }
}

/// As far as there are enough samples beyond.
fn percentiles(mut waits: Vec<f64>) -> Vec<(f64, f64)> {
    waits.sort_unstable_by(f64::total_cmp);
    let all = (1..1000)
        .map(|n| f64::from(n) / 1000.0)
        .filter(|q| stats::has_quantile(waits.len(), *q));
    all.map(|q| (q * 100.0, waits[(waits.len() as f64 * q) as usize]))
        .filter(|(_, wait)| wait.is_finite())
        .collect()
}

/// One value for a row, from what each of its trials says.
fn together(parts: Vec<Part>) -> Option<Value> {
    let (mut means, mut count, mut samples) = (Vec::new(), None, None);
    for part in parts {
        match part {
            Part::Mean(mean) => means.push(mean?),
            Part::Count(more) => *count.get_or_insert(0) += more,
            Part::Quantile(q, of) => {
                samples.get_or_insert((q, 0)).1 += of.len();
                means.extend((!of.is_empty()).then(|| stats::quantile(of, q)));
            }
        }
    }
    if samples.is_some_and(|(q, samples)| !stats::has_quantile(samples, q)) {
        return None;
    }
    match count {
        Some(count) => Some(Value {
            value: count as f64,
            interval: None,
        }),
        None if means.is_empty() => None,
        None => Some(Value {
            value: stats::mean(&means),
            interval: stats::interval(&means),
        }),
    }
}

fn outcome(rows: &[Row]) -> Outcome {
    let (faults, sales): (Vec<&Row>, Vec<&Row>) =
        rows.iter().partition(|row| row.trial.fault.is_some());
    let (controls, strategies): (Vec<&Row>, Vec<&Row>) =
        sales.iter().partition(|row| row.trial.strategy == CONTROL);
    let worst = strategies.iter().map(|row| row.worst()).max();
    let cells: Vec<_> = faults.iter().map(|row| row.as_expected()).collect();
    let is_faults = strategies.is_empty() && controls.is_empty();
    let is_valid = is_faults || controls.iter().any(|row| row.proves_the_load());
    match worst {
        Some(Verdict::Violated) => Outcome::Violated,
        _ if cells.contains(&Some(false)) => Outcome::Violated,
        _ if !is_valid || rows.is_empty() => Outcome::NotValid,
        Some(Verdict::Unknown) => Outcome::Unknown,
        _ if cells.contains(&None) => Outcome::Unknown,
        _ => Outcome::Held,
    }
}

// === impl Value ===

impl Value {
    /// Whether two means differ by more than chance. Without intervals, that is not known.
    pub fn is_apart(self, other: Self) -> bool {
        let intervals = self.interval.zip(other.interval);
        intervals.is_some_and(|([from, to], [low, high])| high < from || to < low)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&section::cell(self))
    }
}

// === impl Outcome ===

impl Outcome {
    pub fn says(self) -> &'static str {
        match self {
            Self::NotValid => "NOT VALID: what must oversell did not, so this load proves nothing.",
            Self::Violated => {
                "VIOLATED: a promise was broken where it must hold, or held where it must break."
            }
            Self::Unknown => "UNKNOWN: not everything could be decided.",
            Self::Held | Self::BeyondLimit => "HELD: no promise was broken where it must hold.",
        }
    }

    /// Ends the program, with the number that stands for this.
    pub fn exit(self) -> ! {
        std::process::exit(self as i32)
    }
}

// === impl Row ===

impl Row {
    /// Whether the buyers themselves were the limit.
    pub fn is_client_bound(&self) -> bool {
        let is_above = |name, max| self.figure(name).is_some_and(|value| value > max);
        // At its limit, a machine is always late.
        let is_at_limit = self.trial.lasts_ms.is_some()
            && self
                .trial
                .load_percent
                .is_none_or(|percent| percent > USUAL_LOAD);
        is_above("buyers_cores", BUYERS_CORES_MAX)
            || (!is_at_limit && is_above("late_p99_ms", LATE_MAX_MS))
    }

    /// Whether it sold out wherever no server was lost.
    pub fn always_sold_out(&self) -> bool {
        self.sold_out_in + self.void == self.trials
    }

    pub fn kind(&self) -> StrategyKind {
        self.trial.kind()
    }

    /// What it needs beside the database.
    pub fn servers(&self) -> Vec<&'static str> {
        servers_of(self.kind())
            .iter()
            .map(|kind| kind.name)
            .collect()
    }

    pub fn figure(&self, name: &str) -> Option<f64> {
        self.figures.get(name).map(|figure| figure.value)
    }

    pub fn worst(&self) -> Verdict {
        self.checks
            .values()
            .map(|finding| finding.verdict)
            .max()
            .unwrap_or(Verdict::Unknown)
    }

    /// Whether this is the control without any guard, and it oversold in each sale.
    fn proves_the_load(&self) -> bool {
        self.trial.strategy == CONTROL
            && self.trial.guard == "none"
            && self.oversold_in == self.trials
    }

    /// Whether a fault did to it what it had to do. `None` if it is not proven that the fault landed.
    fn as_expected(&self) -> Option<bool> {
        let (oversold, is_answer_right) = self.landed?;
        let cell = self.cell.as_ref()?;
        let is_right = |(id, finding): (&&str, &Finding)| match cell
            .breaks
            .iter()
            .any(|broken| broken == id)
        {
            true => finding.verdict == Verdict::Violated,
            false => finding.verdict < Verdict::Unknown,
        };
        let is_unknown = self
            .checks
            .values()
            .any(|finding| finding.verdict == Verdict::Unknown);
        let says = is_answer_right
            && self.recovers()
            && self.checks.iter().all(is_right)
            && self.checks["S1"].count == oversold;
        (says || !is_unknown).then_some(says)
    }

    /// Whether somebody bought again in time after a fault had struck.
    fn recovers(&self) -> bool {
        let recovery_ms_max = self.cell.as_ref().map_or(0, |cell| cell.recovery_ms_max);
        self.figure("recovery_ms")
            .is_some_and(|ms| ms <= recovery_ms_max as f64)
    }

    /// How many times as fast as another this sells, in the same blocks.
    fn times(&self, other: &Row) -> Option<Value> {
        let times = |(block, rate): (&u16, &f64)| Some(rate / other.rates.get(block)?);
        let times: Vec<f64> = self.rates.iter().filter_map(times).collect();
        let value = (!times.is_empty()).then(|| stats::mean(&times))?;
        Some(Value {
            value,
            interval: stats::interval(&times),
        })
    }
}

fn table(section: &Section, preset: &str) -> comfy_table::Table {
    let mut table = comfy_table::Table::new();
    table.load_preset(preset);
    table.set_header(&section.head).add_rows(&section.rows);
    if preset == TERMINAL {
        table.set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(TERMINAL_WIDTH);
    }
    table
}
