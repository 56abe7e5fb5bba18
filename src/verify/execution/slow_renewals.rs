//! Delays one renewal after another, each by less than a library has to tolerate.

use flashlock_lab::adapter::AdapterError;
use futures::future::try_join_all;
use futures::join;
use tokio::time::sleep;

use super::Execution;
use super::observer::probe;
use crate::history::{CallId, MS, duration};
use crate::sequence::ATTEMPT_WAIT_MS;
use crate::testbed::Stop;

const DELAY_LEASES: f64 = 0.1;
/// The owners of the other locks. Each has at most one pending request.
const OWNERS: usize = 12;

impl Execution<'_> {
    /// A library that renews its locks together may skip only some of them, so each owner also keeps
    /// one lock throughout.
    pub(super) async fn delay_renewals(&mut self, names: usize, ms: u64) -> Result<(), Stop> {
        self.deliver().await;
        let recorder = self.recorder.clone();
        let end = recorder.now() + ms * MS;
        let names = names.min(self.kept_max());
        let kept = self.acquire_new(names.min(OWNERS)).await?;

        let mut is_renewing = true;
        while is_renewing && recorder.now() < end {
            let passing = self.acquire_new(names).await?;
            is_renewing = self.delay_next_reply().await;
            let releases = try_join_all(passing.into_iter().map(async |holds| {
                for hold in holds {
                    recorder.release(hold).await?;
                }
                Ok::<_, AdapterError>(())
            }));
            let delay = async {
                sleep(duration(self.contract.leases(DELAY_LEASES))).await;
                self.deliver().await;
            };
            let (released, ()) = join!(releases, delay);
            released?;
            self.probe_held_locks().await?;
            is_renewing &= !self.holds().iter().any(|(hold, _)| self.is_lost(*hold));
        }

        try_join_all(kept.concat().into_iter().map(async |hold| {
            probe(&recorder, recorder.call(hold).lock).await?;
            recorder.release(hold).await
        }))
        .await?;
        Ok(())
    }

    /// Has the owners acquire `count` new locks between them, and returns the holds of each.
    async fn acquire_new(&self, count: usize) -> Result<Vec<Vec<CallId>>, AdapterError> {
        let recorder = &self.recorder;
        let due = recorder.now() + self.contract.leases(0.25);
        try_join_all((0..OWNERS).map(async |owner| {
            let caller = self.extra_owner(owner);
            let share = (owner..count).step_by(OWNERS);
            let mut holds = Vec::new();
            for _ in share.take_while(|_| recorder.now() < due) {
                let lock = self.next_volume_lock();
                holds.extend(recorder.acquire(&caller, lock, ATTEMPT_WAIT_MS).await?);
            }
            Ok(holds)
        }))
        .await
    }
}
