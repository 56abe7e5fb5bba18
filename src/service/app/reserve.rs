//! Reserves units in Redis, for the sales that have a gate.

pub(super) mod backlog;
pub(super) mod gate_client;
