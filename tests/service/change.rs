//! Changes to a running activity, and what the activity routes report.

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use serde_json::{Value, json};

use super::shop::{Answer, DATABASES, Shop, eventually, final_answer, text};

pub async fn patch(shop: &Shop, activity: &str, key: &str, body: &Value) -> Answer {
    let path = &format!("/v1/activities/{activity}");
    final_answer(async |attempt| shop.send(Method::PATCH, attempt, path, key, body).await).await
}

/// Reads the newest activity from the list and from its own route, which must agree.
async fn newest(shop: &Shop) -> Value {
    let listed = shop.get(0, "/v1/activities").await.body["items"][0].clone();
    assert_eq!(
        listed,
        shop.get(0, &format!("/v1/activities/{}", text(&listed["id"])))
            .await
            .body
    );
    listed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_applies_its_whole_change_once() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop
            .create(
                "db-conditional-update",
                &[("tea", 5), ("cup", 5)],
                json!({}),
            )
            .await;
        let add = |sku: &str, units: i64| json!([{"sku": sku, "units": units}]);
        let first = json!({"closes_at": "2998-01-01T00:00:00.000Z", "add": add("tea", 50)});
        let second = json!({"closes_at": "2999-01-01T00:00:00.000Z"});
        for (key, body) in [("k1", &first), ("k2", &second), ("k1", &first)] {
            assert_eq!(
                patch(shop, activity, key, body).await.status,
                200,
                "{database}"
            );
        }
        for (key, body) in [
            ("k1", &json!({"add": add("cup", 50)})),
            ("k1", &json!({"add": add("tea", 50)})),
            ("k1", &second),
            ("k2", &first),
        ] {
            assert_eq!(
                patch(shop, activity, key, body).await,
                "422 idempotency-key-reused",
                "{database} {body}"
            );
        }
        let status = newest(shop).await;
        assert_eq!(status["closes_at"], second["closes_at"], "{database}");
        assert_eq!(
            status["skus"],
            json!([{"sku": "tea", "stock": 55}, {"sku": "cup", "stock": 5}]),
            "{database}"
        );

        let rivals = ["tea", "cup"].map(async |sku| {
            patch(shop, activity, "k3", &json!({"add": add(sku, 1)}))
                .await
                .status
        });
        let mut statuses = join_all(rivals).await;
        statuses.sort();
        assert_eq!(statuses, [200, 422], "{database}");

        shop.set(0, activity, "close").await;
        assert_eq!(
            patch(shop, activity, "k1", &first).await.status,
            200,
            "{database}"
        );
        assert_eq!(
            shop.check_books(activity).await.iter().sum::<i64>(),
            61,
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_completes_an_interrupted_change() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &shop
        .create(
            "db-conditional-update",
            &[("cup", 5), ("tea", 5)],
            json!({}),
        )
        .await;
    let mut blocker = shop.pool.begin().await.unwrap();
    sqlx::query("SELECT 1 FROM activity_sku WHERE sku = 'tea' FOR UPDATE")
        .execute(&mut *blocker)
        .await
        .unwrap();

    let add = json!([{"sku": "cup", "units": 1}, {"sku": "tea", "units": 1}]);
    let change = json!({"closes_at": "2999-01-01T00:00:00.000Z", "add": add});
    assert_eq!(
        shop.send(
            Method::PATCH,
            0,
            &format!("/v1/activities/{activity}"),
            "k",
            &change
        )
        .await,
        "503 outcome-unknown"
    );
    drop(blocker);
    assert_eq!(
        patch(shop, activity, "k", &change).await.body["closes_at"],
        change["closes_at"]
    );
    assert_eq!(shop.check_books(activity).await, [6, 6]);
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_show_the_effective_phase_and_a_typo_cannot_end_a_sale() {
    let shop = &Shop::open("sqlite", 1, "").await;
    shop.create(
        "db-version",
        &[("tea", 5)],
        json!({"opens_at": "2999-01-01T00:00:00Z"}),
    )
    .await;
    assert_eq!(newest(shop).await["phase"], "SCHEDULED");

    let window = json!({"opens_at": "2000-01-01T00:00:00Z", "closes_at": "2999-01-01T00:00:00Z"});
    let activity = &shop.create("db-version", &[("tea", 5)], window).await;
    let refused = patch(
        shop,
        activity,
        "k",
        &json!({"closes_at": "2001-01-01T00:00:00Z"}),
    )
    .await;
    assert!(
        refused == "400 invalid-request" && text(&refused.body["detail"]).contains("/close"),
        "{refused:?}"
    );
    assert_eq!(shop.set(0, activity, "pause").await.body["phase"], "PAUSED");
    assert_eq!(shop.set(0, activity, "resume").await.body["phase"], "OPEN");

    let soon = || json!({"closes_at": Timestamp::now() + SignedDuration::from_secs(1)});
    eventually("the end moves", async || {
        patch(shop, activity, "k", &soon()).await.status == 200
    })
    .await;
    let path = &format!("/v1/activities/{activity}");
    eventually("it ends", async || {
        shop.get(0, path).await.body["phase"] == "ENDED"
    })
    .await;
    assert_eq!(newest(shop).await["state"], "OPEN");
    assert_eq!(shop.set(0, activity, "close").await.body["phase"], "CLOSED");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_accepted_time_is_read_back_as_it_was_confirmed() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        for opens_at in [
            Timestamp::MIN,
            "1969-12-31T23:59:59.9995Z".parse().unwrap(),
            Timestamp::now(),
        ] {
            let settings = json!({
                "strategy": "redis-lua", "skus": [{"sku": "tea", "stock": 1}], "opens_at": opens_at, "closes_at": Timestamp::MAX,
            });
            let created = shop.post(0, "/v1/activities", "", &settings).await;
            let read = newest(shop).await;
            for field in ["id", "opens_at", "closes_at"] {
                assert_eq!(read[field], created.body[field], "{database}: {created:?}");
            }
            assert_eq!(
                shop.buy(0, &created.id(), "ann", "1", "tea").await.status,
                201,
                "{database}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_retry_cannot_move_the_end_into_the_past() {
    let shop = &Shop::open("postgres", 1, "").await;
    let activity = &shop.create("db-version", &[("tea", 5)], json!({})).await;
    let path = format!("/v1/activities/{activity}");
    let locked = shop.lock_stock(activity).await;
    let closes_at = Timestamp::now() + SignedDuration::from_secs(5);
    let change = json!({"closes_at": closes_at});
    assert_eq!(
        shop.send(Method::PATCH, 0, &path, "k", &change)
            .await
            .status,
        503
    );
    drop(locked);

    eventually("the time passes", async || Timestamp::now() > closes_at).await;
    assert_eq!(
        patch(shop, activity, "k", &change).await,
        "400 invalid-request"
    );
    assert_eq!(newest(shop).await["phase"], "OPEN");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_opening_more_than_a_day_ago_is_refused_and_changes_nothing() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let in_hours = |hours| json!(Timestamp::now() + SignedDuration::from_hours(hours));
    let tomorrow = json!({"opens_at": in_hours(24)});
    let activity = &shop.create("db-version", &[("tea", 5)], tomorrow).await;
    let before = newest(shop).await;

    // These are the zero values of Go, of Unix time and of a MySQL `DATETIME`.
    let unset = ["0001-01-01", "1970-01-01", "1000-01-01"];
    let unset = unset.map(|day| json!(format!("{day}T00:00:00Z")));
    for opens_at in unset.into_iter().chain([in_hours(-25)]) {
        let change = json!({"opens_at": opens_at, "add": [{"sku": "tea", "units": 1}]});
        let refused = patch(shop, activity, "1", &change).await;
        assert_eq!(refused, "400 invalid-request", "{opens_at}");
        assert_eq!(refused.body["pointer"], "/opens_at");
        assert_eq!(newest(shop).await, before);
    }

    let opened = patch(shop, activity, "1", &json!({"opens_at": in_hours(-23)})).await;
    assert_eq!(opened.body["phase"], "OPEN");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_any_text_and_can_change_at_any_time() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let name = "双十一 🍵 <b>'?' {now}\\";
        let activity = &shop
            .create("db-version", &[("tea", 5)], json!({"name": name}))
            .await;
        assert_eq!(newest(shop).await["name"], name, "{database}");

        let longest = json!({"name": "😀".repeat(100)});
        let short = json!({"name": "Tea"});
        for (key, change) in [("1", &short), ("2", &longest), ("1", &short)] {
            assert_eq!(patch(shop, activity, key, change).await.status, 200);
        }
        assert_eq!(newest(shop).await["name"], longest["name"], "{database}");
        assert_eq!(
            patch(shop, activity, "2", &short).await,
            "422 idempotency-key-reused"
        );

        // A process of the last release reads `terms` strictly, and obeys the reader version.
        let compatible = "SELECT COUNT(*) FROM activity \
            WHERE min_reader_version = 1 AND terms NOT LIKE '%name%'";
        assert_eq!(shop.number(compatible).await, 1, "{database}");

        shop.set(0, activity, "close").await;
        assert_eq!(patch(shop, activity, "3", &short).await.body["name"], "Tea");
        let kept = patch(shop, activity, "4", &json!({"name": null})).await;
        assert_eq!(kept.body["name"], "Tea", "{database}");
        let removed = patch(shop, activity, "5", &json!({"name": ""})).await;
        assert_eq!((removed.status, removed.body.get("name")), (200, None));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_name_is_refused_and_changes_nothing() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let activity = &shop.create("db-version", &[("tea", 5)], json!({})).await;
    let before = newest(shop).await;
    assert_eq!(before.get("name"), None);

    for name in [
        json!("茶".repeat(101)),
        json!(" \u{3000}"),
        json!("\u{200b}"),
        json!("\u{feff} \u{2060}\u{a0}\u{3164}"),
        json!("a\nb"),
        json!("a\0"),
        json!(7),
    ] {
        let settings = json!({"name": name, "strategy": "db-version", "skus": before["skus"]});
        let change = json!({"name": name, "add": [{"sku": "tea", "units": 1}]});
        for refused in [
            shop.post(0, "/v1/activities", "", &settings).await,
            patch(shop, activity, "1", &change).await,
        ] {
            assert_eq!(refused.body["pointer"], "/name", "{refused:?}");
        }
        assert_eq!(newest(shop).await, before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_that_is_sent_unchanged_is_no_change() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let period = json!({
            "opens_at": "2020-01-01T00:00:00.123456789Z", "closes_at": "2999-01-01T00:00:00.5Z",
        });
        let activity = &shop.create("db-version", &[("tea", 5)], period).await;

        for (opens_at, year) in [
            ("2020-01-01T00:00:00.123456789Z", 2990),
            ("2020-01-01T00:00:00.123Z", 2991),
            ("2020-01-01T08:00:00.123000+08:00", 2992),
            ("2020-01-01T00:00:00Z", 2993),
        ] {
            let closes_at = format!("{year}-01-01T00:00:00.500Z");
            let form = json!({"opens_at": opens_at, "closes_at": closes_at});
            let changed = patch(shop, activity, opens_at, &form).await;
            assert_eq!(
                changed.body["closes_at"], closes_at,
                "{database}: {changed:?}"
            );
            assert_eq!(changed.body["opens_at"], "2020-01-01T00:00:00.123Z");
        }
        let moved = json!({"opens_at": "2020-01-01T00:00:00.124Z"});
        assert_eq!(
            patch(shop, activity, "1", &moved).await.body["pointer"],
            "/opens_at"
        );

        // A time that can still move is taken literally.
        let whole_second = json!({"closes_at": "2993-01-01T00:00:00.000Z"});
        let changed = patch(shop, activity, "2", &whole_second).await;
        assert_eq!(changed.body["closes_at"], whole_second["closes_at"]);

        let closed = shop.set(0, activity, "close").await.body;
        let form = json!({
            "name": "Tea", "opens_at": closed["opens_at"], "closes_at": "2992-12-31T19:00:00-05:00",
        });
        assert_eq!(patch(shop, activity, "3", &form).await.body["name"], "Tea");
        let later = json!({"closes_at": "2999-01-01T00:00:00Z"});
        assert_eq!(
            patch(shop, activity, "4", &later).await,
            "410 activity-ended"
        );
    }
}
