//! Runs processes of the Java reference shop, and its tests in Java.

use std::net::TcpListener;
use std::process::Command;

use flashlock_lab::process::Process;
use flashlock_lab::server::ServerKind;
use flashlock_lab::{Lab, Node};
use sqlx::{AnyConnection, AssertSqlSafe, Connection};

use super::shop::{Answer, WAIT_MAX, eventually, final_answer};
use crate::audit::java::build_shop;
use crate::docs::read;

/// A database server that no other test uses.
pub struct Database {
    pub node: Node,
    pub url: String,
}

/// One process, with a port for each of its designs.
pub struct JavaShop {
    pub process: Process,
    ports: Vec<String>,
    http: reqwest::Client,
}

impl Database {
    pub async fn start(kind: &'static ServerKind) -> Self {
        Self::start_with(kind, "").await
    }

    /// Passes `options` to the server's program.
    pub async fn start_with(kind: &'static ServerKind, options: &str) -> Self {
        let env = [("OPTIONS", options.to_string())];
        sqlx::any::install_default_drivers();
        let node = Lab::of_process().start(kind, &env).await.unwrap().remove(0);
        let url = node.create_database("shop").await.unwrap();
        Self { node, url }
    }

    pub async fn with_java_schema(kind: &'static ServerKind) -> Self {
        let database = Self::start(kind).await;
        database
            .session(&read("examples/shops/java/schema.sql"))
            .await;
        database
    }

    fn jdbc_url(&self) -> String {
        format!("jdbc:mysql://{}/shop?user=root", self.node.ip)
    }

    /// Returns a new connection that has executed `sql`.
    pub async fn session(&self, sql: &str) -> AnyConnection {
        let mut connection = AnyConnection::connect(&self.url).await.unwrap();
        let statements = sqlx::raw_sql(AssertSqlSafe(sql.to_string()));
        statements.execute(&mut connection).await.unwrap();
        connection
    }

    /// Returns the first column of a query's rows.
    pub async fn numbers(&self, sql: &str) -> Vec<i64> {
        let mut connection = AnyConnection::connect(&self.url).await.unwrap();
        let query = sqlx::query_scalar(AssertSqlSafe(sql.to_string()));
        query.fetch_all(&mut connection).await.unwrap()
    }
}

impl JavaShop {
    pub async fn start(database: &Database, designs: &[&str], env: &[(&str, String)]) -> Self {
        build_shop();
        let listeners: Vec<_> = designs
            .iter()
            .map(|_| TcpListener::bind("127.0.0.1:0").unwrap())
            .collect();
        let ports: Vec<_> = listeners
            .into_iter()
            .map(|it| it.local_addr().unwrap().port().to_string())
            .collect();

        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = Command::new("target/shops/java/shop");
        command
            .env("DESIGN", designs.join(","))
            .env("PORT", ports.join(","))
            .env("JDBC_URL", database.jdbc_url())
            .envs(env.iter().cloned())
            .stderr(log.reopen().unwrap());
        let shop = Self {
            process: Process::start(command).unwrap(),
            ports,
            http: flashlock_platform::http::http_client()
                .timeout(WAIT_MAX)
                .build()
                .unwrap(),
        };
        let listens = async || {
            assert!(shop.process.ended().is_none(), "{}", read(log.path()));
            shop.post(designs.len() - 1, "/").await.status == 404
        };
        eventually("the Java shop listens", listens).await;
        shop
    }

    /// Sends one request to the design with this index. The status is 502 if it has no response.
    pub async fn post(&self, design: usize, path: &str) -> Answer {
        let url = format!("http://127.0.0.1:{}{path}", self.ports[design]);
        match self.http.post(url).send().await {
            Ok(response) => Answer {
                status: response.status().as_u16(),
                headers: response.headers().clone(),
                body: response.json().await.unwrap_or_default(),
            },
            Err(_) => Answer {
                status: 502,
                ..Answer::default()
            },
        }
    }

    pub async fn create_product(&self, design: usize, stock: usize) -> i64 {
        let created = self.post(design, &format!("/products?stock={stock}")).await;
        created.body["product"].as_i64().unwrap()
    }

    pub async fn click(&self, design: usize, product: i64, user: usize) -> Answer {
        self.post(design, &format!("/orders?product={product}&user={user}"))
            .await
    }

    /// Repeats a purchase until it is decided.
    pub async fn buy(&self, design: usize, product: i64, user: usize) -> Answer {
        final_answer(async |_| self.click(design, product, user).await).await
    }
}

mod alone {
    use flashlock_lab::server::mariadb::MARIADB;
    use flashlock_lab::server::mysql::MYSQL;

    use super::*;

    #[tokio::test]
    #[ignore = "needs Maven and MySQL"]
    async fn batches_pass_their_tests() {
        build_shop();
        let build = Command::new("bash")
            .arg("tests/service/java_shop/build.sh")
            .status();
        assert!(build.unwrap().success());

        for (kind, options) in [
            (&MYSQL, ""),
            (&MARIADB, ""),
            (&MARIADB, "&sessionVariables=innodb_snapshot_isolation=ON"),
        ] {
            let database = Database::with_java_schema(kind).await;
            let output = Command::new("java")
                .current_dir("target/shops/java")
                .args(["-cp", "tests:classes:lib/*", "BatchesTest"])
                .arg(database.jdbc_url() + options)
                .output()
                .unwrap();
            let log = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{}{options}: {log}", kind.name);
            let explains_a_split = |line: &str| {
                line.contains("Splitting a batch") && line.to_lowercase().contains("constraint")
            };
            assert!(log.lines().any(explains_a_split), "{log}");
        }
    }
}
