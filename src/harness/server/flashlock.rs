//! The service under test: a server like the others.

use super::{Durability, ServerKind};

/// Its binary is $FLASHLOCK_BIN, or else the running program, if that is flashlock.
pub const FLASHLOCK: ServerKind = ServerKind {
    name: "flashlock",
    option: "FLASHLOCK_URL",
    packages: "(set FLASHLOCK_BIN to its binary)",
    nodes: 1,
    user: None,
    port: 8080,
    conf: "",
    run: "FLASHLOCK_LISTEN=$IP:8080 exec \"${FLASHLOCK_BIN:-flashlock-is-not-running-this}\" serve $OPTIONS",
    ask: "curl -fs http://$IP:8080/healthz >/dev/null && echo healthy:yes &&
          { curl -fs http://$IP:8080/metrics | grep ^flashlock_fence_refusals_total || echo flashlock_fence_refusals_total 0; }",
    join: "",
    create: "",
    url: "http://$IP:8080",
    shows: &["healthy"],
    work: &["flashlock_fence_refusals_total"],
    durability: |_| Durability::Memory,
};
