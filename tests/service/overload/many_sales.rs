//! Sales that share a busy pool spend it on orders. A distant database makes the pool the limit on
//! any machine.

mod alone {
    use std::time::Duration;

    use flashlock_lab::Lab;
    use flashlock_lab::distance::Distance;
    use flashlock_lab::server::postgres::POSTGRES;
    use futures::future::join_all;
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use crate::service::shop::Shop;

    const ARRIVALS_S: u32 = 10;
    const CALLER_TIMEOUT: Duration = Duration::from_secs(3);

    #[derive(Debug)]
    struct Case {
        sales: u32,
        batch_max: u32,
        round_trip_ms: f64,
        buyers_per_s: u32,
        confirmed_min: usize,
    }

    async fn sell(case: Case) {
        let lab = Lab::of_process();
        let database = lab.start(&POSTGRES, &[]).await.unwrap().remove(0);
        let proxy = lab.address().unwrap();
        let distance = Distance::default();
        distance.lead(proxy, database.ip, POSTGRES.port).unwrap();
        let url = database
            .url()
            .replace(&database.ip.to_string(), &proxy.to_string());
        let shop = Shop::open_on(
            "postgres",
            1,
            "--queue-wait-ms 1000",
            &[(POSTGRES.option, url)],
        )
        .await;

        let terms = json!({"limits": true, "batch_max": case.batch_max});
        let create = |_| shop.create("db-conditional-update", &[("tea", 10_000)], terms.clone());
        let activities = join_all((0..case.sales).map(create)).await;
        distance.set_round_trip(case.round_trip_ms);

        let is_confirmed = async |n: u32| {
            sleep(Duration::from_secs(1) * n / case.buyers_per_s).await;
            let user = format!("u{n}");
            let click = shop.click(0, &activities[(n % case.sales) as usize], &user, "1", "tea");
            timeout(CALLER_TIMEOUT, click)
                .await
                .is_ok_and(|it| it.status == 201)
        };
        let buyers = join_all((0..ARRIVALS_S * case.buyers_per_s).map(is_confirmed)).await;
        let confirmed = buyers.into_iter().filter(|it| *it).count();
        assert!(confirmed >= case.confirmed_min, "{case:?}: {confirmed}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn batches_grow_while_the_pool_is_busy_and_do_not_expire_after_their_read() {
        let cases = [
            Case {
                sales: 50,
                batch_max: 64,
                round_trip_ms: 50.0,
                buyers_per_s: 200,
                confirmed_min: 1900,
            },
            Case {
                sales: 24,
                batch_max: 64,
                round_trip_ms: 100.0,
                buyers_per_s: 100,
                confirmed_min: 950,
            },
            // With two round trips per order, the 16 connections could book 800 of these 2,000 buyers.
            // Pre-checks and jobs take their share, so half of that is required.
            Case {
                sales: 8,
                batch_max: 1,
                round_trip_ms: 100.0,
                buyers_per_s: 200,
                confirmed_min: 400,
            },
        ];
        for case in cases {
            sell(case).await;
        }
    }
}
