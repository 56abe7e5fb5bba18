//! Opens database connections, and prepares their sessions.

mod failover;
mod lock_table;
mod pooler;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use flashlock_lock::database::{Database, is_one_of};
use sqlx::any::AnyPoolOptions;
use sqlx::{AnyConnection, AnyPool, AssertSqlSafe, Connection, Error, Executor};
use tokio::time::{sleep, timeout};

use self::failover::Failover;
use self::lock_table::LockTable;
use super::cluster::MultiWriter;
use super::dialect::Dialect;
use super::url_file::UrlFile;
use super::write_failures::WriteFailures;
use crate::tls::{DatabaseHost, DatabaseUrl};

/// The longest wait for a free connection, or for a server that is starting.
pub(super) const CONNECTION_WAIT: Duration = Duration::from_secs(3);
/// A connection that has been idle for longer is tested before use, because a server or a proxy may
/// have closed it. A busy pool therefore sends no extra request.
pub(super) const TRUSTED_IDLE_MAX: Duration = Duration::from_millis(500);
/// Starts a transaction with the settings of [`Dialect::session`]. Behind a transaction pooler,
/// session settings would apply to other clients instead.
pub(super) const BEGIN_BEHIND_POOLER: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; \
    SET LOCAL enable_seqscan = off; SET LOCAL enable_incremental_sort = off; SET LOCAL jit = off; \
    SET LOCAL lock_timeout = '3s'; SET LOCAL statement_timeout = '5s'; \
    SET LOCAL idle_in_transaction_session_timeout = '12s'";
/// A `synchronous_commit` with which PostgreSQL waits for its disk and for any synchronous standby. It is
/// set even if the server's is the same, because a reload could lower that.
const DURABLE_COMMITS: &str = "CASE WHEN current_setting('synchronous_commit') IN ('off', 'local') \
    THEN 'on' ELSE current_setting('synchronous_commit') END";
static DURABLE_BEGIN_BEHIND_POOLER: LazyLock<String> = LazyLock::new(|| {
    format!(
        "{BEGIN_BEHIND_POOLER}; SELECT set_config('synchronous_commit', {DURABLE_COMMITS}, true)"
    )
});

/// The limit for one of several hosts, which leaves time to try the next.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// The database lock has its own pool, so that a renewal never queues behind purchases.
const LOCK_POOL_SIZE: u32 = 8;
const LOCK_POOL_TIMEOUT: Duration = Duration::from_secs(1);
const IF_WRITABLE: &str = "SELECT 1 WHERE current_setting('transaction_read_only') = 'off'";
const SQLITE_BUSY: &[&str] = &["5", "261"];

/// A source of connections. Clones share what they know about the server.
#[derive(Clone)]
pub struct Connector {
    given_url: Arc<str>,
    /// The URL at startup. Only its credentials can change.
    url: Arc<DatabaseUrl>,
    url_file: Option<Arc<UrlFile>>,
    dialect: Dialect,
    accepts_data_loss: bool,
    server: Arc<ServerState>,
}

#[derive(Default)]
struct ServerState {
    failover: Failover,
    multi_writer: Mutex<Option<MultiWriter>>,
    /// Increases when the connections that are open have to be replaced.
    generation: AtomicU64,
    write_failures: WriteFailures,
    /// Whether the server has been checked for a pooler that the URL does not declare.
    is_checked_for_pooler: AtomicBool,
}

impl Connector {
    /// Parses `url`, without connecting.
    pub fn new(url: &str) -> Result<Self, Error> {
        sqlx::any::install_default_drivers();
        Ok(Self {
            given_url: url.into(),
            url: Arc::new(DatabaseUrl::parse(url).map_err(Error::InvalidArgument)?),
            dialect: Dialect::of_url(url),
            url_file: None,
            accepts_data_loss: false,
            server: Arc::default(),
        })
    }

    /// Returns the URL at startup, as it was written.
    pub(super) fn given_url(&self) -> &str {
        &self.given_url
    }

