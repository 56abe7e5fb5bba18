//! Counts events over time, in a bounded number of steps.

use std::collections::BTreeMap;
use std::mem::take;

use serde::{Deserialize, Serialize};

/// A timeline with more steps that have events doubles their length.
const STEPS_MAX: usize = 240;
/// This is short, so that events move only slightly when they are merged onto another clock.
const STEP_MIN_MS: i64 = 125;
const SECOND_MS: i64 = 1_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Timeline {
    step_ms: i64,
    /// The count of each step that has events, by its start, which is a multiple of `step_ms`.
    counts: BTreeMap<i64, u64>,
}

impl Default for Timeline {
    fn default() -> Self {
        Self {
            step_ms: STEP_MIN_MS,
            counts: BTreeMap::new(),
        }
    }
}

impl Timeline {
    pub(crate) fn add(&mut self, at_ms: i64, count: u64) {
        let start = at_ms - at_ms.rem_euclid(self.step_ms);
        *self.counts.entry(start).or_default() += count;
        while self.counts.len() > STEPS_MAX {
            self.lengthen_steps(2 * self.step_ms);
        }
    }

    /// Adds the events of `other`, `offset_ms` later.
    pub(super) fn merge(&mut self, other: &Self, offset_ms: i64) {
        self.lengthen_steps(other.step_ms.max(SECOND_MS));
        for (at_ms, count) in &other.counts {
            self.add(at_ms + offset_ms, *count);
        }
    }

    /// Gives both timelines the same steps, in whole seconds and at most [`STEPS_MAX`] together.
    /// Returns the start of each step in which either has events.
    pub(crate) fn align(&mut self, other: &mut Self) -> Vec<i64> {
        let mut step_ms = self.step_ms.max(other.step_ms).max(SECOND_MS);
        loop {
            self.lengthen_steps(step_ms);
            other.lengthen_steps(step_ms);
            let mut starts = Vec::from_iter(self.counts.keys().chain(other.counts.keys()).copied());
            starts.sort_unstable();
            starts.dedup();
            if starts.len() <= STEPS_MAX {
                return starts;
            }
            step_ms *= 2;
        }
    }

    pub(crate) fn step_s(&self) -> i64 {
        self.step_ms / SECOND_MS
    }

    /// Returns the events in the step that begins at `start_ms`.
    pub(crate) fn count(&self, start_ms: i64) -> u64 {
        self.counts.get(&start_ms).copied().unwrap_or_default()
    }

    fn lengthen_steps(&mut self, step_ms: i64) {
        if step_ms > self.step_ms {
            self.step_ms = step_ms;
            for (at_ms, count) in take(&mut self.counts) {
                let start = at_ms - at_ms.rem_euclid(step_ms);
                *self.counts.entry(start).or_default() += count;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    #[test]
    fn a_long_sale_keeps_every_event_in_few_steps() {
        let mut orders = Timeline::default();
        let mut refusals = Timeline::default();
        for second in 0..100_000 {
            orders.add(second * SECOND_MS, 1);
            refusals.add(3 * DAY_MS + second * SECOND_MS, 2);
        }

        let starts = orders.align(&mut refusals);
        assert!((STEPS_MAX / 2..=STEPS_MAX).contains(&starts.len()));
        let sum = |timeline: &Timeline| starts.iter().map(|at| timeline.count(*at)).sum::<u64>();
        assert_eq!([sum(&orders), sum(&refusals)], [100_000, 200_000]);
    }

    #[test]
    fn a_quiet_week_does_not_blur_the_rushes_around_it() {
        let mut stored = Timeline::default();
        let mut rush = Timeline::default();
        for at_ms in 0..3_000 {
            rush.add(at_ms, 1);
        }
        stored.merge(&rush, 500);
        stored.merge(&rush, 7 * DAY_MS);

        let starts = stored.align(&mut Timeline::default());
        let counts = Vec::from_iter(starts.iter().map(|at| stored.count(*at)));
        assert_eq!(stored.step_s(), 1);
        assert_eq!(counts, [500, 1_000, 1_000, 500, 1_000, 1_000, 1_000]);
    }
}
