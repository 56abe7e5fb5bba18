//! Runs the shop whose handler the guide prints, on the guide's schema.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;

use super::{JdbcUrl, SpringShop, assert_java_tests_pass, jdbc_url, mariadb_driver_url, maven};
use crate::docs::{CONVERSION_GUIDE, GUIDE, code_block_with, code_blocks, read};
use crate::service::java_shop::Database;

const SHOP: &str = "examples/shops/one-unit";
/// A rollback does not undo the writes to a MyISAM table.
const COUNT_INSERTS: &str = "CREATE TABLE inserted (id BIGINT) ENGINE = MyISAM;
    CREATE TRIGGER counter AFTER INSERT ON orders FOR EACH ROW INSERT INTO inserted VALUES (NEW.id)";

async fn create_database(kind: &'static ServerKind) -> Database {
    let guide = read(GUIDE);
    let index = usize::from(kind.name == POSTGRES.name);
    let database = Database::start(kind).await;
    database.session(code_blocks(&guide, "sql")[index]).await;
    database
}

#[test]
fn the_handlers_send_the_statements_of_the_guide() {
    let squeeze = |text: &str| text.replace(['"', '+', ';', ' ', '\n'], "");
    let handlers = ["PurchaseHandler", "PostgresPurchaseHandler"]
        .map(|class| read(format!("{SHOP}/src/main/java/shop/{class}.java")));
    let source = squeeze(&handlers.concat());

    let guide = read(GUIDE);
    let batch = code_block_with(&guide, "sql", "stock - :n");
    let update = batch.lines().find(|line| line.starts_with("UPDATE"));
    for statement in [
        code_block_with(&guide, "sql", "o.live = 1"),
        code_block_with(&guide, "sql", "LATERAL"),
        update.unwrap().split_once("--").unwrap().0,
    ] {
        let statement = statement.replace(":user, …", ":users");
        assert!(source.contains(&squeeze(&statement)), "{statement}");
    }
}

mod alone {
    use super::*;

    #[tokio::test]
    #[ignore = "needs Maven and MySQL"]
    async fn the_one_unit_shop_passes_its_tests() {
        for (kind, url) in [
            (&MYSQL, jdbc_url as JdbcUrl),
            (&MARIADB, jdbc_url),
            (&MARIADB, mariadb_driver_url),
            (&POSTGRES, jdbc_url),
        ] {
            let database = create_database(kind).await;
            assert_java_tests_pass(SHOP, &[("SPRING_DATASOURCE_URL", url(&database))]);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn the_printed_warm_up_runs_the_writes_and_the_route_but_creates_no_order() {
        let build = maven(SHOP).args(["--quiet", "package"]).status();
        assert!(build.unwrap().success());
        let database = create_database(&MYSQL).await;
        database
            .session("INSERT INTO products VALUES (999, 0)")
            .await;
        database.session(COUNT_INSERTS).await;
        let url = format!("--spring.datasource.url={}", jdbc_url(&database));
        let shop = SpringShop::start(SHOP, &[url]).await;

        let command = code_block_with(&read(CONVERSION_GUIDE), "sh", "curl")
            .replace(":8080", &format!(":{}", shop.address.port()));
        let mut shell = tokio::process::Command::new("sh");
        let output = shell.args(["-c", &command]).output().await.unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "20000 409");
        for (table, rows) in [("inserted", 300 * 50), ("orders", 0), ("products", 1)] {
            let count = format!("SELECT COUNT(*) FROM {table}");
            assert_eq!(database.numbers(&count).await, [rows], "{table}");
        }
    }
}
