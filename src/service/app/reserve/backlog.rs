//! A process's handle to the queue of an activity with async booking.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};

use redis::RedisResult;

use crate::app::batch::Batcher;
use crate::app::lock;
use crate::app::options::QueueOptions;
use crate::domain::order::{NewOrder, Order, OrderId};
use crate::gate::{GateError, OrderStream, ReplicaSet};
use crate::store::{Store, StoreError};

const BATCH_SIZE: usize = 4096;

/// The queue, and what was last known about its length.
#[derive(Debug)]
pub(in crate::app) struct Backlog {
    pub queue: OrderStream,
    pub replicas: Arc<ReplicaSet>,
    pub max: i64,
    /// The requests to consume that are unfinished. A consumer runs while this is not zero.
    pub wakeups: AtomicU64,
    /// Whether the database is believed to record a backlog.
    pub is_recorded: AtomicBool,
    /// The most orders that the consumer books together, or 0 if it has found no need for a limit.
    pub batch_limit: AtomicUsize,
    /// The orders that kept failing alone at the last survey.
    pub stuck: Mutex<Vec<OrderId>>,
    /// The oldest order at the last survey.
    oldest: Mutex<Option<OrderId>>,
    /// Counts the times that the queue was seen to have entries.
    sightings: AtomicU64,
    /// The sightings that preceded the latest read of an empty queue. Unlike with a flag, a slow
    /// read cannot erase a newer sighting.
    outdated_sightings: AtomicU64,
    record_reads: Batcher<(), bool>,
    tombstone_reads: Batcher<OrderId, Option<Order>>,
    replication: Batcher<Arc<NewOrder>, bool>,
}

impl Backlog {
    pub(crate) fn new(
        queue: OrderStream,
        replicas: Arc<ReplicaSet>,
        store: Store,
        options: QueueOptions,
    ) -> Self {
        let activity = queue.gate.activity;
        let tombstone_reads = start_tombstone_reads(store.clone());
        let record_reads = Batcher::new("backlog", BATCH_SIZE, 1, move |readers: Vec<()>| {
            let store = store.clone();
            async move { Ok(vec![store.has_backlog(activity).await?; readers.len()]) }
        });
        Self {
            replication: start_replication_waits(queue.clone(), Arc::clone(&replicas)),
            queue,
            replicas,
            max: options.backlog_max,
            wakeups: AtomicU64::new(0),
            is_recorded: AtomicBool::new(false),
            batch_limit: AtomicUsize::new(0),
            stuck: Mutex::default(),
            oldest: Mutex::default(),
            sightings: AtomicU64::new(0),
            outdated_sightings: AtomicU64::new(0),
            record_reads,
            tombstone_reads,
        }
    }

    /// Remembers that the queue has entries.
    pub(crate) fn note_entries(&self) {
        self.sightings.fetch_add(1, SeqCst);
    }

    /// Returns whether the queue is empty, or its `oldest` order differs from that of the last call.
    pub(crate) fn has_advanced(&self, oldest: Option<OrderId>) -> bool {
        std::mem::replace(&mut *lock(&self.oldest), oldest) != oldest || oldest.is_none()
    }

    /// Reads the number of entries, and remembers whether there were any.
    pub(crate) async fn depth(&self) -> RedisResult<u64> {
        let sightings = self.sightings.load(SeqCst);
        let depth = self.queue.depth().await?;
        if depth == 0 {
            self.outdated_sightings.fetch_max(sightings, SeqCst);
        } else {
            self.note_entries();
        }
        Ok(depth)
    }

    /// Returns whether the queue had entries when this process last saw it.
    pub(crate) fn was_seen(&self) -> bool {
        self.sightings.load(SeqCst) > self.outdated_sightings.load(SeqCst)
    }

    /// Returns whether this process or the database knows of a backlog, without calling Redis.
    pub(crate) async fn is_known(&self) -> Result<bool, StoreError> {
        Ok(self.was_seen() || self.record_reads.submit(()).await?)
    }

    /// Returns the order's tombstone, if it has one. Concurrent calls share a read.
    pub(crate) async fn tombstone(&self, id: OrderId) -> Result<Option<Order>, StoreError> {
        self.tombstone_reads.submit(id).await
    }

    /// Returns whether the order's entry has reached the required replicas, if any are required.
    ///
    /// A promoted replica may require none, and yet lack an entry that its predecessor took. The
    /// entry is therefore looked up unless no replica was ever required.
    pub(crate) async fn is_replicated(&self, order: &Arc<NewOrder>) -> bool {
        self.replicas.was_never_required()
            || self
                .replication
                .submit(Arc::clone(order))
                .await
                .unwrap_or(false)
    }
}

fn start_tombstone_reads(store: Store) -> Batcher<OrderId, Option<Order>> {
    Batcher::new("backlog", BATCH_SIZE, 1, move |ids: Vec<OrderId>| {
        let store = store.clone();
        async move {
            let purchases: Vec<_> = ids.iter().map(|id| id.purchase).collect();
            let tombstones = store.tombstones(&purchases).await?;
            let find = |id: &OrderId| tombstones.iter().find(|order| order.id == *id).cloned();
            Ok(ids.iter().map(find).collect())
        }
    })
}

fn start_replication_waits(
    queue: OrderStream,
    replicas: Arc<ReplicaSet>,
) -> Batcher<Arc<NewOrder>, bool> {
    Batcher::new("replication", BATCH_SIZE, 2, move |orders: Vec<_>| {
        let queue = queue.clone();
        let replicas = Arc::clone(&replicas);
        async move {
            let replicated = async { queue.replicated(&orders, replicas.required().await?).await };
            let replicated = replicated.await.map_err(GateError::from);
            Ok(replicated.unwrap_or_else(|_logged| vec![false; orders.len()]))
        }
    })
}
