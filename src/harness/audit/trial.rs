//! The experiments, and the trials of which they consist.

use serde::{Deserialize, Serialize};

/// The number of buyers in a rush.
pub(super) const RUSH_BUYERS: usize = 20;

#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::EnumIter,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Experiment {
    /// Many buyers compete for few units.
    Rush,
    /// B buys the last unit while A is held.
    Interleaving,
    /// The same with ample stock, so that only a lock can stop B.
    CriticalSection,
    /// B repeats A's current request, and continues from there.
    DoubleClick,
    /// B is the same user with another idempotency key.
    SecondOrder,
    DoubleCancel,
    DoublePay,
    CancelPay,
    CancelBuy,
    LostReply,
    FailedRequest,
    Kill,
    /// A's lease in Redis ends while A is held, and B buys the last unit.
    Lease,
}

/// A list of steps that takes part in races.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(super) enum Flow {
    Purchase,
    Cancel,
    Pay,
}

/// One experiment at one position. A replay file contains this.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Trial {
    pub(super) experiment: Experiment,
    /// The flow of buyer A.
    pub(super) flow: Flow,
    /// Where A is held. Without one, the buyers send their requests simultaneously.
    pub(super) position: Option<Position>,
}

/// A point in a flow. An index would not do, because the number of commands varies between runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Position {
    /// The HTTP step, counted from 0.
    pub step: usize,
    /// The normalized command before which A is held, or `None` for the end of the step.
    pub command: Option<String>,
    /// The number of such commands that the step has sent before.
    pub occurrence: usize,
}

impl Experiment {
    pub(super) fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the name that selects this experiment together with similar ones.
    pub(super) fn group(self) -> &'static str {
        match self {
            Self::Rush | Self::Interleaving | Self::CriticalSection => self.name(),
            Self::LostReply | Self::FailedRequest | Self::Kill | Self::Lease => "faults",
            _ => "pairs",
        }
    }

    /// Returns whether A meets a failure and retries, instead of racing with B.
    pub(super) fn is_failure(self) -> bool {
        matches!(self, Self::LostReply | Self::FailedRequest | Self::Kill)
    }

    /// Returns the units for sale. A duplicate order needs a second one.
    pub(super) fn stock(self) -> i64 {
        match self {
            Self::Interleaving | Self::Lease => 1,
            Self::DoubleCancel | Self::DoublePay | Self::CancelPay => 1,
            Self::DoubleClick | Self::SecondOrder | Self::CancelBuy => 2,
            Self::LostReply | Self::FailedRequest | Self::Kill => 2,
            Self::Rush => 5,
            // A shop with segmented stock needs a unit in each segment.
            Self::CriticalSection => 100,
        }
    }

    /// Returns the flows that A takes, in separate trials.
    pub(super) fn flows(self) -> &'static [Flow] {
        match self {
            Self::DoubleCancel => &[Flow::Cancel],
            Self::DoublePay => &[Flow::Pay],
            Self::CancelPay => &[Flow::Cancel, Flow::Pay],
            Self::CancelBuy => &[Flow::Purchase, Flow::Cancel],
            _ if self.is_failure() => &[Flow::Purchase, Flow::Cancel, Flow::Pay],
            _ => &[Flow::Purchase],
        }
    }
}

impl Trial {
    /// Returns the flow of buyer B.
    pub(super) fn rival_flow(&self) -> Flow {
        match (self.experiment, self.flow) {
            (Experiment::CancelPay, Flow::Cancel) => Flow::Pay,
            (Experiment::CancelBuy, Flow::Cancel) => Flow::Purchase,
            (Experiment::CancelPay | Experiment::CancelBuy, _) => Flow::Cancel,
            (_, flow) => flow,
        }
    }
}
