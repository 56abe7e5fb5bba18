//! Runs the Spring Boot shops of the guide's recipes, and their tests in Java.

mod going_live;
mod one_unit;

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use flashlock_lab::Lab;
use flashlock_lab::process::Process;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use futures::future::join_all;
use futures::{StreamExt, stream};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::java_shop::Database;
use super::shop::{Answer, WAIT_MAX, eventually, final_answer};
use crate::audit::java::{RECIPES_SHOP, build_recipes_shop};
use crate::docs::{read, url_parameters};

const USERS: i64 = 60;
/// The first product sells out. The users' limits keep the second from doing so.
const PRODUCTS: &str =
    "INSERT INTO products (id, stock, user_limit) VALUES (1, 50, 3), (2, 1000, 3)";
const VIOLATIONS: [&str; 4] = [
    "SELECT id FROM products p WHERE CASE id WHEN 1 THEN 50 ELSE 1000 END - stock
         <> (SELECT SUM(quantity) FROM orders WHERE product_id = p.id AND NOT cancelled)",
    "SELECT user_id FROM orders WHERE NOT cancelled GROUP BY user_id, product_id HAVING SUM(quantity) > 3",
    "SELECT coupon_id FROM orders WHERE NOT cancelled GROUP BY coupon_id HAVING COUNT(coupon_id) > 1",
    "SELECT order_id FROM order_items WHERE (order_id, product_id, quantity)
         NOT IN (SELECT id, product_id, quantity FROM orders)",
];

/// Returns a database with the shop's tables, and its JDBC URL with the guide's parameters.
async fn create_database(kind: &'static ServerKind) -> (Database, String) {
    let database = Database::start(kind).await;
    let dialect = if kind.name == POSTGRES.name {
        "postgres"
    } else {
        "mysql"
    };
    database
        .session(&read(format!("{RECIPES_SHOP}/{dialect}.sql")))
        .await;
    let url = jdbc_url(&database);
    (database, url)
}

fn jdbc_url(database: &Database) -> String {
    let ip = database.node.ip;
    if database.node.kind.name == POSTGRES.name {
        format!(
            "jdbc:postgresql://{ip}/shop?user=flashlock&{}",
            url_parameters("pgJDBC")
        )
    } else {
        format!(
            "jdbc:mysql://{ip}/shop?user=root&{}",
            url_parameters("Connector/J")
        )
    }
}

/// Returns the URL for MariaDB's own driver. `jdbc_url` uses MySQL's for both servers.
fn mariadb_driver_url(database: &Database) -> String {
    format!(
        "jdbc:mariadb://{}/shop?user=root&{}",
        database.node.ip,
        url_parameters("MariaDB Connector/J")
    )
}

/// Returns the URL of a database for one of the drivers.
type JdbcUrl = fn(&Database) -> String;

fn maven(shop: &str) -> Command {
    let mut command = Command::new("mvn");
    command.args(["--batch-mode", "--file", shop]);
    command
}

fn assert_java_tests_pass(shop: &str, env: &[(&str, String)]) {
    let output = maven(shop)
        .args(["test", "-DskipTests=false"])
        .envs(env.iter().cloned())
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && log.contains("Tests run"),
        "{env:?}: {log}"
    );
}

/// Returns the response of a load balancer that could not reach a process.
fn failed(status: u16) -> Answer {
    Answer {
        status,
        ..Answer::default()
    }
}

struct SpringShop {
    address: SocketAddr,
    http: reqwest::Client,
    process: Process,
}

impl SpringShop {
    async fn start(directory: &str, arguments: &[String]) -> Self {
        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap();
        let mut command = Command::new("java");
        command
            .args([
                "-XX:TieredStopAtLevel=1",
                "-jar",
                &format!("{directory}/target/shop.jar"),
            ])
            .arg(format!("--server.port={}", address.port()))
            .args(arguments)
            .stdout(Stdio::null());
        let shop = Self {
            address,
            http: flashlock_platform::http::http_client()
                .timeout(WAIT_MAX)
                .build()
                .unwrap(),
            process: Process::start(command).unwrap(),
        };
        shop.wait_until_listening().await;
        shop
    }

    async fn restart(&self) {
        self.process.restart().unwrap();
        self.wait_until_listening().await;
    }

    async fn wait_until_listening(&self) {
        eventually("the Spring shop listens", async || {
            tokio::net::TcpStream::connect(self.address).await.is_ok()
        })
        .await;
    }

    /// The status is 502 if the request has no response.
    async fn post_once(&self, path: &str, key: i64) -> Answer {
        let request = self.http.post(format!("http://{}{path}", self.address));
        match request.header("Idempotency-Key", key).send().await {
            Ok(response) => Answer {
                status: response.status().as_u16(),
                body: response.json().await.unwrap(),
                ..Answer::default()
            },
            Err(_) => failed(502),
        }
    }