    /// If `accepts` is true, sessions keep a server's setting that makes their commits less durable.
    pub(crate) fn accepting_data_loss(mut self, accepts: bool) -> Self {
        self.accepts_data_loss = accepts;
        self
    }

    pub(super) fn accepts_data_loss(&self) -> bool {
        self.accepts_data_loss
    }

    /// Returns whether sessions raise PostgreSQL's `synchronous_commit`.
    pub(crate) fn makes_commits_durable(&self) -> bool {
        self.dialect == Dialect::Postgres && !self.accepts_data_loss
    }

    /// Returns the dialect of the URL, which does not distinguish MariaDB from MySQL.
    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Takes the credentials of each new connection from `path`, the file that the URL came from.
    /// A pipe cannot be read again, and is ignored.
    pub(crate) fn with_url_file(mut self, path: Option<PathBuf>) -> Self {
        let path = path.filter(|path| path.is_file() && self.dialect != Dialect::Sqlite);
        self.url_file = path.map(|path| Arc::new(UrlFile::new(path, Arc::clone(&self.url))));
        self
    }

    /// Returns why the URL's file is being ignored, if it is.
    pub(crate) fn alarm(&self) -> Option<String> {
        self.url_file.as_ref()?.alarm()
    }

    async fn current_url(&self) -> Arc<DatabaseUrl> {
        match &self.url_file {
            Some(file) => file.reread().await,
            None => Arc::clone(&self.url),
        }
    }

    /// Returns the cluster that the latest connection or health check has found.
    pub(crate) fn multi_writer(&self) -> Option<MultiWriter> {
        *self.lock_multi_writer()
    }

