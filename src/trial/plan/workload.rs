//! The kind of a trial. [`Trial`] is released and cannot gain a field, so its other fields encode it.

use super::{Arrivals, Trial};

// The values of `Trial::load_percent` that are marks, and not shares of a capacity.
const SATURATION_MARK: u8 = 100;
const CRASH_MARK: u8 = 251;
const STEADY_MARK: u8 = 252;
const LONG_SLICE_MARK: u8 = 253;
const MAP_CHECK_MARK: u8 = 254;
const SPIKE_MARK: u8 = 255;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Clients buy a small stock, cancel and pay.
    SellOut,
    /// A short closed loop, which measures a rate of the sell-out trial with the same name.
    Slice,
    /// A slice of several seconds, which can measure a lock that polls.
    LongSlice,
    /// A slice with more clients, in the search for the highest rate.
    SaturationStep,
    /// An open loop whose rate rises until it finds the capacity.
    Ramp,
    /// An open loop at this share of the capacity.
    Latency {
        percent: u8,
    },
    /// An open loop at the rate that all rows of a run share.
    Steady,
    /// A process is killed inside its transaction, and another sells the rest.
    Crash,
    /// A fixed number of buyers compete for a limited stock in an open loop.
    Sale(Purpose),
    /// A sell-out with rate limits, payments and event delivery.
    WholeFlow,
    /// Unpaid orders expire.
    Expiry,
    Fault,
}

/// Why a [`Workload::Sale`] runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It compares designs with and without Redis, in the first cell of the map.
    Spike,
    MapCheck,
    /// It is the reader's own sale.
    Own,
}

impl Workload {
    /// Returns the value of [`Trial::load_percent`] that encodes this workload.
    pub fn load_percent(self) -> Option<u8> {
        match self {
            Self::SaturationStep => Some(SATURATION_MARK),
            Self::LongSlice => Some(LONG_SLICE_MARK),
            Self::Steady => Some(STEADY_MARK),
            Self::Crash => Some(CRASH_MARK),
            Self::Latency { percent } => Some(percent),
            Self::Sale(Purpose::Spike) => Some(SPIKE_MARK),
            Self::Sale(Purpose::MapCheck) => Some(MAP_CHECK_MARK),
            Self::Sale(Purpose::Own)
            | Self::SellOut
            | Self::Slice
            | Self::Ramp
            | Self::WholeFlow
            | Self::Expiry
            | Self::Fault => None,
        }
    }

    /// Returns whether the trial ends with its stock count, and without reading its orders.
    pub fn is_slice(self) -> bool {
        matches!(
            self,
            Self::Slice | Self::LongSlice | Self::SaturationStep | Self::Steady
        )
    }

    pub fn is_sale(self) -> bool {
        matches!(self, Self::Sale(_))
    }

    pub fn is_own_sale(self) -> bool {
        self == Self::Sale(Purpose::Own)
    }

    /// Returns whether this is a sale that the comparison has chosen, to test its model.
    pub fn checks_model(self) -> bool {
        self.is_sale() && !self.is_own_sale()
    }

    /// Returns whether this tries another load on a configuration that has a row of its own.
    pub fn is_load_test(self) -> bool {
        matches!(
            self,
            Self::SaturationStep | Self::Ramp | Self::Latency { .. } | Self::Steady | Self::Crash
        ) || self.checks_model()
    }
}

impl Trial {
    pub fn workload(&self) -> Workload {
        if self.fault.is_some() {
            Workload::Fault
        } else if self.lasts_ms.is_some() {
            self.timed_workload()
        } else if self.load_percent == Some(CRASH_MARK) {
            Workload::Crash
        } else if self.is_whole_flow {
            Workload::WholeFlow
        } else if self.pay_window_s.is_some() {
            Workload::Expiry
        } else {
            Workload::SellOut
        }
    }

    fn timed_workload(&self) -> Workload {
        match (self.rate, self.load_percent) {
            (None, Some(SATURATION_MARK)) => Workload::SaturationStep,
            (None, Some(LONG_SLICE_MARK)) => Workload::LongSlice,
            (None, _) => Workload::Slice,
            (Some(_), Some(STEADY_MARK)) => Workload::Steady,
            (Some(_), Some(SPIKE_MARK)) => Workload::Sale(Purpose::Spike),
            (Some(_), Some(MAP_CHECK_MARK)) => Workload::Sale(Purpose::MapCheck),
            (Some(_), Some(percent)) => Workload::Latency { percent },
            (Some(_), None) if self.arrivals == Arrivals::Stairs => Workload::Ramp,
            (Some(_), None) => Workload::Sale(Purpose::Own),
        }
    }
}
