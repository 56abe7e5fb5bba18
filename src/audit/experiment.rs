//! The table of experiments: what each needs, where its trials are, and the script that they run.

pub(super) mod places;
mod scripts;

use self::places::{Place, Route};
pub(super) use self::scripts::RUSH_BUYERS;
use super::file::ShopFile;
use super::script::{Fault, Operation};
use super::trial::{Experiment, Flow, Trial, Variant};

/// The number of tries of a pair whose requests can only be sent simultaneously.
pub(super) const SIMULTANEOUS_TRIES: usize = 10;
const RUSH_ROUNDS: usize = 3;
pub(super) const ALL_FLOWS: &[Flow] = &[Flow::Purchase, Flow::Cancel, Flow::Pay];

pub(super) struct Definition {
    pub kind: Kind,
    /// The flows that A takes, in separate trials.
    pub flows: &'static [Flow],
    /// Whether the file has what the experiment needs.
    pub applies: fn(&ShopFile) -> bool,
    /// The units for sale.
    stock: i64,
    /// How likely its trials are to find a defect, relative to those of other experiments.
    pub weight: f64,
    pub places: fn(&Route) -> Vec<Place>,
    script: fn(&Trial) -> Vec<Operation>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Nothing is held, so it also runs on a deployment.
    Unheld,
    /// Two buyers race for the stock.
    Race,
    /// Two requests race. On a deployment, they are sent simultaneously.
    Pair,
    /// A pauses beyond its lease.
    Pause,
    /// A or its consumer meets a failure.
    Failure,
}

const RACE: Definition = Definition {
    kind: Kind::Race,
    flows: &[Flow::Purchase],
    applies: |_| true,
    stock: 1,
    weight: 1.0,
    places: places::for_purchases,
    script: scripts::two_users,
};
/// A duplicate order needs a second unit, and some shops cannot cancel at a stock of zero.
const PAIR: Definition = Definition {
    kind: Kind::Pair,
    stock: 2,
    places: places::for_races,
    ..RACE
};
const REPEAT: Definition = Definition {
    places: places::for_repeats,
    script: scripts::repeat,
    ..PAIR
};
const FAILURE: Definition = Definition {
    kind: Kind::Failure,
    flows: ALL_FLOWS,
    // After a purchase, a late buyer in each process can show that it still sells.
    stock: 3,
    weight: 2.0,
    ..PAIR
};

