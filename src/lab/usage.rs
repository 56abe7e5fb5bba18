//! Measures how much of the processor this program and its servers could not use.

use super::platform::{self, Ticks};

/// Losing this much of the processor uses up half of the queueing model's margin.
pub const INTERFERENCE_PERCENT_MAX: u64 = 15;

/// The start of a measurement.
pub struct Usage(Ticks);

/// Shares of the time of the cores that this process may use.
pub struct Interference {
    pub other_processes_percent: u64,
    /// The time that the hypervisor gave to other virtual machines.
    pub steal_percent: u64,
}

impl Usage {
    /// Returns `None` if the system does not tell.
    pub fn start() -> Option<Self> {
        platform::ticks().map(Self)
    }

    pub fn finish(self) -> Option<Interference> {
        let end = platform::ticks()?;
        let elapsed = |count: fn(&Ticks) -> u64| count(&end).saturating_sub(count(&self.0));
        let percent = |ticks: u64| (100 * ticks).checked_div(elapsed(|it| it.total));
        Some(Interference {
            other_processes_percent: percent(
                elapsed(|it| it.busy).saturating_sub(elapsed(|it| it.own)),
            )?,
            steal_percent: percent(elapsed(|it| it.steal))?,
        })
    }
}
