//! The experiments, and the trials of which they consist.

mod flow;
mod walk;

use serde::{Deserialize, Serialize};

pub(super) use self::flow::Flow;
pub(super) use self::walk::{Line, Move, MoveKind, Walk};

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
    /// The consumer receives A's message a second time.
    Redelivery,
    /// The shop's other processes restart while A's order is queued.
    Restart,
    /// One request follows another, without any race or fault.
    Sequence,
    /// A few buyers and the operator take random steps, one at a time.
    Walk,
    /// B checks out A's cart, with another idempotency key.
    SecondTab,
    /// A named action meets itself, or a flow that writes the same tables.
    Actions,
}

/// A second way to run an experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Variant {
    /// A stays held until B stops waiting for its lock.
    LongHold,
    /// Both buyers are held inside one statement, by locks on the tables that it writes.
    TableLocks,
    /// A has bought the last unit, and another buyer has been refused.
    SoldOut,
}

/// One experiment at one position. A replay file contains this.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Trial {
    pub(super) experiment: Experiment,
    /// The flow of buyer A.
    pub(super) flow: Flow,
    /// Where A, or the consumer of its order, is held.
    pub(super) position: Option<Position>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) variant: Option<Variant>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) walk: Option<Walk>,
    /// The units that each buyer of the race orders, if that is more than one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) quantity: Option<i64>,
}

/// A point in a flow. An index would not do, because the number of commands varies between runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Position {
    /// The HTTP step, counted from 0.
    pub step: usize,
    /// The normalized command before which A is held, or `None` for the end of the step.
    pub command: Option<String>,
    /// The number of such commands that the step has caused before.
    pub occurrence: usize,
}

impl Experiment {
    pub(super) fn name(self) -> &'static str {
        self.into()
    }
}

impl Trial {
    pub(super) fn new(experiment: Experiment, flow: Flow, position: Option<Position>) -> Self {
        Self {
            experiment,
            flow,
            position,
            variant: None,
            walk: None,
            quantity: None,
        }
    }

    pub(super) fn of_walk(walk: Walk, position: Option<Position>) -> Self {
        let trial = match walk.raced.first() {
            Some(held) => Self::new(Experiment::Actions, held.flow(), position),
            None => Self::new(Experiment::Walk, Flow::Purchase, None),
        };
        Self {
            walk: Some(walk),
            ..trial
        }
    }

    pub(super) fn units(&self) -> i64 {
        self.quantity.unwrap_or(1)
    }

    /// Returns the flow of buyer B.
    pub(super) fn rival_flow(&self) -> Flow {
        if let Some(rival) = self.walk.as_ref().and_then(|it| it.raced.last()) {
            return rival.flow();
        }
        match (self.experiment, self.flow) {
            (Experiment::CancelPay, Flow::Cancel) => Flow::Pay,
            (Experiment::CancelBuy, Flow::Cancel) => Flow::Purchase,
            (Experiment::CancelPay | Experiment::CancelBuy, _) => Flow::Cancel,
            (_, flow) => flow,
        }
    }
}
