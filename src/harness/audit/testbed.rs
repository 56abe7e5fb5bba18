//! A running shop, whether the audit has started it or not: its stock, its books and its state.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::cache::{self, Cache};
use super::client::{Client, Exchange, Session};
use super::database::Database;
use super::database::snapshot::Snapshot;
use super::deployment::{Deployment, Servers};
use super::file::step::{Action, QUERY_VALUE, Query, Step};
use super::file::template::{self, Context, ENV_PREFIX, text_of};
use super::file::{Reset, ShopFile};
use super::history::{Answer, Books, Lane};
use super::secrets::{Secrets, is_sensitive};
use super::statement::{Statement, shorten};
use super::traffic::Traffic;
use crate::harness::bench::plan::Product;
use crate::harness::lab::proxy::recorder::Command;

/// The shop is quiet after this time without a command.
const SILENCE: Duration = Duration::from_millis(25);
const QUIET_WAIT_MAX: Duration = Duration::from_secs(5);
/// The time within which the books must show a change, unless the file promises a longer one.
const PATIENCE_MIN: Duration = Duration::from_secs(2);
const BOOKS_POLL: Duration = Duration::from_millis(100);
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
    /// The session of `prepare`, `stock` and the books.
    operator: RefCell<Session>,
    /// The books at the start of the trial.
    baseline: Cell<Books>,
    last_number: Cell<u64>,
    snapshots: Mutex<Option<(Snapshot, Option<cache::Snapshot>)>>,
}

