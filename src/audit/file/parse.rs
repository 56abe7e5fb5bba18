//! Turns the TOML of a shop file into a [`ShopFile`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flashlock_lab::server::DatabaseKind;
use serde::Deserialize;
use serde_json::Value;
use toml::Spanned;

use super::action::{Attributes, NamedAction, Party, Subject};
use super::catalog::{Catalog, QUANTITY};
use super::launch::{self, Account, Launch, Program};
use super::step::{self, Query, RawStep, Step};
use super::{BUYER_PLACEHOLDERS, Books, Mistake, Reset, ShopFile, Source, template};
use crate::history::{Promises, StockTaken};
use crate::trial::Flow;

const QUANTITY_DEFAULT: i64 = 3;

type RawActions = BTreeMap<String, Vec<Spanned<RawStep>>>;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RawFile {
    name: Option<String>,
    database: Option<Spanned<String>>,
    db_name: Option<String>,
    db_user: Option<String>,
    db_password: Option<Value>,
    redis: bool,
    redis_password: Option<Value>,
    rabbitmq: bool,
    rabbitmq_vhost: Option<String>,
    rabbitmq_user: Option<String>,
    rabbitmq_password: Option<Value>,
    rabbitmq_queues: Vec<String>,
    processes: BTreeMap<String, Program>,
    servers: BTreeMap<String, Program>,
    schema: Option<PathBuf>,
    setup: Option<String>,
    cache: Option<PathBuf>,
    start: Option<String>,
    ready: Option<String>,
    env: BTreeMap<String, Value>,
    headers: BTreeMap<String, Value>,
    timeout_s: Option<u64>,
    reset: Reset,
    prepare: Vec<Spanned<RawStep>>,
    stock: Vec<Spanned<RawStep>>,
    login: Vec<Spanned<RawStep>>,
    purchase: Vec<Spanned<RawStep>>,
    rival_purchase: Vec<Spanned<RawStep>>,
    cancel: Vec<Spanned<RawStep>>,
    pay: Vec<Spanned<RawStep>>,
    books: Option<Books<Spanned<Value>>>,
    promises: Promises,
    products: Vec<Value>,
    bundles: Vec<Value>,
    quantity_max: Option<i64>,
    stock_taken: Option<StockTaken>,
    actions: RawActions,
    invariants: BTreeMap<String, Spanned<String>>,
}

impl ShopFile {
    pub(super) fn parse(path: &Path, source: Source) -> Result<Self, Mistake> {
        let raw: RawFile = toml::from_str(source.0).map_err(|error| source.explain(&error))?;
        check_servers(&raw, source)?;
        let directory = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
        let directory = directory.parent().unwrap_or(&directory).to_path_buf();
        let directory_name = directory.file_name().unwrap_or_default().to_string_lossy();
        let books = raw.books.ok_or_else(|| Mistake {
            line: None,
            message: "add [books], with a query for `sold`".to_string(),
        })?;

        let invariants = raw
            .invariants
            .into_iter()
            .map(|(name, sql)| Ok((name, source.invariant(sql)?)));
        let mut file = Self {
            path: path.to_path_buf(),
            name: raw.name.unwrap_or_else(|| directory_name.into_owned()),
            launch: Launch {
                database: source.database(raw.database)?,
                database_account: Account {
                    namespace: raw.db_name,
                    user: raw.db_user,
                    password: raw.db_password.as_ref().map(template::text_of),
                },
                redis: raw.redis.then_some(Account {
                    password: raw.redis_password.as_ref().map(template::text_of),
                    ..Account::default()
                }),
                rabbitmq: raw.rabbitmq.then_some(Account {
                    namespace: raw.rabbitmq_vhost,
                    user: raw.rabbitmq_user,
                    password: raw.rabbitmq_password.as_ref().map(template::text_of),
                }),
                queues: raw.rabbitmq_queues,
                schema: raw.schema.map(|schema| directory.join(schema)),
                setup: raw.setup,
                cache: raw.cache.map(|cache| directory.join(cache)),
                main: raw.start.map(|start| Program {
                    start,
                    ready: raw.ready.or_else(|| Some("/".to_string())),
                    env: BTreeMap::new(),
                    count: None,
                }),
                processes: raw.processes,
                servers: raw.servers,
                env: launch::environment(raw.env),
                directory,
            },
            headers: template::texts(raw.headers),
            timeout_s: raw.timeout_s.unwrap_or(30),
            reset: raw.reset,
            prepare: source.steps(raw.prepare)?,
            stock: source.steps(raw.stock)?,
            login: source.steps(raw.login)?,
            purchase: source.steps(raw.purchase)?,
            rival_purchase: source.steps(raw.rival_purchase)?,
            cancel: source.steps(raw.cancel)?,
            pay: source.steps(raw.pay)?,
            books: Books {
                sold: source.query(books.sold)?,
                left: books.left.map(|it| source.query(it)).transpose()?,
                held: books.held.map(|it| source.query(it)).transpose()?,
                payments: books.payments.map(|it| source.query(it)).transpose()?,
            },
            promises: raw.promises,
            catalog: Catalog {
                products: raw.products,
                bundles: raw.bundles,
                quantity_max: raw.quantity_max.unwrap_or(QUANTITY_DEFAULT),
                defines_quantity: true,
            },
            stock_taken: raw.stock_taken,
            actions: BTreeMap::new(),
            invariants: invariants.collect::<Result<_, _>>()?,
        };
        let captures_quantity = file
            .all_steps()
            .any(|step| step.capture.contains_key(QUANTITY));
        file.catalog.defines_quantity = !captures_quantity;
        file.add_actions(raw.actions, source)?;
        if file.stock_taken == Some(StockTaken::Payment) {
            file.pay_within_purchase();
        }
        Ok(file)
    }

