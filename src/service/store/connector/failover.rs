//! Watches every host of a URL that has several, and leads connections to the [elected](Election) one.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use sqlx::{AnyConnection, AnyPool, Connection, Error};
use tokio::time::sleep;

use super::{Connector, explain_tls, is_at_limit, refused, within};
use crate::store::primary::{Election, Host, Layout, Server};
use crate::tls::DatabaseHost;

const SURVEY_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Failover {
    election: Mutex<Election>,
    /// Held during a survey.
    surveyor: tokio::sync::Mutex<Surveyor>,
}

#[derive(Default)]
struct Surveyor {
    /// One session per host, so that a server which has no connection left can still be read.
    sessions: Vec<Option<AnyConnection>>,
    /// When the last complete survey began.
    began_at: Option<Instant>,
}

impl Connector {
    /// Returns the servers as they were last seen, if the URL has several hosts and a primary.
    pub fn layout(&self) -> Option<Layout> {
        self.election().layout()
    }

    /// Connects to the primary, and looks for a new one if that fails.
    pub(super) async fn open_primary(
        &self,
        hosts: &[DatabaseHost],
    ) -> Result<AnyConnection, Error> {
        if let Ok(index) = self.primary_index() {
            match self.open(&hosts[index]).await {
                Err(error) if !is_at_limit(&error) => {}
                // A host that has no connection left is alive.
                opened => return opened,
            }
        }
        self.survey(hosts).await;
        let host = &hosts[self.primary_index()?];
        self.open(host).await.map_err(|error| match error {
            Error::Io(_) => refused(format!("{}: {error}", host.address)),
            error => error,
        })
    }

    /// Returns the position of the primary among the URL's hosts.
    pub(super) fn primary_index(&self) -> Result<usize, Error> {
        let election = self.election();
        let index = election.primary().map(|primary| primary.index);
        index.ok_or_else(|| refused(election.explain()))
    }

    /// Fails unless the session is on the elected server. Its address may lead to another one by now.
    pub(super) async fn check_primary(&self, connection: &mut AnyConnection) -> Result<(), Error> {
        let server = Server::identify(connection).await?;
        let election = self.election();
        match election.primary() {
            Some(primary)
                if primary.server.started_at == server.started_at && server.is_writable =>
            {
                Ok(())
            }
            Some(_) => Err(refused("the server is no longer the primary".to_string())),
            None => Err(refused(election.explain())),
        }
    }

    /// Returns whether a session of this `age` may be on another server than the primary.
    pub(super) fn predates_primary(&self, age: Duration) -> bool {
        let election = self.election();
        let primary = election.primary();
        self.is_multi_host() && primary.is_none_or(|primary| primary.chosen_at.elapsed() < age)
    }

    /// Repeats the election, and keeps `pool`, which knows only one host at a time, pointed at the
    /// primary.
    pub(super) async fn follow_primary(self, pool: AnyPool) {
        loop {
            self.survey(&self.current_url().await.hosts).await;
            self.update_options(&pool).await;
            sleep(SURVEY_INTERVAL).await;
        }
    }

    /// Reads all hosts, and elects the primary. Concurrent callers share a survey.
    async fn survey(&self, hosts: &[DatabaseHost]) {
        let requested_at = Instant::now();
        let mut surveyor = self.server.failover.surveyor.lock().await;
        if surveyor.began_at >= Some(requested_at) {
            return;
        }

        let began_at = Instant::now();
        surveyor.sessions.resize_with(hosts.len(), || None);
        let reads = hosts.iter().zip(&mut surveyor.sessions);
        let reads = reads.map(|(host, session)| self.read_host(host, session));
        let states = join_all(Vec::from_iter(reads)).await;
        surveyor.began_at = Some(began_at);

        let mut election = self.election();
        if election.update(states, Instant::now()) {
            self.retire(self.generation());
            match election.primary() {
                Some(primary) => {
                    let host = &hosts[primary.index].address;
                    tracing::warn!(host, "the database has a new primary");
                }
                None => tracing::error!("{}", election.explain()),
            }
        }
    }

    /// A session that fails or times out is dropped.
    async fn read_host(&self, host: &DatabaseHost, session: &mut Option<AnyConnection>) -> Host {
        let read = async {
            if let Some(mut open) = session.take()
                && let Ok(server) = Server::read(&mut open).await
            {
                *session = Some(open);
                return Ok(server);
            }
            let connected = AnyConnection::connect(&host.url).await;
            let mut new = connected.map_err(explain_tls)?;
            let server = Server::read(&mut new).await?;
            *session = Some(new);
            Ok(server)
        };
        let server = within(self.connect_timeout(), read).await;
        Host {
            address: host.address.clone(),
            server: server.map_err(|error| error.to_string()),
        }
    }

    fn election(&self) -> MutexGuard<'_, Election> {
        let election = self.server.failover.election.lock();
        election.unwrap_or_else(PoisonError::into_inner)
    }
}
