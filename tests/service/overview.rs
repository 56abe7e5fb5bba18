//! The routes on which the console relies: the overview, and each strategy's options.

use reqwest::header::CACHE_CONTROL;
use serde_json::{Value, json};

use super::shop::{Shop, eventually, text};

async fn fresh_overview(shop: &Shop, query: &str) -> Value {
    let url = format!("{}/v1/overview{query}", shop.services[0].url());
    let client = flashlock_platform::http::http_client().build().unwrap();
    let request = client.get(url).header(CACHE_CONTROL, "no-cache");
    request.send().await.unwrap().json().await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rate_counts_only_recent_orders() {
    for database in ["sqlite", "postgres", "mariadb"] {
        let shop = Shop::open(database, 1, "").await;
        let activity = shop
            .create("db-conditional-update", &[("tea", 9)], json!({}))
            .await;
        for user in ["ann", "bob", "cid", "old"] {
            shop.buy(0, &activity, user, "1", "tea").await;
        }

        eventually("three orders in two seconds", async || {
            let now_ms = jiff::Timestamp::now().as_millisecond();
            shop.execute(&format!(
                "UPDATE orders SET created_at = {now_ms} \
                 - CASE user_id WHEN 'old' THEN 3000 ELSE 0 END"
            ))
            .await;
            fresh_overview(&shop, "").await["items"][0]["traffic"] == json!({"orders_per_s": 1.5})
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_phase_selects_exactly_the_activities_that_report_it() {
    let phases = ["SCHEDULED", "OPEN", "PAUSED", "ENDED", "CLOSED"];
    let now_ms = jiff::Timestamp::now().as_millisecond();
    for database in ["sqlite", "postgres", "mariadb"] {
        let shop = Shop::open(database, 1, "--without-jobs").await;
        for state in ["OPEN", "PAUSED", "CLOSED"] {
            for (opens_h, closes_h) in [(1, 2), (-1, 1), (-2, -1)] {
                let id = shop.create("db-version", &[("tea", 1)], json!({})).await;
                let [opens, closes] = [opens_h, closes_h].map(|hours| now_ms + hours * 3_600_000);
                shop.execute(&format!(
                    "UPDATE activity SET state = '{state}', opens_at = {opens}, \
                     closes_at = {closes} WHERE id = '{id}'"
                ))
                .await;
            }
        }

        let all = shop.get(0, "/v1/activities").await.body;
        for phase in phases {
            let all = all["items"].as_array().unwrap().iter();
            let expected: Vec<_> = all.filter(|it| it["phase"] == phase).cloned().collect();
            assert!(!expected.is_empty(), "{phase}");
            let listed = shop.get(0, &format!("/v1/activities?phase={phase}")).await;
            assert_eq!(listed.body["items"], json!(expected), "{database}");

            let overview = fresh_overview(&shop, &format!("?phase={phase}")).await;
            assert_eq!(overview["items"].as_array().unwrap().len(), expected.len());
        }
        assert_eq!(shop.get(0, "/v1/activities?phase=OVER").await.status, 400);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_activity_has_its_own_backlog() {
    let shop = Shop::open("sqlite", 1, "--without-jobs").await;
    let queued = json!({"booking": "async"});
    let idle = shop
        .create("redis-lua", &[("tea", 9)], queued.clone())
        .await;
    let busy = shop.create("redis-lua", &[("tea", 9)], queued).await;
    for user in ["ann", "bob"] {
        shop.buy(0, &busy, user, "1", "tea").await;
    }

    for (activity, backlog) in [(busy, 2), (idle, 0)] {
        eventually("the backlog", async || {
            let overview = fresh_overview(&shop, &format!("?activity={activity}")).await;
            overview["items"][0]["traffic"]["backlog"] == backlog
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_share_a_read_unless_they_ask_for_a_fresh_one() {
    let shop = Shop::open("sqlite", 1, "").await;
    let shared = async || shop.get(0, "/v1/overview").await.body;
    eventually("a cached response", async || {
        let before = fresh_overview(&shop, "").await;
        let created = shop.create("db-version", &[("tea", 1)], json!({})).await;
        let is_cached = shared().await == before;
        let after = fresh_overview(&shop, "").await;
        assert_eq!(after["items"][0]["activity"]["id"], created);
        is_cached
    })
    .await;

    let before = shared().await;
    eventually("a new read", async || shared().await != before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_strategy_accepts_exactly_the_options_that_it_lists() {
    let shop = Shop::open("postgres", 1, "").await;
    let options = json!({
        "async-booking": {"booking": "async"},
        "lock-settings": {"guard": "lease"},
        "no-guard": {"guard": "none"},
        "sku-locks": {"lock": {"scope": "sku"}},
        "gate": {"gate": "redis-lua"},
        "buckets": {"buckets": 2},
        "deduct-on-payment": {"deduct": "on-payment"},
        "shared-rate-limits": {"rate_limits": {"shared": true}},
    });

    let strategies = shop.get(0, "/v1/strategies").await.body;
    for strategy in strategies.as_array().unwrap() {
        let listed: Vec<_> = strategy["options"]
            .as_array()
            .unwrap()
            .iter()
            .map(text)
            .collect();
        assert!(listed.iter().all(|option| options.get(option).is_some()));
        for (option, settings) in options.as_object().unwrap() {
            let mut activity = settings.clone();
            activity["strategy"] = strategy["name"].clone();
            activity["skus"] = json!([{"sku": "tea", "stock": 2}]);

            let is_valid = strategy["available"] == true && listed.contains(option);
            let response = shop.post(0, "/v1/activities", "", &activity).await;
            assert_eq!(
                response.status,
                if is_valid { 201 } else { 400 },
                "{activity}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversold_activity_says_so_whatever_its_stock_count() {
    for database in ["sqlite", "postgres", "mariadb"] {
        let shop = Shop::open(database, 1, "--without-jobs").await;
        for strategy in ["no-lock", "db-conditional-update"] {
            let id = shop
                .create(strategy, &[("tea", 9), ("rice", 1)], json!({}))
                .await;
            for user in ["ann", "bob", "cid"] {
                assert_eq!(shop.buy(0, &id, user, "1", "tea").await.status, 201);
            }
            let oversold = async || {
                fresh_overview(&shop, &format!("?activity={id}")).await["items"][0]["oversold"]
                    .clone()
            };
            assert_eq!(oversold().await, Value::Null);

            shop.execute(&format!(
                "UPDATE activity_sku SET total = 1, available = 1 WHERE activity_id = '{id}'"
            ))
            .await;
            if strategy != "no-lock" {
                let path = format!("/v1/activities/{id}/reconciliation");
                assert_eq!(shop.post(0, &path, "1", &json!({})).await.status, 200);
            }
            eventually("two units of tea are oversold", async || {
                oversold().await == json!({"tea": 2})
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_strategy_selects_its_activities() {
    for database in ["sqlite", "postgres", "mariadb"] {
        let shop = Shop::open(database, 1, "--without-jobs").await;
        let mut ids = Vec::new();
        for strategy in ["db-version", "db-for-update", "db-version"] {
            ids.push(shop.create(strategy, &[("tea", 1)], json!({})).await);
        }
        shop.set(0, &ids[2], "close").await;

        let list = async |query: &str| {
            let page = shop.get(0, &format!("/v1/activities?{query}")).await.body;
            let items = page["items"].as_array().unwrap().iter();
            items.map(|item| text(&item["id"])).collect::<Vec<_>>()
        };
        assert_eq!(list("strategy=db-version").await, [&*ids[2], &*ids[0]]);
        assert_eq!(list("strategy=db-version&phase=OPEN").await, [&*ids[0]]);
        assert!(list("strategy=etcd").await.is_empty());

        let overview = fresh_overview(&shop, "?strategy=db-version").await;
        assert_eq!(ids_of(&overview), [&*ids[0], &*ids[2]], "{database}");
        let both = format!("?strategy=db-version&activity={}", ids[0]);
        for invalid in ["?strategy=hope", "?cursor=1.running", &both] {
            assert_eq!(fresh_overview(&shop, invalid).await["status"], 400);
        }
    }
}

fn ids_of(overview: &Value) -> Vec<String> {
    let items = overview["items"].as_array().unwrap().iter();
    items.map(|item| text(&item["activity"]["id"])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn running_sales_come_first_and_paging_skips_none() {
    for database in ["sqlite", "postgres", "mariadb"] {
        let shop = Shop::open(database, 1, "--without-jobs").await;
        let create = async |settings| shop.create("db-version", &[("tea", 1)], settings).await;

        // The first page ends within the scheduled sales, and the second within the closed ones.
        let open = create(json!({})).await;
        let paused = create(json!({})).await;
        shop.set(0, &paused, "pause").await;
        let mut scheduled = Vec::new();
        let mut closed = Vec::new();
        for _ in 0..26 {
            scheduled.insert(0, create(json!({"opens_at": "2999-01-01T00:00:00Z"})).await);
            closed.insert(0, create(json!({})).await);
            shop.set(0, &closed[0], "close").await;
        }

        let mut page = fresh_overview(&shop, "").await;
        let mut listed = ids_of(&page);

        // A sale of the second page opens just after the first page was read.
        let read_at: jiff::Timestamp = text(&page["read_at"]).parse().unwrap();
        let opens_at = read_at.as_millisecond() + 1;
        let oldest = &scheduled[25];
        shop.execute(&format!(
            "UPDATE activity SET opens_at = {opens_at} WHERE id = '{oldest}'"
        ))
        .await;

        while let Some(next) = page["next"].as_str() {
            assert_eq!(ids_of(&page).len(), 25, "{database}");
            page = fresh_overview(&shop, &format!("?cursor={next}")).await;
            listed.extend(ids_of(&page));
        }
        assert_eq!(
            listed,
            [vec![paused, open], scheduled, closed].concat(),
            "{database}"
        );
    }
}
