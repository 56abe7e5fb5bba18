//! Describes a Redis command.

use super::{Statement, TEXT_CHARS_MAX, VALUE_CHARS_MAX, key_shape, short_value, shorten};
use crate::history::{Access, Effect, Role, Verb};
use crate::secrets::{MASK, is_sensitive};

const SCRIPT_CHARS_MAX: usize = 40;
const HASH_CHARS: usize = 8;
/// A command changes a value if its name contains one of these.
const CHANGES: [&str; 11] = [
    "SET", "INCR", "DECR", "ADD", "PUSH", "POP", "MOVE", "REM", "DEL", "UNLINK", "EXEC",
];
/// A stream's entry has an id, a field and a value. An empty reply still names the stream.
const ENTRY_STRINGS_MIN: usize = 3;

/// A command that may take a message from a stream or a list.
pub(crate) struct QueueRead {
    pub queue: String,
    pub kind: ReadKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadKind {
    Stream,
    /// It waits for an element, possibly for ever.
    BlockingPop,
    Pop,
}

impl QueueRead {
    pub(crate) fn of(words: &[String]) -> Option<Self> {
        let (kind, index) = match words[0].to_uppercase().as_str() {
            "XREAD" | "XREADGROUP" => (
                ReadKind::Stream,
                words
                    .iter()
                    .position(|it| it.eq_ignore_ascii_case("STREAMS"))?
                    + 1,
            ),
            "XCLAIM" | "XAUTOCLAIM" => (ReadKind::Stream, 1),
            "BLPOP" | "BRPOP" | "BLMOVE" | "BRPOPLPUSH" | "BZPOPMIN" | "BZPOPMAX" => {
                (ReadKind::BlockingPop, 1)
            }
            "BLMPOP" | "BZMPOP" => (ReadKind::BlockingPop, 3),
            "LPOP" | "RPOP" | "LMOVE" | "RPOPLPUSH" | "ZPOPMIN" | "ZPOPMAX" => (ReadKind::Pop, 1),
            _ => return None,
        };
        Some(Self {
            queue: words.get(index)?.clone(),
            kind,
        })
    }

    /// Returns whether a reply with that many strings contains a message.
    pub(crate) fn has_delivered(&self, strings: usize) -> bool {
        strings
            >= if self.kind == ReadKind::Stream {
                ENTRY_STRINGS_MIN
            } else {
                1
            }
    }
}

pub(super) fn describe(words: &[String]) -> Statement {
    let name = words[0].to_uppercase();
    let verb = verb(&name);
    let is_script = verb == Verb::Script;
    let has_hash = name.starts_with("EVALSHA");
    let effect = if is_script {
        Effect::Routine
    } else {
        effect(&name, &words[1..])
    };
    let keys = match words {
        [_, _, count, rest @ ..] if is_script => rest.get(..count.parse().unwrap_or(0)),
        _ => words.get(1..2),
    };
    let names = keys.into_iter().flatten().map(|key| key_shape(key));
    let mut text = vec![name.clone()];
    let mut shape = vec![name];
    let mut arguments = words[1..].iter();

    if let Some(script) = is_script.then(|| arguments.next()).flatten() {
        let script = Vec::from_iter(script.split_whitespace()).join(" ");
        text.push(if has_hash {
            script.chars().take(HASH_CHARS).collect()
        } else {
            format!("\"{}\"", shorten(&script, SCRIPT_CHARS_MAX))
        });
        shape.push(shorten(&script, TEXT_CHARS_MAX / 2));
        text.extend(arguments.next().cloned());
    }
    let mut has_secrets = false;
    if let Some(key) = arguments.next() {
        has_secrets = is_sensitive(key);
        let hide = |part: &str| {
            if part.len() > VALUE_CHARS_MAX && !is_name(part) {
                MASK.to_string()
            } else {
                part.to_string()
            }
        };
        text.push(Vec::from_iter(key.split(':').map(hide)).join(":"));
        shape.push(key_shape(key));
    }
    text.extend(arguments.map(|value| {
        if has_secrets {
            MASK
        } else {
            short_value(value)
        }
        .to_string()
    }));

    Statement {
        text: shorten(&text.join(" "), TEXT_CHARS_MAX),
        shape: shape.join(" "),
        role: Role::Redis,
        effect,
        access: Access {
            verb,
            target: names.clone().next(),
            names: names.collect(),
            ..Access::default()
        },
        touches_books: false,
    }
}

fn verb(name: &str) -> Verb {
    match name {
        "SET" | "SETNX" | "SETEX" | "PSETEX" | "MSET" | "GETSET" | "HSET" | "HMSET" => Verb::Set,
        "INCR" | "INCRBY" | "HINCRBY" => Verb::Increment,
        "DECR" | "DECRBY" => Verb::Decrement,
        "DEL" | "UNLINK" => Verb::Delete,
        "EXEC" => Verb::Exec,
        "SUBSCRIBE" | "PSUBSCRIBE" | "SSUBSCRIBE" => Verb::Subscribe,
        "XADD" | "LPUSH" | "RPUSH" | "ZADD" => Verb::Push,
        "XACK" | "LREM" => Verb::Settle,
        "XDEL" => Verb::DeleteEntry,
        _ if name.starts_with("EVAL") || name.starts_with("FCALL") => Verb::Script,
        _ => Verb::Other,
    }
}

fn effect(name: &str, arguments: &[String]) -> Effect {
    let is_conditional = arguments
        .iter()
        .skip(2)
        .any(|it| it.eq_ignore_ascii_case("NX"));
    if name.ends_with("SETNX") || (name == "SET" && is_conditional) {
        Effect::Lock
    } else if CHANGES.iter().any(|it| name.contains(it)) {
        Effect::Change
    } else {
        Effect::None
    }
}

fn is_name(text: &str) -> bool {
    !text.contains(|c: char| c.is_numeric() || c.is_uppercase())
}
