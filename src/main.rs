//! The `flashlock` binary. Its logic is in `flashlock-cli`, which is not optimized as the allocator must be.

use std::io::Write;
use std::process::ExitCode;

/// A request allocates dozens of times. mimalloc makes a rejected purchase about 10% cheaper.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The hash of the sources' commit, or empty if it is unknown. It is not in a library, which
/// would then be recompiled after every commit.
const COMMIT: &str = include!(concat!(env!("OUT_DIR"), "/commit.rs"));
const SHORT_HASH_LENGTH: usize = 7;

fn main() -> ExitCode {
    // The argument parser accepts these flags only in this position too.
    let first_argument = std::env::args_os().nth(1).unwrap_or_default();
    if (first_argument == "--version" || first_argument == "-V")
        && let Some(commit) = COMMIT.get(..SHORT_HASH_LENGTH)
    {
        let version = env!("CARGO_PKG_VERSION");
        let _reader_may_be_gone = writeln!(std::io::stdout(), "flashlock {version} ({commit})");
        return ExitCode::SUCCESS;
    }

    flashlock_cli::main()
}