    fn add_actions(&mut self, actions: RawActions, source: Source) -> Result<(), Mistake> {
        let shared = &step::captures(&self.prepare) | &step::captures(&self.stock);
        let flows = [&self.login, &self.purchase, &self.cancel, &self.pay];
        let captured = flows.into_iter().flat_map(|steps| step::captures(steps));
        let mut buyer_values = BTreeSet::from_iter(captured.filter(|name| !shared.contains(name)));
        buyer_values.extend(BUYER_PLACEHOLDERS.map(str::to_string));

        for (name, mut steps) in actions {
            let first = steps
                .first_mut()
                .ok_or_else(|| source.at_key(&name, "needs a step"))?;
            let line = source.line_at(first.span().start);
            let located = |message| Mistake::at(line, message);
            let attributes = Attributes::take(first.get_mut()).map_err(located)?;
            if self.flows().any(|flow| flow.name() == name) {
                return Err(located(format!(
                    "the file already has [[{name}]], so give this action another name"
                )));
            }
            let action = NamedAction::new(source.steps(steps)?, attributes, &buyer_values);
            self.actions
                .insert(Flow::action(&name).map_err(located)?, action);
        }
        Ok(())
    }

    /// The experiments need a purchase that takes a unit, and a cancellation that returns it. If the stock is
    /// taken at payment, the payment therefore ends the purchase, and the cancellation is an action like any other.
    fn pay_within_purchase(&mut self) {
        if !self.rival_purchase.is_empty() {
            self.rival_purchase.extend(self.pay.clone());
        }
        self.purchase.append(&mut self.pay);
        if !self.cancel.is_empty() {
            let action = NamedAction {
                steps: std::mem::take(&mut self.cancel),
                by: Party::Buyer,
                on: Subject::Order,
                total: None,
            };
            self.actions.insert(Flow::Action("cancel"), action);
        }
    }
}

/// Refuses the settings of a server that the file does not start.
fn check_servers(raw: &RawFile, source: Source) -> Result<(), Mistake> {
    if raw.redis_password.is_some() && !raw.redis {
        return Err(source.at_key("redis_password", "needs `redis = true`"));
    }
    let settings = [
        ("rabbitmq_user", raw.rabbitmq_user.is_some()),
        ("rabbitmq_password", raw.rabbitmq_password.is_some()),
        ("rabbitmq_vhost", raw.rabbitmq_vhost.is_some()),
        ("rabbitmq_queues", !raw.rabbitmq_queues.is_empty()),
    ];
    match settings.iter().find(|(_, is_set)| *is_set && !raw.rabbitmq) {
        Some((key, _)) => Err(source.at_key(key, "needs `rabbitmq = true`")),
        None => Ok(()),
    }
}

impl Source<'_> {
    fn invariant(self, sql: Spanned<String>) -> Result<Query, Mistake> {
        self.query(Spanned::new(sql.span(), sql.into_inner().into()))
    }

    fn database(self, name: Option<Spanned<String>>) -> Result<DatabaseKind, Mistake> {
        let Some(name) = name else {
            return Ok(DatabaseKind::Postgres);
        };
        match name.get_ref().trim().to_lowercase().as_str() {
            "postgres" | "postgresql" => Ok(DatabaseKind::Postgres),
            "mariadb" => Ok(DatabaseKind::Mariadb),
            "mysql" => Ok(DatabaseKind::Mysql),
            _ => Err(Mistake::at(
                self.line_at(name.span().start),
                "`database` must be \"postgres\", \"mariadb\" or \"mysql\"",
            )),
        }
    }

    fn steps(self, steps: Vec<Spanned<RawStep>>) -> Result<Vec<Step>, Mistake> {
        let convert = |step: Spanned<RawStep>| {
            let line = self.line_at(step.span().start);
            Step::new(step.into_inner(), line).map_err(|message| Mistake::at(line, message))
        };
        steps.into_iter().map(convert).collect()
    }

    fn query(self, query: Spanned<Value>) -> Result<Query, Mistake> {
        let line = self.line_at(query.span().start);
        Query::new(query.into_inner(), line).map_err(|message| Mistake::at(line, message))
    }
}
