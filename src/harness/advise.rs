//! Which strategy fits what a sale needs: each reason is a figure or a fault of a run.

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use crate::domain::strategy::StrategyKind;
use crate::harness::bench::check::Verdict;
use crate::harness::bench::fault::{FaultPlan, Profile};
use crate::harness::bench::plan::servers_of;
use crate::harness::report::{Outcome, Row, Run, Value};

/// Longer than this, the last buyer who gets a unit does not wait: the service gives up the lock after it.
const WAIT_MAX_S: f64 = 5.0;
/// Between two zones of a region.
const ZONES_RTT_MS: f64 = 1.0;
/// Faults that end one of the lock's servers, and leave it so while the others sell.
const AWAY: [&str; 2] = ["redlock_minority", "zk_leader_kill"];

/// What a sale needs. Written in TOML, each line may be left out.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Requirements {
    /// Buyers who come each second when the sale opens.
    pub peak_rate_per_s: f64,
    pub stock: f64,
    pub tolerated_loss: Loss,
    /// Those that are operated already, beside the database: redis, redlock, zookeeper, etcd.
    pub servers: Vec<String>,
    /// Whether who comes first has to be served first.
    pub fairness: bool,
    /// Whether it has to go on selling while a server beside the database is away.
    pub failover: bool,
    /// Over which the servers are spread.
    pub zones: u8,
}

/// What may be lost of orders that were confirmed, when a server loses its power.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Loss {
    #[default]
    Nothing,
    Second,
    All,
}

