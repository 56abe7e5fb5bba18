//! A purchase has one deadline, wherever it waits, and is not refused while its answer is near.

/// Other tests would slow the database further than these intend.
mod alone {
    use std::time::Duration;

    use flashlock_lab::Lab;
    use flashlock_lab::server::postgres::POSTGRES;
    use futures::future::join_all;
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use crate::service::overload::{click_together, count, slow_shop};
    use crate::service::shop::{Shop, eventually};

    const TIMEOUT: Duration = Duration::from_secs(3);

    #[tokio::test(flavor = "multi_thread")]
    async fn a_database_that_freezes_at_the_opening_books_nothing_for_callers_who_have_left() {
        let database = Lab::of_process().start(&POSTGRES, &[]).await.unwrap();
        let mut shop = Shop::open_on(
            "postgres",
            1,
            "--queue-wait-ms 1000",
            &[flashlock_lab::option(&database)],
        )
        .await;
        // With the default wait, only their disconnects show that the callers have gone.
        shop.start_service(&[("OPTIONS", String::new())]).await;
        let shop = &shop;

        let mut sales = Vec::new();
        for strategy in ["db-conditional-update", "redis-lua", "redis-set-nx"] {
            for service in 0..2 {
                sales.push((
                    service,
                    shop.create(strategy, &[("tea", 300)], json!({})).await,
                ));
            }
        }
        // After an order, the buyers of this sale skip the pre-check, and wait in their batch.
        let running = shop
            .create("db-for-update", &[("tea", 300)], json!({}))
            .await;
        shop.buy(0, &running, "ann", "1", "tea").await;
        sales.push((0, running));

        database[0].process.pause().await;
        let callers = join_all((0..280).map(async |n| {
            let (service, activity) = &sales[n % sales.len()];
            timeout(
                TIMEOUT,
                shop.click(*service, activity, &format!("u{n}"), "1", "tea"),
            )
            .await
        }));
        let (responses, ()) = futures::join!(callers, sleep(Duration::from_millis(4500)));
        database[0].process.resume();

        join_all(shop.services.iter().map(|it| it.process.stop())).await;
        assert_eq!(shop.number("SELECT COUNT(*) FROM orders").await, 1);
        assert_eq!(*responses[0].as_ref().unwrap(), "503 busy");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn impatient_callers_learn_of_their_orders_with_any_number_of_queues() {
        let check = async |(strategy, sales, skus): (&str, usize, usize)| {
            let shop = &slow_shop("--queue-wait-ms 1000").await;
            shop.execute(
                "CREATE OR REPLACE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS \
                 'BEGIN PERFORM pg_advisory_xact_lock(1); PERFORM pg_sleep(0.02); RETURN NULL; END'",
            ).await;
            let names = Vec::from_iter((0..skus).map(|n| format!("s{n}")));
            let stock = Vec::from_iter(names.iter().map(|sku| (sku.as_str(), 1000)));
            let activities = join_all(
                (0..sales).map(|_| shop.create(strategy, &stock, json!({"batch_max": 1}))),
            )
            .await;

            let is_confirmed = async |n: usize| {
                sleep(Duration::from_millis(10 * n as u64)).await;
                let user = format!("u{n}");
                let click = shop.click(0, &activities[n % sales], &user, "1", &names[n % skus]);
                i64::from(
                    timeout(TIMEOUT, click)
                        .await
                        .is_ok_and(|it| it.status == 201),
                )
            };
            let confirmed: i64 = join_all((0..500).map(is_confirmed)).await.into_iter().sum();
            join_all(activities.iter().map(|it| shop.rest(it))).await;
            shop.services[0].process.stop().await;

            let orders = shop.number("SELECT COUNT(*) FROM orders").await;
            assert!(
                confirmed >= 100 && 20 * (orders - confirmed) < orders,
                "{strategy}, {sales} sales, {skus} SKUs: {confirmed} of {orders}"
            );
        };
        join_all([("db-conditional-update", 8, 1), ("redis-set-nx+sku", 1, 8)].map(&check)).await;
        join_all([("redis-lua", 8, 1), ("redis-set-nx+sku", 1, 80)].map(&check)).await;
    }

    /// Each batch waits so long for the lock that its older purchases expire.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_batch_books_exactly_the_purchases_that_have_not_expired() {
        let shop = &slow_shop("--queue-wait-ms 1000").await;
        shop.execute(
            "CREATE OR REPLACE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS \
             'BEGIN PERFORM pg_sleep(0.6); RETURN NULL; END'",
        )
        .await;
        let check = async |strategy| {
            let activity = &shop
                .create(strategy, &[("tea", 1000)], json!({"batch_max": 16}))
                .await;
            let responses = join_all((0..150).map(async |n| {
                sleep(Duration::from_millis(25 * n)).await;
                shop.click(0, activity, &format!("u{n}"), "1", "tea").await
            }))
            .await;

            let confirmed = count(&responses, "201 PENDING_PAYMENT");
            assert!((50..150).contains(&confirmed), "{strategy}: {confirmed}");
            assert_eq!(count(&responses, "503 busy"), 150 - confirmed, "{strategy}");
            assert_eq!(
                shop.rest(activity).await,
                [1000 - confirmed as i64],
                "{strategy}"
            );
        };
        join_all(["redis-set-nx", "redis-set-nx+sku", "redis-set-nx+gate"].map(check)).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_quick_sale_sends_nobody_away_for_its_concurrency_limit() {
        let shop = &slow_shop("").await;
        let terms = json!({"limits": true, "batch_max": 1});
        let activity = &shop.create("db-advisory", &[("tea", 3)], terms).await;
        let responses = click_together(shop, activity, 60).await;
        assert_eq!(count(&responses, "409 sold-out"), 57, "{responses:?}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_purchase_that_keeps_losing_to_other_orders_tries_again() {
        let shop = &Shop::open("postgres", 1, "").await;
        shop.execute("CREATE SEQUENCE attempts").await;
        shop.execute(
            "CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
             IF nextval('attempts') < 8 THEN PERFORM pg_sleep(0.1); RAISE serialization_failure; END IF; \
             RETURN NEW; END $$",
        ).await;
        shop.execute(
            "CREATE TRIGGER lose BEFORE INSERT ON orders FOR EACH ROW WHEN (NEW.user_id = 'ann') \
             EXECUTE FUNCTION lose()",
        )
        .await;
        let activity = &shop
            .create(
                "db-conditional-update",
                &[("tea", 100_000)],
                json!({"batch_max": 1}),
            )
            .await;

        let others = async {
            for n in 0..u64::MAX {
                shop.buy(0, activity, &format!("u{n}"), "1", "tea").await;
            }
        };
        let ann = async {
            eventually("others buy", async || shop.live_orders(activity).await > 0).await;
            assert_eq!(
                shop.click(0, activity, "ann", "1", "tea").await,
                "201 PENDING_PAYMENT"
            );
        };
        tokio::select! { () = others => unreachable!(), () = ann => {} }
    }
}
