//! The module and type names of earlier releases.

/// The earlier name of [`metrics`](super::metrics).
pub mod figure {
    pub use crate::harness::bench::metrics::{Metric as Figure, *};
}

/// The earlier name of [`final_state`](super::final_state).
pub mod rest {
    pub use crate::harness::bench::final_state::{read, read_gate};
}

/// The earlier name of [`history`](super::history).
pub mod seen {
    pub use crate::harness::bench::history::{History as Seen, Order};
}

/// The earlier name of [`services`](super::services).
pub mod shop {
    pub use crate::harness::bench::services::{SALE_MAX, Sale, Services as Shop};
}

/// The earlier name of [`FaultTestbed`](super::fault::FaultTestbed).
pub mod stage {
    pub use crate::harness::bench::fault::FaultTestbed as Stage;
    pub use crate::harness::bench::fault::scenario::give_up;
}