    /// Repeats a request while it receives 503.
    async fn post(&self, path: &str, key: i64) -> Answer {
        final_answer(async |_| {
            let answer = self.post_once(path, key).await;
            assert!(!matches!(answer.status, 500 | 502), "{path}: {answer:?}");
            answer
        })
        .await
    }
}

/// Each user sends eight purchases of two products at once, to both processes, with one coupon for
/// half of them. Some orders are cancelled meanwhile.
async fn assert_two_processes_exceed_nothing(
    kind: &'static ServerKind,
    design: &str,
    foreign_key: Option<&str>,
) {
    let (database, url) = create_database(kind).await;
    let coupons =
        Vec::from_iter((0..USERS).map(|user| format!("({user}, {user}, FALSE)"))).join(", ");
    database
        .session(&format!(
            "{PRODUCTS}; INSERT INTO coupons VALUES {coupons}; {}",
            foreign_key.unwrap_or_default()
        ))
        .await;
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let arguments = [
        format!("--spring.datasource.url={url}"),
        format!("--shop.design={design}"),
        format!("--shop.stock-first={}", foreign_key.is_some()),
        format!("--shop.redis-url={}", redis[0].url()),
    ];
    let shops = join_all([0, 1].map(|_| SpringShop::start(RECIPES_SHOP, &arguments))).await;
    let post_to_both =
        async |path: String, key| join_all(shops.iter().map(|shop| shop.post(&path, key))).await;

    let mut random = StdRng::seed_from_u64(1);
    let buy = async |key: i64, quantity: u8| {
        let user = key / 8;
        let coupon = if key % 8 < 4 {
            format!("&coupon={user}")
        } else {
            String::new()
        };
        let path = format!(
            "/orders?user={user}&product={}&quantity={quantity}{coupon}",
            1 + key % 2
        );
        let answers = post_to_both(path, key).await;
        if let Some(order) = answers[0].body["order"].as_i64()
            && key % 7 == 0
        {
            for cancelled in post_to_both(format!("/orders/{order}/cancel?user={user}"), key).await
            {
                assert_eq!(cancelled.status, 200);
            }
        }
        answers
    };
    let purchases = (0..8 * USERS).map(|key| buy(key, random.random_range(1..=2)));
    let answers = stream::iter(purchases).buffer_unordered(32).concat().await;

    let context = format!("{design} on {}", kind.name);
    for query in VIOLATIONS {
        assert_eq!(database.numbers(query).await, [0; 0], "{context}: {query}");
    }
    let confirmed = BTreeSet::from_iter(answers.iter().filter_map(|it| it.body["order"].as_i64()));
    for ids in [
        "id FROM orders",
        "order_id FROM order_items",
        "order_id FROM outbox WHERE event = 'created'",
    ] {
        let stored = database.numbers(&format!("SELECT {ids} ORDER BY 1")).await;
        assert!(stored.iter().eq(&confirmed), "{context}: {ids}");
    }
    assert_eq!(
        BTreeSet::from_iter(
            answers
                .iter()
                .map(|it| it.body["outcome"].as_str().unwrap())
        ),
        [
            "CREATED",
            "EXISTING",
            "SOLD_OUT",
            "OVER_LIMIT",
            "COUPON_UNAVAILABLE"
        ]
        .into(),
        "{context}"
    );
}

mod alone {
    use super::*;

    #[tokio::test]
    #[ignore = "needs Maven and MySQL"]
    async fn the_spring_shop_passes_its_tests() {
        for (kind, url) in [
            (&MYSQL, jdbc_url as JdbcUrl),
            (&MARIADB, mariadb_driver_url),
            (&POSTGRES, jdbc_url),
        ] {
            let (database, _) = create_database(kind).await;
            let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
            let env = [
                ("SPRING_DATASOURCE_URL", url(&database)),
                ("SHOP_REDISURL", redis[0].url()),
            ];
            assert_java_tests_pass(RECIPES_SHOP, &env);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn two_processes_exceed_neither_the_stock_nor_a_limit_nor_a_coupon() {
        build_recipes_shop();
        let foreign_key =
            "ALTER TABLE orders ADD FOREIGN KEY (product_id) REFERENCES products (id)";
        for (kind, design, foreign_key) in [
            (&MYSQL, "batch", None),
            (&MYSQL, "batch", Some(foreign_key)),
            (&MYSQL, "update", None),
            (&MYSQL, "lock", None),
            (&POSTGRES, "batch", None),
            (&POSTGRES, "update", None),
        ] {
            assert_two_processes_exceed_nothing(kind, design, foreign_key).await;
        }
    }
}
