//! The test fixture: a new database, service processes on it, and an HTTP client.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use flashlock_lab::server::etcd::ETCD;
use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::{REDIS, REDLOCK};
use flashlock_lab::server::zookeeper::ZOOKEEPER;
use flashlock_lab::{Lab, Node, Variable};
use flashlock_service::strategy::{Family, Feature, StrategyKind};
use futures::future::join_all;
use reqwest::{Client, Method, header::HeaderMap};
use serde_json::{Value, json};
use sqlx::{Any, AnyConnection, AnyPool, AssertSqlSafe, Row, Transaction};
use strum::IntoEnumIterator;

pub const DATABASES: [&str; 3] = ["sqlite", "postgres", "mariadb"];

/// For what comes about by itself within seconds on a quiet machine.
pub const WAIT_MAX: Duration = Duration::from_secs(60);

/// Returns the safe strategies to test on a database. PostgreSQL gets all of them. For the others,
/// one lock and one gate in Redis represent the strategies that need another server.
pub fn strategies(database: &str) -> impl Iterator<Item = &'static str> {
    let representatives = [StrategyKind::RedisSetNx, StrategyKind::RedisLua];
    StrategyKind::iter()
        .filter(|kind| kind.spec().family != Family::Control)
        .filter(move |kind| database != "sqlite" || kind.spec().supports(Feature::Sqlite))
        .filter(move |kind| {
            database == "postgres" || kind.spec().server.is_none() || representatives.contains(kind)
        })
        .map(Into::into)
}

/// Returns [`strategies`], followed by designs that deduct on order, as [`Shop::create`] names them.
pub fn designs(database: &str) -> impl Iterator<Item = &'static str> {
    let variants: &[&str] = match database {
        "postgres" => &["redis-set-nx+sku+shared", "db-version+gate"],
        _ => &["redis-set-nx+sku+gate"],
    };
    strategies(database).chain(variants.iter().copied())
}

/// Tries a claim with these strategies on every database, at two services; the strategies side by
/// side.
pub async fn everywhere(claim: impl AsyncFn(&Shop, &'static str, &str)) {
    for database in DATABASES {
        let shop = Shop::open(database, 2, "").await;
        let claim =
            async |strategy| claim(&shop, strategy, &format!("{database} {strategy}")).await;
        join_all(designs(database).map(claim)).await;
    }
}

pub struct Shop {
    pub services: Vec<Arc<Node>>,
    pub pool: AnyPool,
    env: Vec<Variable>,
    http: Client,
    _file: Option<tempfile::TempDir>,
}

/// An answer is compared by its brief form: `201 PENDING_PAYMENT`, `409 sold-out`, `502` where the
/// service is gone.
#[derive(Debug, Clone, Default)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Value,
}

impl Answer {
    pub fn brief(&self) -> String {
        let words = ["type", "outcome", "status"]
            .into_iter()
            .filter_map(|name| self.body[name].as_str());
        let word = words
            .map(|word| word.trim_start_matches("/problems/"))
            .next();
        format!("{} {}", self.status, word.unwrap_or_default())
            .trim_end()
            .to_string()
    }

    pub fn id(&self) -> String {
        text(&self.body["id"])
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }
}

impl PartialEq<&str> for Answer {
    fn eq(&self, brief: &&str) -> bool {
        self.brief() == *brief
    }
}

impl Shop {
    /// Services that share a new database, and the servers of all tests. `options` go to `flashlock
    /// serve`.
    pub async fn open(database: &str, services: usize, options: &str) -> Self {
        Self::open_on(database, services, options, &[]).await
    }

