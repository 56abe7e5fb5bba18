//! The testbed on which fault scenarios run.

pub use crate::harness::bench::fault::scenario::give_up;
pub use crate::harness::bench::testbed::Stage;
