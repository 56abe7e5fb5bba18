//! Runs batches one after another on a testbed, and stores their histories.

use std::cell::Cell;
use std::error::Error;
use std::io;
use std::path::Path;

use flashlock_lab::adapter::Problem;

use super::execution::{self, Run};
use super::history::{Contract, Entry, Fact, History};
use super::record::{Check, CheckResult, Finding, Process, Source};
use super::sequence::{Op, Sequence};
use super::testbed::{AdapterTestbed, Setup, Site, Stop};
use super::verdict;

/// The number of testbeds. They spend most of their time waiting for leases.
pub(super) const LANES: usize = 5;

/// The histories of a run.
pub(super) struct Log<'a> {
    pub dir: &'a Path,
    lines: Cell<usize>,
}

pub(super) struct Lane<'a> {
    site: Site<'a>,
    log: &'a Log<'a>,
    testbed: Option<AdapterTestbed<'a>>,
}

/// A history that has been stored.
pub(super) struct Stored {
    pub history: History,
    /// The number of sequences that it covers.
    pub begun: usize,
    line: usize,
}

impl<'a> Log<'a> {
    pub(super) fn new(dir: &'a Path) -> Self {
        Self {
            dir,
            lines: Cell::new(0),
        }
    }

    pub(super) fn store(&self, Run { history, begun }: Run) -> io::Result<Stored> {
        history.append(self.dir)?;
        self.lines.update(|lines| lines + 1);
        Ok(Stored {
            history,
            begun,
            line: self.lines.get(),
        })
    }
}

impl Stored {
    pub(super) fn result(&self, check: Check, part: usize) -> CheckResult {
        let line = self.line;
        verdict::of(check, &self.history, Source { line, part })
    }
}

impl<'a> Lane<'a> {
    pub(super) fn new(site: Site<'a>, log: &'a Log<'a>) -> Self {
        Self {
            site,
            log,
            testbed: None,
        }
    }

    /// Runs `rounds` under `contract`. If this is cancelled, the testbed is discarded.
    pub(super) async fn run(
        &mut self,
        contract: Contract,
        rounds: &[Vec<&Sequence>],
    ) -> Result<Stored, Box<dyn Error>> {
        let ops = || rounds.iter().flatten().flat_map(|sequence| sequence.ops());
        let setup = Setup {
            lease_ms: contract.lease_ms,
            has_clock: ops().any(|op| matches!(op, Op::SetClock { .. })),
            has_rival_proxies: ops().any(|op| op == Op::Partition),
        };
        let run = match AdapterTestbed::prepare(self.site, self.testbed.take(), setup).await {
            Ok(mut testbed) => {
                let run = execution::run(&mut testbed, rounds).await?;
                self.testbed = Some(testbed);
                run
            }
            Err(Stop::Gap(finding)) => not_started(contract, rounds, finding),
            Err(Stop::Adapter(error)) if matches!(error.problem, Problem::Silent { .. }) => {
                not_started(contract, rounds, Finding::Inconclusive(error.to_string()))
            }
            Err(Stop::Adapter(error)) => return Err(error.into()),
        };
        Ok(self.log.store(run)?)
    }
}

fn not_started(contract: Contract, rounds: &[Vec<&Sequence>], finding: Finding) -> Run {
    let begun = rounds.iter().map(Vec::len).sum();
    let mut history = History::new(contract);
    history.entries.push(Entry {
        at: 0,
        process: Process::A,
        parts: 0..begun,
        fact: Fact::Gap(finding),
    });
    Run { history, begun }
}
