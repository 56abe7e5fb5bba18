//! Splits a batch that fails, so that an item fails only if it would fail alone. The cause may be
//! one item, or the size of the batch.

use std::time::Duration;

use tokio::time::Instant;

use super::size::BatchRun;
use crate::store::{Rejection, StoreError};

pub(in crate::app) struct Part<T> {
    pub items: Vec<T>,
    /// Whether an earlier attempt with these items had an unknown outcome.
    pub may_be_applied: bool,
}

/// What to do after a part of a batch has failed.
#[derive(Debug, PartialEq, Eq)]
enum Remedy {
    Split,
    FailPart,
    /// The other parts would fail in the same way.
    FailAll,
}

/// Calls `attempt` for the batch or, if necessary, for parts of it, and passes each item to `finish`
/// once, with the result of its part. `attempt` must be safe to repeat after an error.
pub(in crate::app) async fn run_in_parts<T, R, F>(
    batch: Vec<T>,
    attempt: impl Fn(&[T]) -> F,
    mut finish: impl FnMut(Part<T>, Result<R, StoreError>),
) -> BatchRun
where
    F: Future<Output = Result<R, StoreError>>,
{
    let items = batch.len();
    let first_started = Instant::now();
    let mut has_timed_out = false;
    let mut pending = vec![Part {
        items: batch,
        may_be_applied: false,
    }];
    while let Some(mut part) = pending.pop() {
        let started = Instant::now();
        let error = match attempt(&part.items).await {
            Ok(result) => {
                finish(part, Ok(result));
                continue;
            }
            Err(error) => error,
        };
        part.may_be_applied |= matches!(error, StoreError::MayHaveCommitted);

        let mut fail = |part: Part<T>| {
            has_timed_out |= part.may_be_applied || matches!(error, StoreError::TimedOut(_));
            match part.may_be_applied {
                true => finish(part, Err(StoreError::MayHaveCommitted)),
                false => finish(part, Err(error.clone())),
            }
        };
        match remedy(&error, part.items.len(), started.elapsed()) {
            Remedy::Split => {
                let second_half = Part {
                    items: part.items.split_off(part.items.len() / 2),
                    may_be_applied: part.may_be_applied,
                };
                pending.extend([second_half, part]);
            }
            Remedy::FailPart => fail(part),
            Remedy::FailAll => pending.drain(..).chain([part]).for_each(fail),
        }
    }
    BatchRun {
        items,
        took: first_started.elapsed(),
        has_timed_out,
    }
}

fn remedy(error: &StoreError, items: usize, took: Duration) -> Remedy {
    match error {
        _ if items > 1 && error.may_be_limit(took) => Remedy::Split,
        StoreError::Internal | StoreError::Rejected(Rejection::Invalid { .. }) if items > 1 => {
            Remedy::Split
        }
        StoreError::Unavailable(_) | StoreError::MayHaveRun => Remedy::FailAll,
        // A timeout must not be repeated for every part.
        StoreError::MayHaveCommitted if !error.may_be_limit(took) => Remedy::FailAll,
        _ => Remedy::FailPart,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;
    use crate::domain::busy::BusyCause;
    use crate::domain::error::Refusal;
    use crate::store::Outage;

    fn outage() -> StoreError {
        sqlx::Error::PoolClosed.into()
    }

    /// Runs 16 items, and returns the name of each one's result and the number of attempts.
    async fn run(attempt: impl Fn(usize) -> Result<(), StoreError>) -> (Vec<&'static str>, u32) {
        let attempts = Cell::new(0);
        let mut results = vec![""; 16];
        let count = |part: &[usize]| {
            attempts.set(attempts.get() + 1);
            ready(attempt(part.len()))
        };
        run_in_parts((0..16).collect(), count, |part, result| {
            for item in part.items {
                results[item] = result
                    .clone()
                    .map_or_else(|it| Refusal::from(it).name(), |()| "ok");
            }
        })
        .await;
        (results, attempts.get())
    }

    #[tokio::test]
    async fn a_limit_fails_no_item() {
        for error in [outage(), StoreError::MayHaveCommitted, StoreError::Internal] {
            let limited = |items| {
                if items > 4 {
                    Err(error.clone())
                } else {
                    Ok(())
                }
            };
            assert_eq!(run(limited).await, (vec!["ok"; 16], 7));
        }
    }

    #[tokio::test]
    async fn an_outage_is_not_tried_for_every_item() {
        assert_eq!(run(|_| Err(outage())).await, (vec!["unavailable"; 16], 5));
        for error in [outage(), StoreError::MayHaveCommitted] {
            assert_eq!(remedy(&error, 16, Duration::from_secs(3)), Remedy::FailAll);
        }
    }

    #[tokio::test]
    async fn a_read_only_server_causes_no_split() {
        let declined = |_| Err(StoreError::Unavailable(Outage::WriteAccess));
        assert_eq!(run(declined).await, (vec!["unavailable"; 16], 1));
    }

    #[tokio::test]
    async fn a_later_error_does_not_hide_an_unknown_outcome() {
        let fail = |items| match items {
            16 => Err(StoreError::MayHaveCommitted),
            _ => Err(StoreError::TimedOut(BusyCause::LockWait)),
        };
        assert_eq!(run(fail).await.0, ["outcome-unknown"; 16]);
    }
}
