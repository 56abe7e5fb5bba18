//! The Lua scripts of the Redis locks. Each script's header documents its arguments and reply.

use std::sync::LazyLock;

use redis::Pipeline;

pub(super) static LOCK: LazyLock<Script> =
    LazyLock::new(|| Script::new(include_str!("../lua/lock.lua")));
pub(super) static RENEW: LazyLock<Script> =
    LazyLock::new(|| Script::new(include_str!("../lua/renew.lua")));
pub(super) static VOTE: LazyLock<Script> =
    LazyLock::new(|| Script::new(include_str!("../lua/vote.lua")));

/// A script's source and its SHA-1 digest.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) source: &'static str,
    hash: String,
}

impl Script {
    fn new(source: &'static str) -> Self {
        Self {
            source,
            hash: redis::Script::new(source).get_hash().to_string(),
        }
    }

    /// Appends `SCRIPT LOAD` to `commands`.
    pub(super) fn append_load(&self, commands: &mut Pipeline) {
        commands.cmd("SCRIPT").arg("LOAD").arg(self.source);
    }

    /// Appends `EVALSHA` to `commands`, with `prefix` before each key.
    pub(super) fn append_call(
        &self,
        commands: &mut Pipeline,
        prefix: &str,
        keys: &[&str],
        args: &[&str],
    ) {
        commands.cmd("EVALSHA").arg(&self.hash).arg(keys.len());
        for key in keys {
            commands.arg([prefix, key].concat());
        }
        commands.arg(args);
    }
}
