//! Pairs each optional design with the configuration that it is an alternative to.

use flashlock_document::format_number;
use flashlock_document::text::{Text, text};
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::check::Verdict;
use flashlock_trial::definition::{Configuration, Subject, Trial, Variant};
use flashlock_trial::metric;

use super::{Row, Run};

/// The results with and without a design, under the same load.
pub struct Alternative<'a> {
    pub row: &'a Row,
    pub baseline: &'a Row,
    /// A sentence on when to use the design.
    pub purpose: Text,
}

impl Run {
    /// Returns the designs that the run measured together with their baselines.
    pub fn designs(&self) -> impl Iterator<Item = Alternative<'_>> {
        self.design_rows().filter_map(|row| self.design(row))
    }

    fn design_rows(&self) -> impl Iterator<Item = &Row> {
        let is_design = |row: &&Row| matches!(row.trial.subject, Subject::Variant(..));
        let variants = self.loads().iter().filter(is_design);
        self.choices().chain(variants)
    }

    fn design<'a>(&'a self, row: &'a Row) -> Option<Alternative<'a>> {
        let configuration = row.trial.configuration();
        let with = |variant| Subject::of_service(configuration, variant);
        let (subject, purpose) = match row.trial.subject {
            Subject::Strategy(_) if row.strategy() == StrategyKind::DbBuckets => {
                let strategy = StrategyKind::DbConditionalUpdate;
                (
                    Subject::Strategy(Configuration {
                        strategy,
                        ..configuration
                    }),
                    text!("design-buckets"),
                )
            }
            Subject::Variant(_, Variant::SkuLocks) => (
                with(Some(Variant::ActivityLock)),
                text!("design-sku-locks", skus = row.trial.load.skus),
            ),
            Subject::Variant(_, Variant::DeductOnPayment) => {
                (with(Some(Variant::DeductOnOrder)), text!("design-deduct"))
            }
            Subject::Variant(_, Variant::Gate) => (with(None), text!("design-gate")),
            Subject::Variant(_, Variant::SharedLimits) => {
                (with(None), text!("design-shared-limits"))
            }
            _ => return None,
        };
        let baseline = Trial {
            subject,
            ..row.trial.clone()
        };
        let name = baseline.name();
        let baseline = self.design_rows().find(|other| other.name == name)?;
        Some(Alternative {
            row,
            baseline,
            purpose,
        })
    }
}

impl Alternative<'_> {
    /// States when to use the design and what it did, if it was measured and passed its checks.
    pub(crate) fn advice(&self) -> Option<Text> {
        let effect = if self.row.trial.has_checkout() {
            text!(
                "design-deduct-effect",
                held = format_number(self.baseline.figure(metric::UNPAID_UNITS)?),
                stock = u64::from(self.row.trial.load.stock),
                refunded = format_number(self.row.figure(metric::REFUNDED_BUYERS)?)
            )
        } else {
            text!(
                "design-effect",
                ratio = format_number(self.row.throughput_ratio(self.baseline)?.value),
                size = self.row.trial.batch_max()
            )
        };
        (self.row.worst() < Verdict::Unknown)
            .then(|| Text::Sentences(vec![self.purpose.clone(), effect]))
    }
}