impl Testbed {
    /// Starts the servers and the shop.
    pub(super) async fn start(
        file: ShopFile,
        product: Product,
        secrets: Rc<Secrets>,
    ) -> Result<Self, String> {
        if file.launch.start.is_none() {
            let path = file.path.display();
            return Err(format!(
                "{path}: add `start`, or name a running shop with --target"
            ));
        }
        let servers = Servers::start(&file.launch, product)
            .await
            .map_err(|error| error.to_string())?;
        let mut testbed = Self::new(file, servers.shop_urls(), secrets)?;
        let Self {
            file,
            client,
            traffic,
            secrets,
            ..
        } = &testbed;
        let database = servers.set_up(&file.launch, secrets).await?;
        testbed.deployment =
            Some(Deployment::start(servers, &file.launch, client, traffic, secrets).await?);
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
                Action::Redis(_) => "read this number over HTTP or by SQL",
                Action::Sql(_) | Action::Http(_) => continue,
            };
            return Err(format!("{}: with --target, {advice}", file.locate(step)));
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
            operator: RefCell::default(),
            baseline: Cell::default(),
            // The numbers fit 32 bits, and differ between the runs on one deployment.
            last_number: Cell::new(rand::random_range(100..2000) * 1_000_000),
            snapshots: Mutex::default(),
        })
    }

    pub(super) fn cache(&self) -> Option<&Cache> {
        self.deployment.as_ref()?.cache.as_ref()
    }

    pub(super) fn next_number(&self) -> u64 {
        self.last_number.update(|number| number + 1);
        self.last_number.get()
    }

    /// Returns a session with the values of `prepare` and `stock`.
    pub(super) fn new_session(&self) -> Session {
        self.operator.borrow().fork()
    }

    /// Returns how long the books may take to show a change.
    pub(super) fn patience(&self) -> Duration {
        let recover_s = self.file.promises.recover_s.unwrap_or(0);
        PATIENCE_MIN.max(Duration::from_secs(recover_s.into()))
    }

    /// Returns false if the shop stays busy.
    pub(super) async fn wait_for_quiet(&self) -> bool {
        self.traffic
            .wait_for_quiet(self.silence.get(), QUIET_WAIT_MAX)
            .await
    }

    pub(super) fn show(&self, line: &str) {
        if self.is_verbose.get() {
            println!("{}", shorten(&self.secrets.mask(line), SHOWN_CHARS_MAX));
        }
    }

    /// Sends an HTTP step to `process`.
    pub(super) async fn send(
        &self,
        session: &mut Session,
        step: &Step,
        process: usize,
    ) -> Result<Exchange, String> {
        let located = |error| format!("{}: {error}", self.file.locate(step));
        let request = step
            .request()
            .ok_or_else(|| located("expected an HTTP step".to_string()))?;
        let exchange = self
            .client
            .send(session, request, process)
            .await
            .map_err(located)?;
        self.show(&format!("  {}", exchange.describe()));
        if exchange.answer == Answer::Succeeded {
            for name in request.capture.keys().filter(|name| *name != QUERY_VALUE) {
                self.show(&format!(
                    "    {name} = {}",
                    text_of(&session.variables[name])
                ));
            }
        }
        Ok(exchange)
    }

    /// Runs steps that must succeed, and returns the value of the last one.
    pub(super) async fn run(
        &self,
        session: &mut Session,
        steps: &[Step],
        process: usize,
    ) -> Result<Option<String>, String> {
        let mut value = None;
        for step in steps {
            let result = match (&step.action, &self.database, self.cache()) {
                (Action::Sql(sql), Some(database), _) => {
                    match self.render(sql, session, Context::Sql) {
                        Ok(sql) => database.run(&sql).await,
                        Err(error) => Err(error),
                    }
                }
                (Action::Redis(commands), _, Some(cache)) => {
                    match self.render(commands, session, Context::Plain) {
                        Ok(commands) => cache.run(&commands).await,
                        Err(error) => Err(error),
                    }
                }
                _ => match self.send(session, step, process).await? {
                    Exchange {
                        answer: Answer::Succeeded,
                        ..
                    } => Ok(session.variables.get(QUERY_VALUE).map(text_of)),
                    failed => Err(failed.explain()),
                },
            };
            value = result.map_err(|error| format!("{}: {error}", self.file.locate(step)))?;
        }
        Ok(value)
    }

    fn render(&self, text: &str, session: &Session, context: Context) -> Result<String, String> {
        let text = template::render(text, &session.variables, context)?;
        let shown = if is_sensitive(&text) {
            Statement::new(&Command::Postgres(text.clone())).text
        } else {
            Vec::from_iter(text.split_whitespace()).join(" ")
        };
        self.show(&format!("  {shown}"));
        Ok(text)
    }

    pub(super) async fn run_as_operator(&self, steps: &[Step]) -> Result<Option<String>, String> {
        let mut session = self.operator.borrow().clone();
        let value = self.run(&mut session, steps, Lane::B as usize).await;
        self.operator.replace(session);
        value
    }

    /// Makes the current state the one to which [`Self::reset`] returns.
    pub(super) async fn take_snapshots(&self) -> Result<(), String> {
        let (Some(_), Some(database)) = (&self.deployment, &self.database) else {
            return Ok(());
        };
        if self.file.reset != Reset::None {
            let tables = Snapshot::take(database).await;
            let tables = tables.map_err(|error| format!("the tables cannot be copied: {error}"))?;
            let keys = match self.cache() {
                Some(cache) => Some(cache.snapshot().await?),
                None => None,
            };
            *self.snapshots.lock().await = Some((tables, keys));
        }
        Ok(())
    }

    /// Starts a trial with `stock` units for sale.
    pub(super) async fn reset(&self, stock: i64) -> Result<(), String> {
        if let (Some((tables, keys)), Some(database)) =
            (&mut *self.snapshots.lock().await, &self.database)
        {
            tables
                .restore(database)
                .await
                .map_err(|error| format!("the tables cannot be restored: {error}"))?;
            if let Some((cache, keys)) = self.cache().zip(keys.as_ref()) {
                cache.restore(keys).await?;
            }
        }
        self.set_stock(stock).await?;

        self.baseline.take();
        let books = self
            .wait_for_books(|books| books.left.is_none_or(|left| left == stock))
            .await?;
        self.baseline.set(books);
        match (books.left, &self.file.books.left) {
            (Some(left), Some(Query(step))) if left != stock => Err(format!(
                "{}: `left` is {left} after the [[stock]] steps, which must leave {{{{stock}}}} = {stock} units",
                self.file.locate(step)
            )),
            _ => Ok(()),
        }
    }

    async fn set_stock(&self, stock: i64) -> Result<(), String> {
        let steps = &self.file.stock;
        self.operator.borrow_mut().set("stock", stock);
        self.operator.borrow_mut().set("trial", self.next_number());
        if steps.iter().any(|step| step.uses("total")) {
            let sold = self.number(&self.file.books.sold).await?;
            self.operator.borrow_mut().set("total", sold + stock);
        }

        let first_request = steps.iter().position(|step| step.request().is_some());
        let (direct, requests) = steps.split_at(first_request.unwrap_or(steps.len()));
        self.run_as_operator(direct).await?;
        if self.file.reset == Reset::Restart {
            self.restart(&Lane::BOTH).await?;
        }
        self.run_as_operator(requests).await.map(drop)
    }

    /// Does nothing to a shop that was already running.
    pub(super) async fn restart(&self, lanes: &[Lane]) -> Result<(), String> {
        match &self.deployment {
            Some(deployment) => deployment.restart(lanes, &self.client).await,
            None => Ok(()),
        }
    }

    pub(super) async fn books(&self) -> Result<Books, String> {
        let baseline = self.baseline.get();
        let queries = &self.file.books;
        let optional = async |query: &Option<Query>| match query {
            Some(query) => self.number(query).await.map(Some),
            None => Ok(None),
        };

        Ok(Books {
            sold: self.number(&queries.sold).await? - baseline.sold,
            left: optional(&queries.left).await?,
            payments: optional(&queries.payments)
                .await?
                .map(|it| it - baseline.payments.unwrap_or(0)),
        })
    }

    /// Reads the books until they meet `condition`, or the patience has run out.
    pub(super) async fn wait_for_books(
        &self,
        condition: impl Fn(&Books) -> bool,
    ) -> Result<Books, String> {
        let deadline = Instant::now() + self.patience();
        loop {
            let is_last = Instant::now() >= deadline;
            let books = self.books().await?;
            if is_last || condition(&books) {
                return Ok(books);
            }
            sleep(BOOKS_POLL).await;
        }
    }

    /// A sum of no rows, and a missing key, count as zero.
    async fn number(&self, Query(step): &Query) -> Result<i64, String> {
        let was_verbose = self.is_verbose.replace(false);
        let value = self.run_as_operator(std::slice::from_ref(step)).await;
        self.is_verbose.set(was_verbose);
        let value = value?.unwrap_or_else(|| "0".to_string());
        match value.trim().parse::<f64>() {
            Ok(number) if number.fract() == 0.0 && number.abs() < 1e15 => Ok(number as i64),
            _ => Err(format!(
                "{}: expected a whole number, but got {:?}",
                self.file.locate(step),
                shorten(&self.secrets.mask(&value), SHOWN_CHARS_MAX)
            )),
        }
    }
}