#[derive(Debug, Serialize)]
pub struct Advice {
    /// Of the run. One that is not valid supports no choice.
    pub outcome: Outcome,
    pub requirements: Requirements,
    /// The best first.
    pub ranked: Vec<Choice>,
    pub ruled_out: Vec<Choice>,
    pub would_change_it: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Choice {
    pub name: String,
    pub reasons: Vec<String>,
}

pub fn advise(run: &Run, requirements: &Requirements) -> Advice {
    let (mut ranked, mut ruled_out) = (Vec::new(), Vec::new());
    for row in run.choices() {
        let name = row.name.clone();
        match rules(run, row, requirements) {
            broken if broken.is_empty() => ranked.push((
                row,
                Choice {
                    name,
                    reasons: reasons(run, row, requirements),
                },
            )),
            reasons => ruled_out.push(Choice { name, reasons }),
        }
    }
    // A server more costs more than any speed-up is worth, as long as the last buyer does not wait too long.
    let rate = |row: &Row| rate(run, row, requirements);
    let servers = |row: &Row| new_servers(row, requirements).len();
    let order = |row: &Row| (servers(row), -rate(row).map_or(0.0, |rate| rate.value));
    ranked.sort_by(|(a, _), (b, _)| order(a).partial_cmp(&order(b)).expect("no rate is NaN"));
    if let [(first, choice), others @ ..] = ranked.as_mut_slice() {
        // A capacity that was measured once has no interval; then the crowd's rates decide.
        let sold = |row: &Row| row.figures.get("selling_rate_per_s").copied();
        let differ =
            |pair: Option<(Value, Value)>| pair.is_some_and(|(first, other)| first.is_apart(other));
        let is_apart =
            |row: &Row| differ(rate(first).zip(rate(row))) || differ(sold(first).zip(sold(row)));
        let tied = others
            .iter()
            .filter(|(row, _)| servers(row) == servers(first) && !is_apart(row));
        let tied: Vec<_> = tied.map(|(_, choice)| choice.name.as_str()).collect();
        choice
            .reasons
            .extend((!tied.is_empty()).then(|| format!("not told apart from {}", tied.join(", "))));
    }
    let ranked = ranked.into_iter().map(|(_, choice)| choice).collect();
    let (outcome, requirements) = (run.outcome, requirements.clone());
    Advice {
        outcome,
        requirements,
        ranked,
        ruled_out,
        would_change_it: Vec::new(),
    }
}

/// The same, with what else would come first if one thing was not required.
pub fn advise_and_vary(run: &Run, requirements: &Requirements) -> Advice {
    let mut advice = advise(run, requirements);
    let first = |requirements: &Requirements| {
        Some(advise(run, requirements).ranked.into_iter().next()?.name)
    };
    let now = first(requirements);
    let (asked, none) = (requirements.clone(), Requirements::default());
    let all_servers = StrategyKind::iter()
        .flat_map(servers_of)
        .map(|kind| kind.name.to_string())
        .collect();
    let others = [
        (
            "with a tenth of the stock",
            Requirements {
                stock: asked.stock / 10.0,
                ..asked.clone()
            },
        ),
        (
            "with ten times the stock",
            Requirements {
                stock: asked.stock * 10.0,
                ..asked.clone()
            },
        ),
        (
            "if the last second may be lost",
            Requirements {
                tolerated_loss: Loss::Second,
                ..asked.clone()
            },
        ),
        (
            "if all servers were operated already",
            Requirements {
                servers: all_servers,
                ..asked.clone()
            },
        ),
        (
            "if buyers need not be served in turn",
            Requirements {
                fairness: none.fairness,
                ..asked.clone()
            },
        ),
        (
            "if sales may stop with a server",
            Requirements {
                failover: none.failover,
                ..asked.clone()
            },
        ),
        ("in a single zone", Requirements { zones: 1, ..asked }),
    ];
    for (change, requirements) in others {
        let then = first(&requirements);
        if then != now {
            let then = then.unwrap_or_else(|| "nothing".to_string());
            advice.would_change_it.push(format!("{change}: {then}"));
        }
    }
    advice
}

/// What speaks against it.
fn rules(run: &Run, row: &Row, needs: &Requirements) -> Vec<String> {
    let mut broken = Vec::new();
    let worst = run
        .faults_of(row)
        .chain([row])
        .find(|row| row.worst() == Verdict::Violated);
    match (run.verdict(row), worst) {
        (Verdict::Ok | Verdict::NotTried, _) => {}
        (Verdict::Violated, Some(worst)) => {
            let shown = worst
                .checks
                .values()
                .find(|finding| finding.verdict == Verdict::Violated);
            broken.extend(
                shown.map(|finding| format!("it does not hold: {} ({})", finding.says, worst.name)),
            );
        }
        (Verdict::Unknown | Verdict::Violated, _) => {
            broken.push("it is not proven that it holds".to_string())
        }
    }
    let profile = row.kind().profile();
    match wait_s(run, row, needs) {
        None if !row.always_sold_out() => broken.push("it did not always sell out".to_string()),
        None if needs.stock > 0.0 => broken.push("how fast it sells was not measured".to_string()),
        Some(wait_s) if wait_s > WAIT_MAX_S => {
            let rate = rate(run, row, needs).map_or(0.0, |rate| rate.value);
            broken.push(format!(
                "the last buyer would wait {wait_s:.0} s, at {rate:.0} orders/s"
            ));
        }
        None | Some(_) => {}
    }
    let loses = match run.class(row) {
        "memory" => Loss::All,
        "second" => Loss::Second,
        _ => Loss::Nothing,
    };
    if loses > needs.tolerated_loss {
        broken.push(format!(
            "an answer survives in the class {} only",
            run.class(row)
        ));
    }
    if needs.fairness && !profile.order.starts_with("first") {
        let index = row
            .figure("fairness")
            .map(|index| format!(", fairness {index:.2}"))
            .unwrap_or_default();
        broken.push(format!("who comes first is not served first{index}"));
    }
    if needs.failover && !sells_on(row) {
        broken.push("no fault shows that it sells on while a server is away".to_string());
    }
    broken
}

/// What speaks for it, and what it takes.
fn reasons(run: &Run, row: &Row, needs: &Requirements) -> Vec<String> {
    let mut reasons = Vec::new();
    let survived = run.survived(row).join(", ");
    if !survived.is_empty() {
        reasons.push(format!("oversells nothing: {survived}"));
    }
    reasons.extend(rate(run, row, needs).map(|rate| format!("{rate} orders/s")));
    reasons.extend(
        measured(run, row, needs)
            .is_client_bound()
            .then(|| "client-bound".to_string()),
    );
    reasons.extend(
        row.figure("cpu_us")
            .map(|cpu| format!("{cpu:.0} µs of CPU per order")),
    );
    reasons.extend(
        (run.class(row) == "unknown")
            .then(|| "look yourself what an answer of your servers survives".to_string()),
    );
    reasons.push(match new_servers(row, needs).as_slice() {
        [] => "no other server to operate".to_string(),
        servers => format!("needs {} as well", servers.join(", ")),
    });
    if needs.zones > 1 && !run.curves.iter().any(is_between_zones) {
        reasons.push("not measured between zones: run it with --vary rtt_ms=0.5,1,2".to_string());
    }
    reasons
}

/// Orders a second: what it can do, or a crowd's rate.
fn rate(run: &Run, row: &Row, needs: &Requirements) -> Option<Value> {
    let figures = &measured(run, row, needs).figures;
    figures
        .get("capacity_per_s")
        .or(figures.get("selling_rate_per_s"))
        .copied()
}

/// Where its rate was: between zones, if it is spread over some and that was tried.
fn measured<'a>(run: &'a Run, row: &'a Row, needs: &Requirements) -> &'a Row {
    let is_same = |curve: &&Row| is_between_zones(curve) && curve.trial.way() == row.trial.way();
    let far = run.curves.iter().find(is_same).filter(|_| needs.zones > 1);
    far.or(run.stairs(row)).unwrap_or(row)
}

/// Whether it needs no server beside the database to sell, or a fault that leaves one away shows that it sells on.
fn sells_on(row: &Row) -> bool {
    let (only, strategies) = (AWAY.map(String::from).to_vec(), vec![row.kind()]);
    let shown = FaultPlan {
        only,
        strategies,
        profile: Profile::Full,
        spare: false,
    };
    !row.kind().has_lock() || row.servers().is_empty() || !shown.cells().is_empty()
}

fn is_between_zones(row: &Row) -> bool {
    row.trial
        .varied
        .as_ref()
        .is_some_and(|(name, value)| name == "rtt_ms" && *value >= ZONES_RTT_MS)
}

/// How long the last buyer who gets a unit waits, if buyers come as fast as they are said to.
fn wait_s(run: &Run, row: &Row, needs: &Requirements) -> Option<f64> {
    let come_s = if needs.peak_rate_per_s > 0.0 {
        needs.stock / needs.peak_rate_per_s
    } else {
        0.0
    };
    Some(needs.stock / rate(run, row, needs)?.value - come_s)
}

fn new_servers(row: &Row, needs: &Requirements) -> Vec<&'static str> {
    row.servers()
        .into_iter()
        .filter(|name| !needs.servers.iter().any(|known| known == name))
        .collect()
}

