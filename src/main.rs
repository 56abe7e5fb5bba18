//! The `flashlock` binary. Its logic is in the library, so that it is compiled only once.

/// A request allocates dozens of times. mimalloc makes a rejected purchase about 10% cheaper.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    flashlock::command::main()
}
