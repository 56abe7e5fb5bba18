//! Logging to stderr. A log that cannot be written never stops the process.

use std::io::{self, IsTerminal};

use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

use crate::config::{LogFormat, is_set};
use crate::request_log::{self, WithRequest};

/// While the log's reader is stalled, this many lines are buffered and later ones are dropped.
const BUFFERED_LINES: usize = 10_000;
/// The exit code that shells report for a process killed by SIGPIPE.
const EXIT_BROKEN_PIPE: i32 = 141;

/// Logs from a background thread, so that requests never wait for stderr. Dropping the guard
/// flushes the log.
pub fn start_buffered(format: LogFormat) -> WorkerGuard {
    let (writer, guard) = NonBlockingBuilder::default()
        .buffered_lines_limit(BUFFERED_LINES)
        .finish(io::stderr());
    start(format, writer);
    guard
}

/// Logs what `RUST_LOG` selects. Panics are logged too, within the span of the request that caused
/// them.
pub fn start(format: LogFormat, writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static) {
    let filter = EnvFilter::try_from_default_env()
        .ok()
        .filter(|_| is_set(EnvFilter::DEFAULT_ENV))
        .unwrap_or_else(|| EnvFilter::new("flashlock=info"));
    // A directive that names a span needs that span in advance.
    if !filter.to_string().contains('[') {
        request_log::defer_spans();
    }
    // The subscriber reports its own write errors with `eprintln!`, which panics when stderr is
    // what failed.
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        .log_internal_errors(false);
    match format {
        LogFormat::Text => log
            .with_ansi(io::stderr().is_terminal())
            .map_event_format(WithRequest)
            .init(),
        LogFormat::Json => log.json().map_event_format(WithRequest).init(),
    }

    std::panic::set_hook(Box::new(|panic| {
        // The reader of stdout, such as `head`, has closed the pipe.
        if panic
            .payload_as_str()
            .is_some_and(|message| message.starts_with("failed printing to stdout"))
        {
            std::process::exit(EXIT_BROKEN_PIPE);
        }
        tracing::error!("{panic}");
    }));
}
