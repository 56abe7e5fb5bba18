//! Discovers the brokers and the leaders of the topic, without depending on any one broker.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, Shared, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use kafka_protocol::messages::{ApiVersionsRequest, TopicName};
use rand::seq::SliceRandom;
use tokio::time::{Instant, timeout, timeout_at};

use super::channel::Channel;
use super::connection::HEDGE_DELAY;
use super::error::KafkaError;
use super::metadata::Metadata;
use super::producer::Producer;
use super::record::Record;
use crate::tls::KafkaCluster;

/// Metadata that is older is refreshed on its next use.
const METADATA_AGE_MAX: Duration = Duration::from_secs(1);
/// Events wait this long for a refresh, and then use the previous metadata.
const REFRESH_WAIT: Duration = Duration::from_millis(500);
/// A refresh and then a query of the leaders fit into the 10 seconds of a server check.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
const QUERY_TIMEOUT: Duration = Duration::from_secs(4);
/// An error message names at most this many brokers.
const CAUSES_MAX: usize = 3;

pub(super) struct Cluster {
    settings: Arc<KafkaCluster>,
    topic: TopicName,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The result of the last refresh that succeeded.
    metadata: Option<Arc<Metadata>>,
    refresh: Option<Refresh>,
    /// The brokers that have been used, by address.
    brokers: BTreeMap<String, Arc<Broker>>,
}

/// A query for metadata that concurrent callers share.
#[derive(Clone)]
struct Refresh {
    started_at: Instant,
    result: Shared<BoxFuture<'static, Result<Arc<Metadata>, KafkaError>>>,
}

struct Broker {
    /// Queries have their own connection, because a quota or a slow replica blocks the producer's.
    queries: Channel,
    producer: OnceLock<Producer>,
}

impl Cluster {
    pub(super) fn new(settings: KafkaCluster, topic: &str) -> Self {
        Self {
            settings: Arc::new(settings),
            topic: TopicName(topic.to_string().into()),
            state: Mutex::default(),
        }
    }

    /// Returns current metadata, or the last known if no broker provides it promptly.
    pub(super) async fn metadata(self: &Arc<Self>) -> Result<Arc<Metadata>, KafkaError> {
        let Refresh { started_at, result } = self.refresh();
        let Some(previous) = self.last_metadata() else {
            return result.await;
        };
        match timeout_at(started_at + REFRESH_WAIT, result).await {
            Ok(Ok(current)) => Ok(current),
            Ok(Err(_)) | Err(_) => Ok(previous),
        }
    }

    /// Appends a record through the broker at `leader`, and waits for its acknowledgement.
    pub(super) async fn append(
        &self,
        leader: &str,
        partition: usize,
        record: Record,
    ) -> Result<(), KafkaError> {
        let broker = self.broker(leader);
        let start = || Producer::start(Channel::new(leader, &self.settings), self.topic.clone());
        let producer = broker.producer.get_or_init(start);
        producer.append(partition, record).await
    }

    /// Returns, for each partition in turn, whether it has a leader that responds.
    pub(super) async fn check_leaders(
        self: &Arc<Self>,
    ) -> Result<Vec<Result<(), KafkaError>>, KafkaError> {
        let metadata = self.refresh().result.await?;
        let partitions = metadata.partitions()?;
        let leaders: BTreeSet<_> = partitions.iter().flat_map(|it| &it.leader).collect();
        let pings: Vec<_> = leaders.iter().map(|leader| self.ping(leader)).collect();
        let responses = join_all(pings).await;

        let responses: BTreeMap<_, _> = leaders.into_iter().zip(responses).collect();
        let results = partitions.iter().map(|partition| match &partition.leader {
            Some(leader) => responses[leader].clone(),
            None => Err(KafkaError::NoLeader),
        });
        Ok(results.collect())
    }

