//! The examples and the groups of options in `--help`.

use clap::{Arg, ArgAction};

pub(super) const MAIN: &str = "\
Examples:
  flashlock compare                                  # Which design should I use?
  flashlock serve                                    # How do I run a sale?
  flashlock audit shop.toml                          # Does my shop oversell?
  flashlock verify --backend redis -- ./my-adapter   # Does my lock make a known mistake?";

pub(super) const COMPARE: &str = "\
Examples:
  flashlock compare                               # eleven designs, in five minutes
  flashlock compare --profile standard            # all designs, and which sale each holds
  flashlock compare --database mysql --rtt-ms 2   # your database and your network
  flashlock compare --replicated                  # with replicas, and through failures
  flashlock compare --requirements sale.toml      # your own sale
  flashlock compare --target URL --rehearse ID    # tomorrow's sale, on your deployment
  flashlock compare --lock my redis ./adapter     # your lock library

`flashlock help compare` also explains each possible value, and how the options interact.";

pub(super) const SERVE: &str = "\
Examples:
  flashlock serve   # on SQLite, at http://127.0.0.1:8080, with the token in flashlock.token
  flashlock serve --database-url mysql://shop@db/flashlock --redis-url redis://cache";

pub(super) const AUDIT: &str = "\
Examples:
  flashlock audit --init                   # write shop.toml
  flashlock audit shop.toml --only setup   # test the file
  flashlock audit shop.toml";

pub(super) const VERIFY: &str = "\
Examples:
  flashlock verify --backend redis --only load -- ./my-adapter   # test the adapter
  flashlock verify --backend redis -- ./my-adapter";

pub(super) const FAULTS: &str = "\
Examples:
  flashlock faults                             # the quick profile
  flashlock faults holder_pause.redis-set-nx   # one fault, with one strategy";

/// Puts an option of `compare` under its heading. Some are shared with commands that have no headings.
pub(super) fn group_compare_option(option: Arg) -> Arg {
    let heading = match option.get_long().unwrap_or_default() {
        "profile" | "requirements" | "strategies" | "ordinary" | "guards" | "booking"
        | "batch-max" | "lock" | "lease-ms" | "reply-timeout-s" => "What to compare",
        "database" | "rtt-ms" | "hold-ms" | "processes" | "skus" | "extra-statements" | "vary"
        | "replicated" => "Conditions",
        "servers" | "server" | "database-durability" | "lock-durability" => "Servers",
        "stock" | "crowd" | "rate" | "arrivals" | "latency-rate" => "Load",
        "blocks" | "capacity-blocks" | "time-max-s" | "seed" => "Repetitions",
        "target" | "operator-token" | "create-real-orders" | "rehearse" | "buyers" => {
            "A running deployment"
        }
        _ => "Output",
    };
    option.help_heading(heading)
}

pub(super) fn short_help() -> Arg {
    Arg::new("help")
        .short('h')
        .long("help")
        .action(ArgAction::HelpShort)
        .help("Print help")
        .help_heading("Output")
}
