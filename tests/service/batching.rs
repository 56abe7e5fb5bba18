//! Purchases, payments and reads keep their guarantees when they share a statement or transaction.

use std::pin::pin;
use std::sync::Arc;

use flashlock_lab::Lab;
use flashlock_lab::proxy::Point;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::order::{Change, CloseReason, Line, NewOrder, OrderId};
use flashlock_service::store::{Connector, Session, Store, StoreError};
use flashlock_service::strategy::Strategy;
use flashlock_service::strategy::db_conditional_update::ConditionalUpdate;
use flashlock_service::strategy::db_for_update::ForUpdate;
use flashlock_service::strategy::db_version::Version;
use flashlock_service::strategy::locked::Locked;
use flashlock_service::strategy::no_lock::NoLock;
use futures::future::join_all;
use futures::join;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::fault::start_victim;
use super::shop::{Answer, DATABASES, Shop, eventually, final_answer, until_injected};

const CONDITIONAL: &str = "db-conditional-update";
const LOCK_WAITS: &str = "SELECT COUNT(*) FROM pg_stat_activity \
    WHERE datname = current_database() AND wait_event_type = 'Lock'";

/// Books batches of exactly the given purchases, bypassing HTTP.
struct Batches {
    store: Store,
    activity: Activity,
}

impl Batches {
    async fn open(shop: &Shop, activity: &str) -> Self {
        let store = Store::open(Connector::new(&shop.database_url()).unwrap(), 16)
            .await
            .unwrap();
        let (activity, _) = store.activity(activity.parse().unwrap()).await.unwrap();
        Self { store, activity }
    }

    /// Returns which purchases were booked. Each has the form `user key sku…`.
    async fn book(
        &self,
        strategy: &dyn Strategy,
        purchases: &[&str],
    ) -> Result<Vec<bool>, StoreError> {
        let orders: Vec<_> = purchases.iter().map(|text| self.parse(text)).collect();
        let booked = strategy
            .apply(
                &Session::unlimited(&self.store),
                &self.activity,
                &Change::Book(&orders),
            )
            .await?;
        Ok(booked
            .iter()
            .map(|verdict| verdict.order().is_some())
            .collect())
    }

    fn parse(&self, purchase: &str) -> Arc<NewOrder> {
        let mut words = purchase.split(' ').map(str::to_string);
        let user = words.next().unwrap().try_into().unwrap();
        let id = OrderId::new(self.activity.id, &user, &words.next().unwrap());
        let lines = words.map(|sku| Line {
            sku: sku.try_into().unwrap(),
            quantity: 1,
        });
        Arc::new(NewOrder::new(id, user, lines.collect()).unwrap())
    }
}

async fn events(shop: &Shop, activity: &str) -> i64 {
    shop.number(&format!(
        "SELECT COUNT(*) FROM outbox WHERE order_id LIKE '{activity}.%'"
    ))
    .await
}

/// Unlike `Shop::pay`, this does not retry.
async fn pay_once(shop: &Shop, service: usize, order: &str, txn: &str) -> Answer {
    let payment = json!({"provider": "bank", "provider_txn": txn});
    shop.post(
        service,
        &format!("/v1/orders/{order}/payments"),
        "",
        &payment,
    )
    .await
}

