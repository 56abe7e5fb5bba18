//! With a row per unit, a sale refuses a buyer only when no unit is left.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::mysql::MYSQL;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_trial::definition::Design;
use futures::future::{join, join_all};
use futures::{StreamExt, stream};
use serde_json::json;
use sqlx::Connection;

use super::java_shop::{Database, JavaShop};
use super::shop::{Shop, eventually, lock_waits};

/// This takes two refills, of which the second is partial.
const LARGE_STOCK: usize = 1100;

/// `buy` takes a product and a user, and returns the status. Product 0 has three units.
async fn assert_locked_units_are_not_sold_out(
    database: &Database,
    table: &str,
    buy: impl AsyncFn(usize, usize) -> u16,
) {
    assert_eq!(buy(0, 0).await, 201);
    let blocker = format!("BEGIN; DELETE FROM {table}");
    let blocker = database.session(&blocker).await;
    let roll_back = async {
        let are_waiting = async || lock_waits(&mut database.session("SELECT 1").await).await == 3;
        eventually("the buyers wait for the last units", are_waiting).await;
        blocker.close().await.unwrap();
    };

    let (mut statuses, ()) = join(join_all([1, 2, 3].map(|user| buy(0, user))), roll_back).await;
    statuses.sort_unstable();
    assert_eq!(statuses, [201, 201, 409]);
}

/// Product 1 has [`LARGE_STOCK`].
async fn assert_every_unit_is_sold_once(buy: impl AsyncFn(usize, usize) -> u16) {
    let purchases = stream::iter(0..LARGE_STOCK + 40).map(|user| buy(1, user));
    let statuses: Vec<_> = purchases.buffer_unordered(48).collect().await;
    let count = |status| statuses.iter().filter(|it| **it == status).count();
    assert_eq!([count(201), count(409)], [LARGE_STOCK, 40]);
}

async fn assert_the_ordinary_transaction_is_exact(kind: &'static ServerKind) {
    let database = Database::start(kind).await;
    let servers = [(POSTGRES.option, database.url.clone())];
    let shop = Shop::open_on("", 2, "--ordinary-statements 0 --without-jobs", &servers).await;
    let mut activities = Vec::new();
    for (number, stock) in [3, LARGE_STOCK].into_iter().enumerate() {
        let design = Design::UNIT_ROWS.id_byte();
        let id = format!("{number:08x}-0000-4000-8000-f1a5410c{design:02x}00");
        let skus = [("tea", stock as _)];
        let activity = shop.create("db-conditional-update", &skus, json!({"id": id}));
        activities.push(activity.await);
    }
    let buy = async |product: usize, user: usize| {
        let name = user.to_string();
        let purchase = shop.buy_at(user % 2, &activities[product], &name, "1", "tea");
        purchase.await.status
    };

    assert_locked_units_are_not_sold_out(&database, "stock_bucket", &buy).await;
    assert_every_unit_is_sold_once(&buy).await;
    assert_eq!(shop.live_orders(&activities[1]).await, LARGE_STOCK as i64);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ordinary_transaction_waits_for_locked_units_and_sells_them_all() {
    join_all([&POSTGRES, &MARIADB].map(assert_the_ordinary_transaction_is_exact)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Maven and MySQL"]
async fn both_shops_wait_for_locked_units_and_sell_them_all_on_mysql() {
    assert_the_ordinary_transaction_is_exact(&MYSQL).await;

    for kind in [&MYSQL, &MARIADB] {
        let database = Database::with_java_schema(kind).await;
        let shop = JavaShop::start(&database, &["unit-rows"], &[]).await;
        let products = [
            shop.create_product(0, 3).await,
            shop.create_product(0, LARGE_STOCK).await,
        ];
        let buy = async |product: usize, user| shop.buy(0, products[product], user).await.status;

        assert_locked_units_are_not_sold_out(&database, "units", &buy).await;
        assert_every_unit_is_sold_once(&buy).await;
    }
}
