//! A running shop, whether the audit has started it or not: its stock, its books and its state.

mod books;
mod reset;
mod steps;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use flashlock_lab::server::DatabaseKind;
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::books::Baseline;
pub(super) use self::reset::Checkpoint;
pub(super) use self::steps::TOO_MANY_REQUESTS;
use super::cache::{self, Cache, Key};
use super::client::{Client, Session};
use super::database::Database;
use super::database::snapshot::Snapshot;
use super::deployment::Deployment;
use super::file::ShopFile;
use super::file::step::{Action, Query};
use super::file::template::ENV_PREFIX;
use super::history::{KeptMessages, Observation};
use super::logs::Logs;
use super::secrets::Secrets;
use super::statement::shorten;
use super::traffic::{Traffic, wait_until};
use super::trial::Flow;

/// The shop is quiet after this time without a command.
const SILENCE: Duration = Duration::from_millis(25);
const QUIET_WAIT_MAX: Duration = Duration::from_secs(5);
/// The time within which the books must show a change, unless the file promises a longer one.
const PATIENCE_MIN: Duration = Duration::from_secs(2);
/// The default of `recover_s` for a shop with a consumer, which may have to retry its message.
const CONSUMER_RECOVERY: Duration = Duration::from_secs(10);
const SHOWN_CHARS_MAX: usize = 160;

pub(super) struct Testbed {
    pub file: ShopFile,
    pub client: Client,
    pub traffic: Traffic,
    pub secrets: Rc<Secrets>,
    /// `None` for a shop that was already running.
    pub deployment: Option<Deployment>,
    pub database: Option<Database>,
    /// Whether each step is printed.
    pub is_verbose: Cell<bool>,
    /// How long the shop must send no command to count as quiet.
    pub silence: Cell<Duration>,
    /// The purchases that may still succeed, if their number is limited.
    pub orders_left: Cell<Option<usize>>,
    /// The wording of the refusal of a purchase without stock, by the step that refuses it.
    pub sold_out: RefCell<BTreeMap<usize, String>>,
    /// The process that has refused a purchase which had to succeed.
    pub refusing_process: Cell<Option<usize>>,
    pub kept_messages: RefCell<Option<KeptMessages>>,
    /// The run in which a job has changed the orders of the first purchases, until it is stored.
    pub spoiled_run: RefCell<Option<Observation>>,
    /// The time that requests have waited for the shop's rate limit.
    pub throttled: Cell<Duration>,
    /// The database sessions that wait for a lock while the shop is idle.
    pub idle_lock_waits: Cell<usize>,
    /// The session of `prepare`, `stock`, the books and the operator's actions.
    pub operator: RefCell<Session>,
    baseline: RefCell<Baseline>,
    last_number: Cell<u64>,
    resets: Cell<u64>,
    /// The checkpoint from which the current trial has started.
    restored: Cell<Option<Checkpoint>>,
    /// The latest checkpoint that trials may use.
    latest_checkpoint: Cell<Checkpoint>,
    /// The time that the last restoration of the tables has taken.
    restore_time: Cell<Duration>,
    snapshots: Mutex<BTreeMap<Checkpoint, (Snapshot, Option<cache::Snapshot>)>>,
}

impl Testbed {
    /// Starts the servers and the shop.
    pub(super) async fn start(
        file: ShopFile,
        product: DatabaseKind,
        secrets: Rc<Secrets>,
        logs: Rc<Logs>,
    ) -> Result<Self, String> {
        if file.launch.main.is_none() {
            let path = file.path.display();
            return Err(format!(
                "{path}: add `start`, or name a running shop with --target"
            ));
        }
        let mut testbed = Self::new(file, Vec::new(), Rc::clone(&secrets))?;
        let traffic = testbed.traffic.clone();
        let (deployment, database) =
            Deployment::start(&testbed.file.launch, product, traffic, secrets, logs).await?;
        testbed.client.urls = deployment.urls();
        testbed.deployment = Some(deployment);
        testbed.database = Some(database);
        Ok(testbed)
    }

    /// Uses a running shop. Its database, if it is named, is only read.
    pub(super) async fn attach(
        file: ShopFile,
        urls: Vec<String>,
        database_url: Option<&str>,
        secrets: Rc<Secrets>,
    ) -> Result<Self, String> {
        let mut writes = file.prepare.iter().chain(&file.stock).chain(&file.login);
        if let Some(step) = writes.find(|step| step.request().is_none()) {
            let place = file.locate(step);
            return Err(format!(
                "{place}: with --target, flashlock writes to no database. Use an HTTP step here"
            ));
        }
        for Query(step) in file.books.all() {
            let advice = match step.action {
                Action::Sql(_) if database_url.is_none() => {
                    "add --books-url, or read this number over HTTP"
                }
                Action::Redis(_) | Action::Shell(_) => "read this number over HTTP or by SQL",
                Action::Sql(_) | Action::Http(_) => continue,
            };
            return Err(format!("{}: with --target, {advice}", file.locate(step)));
        }

        if let Some(Query(step)) = file
            .invariants
            .values()
            .next()
            .filter(|_| database_url.is_none())
        {
            return Err(format!(
                "{}: with --target, an invariant needs --books-url",
                file.locate(step)
            ));
        }

        let mut testbed = Self::new(file, urls, secrets)?;
        if let Some(url) = database_url {
            let database = Database::connect_read_only(url).await;
            testbed.database = Some(database.map_err(|error| format!("--books-url: {error}"))?);
        }
        // Without proxies, nothing shows when the shop has finished its work.
        testbed.silence.set(SILENCE * 4);
        Ok(testbed)
    }

