//! Chooses the configurations that get further slices, by successive elimination.
//!
//! A *contest* is the set of configurations that one recommendation chooses among. At each of a few
//! fixed [`LOOKS`], those that can no longer be recommended are dropped. The looks use the report's
//! test, whose error rate is divided among them, so that stopping early does not inflate it.

use std::collections::{BTreeMap, BTreeSet};

use crate::domain::activity::{Booking, Guard};
use crate::harness::bench::plan::Trial;
use crate::harness::bench::stats::{LOOKS, PairedRatio, SPEED_UP_MIN};

pub(super) struct Selection {
    alpha: f64,
    /// The measured configurations, by trial name.
    entries: BTreeMap<String, Entry>,
    /// The names of the trials that still run, or `None` before the first look.
    open: Option<BTreeSet<String>>,
}

struct Entry {
    trial: Trial,
    /// The orders per second, by block.
    rates: BTreeMap<u16, f64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Contest {
    Ordinary,
    Unbatched,
    Batched,
    Locks,
}

impl Selection {
    pub(super) fn new(alpha: f64) -> Self {
        Self {
            alpha,
            entries: BTreeMap::new(),
            open: None,
        }
    }

    pub(super) fn note(&mut self, trial: &Trial, rate: f64) {
        let entry = self.entries.entry(trial.name()).or_insert_with(|| Entry {
            trial: trial.clone(),
            rates: BTreeMap::new(),
        });
        entry.rates.insert(trial.block, rate);
    }

    pub(super) fn is_open(&self, trial: &Trial) -> bool {
        let open = self.open.as_ref();
        open.is_none_or(|open| open.contains(&trial.name()))
    }

    /// Eliminates configurations, if `blocks` is one of the [`LOOKS`].
    pub(super) fn look(&mut self, blocks: u16) {
        if !LOOKS.contains(&blocks) {
            return;
        }
        let mut open = BTreeSet::new();
        for members in self.contests().values() {
            let remaining: Vec<_> = members
                .iter()
                .filter(|entry| self.is_open(&entry.trial))
                .filter(|entry| !members.iter().any(|rival| self.excludes(rival, entry)))
                .collect();
            if remaining.len() > 1 {
                open.extend(remaining.iter().map(|entry| entry.trial.name()));
            }
        }

        // The A/A run vouches for every comparison, so it lasts as long as any.
        let repeats = self.entries.values().filter(|entry| entry.trial.is_twin);
        for Entry { trial, .. } in repeats {
            if open
                .iter()
                .any(|name| self.entries[name].trial.varied == trial.varied)
            {
                let original = Trial {
                    is_twin: false,
                    ..trial.clone()
                };
                open.extend([trial.name(), original.name()]);
            }
        }
        self.open = Some(open);
    }

    /// Returns the members of each contest under each condition. Configurations that need more
    /// servers than others are never recommended, whatever their speed.
    fn contests(&self) -> BTreeMap<(Contest, String), Vec<&Entry>> {
        let mut contests: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
        for entry in self.entries.values() {
            for contest in contests_of(&entry.trial) {
                let condition = format!("{:?}", entry.trial.varied);
                contests
                    .entry((contest, condition))
                    .or_default()
                    .push(entry);
            }
        }
        for members in contests.values_mut() {
            if members.iter().any(|entry| entry.trial.server().is_none()) {
                members.retain(|entry| entry.trial.server().is_none());
            }
        }
        contests
    }

    /// Returns whether `rival` is faster than `entry`, or simpler and not slower by enough to matter.
    fn excludes(&self, rival: &Entry, entry: &Entry) -> bool {
        let Some(lead) = PairedRatio::of(&rival.rates, &entry.rates, self.alpha) else {
            return false;
        };
        let [low, _] = lead.interval;
        let is_simpler = rival.trial.complexity() < entry.trial.complexity();
        lead.is_speed_up() || (is_simpler && low > 1.0 / SPEED_UP_MIN)
    }
}

fn contests_of(trial: &Trial) -> Vec<Contest> {
    let has_lock = trial.kind().has_lock();
    let is_unsafe = (has_lock && !trial.has_guard(Guard::Fence)) || trial.trusts_redis();
    if is_unsafe || trial.is_twin || trial.booking == Booking::Async {
        Vec::new()
    } else if trial.is_ordinary() {
        vec![Contest::Ordinary]
    } else if trial.variant.is_some() {
        Vec::new()
    } else if trial.is_batched() {
        vec![Contest::Batched]
    } else if has_lock && trial.server().is_some() {
        vec![Contest::Unbatched, Contest::Locks]
    } else {
        vec![Contest::Unbatched]
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use statrs::distribution::{ContinuousCDF, LogNormal};

    use super::*;
    use crate::harness::bench::stats::sequential_alpha;

    const STRATEGIES: [&str; 5] = [
        "db-conditional-update",
        "db-for-update",
        "db-version",
        "db-advisory",
        "db-buckets",
    ];
    /// The blocks that fit into a default run, and the standard deviation of a slice's logarithm.
    const BLOCKS: u16 = 35;
    const NOISE: f64 = 0.2;

    /// Runs one contest among configurations with the true `rates`.
    fn run(rates: [f64; 5], rng: &mut StdRng) -> Selection {
        let noise = LogNormal::new(0.0, NOISE).unwrap();
        let mut selection = Selection::new(sequential_alpha(28));
        for block in 0..BLOCKS {
            for (strategy, rate) in std::iter::zip(STRATEGIES, rates) {
                let trial = Trial {
                    block,
                    strategy: strategy.to_string(),
                    guard: "none".to_string(),
                    ..Trial::default()
                };
                if selection.is_open(&trial) {
                    selection.note(&trial, rate * noise.inverse_cdf(rng.random()));
                }
            }
            selection.look(block + 1);
        }
        selection
    }

    fn is_faster(selection: &Selection, one: &str, other: &str) -> bool {
        let [one, other] = [one, other].map(|name| &selection.entries[name].rates);
        PairedRatio::of(one, other, selection.alpha).is_some_and(PairedRatio::is_speed_up)
    }

    fn count_of_200(rates: [f64; 5], is_counted: impl Fn(&Selection) -> bool) -> usize {
        let mut rng = StdRng::seed_from_u64(1);
        (0..200)
            .filter(|_| is_counted(&run(rates, &mut rng)))
            .count()
    }

    #[test]
    fn a_difference_of_30_percent_is_called_in_nine_of_ten_runs() {
        let called = count_of_200([1.0, 0.3, 0.2, 0.9, 1.3], |selection| {
            is_faster(selection, "db-buckets", "db-conditional-update")
        });
        assert!(called >= 180, "{called}");
    }

    #[test]
    fn equal_configurations_rarely_differ_despite_the_repeated_looks() {
        let called = count_of_200([1.0; 5], |selection| {
            let is_beaten = |one| STRATEGIES.iter().any(|it| is_faster(selection, it, one));
            STRATEGIES.into_iter().any(is_beaten)
        });
        assert!(called <= 20, "{called}");
    }

    #[test]
    fn slices_go_to_the_open_decision() {
        let selection = run([1.0, 0.1, 0.1, 0.1, 1.1], &mut StdRng::seed_from_u64(1));
        let blocks = STRATEGIES.map(|name| selection.entries[name].rates.len());
        assert_eq!(blocks, [35, 5, 5, 5, 35]);
    }
}
