//! The advice for pgx, go-sql-driver/mysql and pgJDBC holds with those drivers.

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::{POSTGRES, STANDBY};
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use tokio::process::Command;

use super::guide::{Guide, TIMEOUTS_PAGE, send};
use crate::docs::{code_blocks, files, read, url_parameters};
use crate::service::java_shop::Database;
use crate::service::shop::eventually;
use crate::service::topology::postgres::start_pooler;

const GO_PAGE: &str = "examples/guides/deduct-stock-in-go.md";
const GO_MODULE: &str = "examples/shops/go";
const POOLER_CONNECTIONS: usize = 3;

fn words(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Returns the Go module without its tests.
fn go_source() -> String {
    let mut sources = files(GO_MODULE.as_ref(), ".go");
    sources.retain(|file| !file.to_string_lossy().ends_with("_test.go"));
    words(&sources.iter().map(read).collect::<String>())
}

/// Replaces each parameter of a statement for one buyer with the placeholder for its position.
fn with_placeholders(statement: &str, placeholder: fn(usize) -> String) -> String {
    let statement = statement.trim_end_matches(';').replace(", …", "");
    let mut parameters = Vec::from_iter(
        [":order", ":product", ":user"]
            .into_iter()
            .filter(|name| statement.contains(name)),
    );
    parameters.sort_by_key(|name| statement.find(name));
    std::iter::zip(1.., parameters).fold(statement, |sql, (position, name)| {
        sql.replace(name, &placeholder(position))
    })
}

fn numbered(position: usize) -> String {
    format!("${position}")
}

fn question_mark(_position: usize) -> String {
    "?".to_string()
}

/// Returns the parameters that replace those of the guide behind PgBouncer.
fn pooler_parameters(driver: &str) -> String {
    let page = read(TIMEOUTS_PAGE);
    let (_, row) = page.split_once(&format!("| {driver} | `")).unwrap();
    row.split_once('`').unwrap().0.to_string()
}

fn postgres_url(node: &Node) -> String {
    format!("postgres://flashlock@{}/shop?sslmode=disable", node.ip)
}

fn pgx_url(node: &Node) -> String {
    format!("{}&{}", postgres_url(node), url_parameters("pgx"))
}

async fn stdout(command: &mut Command) -> String {
    let output = command.kill_on_drop(true).output().await.unwrap();
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{command:?}: {printed}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    printed
}

/// Runs the module's tests whose names start with `prefix`.
async fn assert_go_tests_pass(prefix: &str, env: &[(&str, String)]) {
    let mut go = Command::new("go");
    // `make lint-go` compiles the dependencies with the same flags.
    go.args([
        "test",
        "-gcflags=all=-N -l",
        "-count=1",
        "-v",
        "-run",
        prefix,
    ])
    .current_dir(GO_MODULE)
    .envs(env.iter().cloned());
    let printed = stdout(&mut go).await;
    assert!(
        printed.contains(&format!("--- PASS: {prefix}")),
        "{printed}"
    );
}

/// Starts PgBouncer for the printed role, and opens all of its server connections, which it rotates.
async fn start_full_pooler(guide: &Guide, database: &Database) -> Node {
    let role = guide.role.text().replace("ROLE sale", "ROLE flashlock");
    database.session(&role).await;
    let pooler = start_pooler(&database.node, POOLER_CONNECTIONS).await;

    let pooled = Database {
        url: postgres_url(&pooler),
        node: pooler,
    };
    let transactions = join_all((0..POOLER_CONNECTIONS).map(|_| pooled.session("BEGIN"))).await;
    for mut transaction in transactions {
        send(&mut transaction, "COMMIT").await.unwrap();
    }
    pooled.node
}

#[test]
fn the_page_about_go_quotes_the_module() {
    let source = go_source();
    let page = read(GO_PAGE);
    let blocks = code_blocks(&page, "go");
    assert!(!blocks.is_empty());
    for block in blocks {
        assert!(source.contains(&words(block)), "{block}");
    }
}

#[test]
fn the_go_module_sends_the_statements_of_the_guide() {
    let source = go_source();
    for (kind, placeholder) in [
        (&POSTGRES, numbered as fn(usize) -> String),
        (&MARIADB, question_mark),
    ] {
        let guide = Guide::read(kind);
        let writes = guide.conditional_update.0.iter();
        for statement in writes
            .filter(|it| it.sql.contains(':'))
            .chain(&guide.read.0)
        {
            let sql = with_placeholders(&statement.sql, placeholder);
            assert!(source.contains(&format!("{sql}`")), "{sql}");
        }
    }
}

#[tokio::test]
#[ignore = "needs Go"]
async fn the_go_module_sells_on_postgres() {
    let database = Guide::read(&POSTGRES).create_database().await;
    assert_go_tests_pass("TestPostgres", &[("POSTGRES_URL", pgx_url(&database.node))]).await;
}

#[tokio::test]
#[ignore = "needs Go and MySQL"]
async fn the_go_module_sells_on_mysql_and_outlasts_a_frozen_server() {
    let test = async |kind| {
        let database = Guide::read(kind).create_database().await;
        let parameters = url_parameters("go-sql-driver/mysql");
        let url = format!("root@tcp({})/shop?{parameters}", database.node.ip);
        let pid = database.node.process.id().to_string();
        assert_go_tests_pass("TestMySQL", &[("MYSQL_URL", url), ("MYSQL_PID", pid)]).await;
    };
    tokio::join!(test(&MYSQL), test(&MARIADB));
}

#[tokio::test]
#[ignore = "needs Go"]
async fn the_go_module_reveals_no_order_that_the_standby_lacks() {
    let test = async |prefix| {
        let mut nodes = Lab::of_process().start(&STANDBY, &[]).await.unwrap();
        let standby = nodes.pop().unwrap();
        let node = nodes.pop().unwrap();
        node.create_database("shop").await.unwrap();

        sqlx::any::install_default_drivers();
        let primary = Database {
            url: postgres_url(&node),
            node,
        };
        primary.session(&Guide::read(&POSTGRES).schema.text()).await;
        let query = "psql -h $IP -U flashlock shop -Xc 'TABLE orders'";
        let has_schema = async || standby.sh(query).await.is_ok();
        eventually("the standby has the schema", has_schema).await;

        let urls = [
            ("POSTGRES_URL", pgx_url(&primary.node)),
            ("STANDBY_URL", pgx_url(&standby)),
        ];
        assert_go_tests_pass(prefix, &urls).await;
    };
    tokio::join!(test("TestStandby"), test("TestFailover"));
}

#[tokio::test]
#[ignore = "needs Go"]
async fn pgx_needs_its_printed_parameter_behind_pgbouncer() {
    let guide = Guide::read(&POSTGRES);
    let database = guide.create_database().await;
    let pooler = start_full_pooler(&guide, &database).await;
    let env = [
        ("PGBOUNCER_URL", postgres_url(&pooler)),
        ("PGBOUNCER_PARAMETERS", pooler_parameters("pgx")),
    ];
    assert_go_tests_pass("TestPgBouncer", &env).await;
}

#[tokio::test]
#[ignore = "needs Maven"]
async fn pgjdbc_needs_its_printed_parameter_behind_pgbouncer() {
    let jars = tempfile::tempdir().unwrap();
    let mut maven = Command::new("mvn");
    maven
        .args([
            "--quiet",
            "--batch-mode",
            "--file",
            "examples/shops/recipes",
        ])
        .args([
            "dependency:copy-dependencies",
            "-DincludeArtifactIds=postgresql",
        ])
        .arg(format!("-DoutputDirectory={}", jars.path().display()));
    stdout(&mut maven).await;

    let guide = Guide::read(&POSTGRES);
    let database = guide.create_database().await;
    let pooler = start_full_pooler(&guide, &database).await;
    let run = async |parameters: &str| {
        let mut java = Command::new("java");
        java.arg("-cp")
            .arg(jars.path().join("*"))
            .arg("tests/service/recipes/PreparedStatements.java")
            .arg(format!(
                "jdbc:postgresql://{}/shop?user=flashlock&{parameters}",
                pooler.ip
            ))
            .arg(with_placeholders(&guide.read.text(), question_mark));
        stdout(&mut java).await
    };

    assert_eq!(run(&pooler_parameters("pgJDBC")).await, "ok\n");
    let by_default = run("").await;
    assert!(by_default.contains("prepared statement"), "{by_default}");
}