// === impl Requirements ===

impl Requirements {
    /// From a file, or else from who sits at the terminal; without either, nothing is required.
    pub fn read(file: Option<&Path>) -> io::Result<Self> {
        match file {
            Some(file) => toml::from_str(&std::fs::read_to_string(file)?).map_err(io::Error::other),
            None if io::stdin().is_terminal() => {
                Self::ask(&mut io::stdin().lock(), &mut io::stderr())
            }
            None => Ok(Self::default()),
        }
    }

    /// An empty answer requires nothing. What cannot be read is asked again.
    pub fn ask(answers: &mut impl BufRead, questions: &mut impl Write) -> io::Result<Self> {
        let questions_of = [
            (
                "peak_rate_per_s",
                "How many buyers come each second when the sale opens?",
            ),
            ("stock", "How many units are sold?"),
            (
                "tolerated_loss",
                "What may be lost of confirmed orders in a power cut: \"nothing\", \"second\" or \"all\"?",
            ),
            (
                "servers",
                "Which servers are operated already, such as [\"redis\", \"zookeeper\"]?",
            ),
            (
                "fairness",
                "Must who comes first be served first: true or false?",
            ),
            (
                "failover",
                "Must it sell on while a server beside the database is away: true or false?",
            ),
            ("zones", "Over how many zones are the servers spread?"),
        ];
        let mut text = String::new();
        for (name, question) in questions_of {
            loop {
                writeln!(questions, "{question}")?;
                let mut answer = String::new();
                let is_end = answers.read_line(&mut answer)? == 0;
                if is_end || answer.trim().is_empty() {
                    break;
                }
                let line = format!("{name} = {}\n", answer.trim());
                match toml::from_str::<Self>(&line) {
                    Ok(_) => {
                        text += &line;
                        break;
                    }
                    Err(error) => writeln!(questions, "{}", error.message())?,
                }
            }
        }
        toml::from_str(&text).map_err(io::Error::other)
    }
}

// === impl Advice ===

impl Advice {
    pub fn print(&self) {
        let list = |title: &str, choices: &[Choice]| {
            println!("{title}");
            for (choice, n) in choices.iter().zip(1..) {
                println!("  {n}. {}: {}", choice.name, choice.reasons.join("; "));
            }
        };
        println!("{}", self.outcome.says());
        list("What fits, the best first", &self.ranked);
        list("What does not", &self.ruled_out);
        println!("What would come first instead");
        self.would_change_it
            .iter()
            .for_each(|change| println!("  {change}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_answered_is_not_required() {
        let answers = "5000\n\nsecond\n\"second\"\n[\"redis\"]\n";
        let mut said = Vec::new();
        let needs = Requirements::ask(&mut answers.as_bytes(), &mut said).unwrap();
        let expected = Requirements {
            peak_rate_per_s: 5000.0,
            tolerated_loss: Loss::Second,
            servers: vec!["redis".to_string()],
            ..Requirements::default()
        };
        assert_eq!(needs, expected);
        assert_eq!(
            String::from_utf8(said)
                .unwrap()
                .matches("confirmed orders")
                .count(),
            2,
            "asked again"
        );
    }
}
