//! Decides which candidates run a reader's own sale again, because noise could decide between them.

use crate::domain::activity::Booking;
use crate::harness::bench::plan::{OwnSale, Trial};

/// On shared cores, the p99 of one sale varies by about this factor.
const NOISE: f64 = 1.5;

/// The result of a candidate that served every buyer.
pub(super) struct Served {
    pub trial: Trial,
    pub p99_s: f64,
}

/// Returns the best two candidates, or none if the first has clearly won.
pub(super) fn undecided(mut results: Vec<Served>, sale: &OwnSale) -> Vec<Trial> {
    results.retain(|it| {
        !it.trial.trusts_redis() && (sale.allows_queue || it.trial.booking == Booking::Sync)
    });
    // Simplicity orders those that may meet the target, and the wait orders the rest.
    let excess_s = |it: &Served| (it.p99_s - sale.target_s * NOISE).max(0.0);
    results.sort_by_key(|it| it.trial.complexity());
    results.sort_by(|a, b| excess_s(a).total_cmp(&excess_s(b)));
    results.truncate(2);

    let is_undecided = match &results[..] {
        [best, ..] if excess_s(best) == 0.0 => best.p99_s * NOISE > sale.target_s,
        [best, second] => best.p99_s * NOISE > second.p99_s,
        _ => false,
    };
    results
        .into_iter()
        .filter(|_| is_undecided)
        .map(|it| it.trial)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_result_within_the_noise_is_repeated() {
        let sale = OwnSale {
            buyers: 1,
            target_s: 1.0,
            allows_queue: false,
            requirements: ().into(),
            source: String::new(),
        };
        let strategies = ["db-conditional-update", "db-buckets", "redis-lua"];
        for (waits, repeated) in [
            ([0.3, 0.3, 0.1], &[][..]),
            ([1.2, 0.3, 0.1], &strategies[..2]),
            ([20.0, 8.0, 9.7], &strategies[1..]),
            ([20.0, 4.0, 9.7], &[]),
        ] {
            let results = std::iter::zip(strategies, waits).map(|(strategy, p99_s)| Served {
                trial: Trial {
                    strategy: strategy.into(),
                    ..Trial::default()
                },
                p99_s,
            });
            let names: Vec<_> = undecided(results.collect(), &sale)
                .into_iter()
                .map(|it| it.strategy)
                .collect();
            assert_eq!(names, repeated, "{waits:?}");
        }
    }
}