impl Experiment {
    pub(super) fn definition(self) -> Definition {
        match self {
            Self::Rush => Definition {
                kind: Kind::Unheld,
                stock: 5,
                weight: 0.5,
                places: |_| vec![Place::default(); RUSH_ROUNDS],
                script: scripts::rush,
                ..RACE
            },
            Self::Interleaving => Definition {
                weight: 4.0,
                places: places::for_last_unit,
                ..RACE
            },
            Self::CriticalSection => Definition {
                // A shop with segmented stock needs a unit in each segment.
                stock: 100,
                weight: 2.0,
                script: scripts::probe,
                ..RACE
            },
            Self::DoubleClick => REPEAT,
            Self::SecondOrder => Definition {
                // Otherwise, a second order is the same as a double click.
                applies: |file| {
                    file.promises.one_order_per_user
                        && (file.sends_key(Flow::Purchase) || file.purchase.len() > 1)
                },
                script: scripts::one_user,
                ..PAIR
            },
            Self::DoubleCancel => Definition {
                flows: &[Flow::Cancel],
                applies: |file| !file.cancel.is_empty(),
                ..REPEAT
            },
            Self::DoublePay => Definition {
                flows: &[Flow::Pay],
                applies: |file| !file.pay.is_empty(),
                // A second deduction must leave the counter above zero, where it is exact.
                stock: 3,
                ..REPEAT
            },
            Self::CancelPay => Definition {
                flows: &[Flow::Cancel, Flow::Pay],
                applies: |file| !file.cancel.is_empty() && !file.pay.is_empty(),
                script: scripts::one_user,
                ..PAIR
            },
            Self::CancelBuy => Definition {
                flows: &[Flow::Purchase, Flow::Cancel],
                applies: |file| !file.cancel.is_empty(),
                ..PAIR
            },
            Self::LostReply => Definition {
                places: |route| places::for_fault(route, Fault::LostReply),
                script: |trial| scripts::fault(trial, Fault::LostReply),
                ..FAILURE
            },
            Self::FailedRequest => Definition {
                places: |route| places::for_fault(route, Fault::Error),
                script: |trial| scripts::fault(trial, Fault::Error),
                ..FAILURE
            },
            Self::Kill => Definition {
                // A failed command shows most of what a kill does.
                weight: 0.25,
                places: |route| places::for_fault(route, Fault::Kill),
                script: |trial| scripts::fault(trial, Fault::Kill),
                ..FAILURE
            },
            Self::Lease => Definition {
                kind: Kind::Pause,
                places: places::under_leases,
                script: scripts::expired_lease,
                ..RACE
            },
            Self::Redelivery => Definition {
                places: places::for_redelivery,
                script: |trial| scripts::fault(trial, Fault::Redelivery),
                ..FAILURE
            },
            Self::Restart => Definition {
                flows: &[Flow::Purchase],
                weight: 0.25,
                places: places::while_queued,
                script: scripts::restart,
                ..FAILURE
            },
            Self::SecondTab => Definition {
                applies: |file| file.promises.one_order_per_cart,
                places: places::for_checkout,
                script: scripts::second_tab,
                ..PAIR
            },
            // The explorer supplies the trials of these two.
            Self::Walk => Definition {
                kind: Kind::Unheld,
                flows: &[],
                script: scripts::walk,
                ..RACE
            },
            Self::Actions => Definition {
                flows: &[],
                applies: |file| !file.actions.is_empty(),
                weight: 4.0,
                script: scripts::walk,
                ..PAIR
            },
            Self::Sequence => Definition {
                kind: Kind::Unheld,
                flows: ALL_FLOWS,
                stock: 3,
                weight: 4.0,
                places: places::for_sequence,
                script: scripts::sequence,
                ..RACE
            },
        }
    }

    pub(super) fn kind(self) -> Kind {
        self.definition().kind
    }

    /// Returns the name that selects this experiment together with similar ones.
    pub(super) fn group(self) -> &'static str {
        match self.kind() {
            Kind::Unheld | Kind::Race => self.name(),
            Kind::Pair => "pairs",
            Kind::Pause | Kind::Failure => "faults",
        }
    }

    pub(super) fn is_failure(self) -> bool {
        self.kind() == Kind::Failure
    }

    pub(super) fn restarts_process(self) -> bool {
        matches!(self, Self::Kill | Self::Restart)
    }

    pub(super) fn applies_to(self, file: &ShopFile) -> bool {
        (self.definition().applies)(file)
    }
}

impl Trial {
    pub(super) fn stock(&self) -> i64 {
        if let Some(walk) = &self.walk {
            walk.stock
        } else if self.variant == Some(Variant::SoldOut) {
            1
        } else {
            let stock = self.experiment.definition().stock;
            match (self.quantity, self.experiment.kind()) {
                // The first buyer leaves a unit, which is too little for the second.
                (Some(quantity), Kind::Race) => stock + quantity,
                (Some(quantity), Kind::Pair) => stock * quantity,
                _ => stock,
            }
        }
    }

    pub(super) fn script(&self) -> Vec<Operation> {
        (self.experiment.definition().script)(self)
    }

    /// Returns whether its experiment could have planned it.
    pub(super) fn is_valid(&self) -> bool {
        if let Some(walk) = &self.walk {
            return *self == Self::of_walk(walk.clone(), self.position.clone())
                && walk.raced.len() != 1;
        }
        let definition = self.experiment.definition();
        let has_valid_position = match definition.kind {
            Kind::Unheld => self.position.is_none(),
            Kind::Pair => true,
            Kind::Race | Kind::Pause | Kind::Failure => self.position.is_some(),
        };
        let has_valid_variant = match self.variant {
            None => true,
            Some(Variant::SoldOut) => self.experiment == Experiment::Sequence,
            Some(Variant::LongHold | Variant::TableLocks) => {
                self.experiment == Experiment::Interleaving
            }
        };
        has_valid_position && has_valid_variant && definition.flows.contains(&self.flow)
    }
}
