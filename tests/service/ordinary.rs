//! What a comparison says about the safety of an ordinary transaction is true.

use flashlock_lab::Lab;
use flashlock_lab::server::redis::REDIS;
use flashlock_trial::definition::{Deduction, Design, Front};
use futures::future::join_all;
use serde_json::json;

use super::shop::{Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn only_the_lua_design_oversells_when_redis_loses_its_data() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.expect("Redis");
    let servers = [flashlock_lab::option(&redis)];
    let shop = Shop::open_on("postgres", 1, "--ordinary-statements 0", &servers).await;

    for (design, after_loss) in [
        (Design::new(Front::Lua, Deduction::InsertOnly), 201),
        (Design::REDIS_LOCK, 409),
        (Design::new(Front::Lua, Deduction::UpdateLast), 409),
    ] {
        // The id of an activity names its design.
        let id = format!("00000000-0000-4000-8000-f1a5410c{:02x}00", design.id_byte());
        let activity = shop
            .create("db-conditional-update", &[("tea", 1)], json!({"id": id}))
            .await;
        let first = shop.buy(0, &activity, "ann", "1", "tea").await;
        assert_eq!(first.status, 201, "{design}: {first:?}");

        redis[0].sh("redis-cli -h $IP FLUSHALL").await.unwrap();
        let second = shop.buy(0, &activity, "bob", "1", "tea").await;
        assert_eq!(second.status, after_loss, "{design}: {second:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_awaits_its_turn_sends_nothing_to_the_database() {
    let shop = Shop::open("postgres", 1, "--ordinary-statements 0 --ordinary-only").await;
    let design = Design::new(Front::None, Deduction::UpdateLast);
    let id = format!("00000000-0000-4000-8000-f1a5410c{:02x}00", design.id_byte());
    let activity = shop
        .create("db-conditional-update", &[("tea", 2)], json!({"id": id}))
        .await;
    assert_eq!(shop.buy(0, &activity, "ann", "1", "tea").await.status, 201);

    // Several jobs would run every second.
    let recent = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()
        AND query NOT LIKE '%pg_stat_activity%' AND query_start > now() - interval '3 s'";
    eventually("the process is silent", async || {
        shop.number(recent).await == 0
    })
    .await;
    assert_eq!(shop.buy(0, &activity, "bob", "1", "tea").await.status, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_front_replays_a_winner_and_sells_a_returned_unit() {
    let redis = Lab::of_process().start(&REDIS, &[]).await.expect("Redis");
    let servers = [flashlock_lab::option(&redis)];
    let shop = Shop::open_on("postgres", 2, "--ordinary-statements 0", &servers).await;

    for design in [
        Design::new(Front::Read, Deduction::Buckets),
        Design::new(Front::Flag, Deduction::Buckets),
        Design::new(Front::Lua, Deduction::Buckets),
        Design::UNIT_ROWS,
        Design::new(Front::Read, Deduction::UnitRows),
        Design::new(Front::Flag, Deduction::UnitRows),
    ] {
        let id = format!("00000000-0000-4000-8000-f1a5410c{:02x}00", design.id_byte());
        let activity = shop
            .create(
                &design.strategy().to_string(),
                &[("tea", 1)],
                json!({"id": id}),
            )
            .await;
        let buy = async |process, user| shop.buy(process, &activity, user, "1", "tea").await;
        let order = buy(0, "ann").await.id();
        assert_eq!(buy(1, "bob").await.status, 409, "{design}");
        assert_eq!(buy(1, "ann").await.id(), order, "{design}");

        assert_eq!(shop.cancel(0, &order, "ann").await.status, 200);
        let is_resold = async || buy(1, "bob").await.status == 201;
        eventually("the other process sells the returned unit", is_resold).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_compiles_no_statement_of_an_ordinary_transaction() {
    let shop = Shop::open("postgres", 1, "--ordinary-statements 0").await;
    shop.execute("ALTER TABLE orders ADD jit TEXT DEFAULT current_setting('jit')")
        .await;
    let id = format!(
        "00000000-0000-4000-8000-f1a5410c{:02x}00",
        Design::new(Front::None, Deduction::UpdateFirst).id_byte()
    );
    let activity = shop
        .create("db-conditional-update", &[("tea", 1)], json!({"id": id}))
        .await;
    assert_eq!(shop.buy(0, &activity, "ann", "1", "tea").await.status, 201);
    assert_eq!(
        shop.number("SELECT COUNT(*) FROM orders WHERE jit = 'off'")
            .await,
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_of_two_processes_sell_each_unit_once_whatever_the_users_are_called() {
    const STOCK: usize = 30;
    for (database, extra) in [("postgres", 0), ("mariadb", 3)] {
        let shop = Shop::open(database, 2, &format!("--ordinary-statements {extra}")).await;
        let id = format!(
            "00000000-0000-4000-8000-f1a5410c{:02x}00",
            Design::BATCH.id_byte()
        );
        let activity = shop
            .create(
                "db-conditional-update",
                &[("tea", STOCK as _)],
                json!({"id": id}),
            )
            .await;
        let name = |user: usize| format!(r"o'{user}\'); -- ? 茶");
        let buy = async |process, user| shop.buy(process, &activity, &name(user), "1", "tea").await;

        // The retry of this order meets a duplicate key, which must not fail its batch.
        let cancelled = buy(0, 7).await.id();
        assert_eq!(shop.cancel(0, &cancelled, &name(7)).await.status, 200);

        let triple_click = async |user| join_all([0, 0, 1].map(|process| buy(process, user))).await;
        let mut winners = 0;
        for (user, clicks) in join_all((0..50).map(triple_click)).await.iter().enumerate() {
            if clicks.iter().any(|it| it.status != 409) && user != 7 {
                winners += 1;
                let replayed = buy(1, user).await.id();
                assert!(clicks.iter().all(|it| it.id() == replayed), "{clicks:?}");
            }
        }
        assert_eq!(winners, STOCK, "{database}");
        assert_eq!(shop.live_orders(&activity).await, STOCK as i64);
    }
}
