//! The database responds, but refuses writes.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use flashlock_lab::Node;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use serde_json::json;
use tokio::process::Command;

use super::fixture::*;
use crate::service::shop::Shop;

const GAUGE: &str = "flashlock_database_writes_failing";
/// These take different paths to the database. The lock's fence is claimed by a separate write.
const STRATEGIES: [&str; 3] = ["db-conditional-update", "db-for-update", "redis-set-nx"];

/// Creates a sale for each of [`STRATEGIES`]. Each is then sold by its own service, which has its own alarm.
async fn create_sales(shop: &Shop) -> Vec<String> {
    let mut sales = Vec::new();
    for strategy in STRATEGIES {
        sales.push(shop.create(strategy, &[("tea", 999)], json!({})).await);
    }
    sales
}

/// Lets purchases fail with `response`, and waits for the alarm of each sale's service.
async fn assert_alarms(shop: &Shop, sales: &[String], response: &str, cause: &str) {
    for (service, sale) in sales.iter().enumerate() {
        for _ in 0..3 {
            let refused = shop.click(service, sale, "refused", "1", "tea").await;
            assert_eq!(refused, response, "{cause}, sale {service}");
        }
    }
    for service in 0..sales.len() {
        wait_for_alarm(shop, service, "writes to the database keep failing").await;
        let overview = shop.get(service, "/v1/overview").await.body["alarms"].to_string();
        for alarms in [overview, shop.alarms(service).await] {
            assert!(alarms.contains(cause), "{alarms}");
        }
        assert_eq!(shop.metric(service, GAUGE).await, 1.0);
        assert_eq!(shop.get(service, "/readyz").await.status, 200);
    }
}

