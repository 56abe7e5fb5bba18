//! The timeouts that we recommend end the stall that a frozen process causes, and spare an idle one.

use std::time::Duration;

use flashlock_lab::Lab;
use flashlock_lab::process::Process;
use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_trial::definition::{Deduction, Design, Front};
use futures::future::join_all;
use serde_json::json;
use sqlx::any::AnyPoolOptions;
use sqlx::{AnyPool, Connection};
use tokio::time::{sleep, timeout};

use super::java_shop::{Database, JavaShop};
use super::shop::{Shop, eventually, lock_waits};
use crate::audit::java::DESIGNS;

/// The stall that the guide promises not to exceed.
pub const STALL_MAX: Duration = Duration::from_secs(15);
const IDLE_TIME: Duration = Duration::from_secs(60);
/// The buyers of each product in each process. If the frozen ones got the row in turn, the stall
/// would last for three idle timeouts.
const BUYERS: usize = 3;

/// Starts two processes that sell with ordinary transactions.
async fn open_twin(database: &Database) -> Shop {
    let servers = [(POSTGRES.option, database.url.clone())];
    Shop::open_on("", 2, "--ordinary-statements 0 --without-jobs", &servers).await
}

async fn create_activity(shop: &Shop, design: Design) -> String {
    // The id of an activity names its design.
    let id = format!(
        "{:08x}-0000-4000-8000-f1a5410c{:02x}00",
        rand::random::<u32>(),
        design.id_byte()
    );
    let (strategy, terms) = match design.deduction {
        Deduction::Buckets => ("db-buckets", json!({"id": id, "buckets": 2})),
        _ => ("db-conditional-update", json!({"id": id})),
    };
    shop.create(strategy, &[("tea", 100)], terms).await
}

/// Blocks `purchases` behind the rows of `tables`, and freezes their process once `waiters`
/// connections wait. One frozen connection then gets each row, and the others stay in its queue.
async fn freeze_while_waiting(
    database: &Database,
    tables: &[&str],
    process: &Process,
    purchases: impl Future,
    waiters: usize,
) {
    let locks = String::from_iter(
        tables
            .iter()
            .map(|table| format!("SELECT * FROM {table} FOR UPDATE;")),
    );
    let blocker = database.session(&format!("BEGIN; {locks}")).await;
    let are_waiting = async || lock_waits(&mut database.session("SELECT 1").await).await >= waiters;
    let freeze = async {
        eventually("the buyers wait for the rows", are_waiting).await;
        process.pause().await;
    };
    tokio::select! {
        _ = purchases => panic!("the purchases were not blocked"),
        () = freeze => {}
    }
    blocker.close().await.unwrap();
}

