//! The lab and the comparison, on real servers.

mod cells;
mod lab;
mod libraries;
mod load;
mod oracle;
mod planted;
mod run;

use flashlock_lab::Variable;

/// The service under test is the one that was built with these tests.
fn binary() -> Variable {
    ("FLASHLOCK_BIN", env!("CARGO_BIN_EXE_flashlock").to_string())
}
