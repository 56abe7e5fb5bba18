//! The lab's definition of the service under test.

use super::{Durability, ServerKind};

/// One `flashlock serve` process. The binary is `$FLASHLOCK_BIN`, which defaults to the current
/// executable if that is the `flashlock` program. It needs no token unless its options set one.
pub const FLASHLOCK: ServerKind = ServerKind {
    name: "flashlock",
    option: "FLASHLOCK_URL",
    packages: "(set FLASHLOCK_BIN to its binary)",
    nodes: 1,
    user: None,
    port: 8080,
    conf: "",
    run: "FLASHLOCK_LISTEN=$IP:$SERVICE_PORT FLASHLOCK_WITHOUT_TOKENS=true \
          exec \"${FLASHLOCK_BIN:-flashlock-is-not-running-this}\" ${SUBCOMMAND:-serve} $OPTIONS",
    ask: with_http_get!(
        "get $SERVICE_PORT /healthz >/dev/null && echo healthy:yes &&
          { get $SERVICE_PORT /metrics | grep ^flashlock_fence_refusals_total ||
            echo flashlock_fence_refusals_total 0; }"
    ),
    join: "",
    create: "",
    url: "http://$IP:$SERVICE_PORT",
    shows: &["healthy"],
    work: &[
        "flashlock_fence_refusals_total",
        "flashlock_gate_fallbacks_total",
    ],
    durability: |_| Durability::Memory,
};
