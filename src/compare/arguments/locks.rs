//! Parses the values of `--lock`.

use clap::ValueEnum;
use flashlock_analysis::plan::NamedLock;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::Design;

/// Each lock has processes of its own, which all stay up until the end of the run.
const LOCKS_MAX: usize = 20;
const LABEL_CHARS_MAX: usize = 32;

/// `words` has a label, a backend and a command for each lock.
pub(super) fn parse(words: &[String]) -> Result<Vec<NamedLock>, String> {
    let (values, _) = words.as_chunks();
    if values.len() > LOCKS_MAX {
        return Err(format!("a run can have at most {LOCKS_MAX} locks"));
    }
    let mut locks: Vec<NamedLock> = Vec::new();
    for [label, backend, command] in values {
        if locks.iter().any(|lock| lock.label == *label) {
            return Err(format!("two locks have the label {label:?}"));
        }
        locks.push(parse_lock(label, backend, command)?);
    }
    Ok(locks)
}

/// Replaces each single Redis with a master and its replicas under Sentinel. Unlike the other servers, it
/// needs another kind of client, and is therefore another backend.
pub(super) fn replicate(locks: &mut [NamedLock]) {
    for lock in locks.iter_mut().filter(|it| it.backend == Backend::Redis) {
        lock.backend = Backend::RedisSentinel;
    }
}

fn parse_lock(label: &str, backend: &str, command: &str) -> Result<NamedLock, String> {
    check_label(label)?;
    let backend = Backend::from_str(backend, false).map_err(|_unknown| {
        let names = Backend::value_variants().iter().map(Backend::to_string);
        let names = Vec::from_iter(names).join(", ");
        format!("the backend of {label} is {backend:?}, but must be one of {names}")
    })?;
    let lock = NamedLock {
        label: label.to_string(),
        backend,
        command: command.to_string(),
    };
    lock.program()?;
    Ok(lock)
}

/// A label names a row in tables and in `--fail-if`, so it must be one word that no other row has.
fn check_label(label: &str) -> Result<(), String> {
    let is_word = label.starts_with(char::is_alphanumeric)
        && label.chars().count() <= LABEL_CHARS_MAX
        && (label.chars()).all(|it| it.is_alphanumeric() || "-_.".contains(it));
    if !is_word {
        return Err(format!(
            "a lock's label must start with a letter or a digit, and have at most \
             {LABEL_CHARS_MAX} letters, digits, hyphens, underscores and dots"
        ));
    }
    let is_design = Design::all().any(|design| design.to_string() == label);
    if is_design || label.parse::<StrategyKind>().is_ok() {
        return Err(format!(
            "{label} names one of flashlock's own rows: choose another label, such as my-{label}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::tests::try_plan;
    use super::*;

    #[test]
    fn a_replicated_redis_has_sentinels() {
        let plan =
            try_plan("--lock a redis x --lock b redlock x --replicated --lease-ms 5000").unwrap();
        let backends = Vec::from_iter(plan.locks.iter().map(|lock| lock.backend));
        assert_eq!(backends, [Backend::RedisSentinel, Backend::Redlock]);
    }

    #[test]
    fn a_lock_that_cannot_be_measured_is_refused() {
        let many = String::from_iter((0..=LOCKS_MAX).map(|n| format!("--lock l{n} redis x ")));
        for (arguments, message) in [
            ("--lock a redis", "3 values"),
            ("--lock a mongo x", "one of redis, "),
            ("--lock a redis 'x", "unclosed quote"),
            ("--lock a redis #", "is empty"),
            ("--lock =1+1 redis x", "must start with"),
            ("--lock a<b redis x", "must start with"),
            ("--lock etcd etcd x", "my-etcd"),
            ("--lock batch etcd x", "my-batch"),
            ("--lock a redis x --lock a etcd y", "two locks"),
            (&many, "at most 20"),
        ] {
            let error = try_plan(arguments).unwrap_err();
            assert!(error.contains(message), "{arguments}: {error}");
        }
        for other in [
            "--database sqlite",
            "--servers config",
            "--rate 50",
            "--vary crowd=8",
            "--processes 1",
            "--lock c redis-cluster x",
            "--lease-ms 999",
            "--lease-ms 5000 --strategies etcd",
            "--lease-ms 5000 --ordinary flag-redis-lock",
        ] {
            let arguments = format!("--lock a redis true --lock b.2 etcd true {other}");
            try_plan(&arguments).expect_err(other);
        }
    }
}