    /// The same with servers of its own, for tests that break them.
    pub async fn open_on(
        database: &str,
        services: usize,
        options: &str,
        servers: &[Variable],
    ) -> Self {
        static SHOPS: AtomicU32 = AtomicU32::new(0);
        sqlx::any::install_default_drivers();
        let name = format!("shop{}", SHOPS.fetch_add(1, Ordering::Relaxed));
        let lab = Lab::of_process();
        let file = tempfile::tempdir().expect("a directory");
        let url = match (
            servers.iter().find(|(name, _)| *name == POSTGRES.option),
            database,
        ) {
            (Some((_, url)), _) => url.clone(),
            (None, "sqlite") => format!("sqlite:{}/sale.db", file.path().display()),
            (None, _) => {
                let kind = if database == "postgres" {
                    &POSTGRES
                } else {
                    &MARIADB
                };
                let nodes = lab.shared(kind).await.expect("a database server");
                nodes[0].create_database(&name).await.expect("a database")
            }
        };
        let mut env = Vec::new();
        for kind in [&REDIS, &REDLOCK, &ZOOKEEPER, &ETCD] {
            match servers.iter().find(|(name, _)| *name == kind.option) {
                Some(own) => env.push(own.clone()),
                None => env.push(flashlock_lab::option(
                    &lab.shared(kind).await.expect("a server"),
                )),
            }
        }
        env.push((POSTGRES.option, url.clone()));
        env.push(("FLASHLOCK_BIN", env!("CARGO_BIN_EXE_flashlock").to_string()));
        env.push(("OPTIONS", format!("--allow-control {options}")));
        let mut shop = Self {
            services: Vec::new(),
            pool: AnyPool::connect_lazy(&url).expect("a URL"),
            env,
            // The service closes idle connections, which would race with their reuse.
            http: flashlock_platform::http::http_client()
                .pool_idle_timeout(Duration::from_secs(5))
                .build()
                .expect("a client"),
            _file: Some(file),
        };
        for _ in 0..services {
            shop.start_service(&[]).await;
        }
        shop
    }

    /// One more service on the same database; `env` goes before the variables of the others.
    pub async fn start_service(&mut self, env: &[Variable]) {
        let env: Vec<_> = self.env.iter().chain(env).cloned().collect();
        let service = Lab::of_process()
            .start(&FLASHLOCK, &env)
            .await
            .expect("a service");
        self.services.extend(service.into_iter().map(Arc::new));
    }

    /// Creates an activity without limits. `terms` and any `+option` after the strategy add settings.
    pub async fn create(&self, strategy: &str, skus: &[(&str, i64)], terms: Value) -> String {
        let skus: Vec<_> = skus
            .iter()
            .map(|(sku, stock)| json!({"sku": sku, "stock": stock}))
            .collect();
        let mut parts = strategy.split('+');
        let mut activity = json!({"strategy": parts.next(), "skus": skus, "limits": false});
        for option in parts {
            let ample = json!({"rate_per_s": 100_000, "burst": 100_000});
            let (field, value) = match option {
                "sku" => ("lock", json!({"scope": "sku"})),
                "gate" => ("gate", json!("redis-lua")),
                "on-payment" => ("deduct", json!("on-payment")),
                "shared" => (
                    "rate_limits",
                    json!({"per_user": ample, "per_sku": ample, "shared": true}),
                ),
                _ => panic!("unknown option {option}"),
            };
            activity[field] = value;
        }
        activity
            .as_object_mut()
            .expect("an object")
            .extend(terms.as_object().expect("an object").clone());
        let created =
            final_answer(async |_| self.post(0, "/v1/activities", "", &activity).await).await;
        assert_eq!(created.status, 201, "{created:?}");
        created.id()
    }

    /// One request, once.
    pub async fn send(
        &self,
        method: Method,
        service: usize,
        path: &str,
        key: &str,
        body: &Value,
    ) -> Answer {
        let url = format!(
            "{}{path}",
            self.services[service % self.services.len()].url()
        );
        let request = self
            .http
            .request(method, url)
            .timeout(Duration::from_secs(20));
        let request = if key.is_empty() {
            request
        } else {
            request.header("idempotency-key", key)
        };
        let request = if body.is_null() {
            request
        } else {
            request.json(body)
        };
        match request.send().await {
            Ok(answer) => Answer {
                status: answer.status().as_u16(),
                headers: answer.headers().clone(),
                body: answer.json().await.unwrap_or_default(),
            },
            Err(error) => Answer {
                body: json!({"error": format!("{error:?}")}),
                status: 502,
                ..Answer::default()
            },
        }
    }

    pub async fn post(&self, service: usize, path: &str, key: &str, body: &Value) -> Answer {
        self.send(Method::POST, service, path, key, body).await
    }

    pub async fn get(&self, service: usize, path: &str) -> Answer {
        self.send(Method::GET, service, path, "", &Value::Null)
            .await
    }