/// Returns the ids of MySQL's other sessions on the shop's database.
async fn sessions(observer: &AnyPool) -> Vec<i64> {
    let ids = "SELECT CAST(id AS SIGNED) FROM information_schema.processlist
        WHERE db = 'shop' AND id <> CONNECTION_ID() ORDER BY id";
    sqlx::query_scalar(ids).fetch_all(observer).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_twin_opens_a_sale_after_an_idle_minute() {
    let on = async |kind| {
        let database = Database::start(kind).await;
        let shop = open_twin(&database).await;
        let activity = create_activity(&shop, Design::UPDATE_LAST).await;
        // The twin neither tests a connection nor retries, so a closed one would fail a purchase.
        let click = async |user: usize| {
            shop.click(0, &activity, &user.to_string(), "1", "tea")
                .await
                .status
        };
        assert_eq!(join_all((0..8).map(click)).await, [201; 8]);
        sleep(IDLE_TIME).await;
        assert_eq!(join_all((8..16).map(click)).await, [201; 8]);
    };
    join_all([&POSTGRES, &MARIADB].map(on)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Maven and MySQL"]
async fn the_java_shop_opens_a_sale_after_an_idle_minute_on_the_same_connections() {
    let database = Database::with_java_schema(&MYSQL).await;
    let shop = JavaShop::start(&database, &["update-last"], &[]).await;
    let product = shop.create_product(0, 100).await;
    // With a connection per query, MySQL could still list the previous one.
    let single = AnyPoolOptions::new().max_connections(1);
    let observer = single.connect(&database.url).await.unwrap();
    eventually("the pool is full", async || {
        sessions(&observer).await.len() == 32
    })
    .await;
    let before = sessions(&observer).await;

    sleep(IDLE_TIME).await;
    let click = async |user| shop.click(0, product, user).await.status;
    assert_eq!(join_all((0..64).map(click)).await, [201; 64]);
    assert_eq!(sessions(&observer).await, before);
}

async fn assert_the_twin_resumes(kind: &'static ServerKind, designs: &[Design]) {
    let database = Database::start(kind).await;
    let shop = open_twin(&database).await;
    let mut activities = Vec::new();
    for &design in designs {
        activities.push(create_activity(&shop, design).await);
    }
    let buy_all = async |process| {
        let buy = async |n: usize| {
            let user = format!("{process}-{n}");
            let answer = shop
                .buy_at(process, &activities[n / BUYERS], &user, "1", "tea")
                .await;
            assert!(matches!(answer.status, 200 | 201), "{answer:?}");
        };
        join_all((0..activities.len() * BUYERS).map(buy)).await
    };

    // The last design, a Redis lock or a batch, uses only one connection.
    let waiters = (activities.len() - 1) * BUYERS + 1;
    let victim = &shop.services[0].process;
    let tables = &["activity_sku", "stock_bucket"];
    freeze_while_waiting(&database, tables, victim, buy_all(0), waiters).await;
    timeout(STALL_MAX, buy_all(1)).await.expect(kind.name);

    for activity in &activities {
        assert_eq!(shop.live_orders(activity).await, BUYERS as i64);
    }
}

async fn assert_the_java_shop_resumes(kind: &'static ServerKind) {
    const STOCK: usize = 160;
    // The design `lua` locks no row.
    let designs: Vec<_> = DESIGNS.into_iter().filter(|it| *it != "lua").collect();
    let database = Database::with_java_schema(kind).await;
    let redis = Lab::of_process().start(&REDIS, &[]).await.unwrap();
    let env = [
        ("REDIS_URL", redis[0].url()),
        ("POOL_SIZE", "48".to_string()),
    ];
    // Started concurrently, the two could choose the same free port.
    let shops = [
        JavaShop::start(&database, &designs, &env).await,
        JavaShop::start(&database, &designs, &env).await,
    ];
    let products = join_all((0..designs.len()).map(|it| shops[0].create_product(it, STOCK))).await;
    let buy_all = async |process: usize| {
        let buy = async |n: usize| {
            // All of these users start at the same bucket.
            let user = 16 * (2 * n + process);
            let answer = shops[process]
                .buy(n / BUYERS, products[n / BUYERS], user)
                .await;
            assert_eq!(answer.status, 201, "{}", designs[n / BUYERS]);
        };
        join_all((0..designs.len() * BUYERS).map(buy)).await
    };

    // The Redis lock and the batch each use one connection.
    let waiters = (designs.len() - 2) * BUYERS + 2;
    let tables = &["products", "buckets", "units"];
    freeze_while_waiting(&database, tables, &shops[0].process, buy_all(0), waiters).await;
    timeout(STALL_MAX, buy_all(1)).await.expect(kind.name);

    // An order that had outlived its lock wait timeout would have taken no unit.
    let units = "SELECT CAST((SELECT SUM(stock) FROM products) + (SELECT SUM(stock) FROM buckets)
        + (SELECT COUNT(*) FROM units) + (SELECT COUNT(*) FROM orders WHERE live = 1) AS SIGNED)";
    assert_eq!(
        database.numbers(units).await,
        [(STOCK * designs.len()) as i64]
    );
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn every_deduction_of_the_twin_sells_again_after_a_process_freezes() {
        // These fill the pool, so the other two run afterwards.
        let unbatched = [
            Design::new(Front::None, Deduction::UpdateFirst),
            Design::new(Front::Lua, Deduction::UpdateLast),
            Design::new(Front::Read, Deduction::ForUpdate),
            Design::new(Front::None, Deduction::Version),
            Design::new(Front::Flag, Deduction::Buckets),
            Design::REDIS_LOCK,
        ];
        for designs in [&unbatched[..], &[Design::UNIT_ROWS, Design::BATCH]] {
            join_all([&POSTGRES, &MARIADB].map(|kind| assert_the_twin_resumes(kind, designs)))
                .await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs Maven and MySQL"]
    async fn every_design_of_the_java_shop_sells_again_after_a_process_freezes() {
        assert_the_java_shop_resumes(&MYSQL).await;
        assert_the_java_shop_resumes(&MARIADB).await;
    }
}
