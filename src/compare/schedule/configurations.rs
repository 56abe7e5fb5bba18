//! The options that add ordinary transactions to a comparison, and their trials.

use clap::builder::PossibleValuesParser;
use flashlock_service::domain::activity::Guard;

use super::{Plan, Trial, Variant};

/// The value of `--ordinary` that selects no design.
pub(super) const NONE: &str = "none";
pub const EXTRA_STATEMENTS_MAX: u8 = 50;

#[derive(clap::Args)]
pub(super) struct OrdinaryOptions {
    /// Designs to measure as ordinary transactions, which send one statement per round trip. A
    /// deduction can follow a front, as in flag-buckets (default: 13 designs, or 4 in a quick replicated run, unless --strategies, --rate or --lock is given)
    #[arg(long, value_name = "DESIGNS", value_delimiter = ',', value_parser = names())]
    pub ordinary: Vec<String>,
    /// Number of statements that an ordinary transaction runs in addition for each order, just before its inserts
    #[arg(long, value_name = "N", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u8).range(..=i64::from(EXTRA_STATEMENTS_MAX)))]
    pub extra_statements: u8,
}

fn names() -> PossibleValuesParser {
    let designs = Variant::ordinary().map(|design| design.to_string());
    PossibleValuesParser::new(designs.chain([NONE.to_string()]))
}

impl OrdinaryOptions {
    /// Returns the designs that were named, or `None` if the option was not given.
    pub(super) fn designs(&self) -> Option<Vec<Variant>> {
        let is_named = |design: &Variant| self.ordinary.contains(&design.to_string());
        (!self.ordinary.is_empty()).then(|| Variant::ordinary().filter(is_named).collect())
    }
}

impl Plan {
    /// Returns the sell-out trials of `design` in a block, including those of a sweep.
    pub(super) fn ordinary_trials(&self, design: Variant, block: u16) -> Vec<Trial> {
        let trial = self.ordinary_trial(design, block);
        let swept = self.vary.iter().flat_map(|vary| vary.sweep(&trial));
        swept.chain([trial.clone()]).collect()
    }

    pub(super) fn ordinary_trial(&self, design: Variant, block: u16) -> Trial {
        Trial {
            strategy: design.strategy().to_string(),
            variant: Some(design),
            guard: Guard::None.to_string(),
            batch_max: 1,
            ..self.workload(block)
        }
    }
}