    /// Clicks once, for one unit of each SKU that is named (`tea cup`), or for more (`tea=2`).
    pub async fn click(
        &self,
        service: usize,
        activity: &str,
        user: &str,
        key: &str,
        cart: &str,
    ) -> Answer {
        let line = |line: &str| {
            let (sku, quantity) = line.split_once('=').unwrap_or((line, "1"));
            json!({"sku": sku, "quantity": quantity.parse::<i64>().expect("a number")})
        };
        let lines: Vec<_> = cart.split_whitespace().map(line).collect();
        let path = format!("/v1/activities/{activity}/orders");
        self.post(
            service,
            &path,
            key,
            &json!({"user_id": user, "lines": lines}),
        )
        .await
    }

    /// Buys as a real buyer does: the same key again, at another service, until the answer is
    /// final.
    pub async fn buy(
        &self,
        service: usize,
        activity: &str,
        user: &str,
        key: &str,
        cart: &str,
    ) -> Answer {
        final_answer(async |attempt| {
            self.click(service + attempt, activity, user, key, cart)
                .await
        })
        .await
    }

    /// The same, always at this service.
    pub async fn buy_at(
        &self,
        service: usize,
        activity: &str,
        user: &str,
        key: &str,
        cart: &str,
    ) -> Answer {
        final_answer(async |_| self.click(service, activity, user, key, cart).await).await
    }

    pub async fn cancel(&self, service: usize, order: &str, user: &str) -> Answer {
        let (path, of) = (
            &format!("/v1/orders/{order}/cancel"),
            &json!({"user_id": user}),
        );
        final_answer(async |attempt| self.post(service + attempt, path, "", of).await).await
    }

    pub async fn pay(&self, service: usize, order: &str, user: &str, txn: &str) -> Answer {
        let payment = &json!({"user_id": user, "provider": "bank", "provider_txn": txn});
        let path = &format!("/v1/orders/{order}/payments");
        final_answer(async |attempt| self.post(service + attempt, path, "", payment).await).await
    }

    /// `to`: pause, resume or close.
    pub async fn set(&self, service: usize, activity: &str, to: &str) -> Answer {
        let path = &format!("/v1/activities/{activity}/{to}");
        final_answer(async |attempt| self.post(service + attempt, path, "", &Value::Null).await)
            .await
    }

    /// What became of an order.
    pub async fn state(&self, order: &str) -> String {
        self.get(0, &format!("/v1/orders/{order}")).await.brief()
    }

    /// The first column of the first row; 0 without a row.
    pub async fn number(&self, sql: &str) -> i64 {
        let row = sqlx::query(AssertSqlSafe(sql.to_string()))
            .fetch_optional(&self.pool)
            .await;
        row.expect("is executed").map_or(0, |row| row.get(0))
    }

    pub async fn execute(&self, sql: &str) {
        sqlx::query(AssertSqlSafe(sql.to_string()))
            .execute(&self.pool)
            .await
            .expect("is executed");
    }

    /// Keeps everybody else from the stock until it is dropped.
    pub async fn lock_stock(&self, activity: &str) -> Transaction<'static, Any> {
        let mut tx = self.pool.begin().await.expect("a transaction");
        let select =
            format!("SELECT 1 FROM activity_sku WHERE activity_id = '{activity}' FOR UPDATE");
        sqlx::query(AssertSqlSafe(select))
            .fetch_all(&mut *tx)
            .await
            .expect("rows");
        tx
    }

    /// Returns the activity's name in its keys and locks.
    pub async fn key_name(&self, activity: &str) -> String {
        let select = format!("SELECT key_suffix FROM activity WHERE id = '{activity}'");
        let row = sqlx::query(AssertSqlSafe(select))
            .fetch_one(&self.pool)
            .await;
        activity.to_string() + &row.expect("the activity exists").get::<String, _>(0)
    }

    /// Live orders in the database, whatever the stock says.
    pub async fn live_orders(&self, activity: &str) -> i64 {
        let live = "SELECT COUNT(*) FROM orders WHERE live_key IS NOT NULL AND activity_id";
        self.number(&format!("{live} = '{activity}'")).await
    }

    /// Returns all alarms of a service's `/readyz`, as JSON.
    pub async fn alarms(&self, service: usize) -> String {
        self.get(service, "/readyz").await.body["alarms"].to_string()
    }

    /// Returns the value of a series, such as `name{label="value"}`, or NaN if it is missing.
    pub async fn metric(&self, service: usize, series: &str) -> f64 {
        let url = format!("{}/metrics", self.services[service].url());
        let metrics = self
            .http
            .get(url)
            .send()
            .await
            .unwrap()
            .text()
            .await
            .unwrap();
        let mut values = metrics.lines().filter_map(|line| line.strip_prefix(series));
        values
            .find_map(|value| value.trim().parse().ok())
            .unwrap_or(f64::NAN)
    }

    pub async fn books(&self, activity: &str) -> Value {
        self.get(0, &format!("/v1/activities/{activity}/reconciliation"))
            .await
            .body
    }

    /// `total = available + held` for each SKU; answers what is available.
    pub async fn check_books(&self, activity: &str) -> Vec<i64> {
        let books = self.books(activity).await;
        let number = |book: &Value, name: &str| book[name].as_i64().expect("a number");
        let stock = books["stock"]
            .as_array()
            .unwrap_or_else(|| panic!("{books}"));
        let available = stock.iter().map(|book| {
            let (total, available) = (number(book, "total"), number(book, "available"));
            assert_eq!(total, available + number(book, "held"), "{books}");
            available
        });
        available.collect()
    }
}

