//! An operator changes the database while the service runs.

use std::fs;
use std::path::Path;

use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::{Lab, Node};
use serde_json::json;

use super::fixture::*;
use crate::service::link::{Break, Link};
use crate::service::shop::{Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn a_widened_column_needs_no_restart() {
    for (database, changes) in [
        (
            "postgres",
            [
                "ALTER TABLE orders ALTER reason TYPE varchar(500)",
                "ALTER TABLE payment ALTER outcome TYPE varchar(500)",
                "ALTER TABLE lock_lease ALTER owner TYPE varchar(500)",
            ],
        ),
        (
            "mariadb",
            [
                "ALTER TABLE orders MODIFY reason TEXT",
                "ALTER TABLE payment MODIFY outcome VARCHAR(500) NOT NULL",
                "ALTER TABLE outbox MODIFY payload LONGTEXT NOT NULL",
            ],
        ),
    ] {
        let shop = &Shop::open(database, 2, "").await;
        sell_out_each(shop, &DATABASE_STRATEGIES).await;
        let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
        let order = shop.buy(0, activity, "ann", "1", "tea").await.id();
        assert_eq!(shop.state(&order).await, "200 PENDING_PAYMENT");

        for change in changes {
            shop.execute(change).await;
        }
        assert_eq!(
            shop.state(&order).await,
            "200 PENDING_PAYMENT",
            "{database}"
        );
        assert_eq!(shop.pay(1, &order, "ann", "1").await, "200 APPLIED");
        // Dropping the shop asserts that no statement has caused a 500.
        sell_out_each(shop, &DATABASE_STRATEGIES).await;
    }
}

async fn open_with_url_file(node: &Node, file: &Path) -> Shop {
    let variables = [
        ("FLASHLOCK_BIN", env!("CARGO_BIN_EXE_flashlock").to_string()),
        ("OPTIONS", format!("--database-url-file {}", file.display())),
    ];
    let mut shop = Shop::open_on("", 0, "", &[(DATABASE_URL, node.url())]).await;
    let service = Lab::of_process().start(&FLASHLOCK, &variables).await;
    shop.services.push(service.unwrap().remove(0).into());
    shop
}

/// Vault creates a user for each lease, and drops it without ending its sessions.
#[tokio::test(flavor = "multi_thread")]
async fn sales_and_jobs_continue_after_the_previous_user_is_dropped() {
    for (kind, heading, scheme, sessions, revoke) in [
        (
            &POSTGRES,
            "PostgreSQL role",
            "postgres",
            "pg_stat_activity WHERE usename",
            "DROP OWNED BY shop2; DROP ROLE shop2",
        ),
        (
            &MARIADB,
            "MariaDB and MySQL user",
            "mysql",
            "information_schema.processlist WHERE user",
            "DROP USER shop2",
        ),
    ] {
        let node = start(kind).await;
        assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
        let create = async |user| sql(&node, &documented(heading).replace("shop", user)).await;
        let file = tempfile::NamedTempFile::new().unwrap();
        let publish = |user: &str| {
            let url = format!("{scheme}://{user}:{SECRET}@{}/flashlock", node.ip);
            fs::write(&file, url).unwrap();
        };
        create("shop1").await;
        publish("shop1");
        let shop = &open_with_url_file(&node, file.path()).await;
        let activity = &shop.create("db-version", &[("cup", 9)], json!({})).await;

        create("shop2").await;
        publish("shop2");
        let old_sessions = format!("SELECT COUNT(*) FROM {sessions} = 'shop1'");
        eventually("the old sessions end", async || {
            shop.number(&old_sessions).await == 0
        })
        .await;
        sell_out_each(shop, &["db-conditional-update", "db-unique-insert"]).await;

        // This time, the service has no chance to notice the file before the user is dropped.
        create("shop3").await;
        shop.services[0].process.pause().await;
        publish("shop3");
        sql(&node, revoke).await;
        shop.services[0].process.resume();
        // Dropping the shop asserts that no statement has caused a 500.
        sell_out_each(shop, &["db-conditional-update", "db-unique-insert"]).await;

        shop.execute("UPDATE activity_sku SET available = 1 WHERE sku = 'cup'")
            .await;
        eventually("the stock audit repairs the count", async || {
            shop.books(activity).await["stock"][0]["available"] == 9
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_connections_take_their_credentials_from_the_file() {
    for (kind, user, rotate, scheme) in [
        (
            &POSTGRES,
            "PostgreSQL role",
            "ALTER ROLE shop PASSWORD",
            "postgres",
        ),
        (
            &MARIADB,
            "MariaDB and MySQL user",
            "ALTER USER shop IDENTIFIED BY",
            "mysql",
        ),
    ] {
        let node = start(kind).await;
        assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
        sql(&node, &documented(user)).await;
        if scheme == "postgres" {
            let require_password = "sed -i '1i host all shop all scram-sha-256' data/pg_hba.conf";
            node.sh(require_password).await.unwrap();
            sql(&node, "SELECT pg_reload_conf()").await;
        }

        let link = Link::to(&node).await;
        let url = format!("{scheme}://shop:{SECRET}@{}/flashlock", node.ip);
        let (_, url) = link.option(&node, (DATABASE_URL, url));
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, &url).unwrap();
        let shop = open_with_url_file(&node, file.path()).await;

        // This strategy also needs the pool of the database lock.
        let activity = &shop
            .create("db-unique-insert", &[("tea", 9)], json!({}))
            .await;
        let reconnect_and_buy = async |user| {
            link.fail(Break::Cut);
            assert!(shop.buy(0, activity, user, "1", "tea").await.status < 300);
        };
        reconnect_and_buy("ann").await;

        sql(&node, &format!("{rotate} 'new-{SECRET}'")).await;
        link.fail(Break::Cut);
        let refused = shop.click(0, activity, "bob", "1", "tea").await;
        assert_eq!(refused, "503 unavailable", "{scheme}");
        let rotated = url.replace(SECRET, &format!("new-{SECRET}"));
        fs::write(&file, format!("{rotated}\n")).unwrap();
        reconnect_and_buy("bob").await;

        let wait_for_alarm = async |text| {
            eventually(text, async || shop.alarms(0).await.contains(text)).await;
        };
        fs::write(&file, rotated.replace("/flashlock", "/other")).unwrap();
        wait_for_alarm("needs a restart").await;
        reconnect_and_buy("cat").await;
        fs::remove_file(&file).unwrap();
        wait_for_alarm("cannot be read").await;
        reconnect_and_buy("dan").await;

        fs::write(&file, &rotated).unwrap();
        eventually("the alarm ends", async || {
            !shop.alarms(0).await.contains("--database-url-file")
        })
        .await;
        assert!(!shop.services[0].log().contains(SECRET));
    }
}
