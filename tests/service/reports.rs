//! The reads of operators share their work, and take no connection that purchases may use.

/// A busy machine would let the blocked statements time out before they are counted.
mod alone {
    use futures::future::join_all;
    use serde_json::json;

    use crate::service::shop::{Shop, eventually};

    #[tokio::test(flavor = "multi_thread")]
    async fn slow_reports_leave_a_sale_all_its_connections() {
        let shop = &Shop::open("postgres", 1, "--without-jobs").await;
        let create = || {
            shop.create(
                "db-conditional-update",
                &[("tea", 99)],
                json!({"batch_max": 1}),
            )
        };
        let reported = &create().await;
        let selling = &create().await;
        let blocked = async |condition: &str| {
            shop.number(&format!(
                "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() \
                 AND wait_event_type = 'Lock' AND wait_event {condition}"
            ))
            .await
        };

        for (route, connections) in [("reconciliation", 1), ("ledger", 4)] {
            // Both reports read this table, and no purchase does.
            let mut locked = shop.lock_stock(selling).await;
            sqlx::query("LOCK TABLE correction")
                .execute(&mut *locked)
                .await
                .unwrap();

            let path = &format!("/v1/activities/{reported}/{route}");
            let reports = join_all((0..20).map(|_| shop.get(0, path)));
            let purchases = async {
                eventually("a report waits", async || {
                    blocked("= 'relation'").await >= connections
                })
                .await;
                join_all((0..16).map(async |n| {
                    shop.buy(0, selling, &format!("{route}{n}"), "1", "tea")
                        .await
                }))
                .await;
            };
            let observer = async {
                eventually("purchases have half of the pool", async || {
                    blocked("<> 'relation'").await == 8
                })
                .await;
                assert_eq!(blocked("= 'relation'").await, connections, "{route}");
                // The list must not wait until the reports time out, which would fail them below.
                assert_eq!(shop.get(0, "/v1/activities").await.status, 200);
                drop(locked);
            };
            let (reports, (), ()) = futures::join!(reports, purchases, observer);
            assert!(
                reports.iter().all(|report| report.status == 200),
                "{reports:?}"
            );
        }
    }
}