impl Drop for Shop {
    /// A job whose statement a database refuses tries again for ever, and nobody notices.
    fn drop(&mut self) {
        let logs: Vec<_> = self.services.iter().map(|service| service.log()).collect();
        let refused = logs
            .iter()
            .flat_map(|log| log.lines())
            .find(|line| line.contains("refused a statement"));
        assert!(refused.is_none() || std::thread::panicking(), "{refused:?}");
    }
}

impl Shop {
    pub fn database_url(&self) -> String {
        let url = self.env.iter().find(|(name, _)| *name == POSTGRES.option);
        url.map(|(_, url)| url.clone()).expect("every shop has one")
    }

    /// What is available once nothing is on its way any more: then the gate has what the database
    /// has.
    pub async fn rest(&self, activity: &str) -> Vec<i64> {
        let begun = Instant::now();
        loop {
            let books = self.books(activity).await;
            let stock = books["stock"].as_array().into_iter().flatten();
            let mut figures =
                stock.map(|book| (book["sku"].as_str().unwrap_or_default(), &book["available"]));
            let is_right =
                books["gate"].is_null() || figures.all(|(sku, units)| books["gate"][sku] == *units);
            if is_right && books["holds"] == json!([]) {
                return self.check_books(activity).await;
            }
            assert!(
                begun.elapsed() < WAIT_MAX,
                "{activity} is not at rest: {books}"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Sends a request again while a server is busy or away.
pub async fn final_answer(ask: impl AsyncFn(usize) -> Answer) -> Answer {
    let begun = Instant::now();
    for attempt in 0.. {
        let answer = ask(attempt).await;
        if answer.status < 500 {
            return answer;
        }
        assert!(begun.elapsed() < WAIT_MAX, "no final answer: {answer:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    unreachable!("there is no last attempt")
}

/// Waits for something that comes about by itself.
pub async fn eventually(what: &str, is_so: impl AsyncFn() -> bool) {
    let begun = Instant::now();
    while !is_so().await {
        assert!(begun.elapsed() < WAIT_MAX, "it does not come: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub fn text(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_else(|| panic!("no text: {value}"))
        .to_string()
}

/// Counts the server's sessions that wait for a lock.
pub async fn lock_waits(connection: &mut AnyConnection) -> usize {
    if connection.backend_name() == "PostgreSQL" {
        let waits = sqlx::raw_sql("SELECT 1 FROM pg_locks WHERE NOT granted");
        return waits.fetch_all(connection).await.unwrap().len();
    }
    // InnoDB's tables of lock waits are cached for as long as they are polled.
    let status = sqlx::raw_sql("SHOW ENGINE INNODB STATUS");
    let status: String = status.fetch_all(connection).await.unwrap()[0].get(2);
    let (_last_deadlock, current) = status.split_once("\nTRANSACTIONS\n").unwrap();
    current.matches("\nLOCK WAIT ").count()
}

/// Repeats `attempt` until its fault has happened, which it shows by returning a value.
pub async fn until_injected<T>(fault: &str, attempt: impl AsyncFn() -> Option<T>) -> T {
    for _ in 0..10 {
        if let Some(outcome) = attempt().await {
            return outcome;
        }
        println!("injecting again: {fault}");
    }
    panic!("the fault never happened: {fault}");
}
