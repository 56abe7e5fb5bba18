//! Coalesces a read that may take minutes, for which the callers of a `Batcher` would not wait.

use std::time::Instant;

use tokio::sync::Mutex;

use crate::store::StoreError;

/// Runs one read at a time. The callers who arrive during a read share the next one.
#[derive(Debug, Default)]
pub(in crate::app) struct SharedRead<T>(Mutex<Option<Finished<T>>>);

#[derive(Debug)]
struct Finished<T> {
    started_at: Instant,
    result: Result<T, StoreError>,
}

impl<T: Clone> SharedRead<T> {
    /// Returns the result of a read that started after this call. Cancel safe.
    pub(crate) async fn get(
        &self,
        read: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        let arrived_at = Instant::now();
        let mut last = self.0.lock().await;
        if let Some(last) = last.as_ref().filter(|last| last.started_at > arrived_at) {
            return last.result.clone();
        }
        let started_at = Instant::now();
        let result = read.await;
        last.insert(Finished { started_at, result }).result.clone()
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn callers_share_only_a_read_that_starts_after_them() {
        let shared = SharedRead::default();
        let read = async |number| {
            tokio::task::yield_now().await;
            Ok(number)
        };
        let get = async |number| shared.get(read(number)).await.unwrap();
        assert_eq!(join_all((0..4).map(get)).await, [0, 1, 1, 1]);
        assert_eq!(get(4).await, 4);
    }
}
