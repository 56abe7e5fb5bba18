//! Applies the result of a run's spike to the reader's sale.

use super::requirements::SaleRequirements;
use crate::harness::bench::plan::{CROSS_ZONE_RTT_MS, Trial};
use crate::harness::run::{LOSER_P99, Need, RedisInFront, Row, Run, format_number};
use crate::harness::text::{Text, text};

/// The quantities that make a sale harder as they grow.
struct Demand {
    stock: f64,
    buyers: f64,
    rate_per_s: f64,
    rtt_ms: f64,
}

impl Demand {
    fn of_spike(trial: &Trial) -> Self {
        Self {
            stock: trial.stock.into(),
            buyers: trial.buyers().unwrap_or_default() as f64,
            rate_per_s: trial.rate.unwrap_or_default(),
            rtt_ms: trial.rtt_ms,
        }
    }

    /// Returns `None` unless the requirements describe a sale with losers.
    fn of_sale(sale: &SaleRequirements) -> Option<Self> {
        let buyers = f64::from(sale.buyers?);
        let cross_zone = (sale.zones > 1).then_some(CROSS_ZONE_RTT_MS);
        (sale.stock > 0.0 && buyers > sale.stock).then(|| Self {
            stock: sale.stock,
            buyers,
            // Without a rate, all buyers arrive within a second.
            rate_per_s: if sale.peak_rate_per_s > 0.0 {
                sale.peak_rate_per_s
            } else {
                buyers
            },
            rtt_ms: sale.rtt_ms.or(cross_zone).unwrap_or_default(),
        })
    }

    fn is_within(&self, other: &Self) -> bool {
        self.stock <= other.stock
            && self.buyers <= other.buyers
            && self.rate_per_s <= other.rate_per_s
            && self.rtt_ms <= other.rtt_ms
    }
}

/// Returns the spike's comparison for the reader's kind of transaction.
pub(crate) fn redis_in_front<'a>(
    run: &'a Run,
    sale: &SaleRequirements,
) -> Option<RedisInFront<'a>> {
    run.redis_in_front().into_iter().find(|it| {
        if sale.is_ordinary() {
            it.with.trial.is_ordinary()
        } else {
            it.with.is_batched() && sale.batching != Some(false)
        }
    })
}

/// Returns the sale that won the spike, if its result carries over: a "no" to a sale that is no
/// harder, and a "yes" to one that is no easier.
pub(super) fn winner<'a>(run: &'a Run, sale: &SaleRequirements) -> Option<&'a Row> {
    let wanted = Demand::of_sale(sale)?;
    let comparison = redis_in_front(run, sale)?;
    let is_same_transaction = sale.database.is_none_or(|it| Some(it) == run.product())
        && sale.extra_statements == run.extra_statements()
        && sale.hold_ms <= Some(0.0);
    if !is_same_transaction {
        return None;
    }

    let measured = Demand::of_spike(&comparison.with.trial);
    match comparison.need() {
        Need::No => wanted.is_within(&measured).then_some(comparison.without),
        Need::Yes => measured.is_within(&wanted).then_some(comparison.with),
        Need::NoGain | Need::Unknown => None,
    }
}

/// States how long the losers waited, if the configuration of `row` was a finalist of the spike.
pub(super) fn losers_wait(run: &Run, row: &Row) -> Option<Text> {
    let sale = run
        .spikes()
        .into_iter()
        .find(|it| it.has_configuration_of(row))?;
    Some(text!(
        "reason-losers",
        ms = format_number(sale.figure(LOSER_P99)?)
    ))
}

/// States the spike's answer, with a warning if it does not decide the reader's sale.
pub(crate) fn redis_advice(run: &Run, sale: &SaleRequirements) -> Option<Text> {
    let answer = RedisInFront::answer(run, &[redis_in_front(run, sale)?])?;
    let mut sentences = vec![text!("spike-question"), answer];
    if winner(run, sale).is_none() {
        sentences.push(text!("spike-other-sale"));
    }
    Some(Text::Sentences(sentences))
}