    fn new(file: ShopFile, urls: Vec<String>, secrets: Rc<Secrets>) -> Result<Self, String> {
        for name in file.placeholders() {
            if let Some(name) = name.strip_prefix(ENV_PREFIX) {
                secrets.add_opaque(name, &std::env::var(name).unwrap_or_default());
            }
        }
        Ok(Self {
            client: Client::new(&file, urls, Rc::clone(&secrets))
                .map_err(|error| error.to_string())?,
            file,
            traffic: Traffic::new(),
            secrets,
            deployment: None,
            database: None,
            is_verbose: Cell::new(false),
            silence: Cell::new(SILENCE),
            orders_left: Cell::new(None),
            sold_out: RefCell::default(),
            refusing_process: Cell::default(),
            kept_messages: RefCell::default(),
            spoiled_run: RefCell::default(),
            restored: Cell::default(),
            latest_checkpoint: Cell::new(Checkpoint::Warm),
            throttled: Cell::default(),
            idle_lock_waits: Cell::default(),
            resets: Cell::default(),
            restore_time: Cell::default(),
            operator: RefCell::default(),
            baseline: RefCell::default(),
            // The numbers fit 32 bits, and differ between the runs on one deployment.
            last_number: Cell::new(rand::random_range(100..2000) * 1_000_000),
            snapshots: Mutex::default(),
        })
    }

    pub(super) fn cache(&self) -> Option<&Cache> {
        self.deployment.as_ref()?.cache.as_ref()
    }

    pub(super) fn says_sold_out(&self, wording: &str) -> bool {
        self.sold_out.borrow().values().any(|it| it == wording)
    }

    pub(super) fn has_crashed(&self) -> bool {
        self.deployment
            .iter()
            .flat_map(|it| &it.processes)
            .any(|it| it.has_exited())
    }

    pub(super) fn next_number(&self) -> u64 {
        self.last_number.update(|number| number + 1);
        self.last_number.get()
    }

    /// Returns a session with the values of `prepare` and `stock`.
    pub(super) fn new_session(&self) -> Session {
        self.operator.borrow().fork()
    }

    /// Counts an order against the announced number, before the request that may place it.
    pub(super) fn reserve_order(&self) -> Result<(), String> {
        if self.orders_left.get() == Some(0) {
            return Err("the run has placed as many orders as it may".to_string());
        }
        self.orders_left.update(|left| left.map(|left| left - 1));
        Ok(())
    }

    pub(super) fn release_order(&self) {
        self.orders_left.update(|left| left.map(|left| left + 1));
    }

    /// Returns the flows that can run. A shop that was already running receives only HTTP requests.
    pub(super) fn flows(&self) -> Vec<Flow> {
        let can_run = |flow: &Flow| {
            self.deployment.is_some() || self.file.actions.get(flow).is_none_or(|it| it.is_http())
        };
        self.file.flows().filter(can_run).collect()
    }

    /// Returns how long the books may take to show a change.
    pub(super) fn patience(&self) -> Duration {
        match self.file.promises.recover_s {
            Some(seconds) => PATIENCE_MIN.max(Duration::from_secs(seconds.into())),
            None if self.traffic.has_consumer() => CONSUMER_RECOVERY,
            None => PATIENCE_MIN,
        }
    }

    /// Returns false if the shop stays busy.
    pub(super) async fn wait_for_quiet(&self) -> bool {
        self.wait_for_quiet_within(QUIET_WAIT_MAX).await
    }

    pub(super) async fn wait_for_quiet_within(&self, limit: Duration) -> bool {
        let started = Instant::now();
        wait_until(limit, || self.is_quiet(started)).await
    }

    pub(super) fn is_quiet(&self, since: Instant) -> bool {
        self.traffic.is_quiet(self.silence.get(), since)
    }

    /// Returns the Redis keys that have an expiry, with their time to live in milliseconds.
    pub(super) async fn expiring_keys(&self) -> Result<BTreeMap<Key, u64>, String> {
        match self.cache() {
            Some(cache) => cache.expiring().await,
            None => Ok(BTreeMap::new()),
        }
    }

    pub(super) fn key_shape(&self, key: &Key) -> String {
        self.traffic.vocabulary(|it| it.key_shape(&key.name()))
    }

    pub(super) fn show(&self, line: &str) {
        if self.is_verbose.get() {
            println!("{}", shorten(&self.secrets.mask(line), SHOWN_CHARS_MAX));
        }
    }
}