async fn buy_many(shop: &Shop, activity: &str, count: usize) -> Vec<String> {
    let buy = async |n| {
        shop.buy(0, activity, &format!("u{n}"), "1", "tea")
            .await
            .id()
    };
    join_all((0..count).map(buy)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_deduct_nothing_and_leave_their_batch_intact() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "--without-jobs").await;
        let fenced = Locked(NoLock::default());
        for strategy in [
            &ConditionalUpdate as &dyn Strategy,
            &ForUpdate,
            &Version,
            &fenced,
        ] {
            let context = format!("{database} {strategy:?}");
            let activity = &shop
                .create(CONDITIONAL, &[("cup", 9), ("tea", 9)], json!({}))
                .await;
            let batches = Batches::open(shop, activity).await;

            let first = ["ann 1 tea", "bob 1 cup tea"];
            assert_eq!(
                batches.book(strategy, &first).await.unwrap(),
                [true; 2],
                "{context}"
            );
            assert_eq!(
                batches.book(strategy, &first).await.unwrap(),
                [false; 2],
                "{context}"
            );

            for duplicate in ["ann 1 tea", "ann 2 cup"] {
                let booked = batches.book(strategy, &[duplicate]).await.unwrap();
                assert_eq!(booked, [false], "{context}");
            }

            let mixed = [
                "NULL 1 tea tea",
                "ann 1 tea",
                "bob 2 cup",
                r#"{"\n,'?绿} 1 tea"#,
                "NULL 2 cup",
            ];
            let booked = batches.book(strategy, &mixed).await.unwrap();
            assert_eq!(booked, [true, false, false, true, false], "{context}");
            assert_eq!(shop.check_books(activity).await, [8, 4], "{context}");
            assert_eq!(events(shop, activity).await, 4, "{context}");

            let unusual = batches.parse(mixed[3]);
            let stored = batches.store.order(unusual.id).await.unwrap().unwrap();
            assert_eq!(NewOrder::from(&stored), *unusual, "{context}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_user_may_send_twice() {
    for database in DATABASES {
        let shop = &Shop::open(database, 2, "").await;
        let activity = &shop.create(CONDITIONAL, &[("tea", 1000)], json!({})).await;
        join_all((0..300).map(async |n| {
            let user = &format!("u{n}");
            let (second_key, repeated) = if n % 2 == 0 { ("1", 200) } else { ("2", 409) };
            let (first, second) = join!(
                shop.click(0, activity, user, "1", "tea"),
                shop.click(1, activity, user, second_key, "tea")
            );
            let statuses = [first.status, second.status];
            assert!(
                statuses.contains(&201) && statuses.contains(&repeated),
                "{database}: {first:?} {second:?}"
            );
        }))
        .await;
        assert_eq!(shop.check_books(activity).await, [700], "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sku_that_runs_short_during_a_booking_aborts_all_of_it() {
    let mysql_waits = "SELECT COUNT(*) FROM information_schema.processlist \
        WHERE db = DATABASE() AND id <> CONNECTION_ID() AND info LIKE '%UPDATE activity_sku SET version%'";
    run_short_during_a_booking("postgres", LOCK_WAITS).await;
    run_short_during_a_booking("mariadb", mysql_waits).await;
}

async fn run_short_during_a_booking(database: &str, lock_waits: &str) {
    let shop = &Shop::open(database, 1, "--without-jobs").await;
    for purchases in [
        vec!["ann 1 tea tea"],
        vec!["ann 1 tea", "bob 1 tea"],
        vec!["ann 1 cup", "bob 1 tea tea"],
    ] {
        let activity = &shop
            .create(CONDITIONAL, &[("cup", 9), ("tea", 9)], json!({}))
            .await;
        let batches = Batches::open(shop, activity).await;

        let mut rival = shop.lock_stock(activity).await;
        let take_stock = async {
            eventually("the booking waits", async || {
                shop.number(lock_waits).await == 1
            })
            .await;
            let update = "UPDATE activity_sku SET total = 1, available = 1 WHERE sku = 'tea'";
            sqlx::query(update).execute(&mut *rival).await.unwrap();
            rival.commit().await.unwrap();
        };
        let (booked, ()) = join!(batches.book(&ConditionalUpdate, &purchases), take_stock);

        assert!(matches!(booked, Err(StoreError::Conflict)), "{booked:?}");
        assert_eq!(shop.check_books(activity).await, [9, 1]);
        assert_eq!(events(shop, activity).await, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_bookings_of_several_skus_do_not_deadlock() {
    let shop = &Shop::open("postgres", 1, "--without-jobs").await;
    let skus = ["a", "B", "c", "D"].map(|sku| (sku, 200));
    let activity = &shop.create(CONDITIONAL, &skus, json!({})).await;
    let batches = &Batches::open(shop, activity).await;

    join_all((0..120).map(async |n| {
        let carts = ["a B", "c D", "D a", "B c"];
        let first = format!("x{n} 1 {}", carts[n % 4]);
        let second = format!("y{n} 1 {}", carts[(n + 1) % 4]);
        let booked = batches.book(&ConditionalUpdate, &[&first, &second]).await;
        assert_eq!(booked.unwrap(), [true; 2]);
    }))
    .await;
    assert_eq!(shop.check_books(activity).await, [80; 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_booking_holds_no_row_lock_across_a_round_trip() {
    for database in ["postgres", "mariadb"] {
        let mut shop = Shop::open(database, 1, "").await;
        let (victim, tap) = start_victim(&mut shop).await;
        let activity = &shop.create(CONDITIONAL, &[("tea", 9)], json!({})).await;

        let rival = async {
            tap.keep(Point::Answer(&["/* write_stock */"])).await;
            assert_eq!(shop.click(0, activity, "bob", "1", "tea").await.status, 201);
            tap.cut();
        };
        let ((), lost) = join!(rival, shop.click(victim, activity, "ann", "1", "tea"));

        assert_eq!(lost, "503 outcome-unknown", "{database}");
        assert_eq!(shop.click(0, activity, "ann", "1", "tea").await.status, 200);
        assert_eq!(shop.check_books(activity).await, [7]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_whose_response_is_lost_is_repeated() {
    for database in ["postgres", "mariadb"] {
        let mut shop = Shop::open(database, 1, "").await;
        let (victim, tap) = start_victim(&mut shop).await;
        let activity = &shop.create("etcd", &[("tea", 9)], json!({})).await;

        let lose_response = async {
            tap.keep(Point::Answer(&["/* claim_fence */"])).await;
            eventually("the claim is committed", async || {
                shop.number("SELECT fence FROM activity_sku").await > 0
            })
            .await;
            tap.cut();
        };
        let ((), order) = join!(
            lose_response,
            shop.click(victim, activity, "ann", "1", "tea")
        );

        assert_eq!(order.status, 201, "{database}: {order:?}");
        let generation = "SELECT fence_generation FROM activity_sku";
        assert_eq!(shop.number(generation).await, 0, "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_in_a_name_is_stored_as_text() {
    let shop = &Shop::open("mariadb", 1, "--without-jobs").await;
    let sku = r"x\';COMMIT;--";
    let activity = &shop.create(CONDITIONAL, &[(sku, 9)], json!({})).await;
    let batches = Batches::open(shop, activity).await;

    let users = [r"\", "'),('", "/*", "😀;", "0x41", "NULL"];
    for user in users {
        let purchase = format!("{user} 1 {sku}");
        let booked = batches.book(&Locked(NoLock::default()), &[&purchase]).await;
        assert_eq!(booked.unwrap(), [true], "{user}");

        let id = batches.parse(&purchase).id;
        let order = shop.get(0, &format!("/v1/orders/{id}")).await.body;
        assert_eq!(order["user_id"], user);
        assert_eq!(order["lines"][0]["sku"], sku);
    }
    assert_eq!(shop.check_books(activity).await, [3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_with_many_lines_is_booked() {
    let shop = &Shop::open("mariadb", 1, "--without-jobs").await;
    let skus = [("a", 600), ("b", 600), ("c", 600)];
    let activity = &shop.create(CONDITIONAL, &skus, json!({})).await;
    let batches = Batches::open(shop, activity).await;

    let purchases: Vec<_> = (0..400).map(|n| format!("u{n} 1 a b c")).collect();
    let purchases: Vec<_> = purchases.iter().map(String::as_str).collect();
    let booked = batches.book(&ConditionalUpdate, &purchases).await;
    assert_eq!(booked.unwrap(), [true; 400]);
    assert_eq!(shop.check_books(activity).await, [200; 3]);
}

/// A process has stale settings for up to a second after an activity's id is used again.
#[tokio::test(flavor = "multi_thread")]
async fn no_order_is_booked_against_a_stock_row_that_is_missing() {
    for database in ["postgres", "mariadb"] {
        let shop = &Shop::open(database, 1, "--without-jobs").await;
        let activity = &shop.create("db-buckets", &[("tea", 999)], json!({})).await;
        shop.execute("UPDATE activity_sku SET available = 999")
            .await;
        shop.execute("DELETE FROM stock_bucket").await;

        let response = shop.click(0, activity, "ann", "1", "tea").await;
        assert_eq!(response, "503 conflict", "{database}");
        assert_eq!(shop.live_orders(activity).await, 0, "{database}");
    }
}

/// The crash loses the claim, so the database issues the same token to the next holder.
#[tokio::test(flavor = "multi_thread")]
async fn a_holder_whose_claim_was_lost_in_a_crash_cannot_write() {
    // Without fsync, recovery is quick. The crash still loses the log that was only in memory.
    let options = [("OPTIONS", "-c fsync=off -c autovacuum=off".to_string())];
    let postgres = Lab::of_process().start(&POSTGRES, &options).await.unwrap();
    let shop = &Shop::open_on(
        "postgres",
        1,
        "--without-jobs --accept-data-loss",
        &[flashlock_lab::option(&postgres)],
    )
    .await;
    let activity = &shop
        .create("no-lock", &[("tea", 9)], json!({"guard": "fence"}))
        .await;
    let fenced = Locked(NoLock::default());
    let token = async || shop.number("SELECT fence FROM activity_sku").await;

    let batches = Batches::open(shop, activity).await;
    let purchase = [batches.parse("victim 1 tea")];
    let unpaid =
        [serde_json::from_value(shop.buy(0, activity, "ann", "1", "tea").await.body).unwrap()];
    let changes = [
        Change::Book(&purchase),
        Change::Close(&unpaid, CloseReason::User),
    ];

    let attempt = async |n: usize, change: &Change<'_>| {
        let before = token().await;
        let store = Store::open(Connector::new(&shop.database_url()).unwrap(), 1)
            .await
            .unwrap();
        let wal_writer = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'";
        eventually("the log writer is idle", async || {
            shop.number(wal_writer).await > 1
        })
        .await;
        let wal_writer = shop
            .number("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
            .await;
        let wal_writer = Pid::from_raw(wal_writer as i32).expect("the log writer runs");
        kill_process(wal_writer, Signal::STOP).unwrap();

        // Taking the holder's only connection stops it between its claim and its write.
        let locked = shop.lock_stock(activity).await;
        let session = Session::unlimited(&store);
        let mut holder = pin!(fenced.apply(&session, &batches.activity, change));
        let take_connection = async {
            eventually("the claim waits", async || {
                shop.number(LOCK_WAITS).await == 1
            })
            .await;
            join!(store.begin(), locked.rollback()).0.unwrap()
        };
        let connection = tokio::select! {
            connection = take_connection => connection,
            result = &mut holder => panic!("the holder finished early: {result:?}"),
        };
        assert_eq!(token().await, before + 1);

        postgres[0].restart().await.unwrap();
        // Any other write, such as that of the sale's results, takes the claim to the disk with it.
        if token().await != before {
            return None;
        }
        assert_eq!(
            shop.buy(0, activity, &format!("rival{n}"), "1", "tea")
                .await
                .status,
            201
        );
        assert_eq!(token().await, before + 1, "the token is issued again");

        connection.commit().await.unwrap_err();
        Some(holder.await)
    };
    for (n, change) in changes.iter().enumerate() {
        let result = until_injected("the crash loses the claim", async || {
            attempt(n, change).await
        })
        .await;
        assert!(matches!(result, Err(StoreError::Conflict)), "{result:?}");
    }
    assert_eq!(shop.check_books(activity).await, [6]);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_payments_pay_each_order_once() {
    for database in DATABASES {
        let shop = &Shop::open(database, 2, "").await;
        let activity = &shop.create(CONDITIONAL, &[("tea", 99)], json!({})).await;
        let orders = buy_many(shop, activity, 45).await;

        let pay = async |service, order: &str, txn: &str| {
            final_answer(async |_| pay_once(shop, service, order, txn).await).await
        };
        join_all(orders.chunks(3).enumerate().map(async |(n, orders)| {
            let [first, second, shared] =
                ["first", "second", "shared"].map(|txn| format!("{txn}{n}"));
            let (original, replay, extra, left, right) = join!(
                pay(0, &orders[0], &first),
                pay(n, &orders[0], &first),
                pay(n, &orders[0], &second),
                pay(0, &orders[1], &shared),
                pay(n, &orders[2], &shared),
            );
            assert_eq!(original.body, replay.body, "{database}");
            let mut outcomes = [original, extra, left, right].map(|response| response.brief());
            outcomes.chunks_mut(2).for_each(<[_]>::sort);
            let expected = [
                "200 APPLIED",
                "200 REFUND_DUE",
                "200 APPLIED",
                "400 invalid-request",
            ];
            assert_eq!(outcomes, expected, "{database}");
        }))
        .await;

        let paid = shop
            .number("SELECT COUNT(*) FROM orders WHERE state = 'PAID'")
            .await;
        let payments = shop.number("SELECT COUNT(*) FROM payment").await;
        assert_eq!(
            [paid, payments, events(shop, activity).await],
            [30, 45, 75],
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_order_delays_only_its_own_payment() {
    for database in ["postgres", "mariadb"] {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create(CONDITIONAL, &[("tea", 99)], json!({})).await;
        let orders = buy_many(shop, activity, 30).await;

        let mut locker = shop.pool.begin().await.unwrap();
        let (_, id) = orders[15].split_once('.').unwrap();
        let lock = format!("SELECT 1 FROM orders WHERE id = '{id}' FOR UPDATE");
        sqlx::query(sqlx::AssertSqlSafe(lock))
            .execute(&mut *locker)
            .await
            .unwrap();

        let responses = join_all(orders.iter().map(|order| pay_once(shop, 0, order, order))).await;
        for (n, response) in responses.into_iter().enumerate() {
            assert_eq!(
                response,
                if n == 15 { "503 busy" } else { "200 APPLIED" },
                "{database}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_never_shares_a_read_that_began_before_it() {
    let mut shop = Shop::open("postgres", 1, "").await;
    let (victim, tap) = start_victim(&mut shop).await;
    let activity = &shop.create(CONDITIONAL, &[("tea", 9)], json!({})).await;
    let orders = buy_many(&shop, activity, 2).await;

    for (order, path, read) in [
        (
            &orders[0],
            format!("/v1/orders/{}", orders[0]),
            &["FROM orders"],
        ),
        (
            &orders[1],
            format!("/v1/activities/{activity}"),
            &["FROM activity_sku"],
        ),
    ] {
        let after_change = async {
            tap.keep(Point::Answer(read)).await;
            shop.post(0, &format!("/v1/orders/{order}/cancel"), "", &json!({}))
                .await;
            let late = shop.get(victim, &path).await;
            tap.release().await;
            late
        };
        let (late, early) = join!(after_change, shop.get(victim, &path));

        assert_eq!([early.status, late.status], [200; 2], "{path}");
        assert_ne!(early.body, late.body);
        assert_eq!(late.body, shop.get(0, &path).await.body);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_read_gives_each_request_its_own_result() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop.create(CONDITIONAL, &[("tea", 99)], json!({})).await;
        let other = &shop.create(CONDITIONAL, &[("tea", 99)], json!({})).await;
        let orders = buy_many(shop, activity, 20).await;
        shop.execute("UPDATE orders SET state = 'DAMAGED' WHERE user_id = 'u9'")
            .await;

        let read = async |order: &str, user: usize| {
            shop.get(0, &format!("/v1/orders/{order}?user_id=u{user}"))
                .await
        };
        join_all(orders.iter().enumerate().map(async |(n, order)| {
            let elsewhere = order.replace(activity, other);
            let (own, foreign, missing) =
                join!(read(order, n), read(order, n + 1), read(&elsewhere, n));
            let expected = if n == 9 {
                [500, 500, 404]
            } else {
                [200, 404, 404]
            };
            assert_eq!(
                [own.status, foreign.status, missing.status],
                expected,
                "{database}"
            );
            assert!(n == 9 || own.id() == *order, "{database}");
        }))
        .await;
    }
}
