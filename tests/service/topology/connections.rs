//! Buyers do not notice connection limits and closed connections, and sessions do not pile up.

use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use crate::service::link::{Break, Link};
use crate::service::shop::{Shop, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_was_closed_while_idle_fails_no_request() {
    for kind in [&POSTGRES, &MARIADB] {
        let nodes = start_all(kind).await;
        let link = Link::to(&nodes[0]).await;
        let shop = &Shop::open_on(
            "",
            1,
            "",
            &[link.option(&nodes[0], flashlock_lab::option(&nodes))],
        )
        .await;
        let activity = &shop
            .create("db-for-update", &[("tea", 99)], json!({}))
            .await;
        for n in 0..20 {
            link.fail(Break::Cut);
            let response = shop.click(0, activity, &format!("u{n}"), "1", "tea").await;
            assert_eq!(response.status, 201, "{} {response:?}", kind.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_refused_and_reads_continue_while_a_synchronous_standby_is_down() {
    let nodes = start_all(&POSTGRES).await;
    let shop = &Shop::open_on(
        "",
        1,
        "--database-connections-max 4",
        &[flashlock_lab::option(&nodes)],
    )
    .await;
    let activity = &shop
        .create("db-conditional-update", &[("tea", 99)], json!({}))
        .await;
    let require = async |names: &str| {
        let settings = format!(
            "ALTER SYSTEM SET synchronous_standby_names = '{names}'; SELECT pg_reload_conf()"
        );
        sql(&nodes[0], &settings).await;
    };
    require("absent").await;
    wait_for_warning(shop, "none is connected").await;

    let waiting = "SELECT COUNT(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    eventually("writes are refused", async || {
        let user = uuid::Uuid::new_v4().to_string();
        assert_eq!(shop.click(0, activity, &user, "1", "tea").await.status, 503);
        shop.services[0].log().contains("writes are refused")
    })
    .await;
    let sessions = shop.number(waiting).await;
    for n in 0..10 {
        let other =
            json!({"strategy": "db-version", "skus": [{"sku": format!("s{n}"), "stock": 1}]});
        assert_eq!(
            shop.post(0, "/v1/activities", "", &other).await,
            "503 unavailable"
        );
    }
    assert_eq!(shop.number(waiting).await, sessions);
    assert_eq!(
        shop.get(0, &format!("/v1/activities/{activity}"))
            .await
            .status,
        200
    );

    require("").await;
    assert_eq!(shop.buy(0, activity, "late", "1", "tea").await.status, 201);
}

mod alone {
    use super::*;

    /// Every purchase of the burst must begin before its deadline.
    #[tokio::test(flavor = "multi_thread")]
    async fn buyers_wait_for_a_connection_of_a_limited_role() {
        for (kind, user, limit, scheme) in [
            (
                &POSTGRES,
                "PostgreSQL role",
                "ALTER ROLE shop CONNECTION LIMIT 12",
                "postgres",
            ),
            (
                &MARIADB,
                "MariaDB and MySQL user",
                "ALTER USER shop WITH MAX_USER_CONNECTIONS 12",
                "mysql",
            ),
        ] {
            let node = start(kind).await;
            assert_run(&format!("migrate --database-url {}", node.url()), 0, &[]).await;
            sql(&node, &format!("{}{limit}", documented(user))).await;
            let url = format!("{scheme}://shop:{SECRET}@{}/flashlock", node.ip);
            assert_run(
                &format!("doctor --database-url {url}"),
                0,
                &["it allows 12 connections, and one"],
            )
            .await;

            let shop = &Shop::open_on("", 2, "", &[(DATABASE_URL, url)]).await;
            let create = async |_| {
                shop.create("db-for-update", &[("tea", 50)], json!({"batch_max": 1}))
                    .await
            };
            let activities = &join_all((0..4).map(create)).await;
            let click = async |n: usize| {
                shop.click(n, &activities[n / 2 % 4], &format!("u{n}"), "1", "tea")
                    .await
            };
            let mut responses = join_all((0..200).map(click)).await;
            responses.retain(|response| response.status != 201);
            assert_eq!(responses.len(), 0, "{scheme}: {:?}", responses.first());
        }
    }
}