    fn lock_multi_writer(&self) -> MutexGuard<'_, Option<MultiWriter>> {
        let cluster = self.server.multi_writer.lock();
        cluster.unwrap_or_else(PoisonError::into_inner)
    }

    /// Detects a multi-writer cluster. After a change, the sessions that are open have the wrong
    /// settings, and are replaced.
    pub(super) async fn check_cluster(
        &self,
        connection: &mut AnyConnection,
    ) -> Result<Option<MultiWriter>, Error> {
        if !self.dialect.is_mysql_family() {
            return Ok(None);
        }
        let cluster = MultiWriter::detect(connection).await?;
        if std::mem::replace(&mut *self.lock_multi_writer(), cluster) != cluster {
            self.retire(self.generation());
        }
        Ok(cluster)
    }

    pub(super) fn write_failures(&self) -> &WriteFailures {
        &self.server.write_failures
    }

    pub(super) fn generation(&self) -> u64 {
        self.server.generation.load(Ordering::Relaxed)
    }

    /// Keeps the connections of `generation` and earlier ones from being used again.
    pub(super) fn retire(&self, generation: u64) {
        let current = &self.server.generation;
        current.fetch_max(generation + 1, Ordering::Relaxed);
    }

    /// Returns the hosts or the file, without credentials.
    pub fn address(&self) -> String {
        let hosts: Vec<&str> = self.url.hosts.iter().map(|host| &*host.address).collect();
        hosts.join(",")
    }

    pub(crate) fn is_multi_host(&self) -> bool {
        self.url.hosts.len() > 1
    }

    /// Returns whether each transaction may run in a different server session.
    pub(crate) fn is_behind_pooler(&self) -> bool {
        self.url.is_behind_pooler
    }

    /// Returns the SQL that starts a transaction behind a pooler.
    pub(super) fn begin_behind_pooler(&self) -> &'static str {
        if self.makes_commits_durable() {
            &DURABLE_BEGIN_BEHIND_POOLER
        } else {
            BEGIN_BEHIND_POOLER
        }
    }

    /// Connects, retrying for [`CONNECTION_WAIT`] while the server starts or fails over.
    pub(super) async fn connect(&self) -> Result<AnyConnection, Error> {
        self.connect_retrying(is_starting).await
    }

    /// Like [`Self::connect`], but fails immediately if the server has no connection left.
    pub(super) async fn connect_if_room(&self) -> Result<AnyConnection, Error> {
        self.connect_retrying(|error| is_starting(error) && !is_at_limit(error))
            .await
    }

    async fn connect_retrying(
        &self,
        is_temporary: fn(&Error) -> bool,
    ) -> Result<AnyConnection, Error> {
        let started = Instant::now();
        let mut backoff = BACKOFF_MIN;
        loop {
            match self.connect_once().await {
                Err(error)
                    if is_temporary(&error) && started.elapsed() + backoff < CONNECTION_WAIT => {}
                connected => return connected,
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Connects to the primary, without a retry.
    pub(crate) async fn connect_once(&self) -> Result<AnyConnection, Error> {
        let url = self.current_url().await;
        let connection = match &url.hosts[..] {
            [host] => self.open(host).await?,
            hosts => self.open_primary(hosts).await?,
        };
        if self
            .url_file
            .as_ref()
            .is_some_and(|file| file.note_login(&url))
        {
            tracing::info!("replacing the database sessions that have earlier credentials");
            self.retire(self.generation());
        }
        Ok(connection)
    }

    /// Retires the open sessions if the URL's file has new credentials. They stay in use until the
    /// server accepts those.
    async fn check_credentials(&self) {
        if let Some(file) = &self.url_file
            && file.has_changed().await
            && let Ok(connection) = self.connect_once().await
        {
            let _dropped_anyway = connection.close().await;
        }
    }

    /// Returns whether the URL's file may have changed since a session took its credentials, which
    /// was up to [`CONNECTION_WAIT`] before `opened_at`.
    pub(super) async fn has_newer_credentials(&self, opened_at: Instant) -> bool {
        let Some(file) = &self.url_file else {
            return false;
        };
        // In this order, a concurrent login with the new credentials cannot hide the change.
        file.has_changed().await || file.has_rotated_within(opened_at.elapsed() + CONNECTION_WAIT)
    }

    /// Returns a lock backend on this database. It connects on first use.
    pub(crate) fn lock_backend(&self) -> Result<LockTable, Error> {
        let connector = self.clone();
        let inspector = self.clone();
        let pool = AnyPoolOptions::new()
            .max_connections(LOCK_POOL_SIZE)
            .acquire_timeout(LOCK_POOL_TIMEOUT)
            // By default, a ping would precede every statement.
            .test_before_acquire(false)
            .before_acquire(move |connection, usage| {
                let file = inspector.url_file.as_ref();
                let is_retired = inspector.predates_primary(usage.age)
                    || file.is_some_and(|file| file.has_rotated_within(usage.age));
                Box::pin(async move {
                    if is_retired {
                        return Ok(false);
                    }
                    if usage.idle_for > TRUSTED_IDLE_MAX {
                        connection.ping().await?;
                    }
                    Ok(true)
                })
            })
            .after_connect(move |connection, _| {
                let connector = connector.clone();
                Box::pin(async move { connector.prepare(connection).await })
            })
            .connect_lazy(&self.url.hosts[0].url)?;
        if self.is_multi_host() {
            tokio::spawn(self.clone().follow_primary(pool.clone()));
        }
        if self.url_file.is_some() {
            tokio::spawn(self.clone().follow_credentials(pool.clone()));
        }

        let begin = self.is_behind_pooler().then(|| self.begin_behind_pooler());
        Ok(LockTable {
            backend: Database::new(pool).with_pooler_transaction(begin),
            connector: self.clone(),
        })
    }

    /// Watches the URL's file, and passes new credentials to `pool`, which opens its connections by
    /// itself.
    async fn follow_credentials(self, pool: AnyPool) {
        loop {
            sleep(BACKOFF_MAX).await;
            self.update_options(&pool).await;
            self.check_credentials().await;
        }
    }

    async fn update_options(&self, pool: &AnyPool) {
        let url = self.current_url().await;
        let host = &url.hosts[self.primary_index().unwrap_or(0)];
        if let Ok(options) = host.url.parse() {
            pool.set_connect_options(options);
        }
    }

    fn connect_timeout(&self) -> Duration {
        let limit = self.url.connect_timeout.unwrap_or(CONNECT_TIMEOUT);
        if self.is_multi_host() {
            limit.min(FAILOVER_TIMEOUT)
        } else {
            limit
        }
    }

    async fn open(&self, host: &DatabaseHost) -> Result<AnyConnection, Error> {
        within(self.connect_timeout(), async {
            let mut connection = AnyConnection::connect(&host.url)
                .await
                .map_err(explain_tls)?;
            self.refuse_undeclared_pooler(&mut connection, host).await?;
            self.prepare(&mut connection).await?;
            Ok(connection)
        })
        .await
    }

    /// Runs on the first connection, before any session has received a setting.
    async fn refuse_undeclared_pooler(
        &self,
        connection: &mut AnyConnection,
        host: &DatabaseHost,
    ) -> Result<(), Error> {
        let is_checked = &self.server.is_checked_for_pooler;
        if self.dialect != Dialect::Postgres
            || self.is_behind_pooler()
            || is_checked.load(Ordering::Relaxed)
        {
            return Ok(());
        }
        match pooler::shares_sessions(connection, &host.url).await {
            Ok(true) => {
                let remedy = "the server is a pooler in transaction mode, such as PgBouncer; add \
                    ?pgbouncer=true to the URL";
                return Err(Error::InvalidArgument(remedy.to_string()));
            }
            // A server that has no second connection left, or lacks the functions, is no such pooler.
            Ok(false) | Err(Error::Database(_)) => {}
            Err(error) => return Err(error),
        }
        is_checked.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Makes a new session independent of the server's defaults.
    async fn prepare(&self, connection: &mut AnyConnection) -> Result<(), Error> {
        if !self.is_behind_pooler() {
            let mut settings = self.dialect.session().to_string();
            if self.makes_commits_durable() {
                settings +=
                    &format!("; SELECT set_config('synchronous_commit', {DURABLE_COMMITS}, false)");
            }
            connection
                .execute(sqlx::raw_sql(AssertSqlSafe(settings)))
                .await?;
        }

        if let Some(cluster) = self.check_cluster(connection).await? {
            connection
                .execute(sqlx::raw_sql(cluster.causal_reads()))
                .await?;
        }

        // This comes last, so that the primary cannot change between the check and the first use.
        if self.is_multi_host() {
            self.check_primary(connection).await
        } else if self.url.requires_primary {
            check_writable(connection).await
        } else {
            Ok(())
        }
    }
}

async fn check_writable(connection: &mut AnyConnection) -> Result<(), Error> {
    if connection
        .fetch_all(sqlx::raw_sql(IF_WRITABLE))
        .await?
        .is_empty()
    {
        return Err(refused("the server is read-only".to_string()));
    }
    Ok(())
}

/// Returns whether the server, the database or the user has no connection left.
pub(super) fn is_at_limit(error: &Error) -> bool {
    is_one_of(error, &["53300", "1040", "1203", "1226"])
}

/// PostgreSQL's manual creates certificates of version 1, which rustls cannot parse.
fn explain_tls(error: Error) -> Error {
    if !error.to_string().contains("UnsupportedCertVersion") {
        return error;
    }
    let remedy = "the server's certificate has X.509 version 1, and version 3 is required. Issue it \
        again with an extension such as subjectAltName, or turn TLS off in the URL";
    Error::Tls(remedy.into())
}

fn refused(reason: String) -> Error {
    io::Error::new(io::ErrorKind::ConnectionRefused, reason).into()
}

/// Returns whether the server may still be starting, or another process is initializing the SQLite
/// file.
fn is_starting(error: &Error) -> bool {
    match error {
        Error::Io(error) => error.kind() == io::ErrorKind::ConnectionRefused,
        Error::Database(cause) => {
            cause.is_transient_in_connect_phase() || is_one_of(error, SQLITE_BUSY)
        }
        _ => false,
    }
}

/// Runs `call` with a deadline.
pub(crate) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let timed_out = |_elapsed| {
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no response within {limit:?}"),
        )
    };
    timeout(limit, call).await.map_err(timed_out)?
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Connector").field(&self.address()).finish()
    }
}
