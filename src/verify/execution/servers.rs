//! The faults of servers, and the observations of what they store.

use std::io;
use std::ops::Range;
use std::time::Duration;

use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::proxy::Proxy;
use tokio::time::{sleep, timeout};

use super::observer::{acquire_until, probe};
use super::{Execution, Progress, RETRY_DELAY};
use crate::history::{Fact, Key, MS, Micros, duration};
use crate::record::Action;
use crate::record::Process::{self, A, B, C};
use crate::sequence::Name;
use crate::testbed::{Damage, Stop, untested};
use crate::{replicas, storage, znodes};

/// The time in which a client that follows failovers finds the new master.
const DISCOVERY: Duration = Duration::from_secs(12);
/// An expiry that moves by less may be an error of measurement.
const EXTENSION_MIN: Micros = 150 * MS;

impl Execution<'_> {
    /// Records the Redis keys that were created or changed during the history, and returns them.
    pub(super) async fn observe_keys(&self) -> io::Result<Vec<Key>> {
        if self.testbed.redis.is_empty() {
            return Ok(Vec::new());
        }
        let all = storage::keys(&self.testbed.redis).await?;
        let (_, mut keys) = Key::partition(all, &self.idle_keys);
        let canary = self.canary.to_string();
        keys.retain(|key| !key.name.contains(&canary));
        self.note(A, Fact::Keys(keys.clone()));
        Ok(keys)
    }

    /// Gathers the evidence of why a lock stays taken.
    pub(super) async fn observe_storage(&self) -> io::Result<()> {
        if self.contract.backend == Backend::Etcd {
            let longest = storage::longest_etcd_lease(&self.testbed.site.shared[0].url()).await;
            self.note(A, Fact::LongestLease(longest.map_err(io::Error::other)?));
        }
        // A key that is still there after a lease is being renewed.
        let lease = self.contract.leases(1.0);
        let keys = self.observe_keys().await?;
        let mut times = keys.iter().filter_map(|key| key.time_to_live);
        if times.any(|left| left <= lease) {
            sleep(duration(lease) + RETRY_DELAY).await;
            self.observe_keys().await?;
        }
        Ok(())
    }

    /// If a key's expiry has moved since B was paused, tests the locks after the original expiry.
    pub(super) async fn observe_extensions(&mut self) -> Result<(), Stop> {
        let at_pause = self.recorder.read(|history| {
            let is_pause = |fact: &Fact| matches!(fact, Fact::Action(Action::Paused));
            let entries = &history.entries;
            let pause = entries
                .iter()
                .rposition(|it| it.process == B && is_pause(&it.fact))?;
            entries[pause..].iter().find_map(|entry| match &entry.fact {
                Fact::Keys(keys) => Some((entry.at, keys.clone())),
                _ => None,
            })
        });
        let Some((then, mut old)) = at_pause else {
            return Ok(());
        };
        let longest = self.contract.longest_time_to_live();
        old.retain(|key| key.time_to_live.is_some_and(|left| left <= longest));

        let current = self.observe_keys().await?;
        let now = self.recorder.now();
        let expiry = |at: Micros, key: &Key| key.time_to_live.map_or(Micros::MAX, |left| at + left);
        let has_moved = old.iter().any(|old| {
            let mut same = current
                .iter()
                .filter(|key| key.identity() == old.identity());
            same.any(|key| expiry(now, key) > expiry(then, old) + EXTENSION_MIN)
        });
        if has_moved && let Some(end) = old.iter().map(|key| expiry(then, key)).max() {
            sleep(duration(end.saturating_sub(now)) + RETRY_DELAY).await;
            self.observe_keys().await?;
            for lock in self.held_locks() {
                probe(&self.recorder, lock).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn delete_locks(&mut self) -> Result<(), Stop> {
        let locks = self.held_locks().into_iter();
        let names: Vec<_> = locks.map(|it| self.recorder.name(it).to_string()).collect();
        let server = &self.testbed.site.shared[0];
        self.note_action(A, Action::Deleted);
        self.last_fault = Some(self.recorder.now());
        match self.contract.backend {
            Backend::Etcd => storage::delete_etcd_keys(&server.url(), &names)
                .await
                .map_err(io::Error::other)?,
            Backend::Zookeeper => znodes::delete(server, &names)
                .await
                .map_err(io::Error::other)?,
            _ => storage::delete_keys(&self.testbed.redis).await?,
        }
        Ok(())
    }

    /// The partition is never healed, because a call may hang in it.
    pub(super) fn partition(&mut self) {
        let count = self.testbed.proxies.len();
        let minority = (count - 1) / 2;
        self.isolate(A, &self.testbed.proxies, 0..minority);
        self.isolate(B, &self.testbed.rival_proxies, count - minority..count);
        self.last_fault = Some(self.recorder.now());
        self.damage = Damage::All;
    }

    fn isolate(&self, process: Process, proxies: &[Proxy], reachable: Range<usize>) {
        for (index, proxy) in proxies.iter().enumerate() {
            proxy.take_commands();
            if !reachable.contains(&index) {
                proxy.make_unreachable();
            }
        }
        let servers = reachable.map(|index| index + 1).collect();
        self.note_action(process, Action::Partitioned { servers });
    }

    pub(super) fn has_reached_minority(&self) -> bool {
        let mut rivals = self.testbed.rival_proxies.iter();
        let has_sent =
            |fact: &Fact| matches!(fact, Fact::Commands { texts, .. } if !texts.is_empty());
        rivals.any(|proxy| !proxy.take_commands().is_empty())
            || self
                .recorder
                .read(|it| it.entries.iter().any(|entry| has_sent(&entry.fact)))
    }

    pub(super) async fn stall_replication(&mut self) -> Result<(), Stop> {
        replicas::catch_up(&self.testbed.redis).await?;
        replicas::stall(&self.testbed.redis).await?;
        self.is_replication_stalled = true;
        self.note_action(A, Action::ReplicationStalled);
        Ok(())
    }

    pub(super) async fn resume_replication(&mut self) -> Result<(), Stop> {
        if std::mem::take(&mut self.is_replication_stalled) {
            self.note_action(A, Action::Recovered);
            replicas::resume(&self.testbed.redis).await?;
        }
        Ok(())
    }

    /// Promotes the replicas while a lock is held. They have received it, unless they are stalled.
    pub(super) async fn fail_over(&mut self) -> Result<(), Stop> {
        if self.holds().is_empty() {
            self.note_missed_fault("no lock was held at the failover");
            return self.resume_replication().await;
        }
        let is_stale = std::mem::take(&mut self.is_replication_stalled);
        if !is_stale {
            replicas::catch_up(&self.testbed.redis).await?;
        }
        self.note_action(A, Action::FailedOver);
        self.last_fault = Some(self.recorder.now());
        self.damage = self.damage.max(Damage::Servers);
        replicas::fail_over(self.contract.backend, &self.testbed.redis).await?;

        if is_stale {
            // The grant has decided the verdict. B's grant only shows its consequence.
            let lock = self.lock(Name::First);
            let caller = B.into();
            let grant = acquire_until(&self.recorder, &caller, lock, || Micros::MAX);
            let _may_not_follow = timeout(DISCOVERY, grant).await;
            self.damage = Damage::All;
            self.advance(self.parts.clone(), Progress::Over);
            return Ok(());
        }
        // The first sample may have begun before the promotion.
        let followed = async {
            self.recorder.next_samples(&[C]).await;
            self.recorder.next_samples(&[C]).await;
        };
        if timeout(DISCOVERY, followed).await.is_err() {
            self.damage = Damage::All;
            return Err(untested("the client did not follow the failover"));
        }
        Ok(replicas::catch_up(&self.testbed.redis).await?)
    }
}