async fn assert_recovers(shop: &Shop, sales: &[String], user: &str) {
    for (service, sale) in sales.iter().enumerate() {
        assert_eq!(shop.buy(service, sale, user, "1", "tea").await.status, 201);
        assert_eq!(shop.metric(service, GAUGE).await, 0.0);
        assert_eq!(shop.alarms(service).await, "{}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_under_sqlite_raises_an_alarm_until_it_has_room() {
    // The service runs in a mount namespace, where its disk is a small tmpfs.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let disk = dir.path().join("disk");
    fs::create_dir(&disk).unwrap();
    let disk = disk.display();
    let binary = env!("CARGO_BIN_EXE_flashlock");
    let program = dir.path().join("flashlock");
    let script = format!(
        "#!/bin/sh\nexec unshare --mount sh -c \
         'mount -t tmpfs -o size=16m small {disk} && exec \"$0\" \"$@\"' {binary} \"$@\""
    );
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();

    let url = format!("sqlite:{disk}/sale.db");
    let mut shop = Shop::open_on("", 0, "", &[(DATABASE_URL, url.clone())]).await;
    shop.start_service(&[("FLASHLOCK_BIN", program.display().to_string())])
        .await;
    let sales = [shop.create(STRATEGIES[0], &[("tea", 9)], json!({})).await];
    let process = shop.services[0].process.id().to_string();
    let doctor = async || {
        let output = Command::new("nsenter")
            .args(["--mount", "--target", &process, binary, "doctor"])
            .args(["--database-url", &url])
            .output();
        let output = output.await.unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        (output.status.code(), printed)
    };

    let filler = format!("/proc/{process}/root{disk}/filler");
    let error = fs::write(&filler, vec![1; 17 << 20]).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    assert_alarms(&shop, &sales, "503 unavailable", "disk is full").await;
    wait_for_warning(&shop, "the disk is full").await;
    let (status, printed) = doctor().await;
    assert_eq!(status, Some(1), "{printed}");
    assert!(printed.contains("the disk is full"), "{printed}");

    fs::remove_file(filler).unwrap();
    assert_recovers(&shop, &sales, "ann").await;
    assert_eq!(shop.books(&sales[0]).await["stock"][0]["available"], 8);
    let (status, printed) = doctor().await;
    assert_eq!(status, Some(0), "{printed}");
}

/// A change to a server that makes purchases fail.
struct Obstacle {
    create: &'static str,
    remove: &'static str,
    response: &'static str,
    cause: &'static str,
    doctor_status: i32,
}

async fn assert_obstacles_raise_alarms(node: &Node, url: String, obstacles: &[Obstacle]) {
    let doctor = &format!("doctor --database-url {url}");
    let mut shop = Shop::open_on("", STRATEGIES.len(), "", &[(DATABASE_URL, url)]).await;
    let sales = create_sales(&shop).await;

    for (index, obstacle) in obstacles.iter().enumerate() {
        sql(node, obstacle.create).await;
        assert_alarms(&shop, &sales, obstacle.response, obstacle.cause).await;
        assert_run(
            doctor,
            obstacle.doctor_status,
            &[obstacle.cause, "Remedy: "],
        )
        .await;

        sql(node, obstacle.remove).await;
        assert_recovers(&shop, &sales, &format!("u{index}")).await;
        assert_run(doctor, 0, &["inserted and rolled back"]).await;
    }

    let orders = (obstacles.len() * sales.len()).to_string();
    for table in ["orders", "outbox"] {
        let count = sql(node, &format!("SELECT COUNT(*) FROM {table}")).await;
        assert_eq!(count, orders, "{table}");
    }
    // The log reports the statements that the server has refused.
    shop.services.clear();
}

/// Starts a server with the schema and the restricted user of the manual, and returns that user's URL.
async fn start_with_user(kind: &'static ServerKind, heading: &str, scheme: &str) -> (Node, String) {
    let node = start(kind).await;
    assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
    sql(&node, &documented(heading)).await;
    let url = format!("{scheme}://shop:{SECRET}@{}/flashlock", node.ip);
    (node, url)
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_writes_raise_an_alarm_on_postgres() {
    let (node, url) = start_with_user(&POSTGRES, "PostgreSQL role", "postgres").await;
    let obstacles = [
        Obstacle {
            create: "REVOKE UPDATE ON activity_sku FROM shop",
            remove: "GRANT UPDATE ON activity_sku TO shop",
            response: "500 internal",
            cause: "permission denied for table activity_sku",
            doctor_status: 1,
        },
        Obstacle {
            create: "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql \
                     AS 'BEGIN RAISE ''closed for stocktaking''; END'; \
                     CREATE TRIGGER refuse BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION refuse()",
            remove: "DROP FUNCTION refuse CASCADE",
            response: "500 internal",
            cause: "closed for stocktaking",
            doctor_status: 0,
        },
        Obstacle {
            create: "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql \
                     AS 'BEGIN RAISE disk_full USING MESSAGE = ''could not extend file''; END'; \
                     CREATE TRIGGER refuse BEFORE INSERT ON outbox FOR EACH ROW EXECUTE FUNCTION refuse()",
            remove: "DROP FUNCTION refuse CASCADE",
            response: "503 unavailable",
            cause: "could not extend file",
            doctor_status: 1,
        },
    ];
    assert_obstacles_raise_alarms(&node, url, &obstacles).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_writes_raise_an_alarm_on_mariadb() {
    let (node, url) = start_with_user(&MARIADB, "MariaDB and MySQL user", "mysql").await;
    let obstacles = [
        Obstacle {
            create: "CREATE TRIGGER refuse BEFORE INSERT ON outbox FOR EACH ROW \
                     SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1114, MESSAGE_TEXT = 'The table is full'",
            remove: "DROP TRIGGER refuse",
            response: "503 unavailable",
            cause: "The table is full",
            doctor_status: 1,
        },
        Obstacle {
            create: "SET GLOBAL read_only = ON",
            remove: "SET GLOBAL read_only = OFF",
            response: "503 unavailable",
            cause: "read-only",
            doctor_status: 1,
        },
    ];
    assert_obstacles_raise_alarms(&node, url, &obstacles).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_table_that_refuses_writes_raises_an_alarm() {
    let (node, url) = start_with_user(&POSTGRES, "PostgreSQL role", "postgres").await;
    let shop = &Shop::open_on("", 1, "", &[(DATABASE_URL, url)]).await;
    let settings = json!({"lock": {"wait_ms": 200}});
    let sales = [shop
        .create("db-unique-insert", &[("tea", 9)], settings)
        .await];

    sql(&node, "REVOKE INSERT, UPDATE ON lock_lease FROM shop").await;
    assert_alarms(
        shop,
        &sales,
        "503 unavailable",
        "permission denied for table lock_lease",
    )
    .await;
    sql(&node, "GRANT INSERT, UPDATE ON lock_lease TO shop").await;
    assert_recovers(shop, &sales, "ann").await;
}