    async fn ping(&self, address: &str) -> Result<(), KafkaError> {
        let broker = self.broker(address);
        let request = ApiVersionsRequest::default();
        broker.queries.call(&request, QUERY_TIMEOUT).await.map(drop)
    }

    /// Returns the refresh that is running or recent, or else starts one.
    fn refresh(self: &Arc<Self>) -> Refresh {
        let mut state = self.state();
        if let Some(refresh) = &state.refresh
            && (refresh.result.peek().is_none() || refresh.started_at.elapsed() < METADATA_AGE_MAX)
        {
            return refresh.clone();
        }

        let refresh = Refresh {
            started_at: Instant::now(),
            result: Arc::clone(self).update().boxed().shared(),
        };
        // It has to finish even if no caller waits for it.
        tokio::spawn(refresh.result.clone());
        state.refresh.insert(refresh).clone()
    }

    async fn update(self: Arc<Self>) -> Result<Arc<Metadata>, KafkaError> {
        let metadata = Arc::new(self.query_any().await?);
        let mut state = self.state();
        state.brokers.retain(|address, _| {
            metadata.brokers.contains(address) || self.settings.brokers.contains(address)
        });
        state.metadata = Some(Arc::clone(&metadata));
        Ok(metadata)
    }

    /// Queries one broker after another, until one returns metadata that is not outdated.
    async fn query_any(&self) -> Result<Metadata, KafkaError> {
        let deadline = Instant::now() + REFRESH_TIMEOUT;
        let previous = self.last_metadata();
        let mut candidates = self.candidates(previous.as_deref()).into_iter();
        let mut queries = FuturesUnordered::new();
        let mut outdated = None;
        let mut causes = BTreeSet::new();

        while Instant::now() < deadline {
            if let Some(address) = candidates.next() {
                queries.push(self.query(address));
            }
            match timeout(HEDGE_DELAY, queries.next()).await {
                Ok(Some(Ok(metadata))) => {
                    if !previous
                        .as_ref()
                        .is_some_and(|it| metadata.is_older_than(it))
                    {
                        return Ok(metadata);
                    }
                    outdated = Some(metadata);
                }
                Ok(Some(Err(error))) => drop(causes.insert(error.to_string())),
                Ok(None) => break,
                Err(_elapsed) => {}
            }
        }

        // If no broker knows better, the cluster may have been restored from a backup.
        outdated.ok_or_else(|| {
            let causes: Vec<_> = causes.into_iter().take(CAUSES_MAX).collect();
            KafkaError::Unavailable(causes.join("; "))
        })
    }

    /// Returns the discovered brokers, and then the other configured ones. The first are shuffled, so
    /// that one with outdated metadata is not queried every time.
    fn candidates(&self, known: Option<&Metadata>) -> Vec<String> {
        let mut addresses = known.map_or(Vec::new(), |known| known.brokers.clone());
        addresses.shuffle(&mut rand::rng());
        for configured in &self.settings.brokers {
            if !addresses.contains(configured) {
                addresses.push(configured.clone());
            }
        }
        addresses
    }

    async fn query(&self, address: String) -> Result<Metadata, KafkaError> {
        let broker = self.broker(&address);
        let request = Metadata::request(&self.topic);
        let response = broker.queries.call(&request, QUERY_TIMEOUT).await?;
        if response.brokers.is_empty() {
            // The next connection may reach another broker with the same name.
            self.state().brokers.remove(&address);
            return Err(KafkaError::unavailable(&address, "it knows no brokers yet"));
        }
        Ok(Metadata::new(&response))
    }

    fn broker(&self, address: &str) -> Arc<Broker> {
        let mut state = self.state();
        let entry = state.brokers.entry(address.to_string());
        Arc::clone(entry.or_insert_with(|| {
            Arc::new(Broker {
                queries: Channel::new(address, &self.settings),
                producer: OnceLock::new(),
            })
        }))
    }

    fn last_metadata(&self) -> Option<Arc<Metadata>> {
        self.state().metadata.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
