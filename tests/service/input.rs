//! Invalid input is rejected with an explanation and has no effect.

mod messages;

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::validator;
use super::change::patch;
use super::shop::{DATABASES, Shop, text};

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_purchase_is_rejected() {
    for database in DATABASES {
        let shop = &Shop::open(database, 1, "").await;
        let activity = &shop
            .create(
                "db-conditional-update",
                &[("tea", 9), ("cup", 9)],
                json!({}),
            )
            .await;
        let path = &format!("/v1/activities/{activity}/orders");
        let line = |sku: Value, quantity: Value| {
            let line = json!({"sku": sku, "quantity": quantity});
            json!({"user_id": "a", "lines": [line]})
        };
        let user = |user: Value| json!({"user_id": user, "lines": [{"sku": "tea", "quantity": 1}]});
        let bodies = [
            json!({}),
            json!([]),
            json!("tea"),
            json!({"user_id": "a"}),
            json!({"user_id": "a", "lines": []}),
            json!({"user_id": "a", "lines": {}}),
            json!({"user_id": "a", "lines": [{"sku": "tea", "quantity": 1}], "price": 0}),
            json!({"user_id": "a", "lines": [{"sku": "tea", "quantity": 1, "price": 0}]}),
            line(json!("tea"), json!(0)),
            line(json!("tea"), json!(-1)),
            line(json!("tea"), json!(1.5)),
            line(json!("tea"), json!("1")),
            line(json!("tea"), json!(null)),
            line(json!("tea"), json!(11)),
            line(json!("tea"), json!(i64::MAX)),
            line(json!("tea"), json!(u64::MAX)),
            line(json!("tea"), json!(1e300)),
            line(json!("coffee"), json!(1)),
            line(json!("tea#"), json!(1)),
            line(json!(""), json!(1)),
            line(json!("t".repeat(65)), json!(1)),
            line(json!("tea\0"), json!(1)),
            // The sum of the quantities exceeds the limit or overflows.
            json!({"user_id": "a", "lines": vec![json!({"sku": "tea", "quantity": 6}); 2]}),
            json!({"user_id": "a", "lines": vec![json!({"sku": "tea", "quantity": i64::MAX}); 3]}),
            json!({
                "user_id": "a",
                "lines": [{"sku": "tea", "quantity": 6}, {"sku": "cup", "quantity": 6}],
            }),
            user(json!("")),
            user(json!(null)),
            user(json!(7)),
            user(json!("a\0b")),
            user(json!("a\nb")),
            user(json!("a\u{85}")),
            user(json!("ü".repeat(65))),
        ];
        join_all(bodies.iter().map(async |body| {
            let refused = shop.post(0, path, "1", body).await;
            assert_eq!(refused, "400 invalid-request", "{database}: {body}");
            assert!(!text(&refused.body["detail"]).is_empty());
        }))
        .await;
        let good = user(json!("a"));
        for key in [String::new(), "k".repeat(129)] {
            assert_eq!(
                shop.post(0, path, &key, &good).await,
                "400 invalid-request",
                "{database} {key:?}"
            );
        }
        let unknown = activity.replace(|_: char| true, "0");
        for id in [
            "0",
            // Without the escape, the client would resolve the path itself and request `/`.
            "..%2F..",
            "%00",
            "'",
            &unknown,
            "00000000-0000-0000-0000-000000000000",
        ] {
            let refused = shop
                .post(0, &format!("/v1/activities/{id}/orders"), "1", &good)
                .await;
            assert!(
                [400, 404, 405].contains(&refused.status),
                "{database} {id}: {refused:?}"
            );
            for path in ["orders", "activities"] {
                let refused = shop.get(0, &format!("/v1/{path}/{id}")).await;
                assert!(
                    [400, 404].contains(&refused.status),
                    "{database} {path} {id}: {refused:?}"
                );
            }
        }
        assert_eq!(shop.check_books(activity).await, [9, 9], "{database}");
        // Boundary values are accepted, and an idempotency key identifies one purchase.
        let longest = "ü".repeat(64);
        let order = shop
            .click(0, activity, &longest, &"k".repeat(128), "tea=5 tea=4")
            .await;
        assert_eq!(order, "201 PENDING_PAYMENT", "{database}");
        assert_eq!(
            order.body["lines"],
            json!([{"sku": "tea", "quantity": 9}]),
            "{database}"
        );
        let reused = shop
            .click(0, activity, &longest, &"k".repeat(128), "cup")
            .await;
        assert_eq!(reused, "422 idempotency-key-reused", "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_activity_is_rejected() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let good = json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 1}]});
    let changes = [
        json!({"strategy": "hope"}),
        json!({"strategy": "db-advisory"}),
        json!({"strategy": "db-version", "guard": "fence"}),
        json!({"strategy": "db-version", "booking": "async"}),
        json!({"strategy": "redis-set-nx", "lock": {"ttl_ms": 1}}),
        json!({"strategy": "redis-set-nx", "lock": {"ttl": 1000}}),
        json!({"skus": []}),
        json!({"skus": [{"sku": " tea", "stock": 1}]}),
        json!({"skus": [{"sku": "tea\u{3000}", "stock": 1}]}),
        json!({"skus": [{"sku": "t\tea", "stock": 1}]}),
        json!({"skus": [{"sku": "茶".repeat(22), "stock": 1}]}),
        json!({"skus": [{"sku": "tea", "stock": 0}]}),
        json!({"skus": [{"sku": "tea", "stock": 100_000_001}]}),
        json!({"skus": [{"sku": "tea", "stock": 1}, {"sku": "tea", "stock": 1}]}),
        json!({
            "skus": (0..101).map(|n| json!({"sku": n.to_string(), "stock": 1})).collect::<Vec<_>>(),
        }),
        json!({"opens_at": "tomorrow"}),
        json!({"opens_at": "2030-01-02T00:00:00Z", "closes_at": "2030-01-01T00:00:00Z"}),
        json!({"opens_at": "9999-12-30T22:00:00Z"}),
        json!({"closes_at": "+999999-01-01T00:00:00Z"}),
        json!({"pay_window_s": 0}),
        json!({"pay_window_s": i64::MAX}),
        json!({"units_per_user_max": 0}),
        json!({"batch_max": 0}),
        json!({"batch_max": 501}),
        json!({"id": "7"}),
        json!({"limit": false}),
    ];
    for change in changes {
        let mut activity = good.clone();
        activity
            .as_object_mut()
            .unwrap()
            .extend(change.as_object().unwrap().clone());
        assert_eq!(
            shop.post(0, "/v1/activities", "", &activity).await,
            "400 invalid-request",
            "{change}"
        );
    }
    let made = shop.post(0, "/v1/activities", "", &good).await;
    let mut again = good.clone();
    again["id"] = made.body["id"].clone();
    assert_eq!(
        shop.post(0, "/v1/activities", "", &again).await,
        "409 activity-exists"
    );
    let path = &format!("/v1/activities/{}", made.id());
    let changes = [
        json!({"closes_at": "2000-01-01T00:00:00Z"}),
        json!({"add": [{"sku": "tea", "units": 0}]}),
        json!({"add": [{"sku": "tea", "units": -1}]}),
        json!({"add": [{"sku": "tea", "units": i64::MAX}]}),
        json!({"add": [{"sku": "tea", "units": 1}, {"sku": "tea", "units": 1}]}),
        json!({
            "add": [{"sku": "a", "units": 1}, {"sku": "tea", "units": 1}],
            "closes_at": "2099-01-01T00:00:00Z",
        }),
        json!({
            "add": [{"sku": "tea", "units": 1}, {"sku": "z", "units": 1}],
            "closes_at": "2099-01-01T00:00:00Z",
        }),
        json!({"pay_window_s": 60}),
        json!({"rehearsal": true}),
    ];
    let change = async |key, change: &Value| shop.send(Method::PATCH, 0, path, key, change).await;
    for refused in changes {
        assert_eq!(
            change("1", &refused).await,
            "400 invalid-request",
            "{refused}"
        );
    }
    let now = shop.get(0, path).await.body;
    assert_eq!(
        (&now["skus"], &now["closes_at"]),
        (&made.body["skus"], &made.body["closes_at"]),
        "none is half done"
    );
    // A replay adds no stock, however many corrections were recorded in between.
    let add = |units: i64| json!({"add": [{"sku": "tea", "units": units}]});
    assert_eq!(change("1", &add(5)).await.status, 200);
    shop.execute(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers \
         WHERE n < 100) \
         INSERT INTO correction SELECT printf('%08x-0000-4000-8000-000000000000', n), \
         activity_id, sku, 'gate', \
         0, 1, NULL, created_at + n FROM correction, numbers",
    )
    .await;
    assert_eq!(change("1", &add(5)).await.body["skus"][0]["stock"], 6);
    assert_eq!(change("1", &add(6)).await, "422 idempotency-key-reused");
    for query in ["limit=0", "limit=1001", "limit=x", "cursor=x", "page=2"] {
        for path in [
            "/v1/activities",
            "/v1/refunds",
            "/v1/outbox/dead",
            &format!("{path}/orders"),
        ] {
            assert_eq!(
                shop.get(0, &format!("{path}?{query}")).await,
                "400 invalid-request",
                "{path} {query}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_field_and_openapi_agrees_on_what_is_valid() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let document = shop.get(0, "/openapi.json").await.body;
    let activity = &shop.create("db-version", &[("tea", 999)], json!({})).await;
    let order = &shop.buy(0, activity, "ann", "1", "tea").await.id();
    let settings = json!({
        "strategy": "redis-set-nx", "skus": [{"sku": "tea", "stock": 1}],
        "lock": {"ttl_ms": 500, "watchdog": true},
        "opens_at": "2998-01-01T00:00:00Z", "closes_at": "2999-01-01T00:00:00Z",
        "batch_max": 1, "booking": "sync", "name": "Tea",
    });
    let requests = [
        (
            Method::POST,
            "/v1/activities",
            activity,
            settings,
            "/strategy /skus /skus/0/sku /skus/0/stock /lock/ttl_ms /lock/watchdog /opens_at \
             /closes_at /batch_max /booking /name",
        ),
        (
            Method::PATCH,
            "/v1/activities/{id}",
            activity,
            json!({"add": [{"sku": "tea", "units": 1}]}),
            "/add /add/0/units",
        ),
        (
            Method::POST,
            "/v1/activities/{id}/orders",
            activity,
            json!({"user_id": "bob", "lines": [{"sku": "tea", "quantity": 1}]}),
            "/user_id /lines /lines/0/quantity",
        ),
        (
            Method::POST,
            "/v1/orders/{id}/payments",
            order,
            json!({"provider": "bank", "provider_txn": "1"}),
            "/provider /provider_txn",
        ),
    ];
    let mut values = vec![
        json!(0),
        json!(1),
        json!(1.5),
        json!(100_000_001),
        json!(true),
        json!([]),
        json!("a b"),
        json!("a\n"),
    ];
    values.extend([0, 1, 64, 65, 128, 129, 255, 256].map(|length| json!("x".repeat(length))));

    for (method, route, id, valid, pointers) in requests {
        let operation = &document["paths"][route][method.as_str().to_lowercase()];
        let mut schema = operation["requestBody"]["content"]["application/json"]["schema"].clone();
        schema["components"] = document["components"].clone();
        let validate = validator(schema);
        for pointer in pointers.split(' ') {
            for value in &values {
                let mut body = valid.clone();
                *body.pointer_mut(pointer).unwrap() = value.clone();
                let key = uuid::Uuid::new_v4().to_string();
                let response = shop
                    .send(method.clone(), 0, &route.replace("{id}", id), &key, &body)
                    .await;
                assert_eq!(
                    response.status == 400,
                    validate(&body).is_err(),
                    "{body}: {response:?}"
                );
                let field = pointer.rsplit('/').next().unwrap();
                assert!(
                    response.status != 400 || text(&response.body["detail"]).contains(field),
                    "{body}: {response:?}"
                );
                assert!(
                    response.status != 400 || response.body["pointer"] == pointer,
                    "{body}: {response:?}"
                );
            }
        }

        // An unknown field is refused at any depth, and so is the lack of a required one.
        for parent in ["", "/skus/0", "/lock", "/add/0", "/lines/0"] {
            let mut body = valid.clone();
            let Some(object) = body.pointer_mut(parent) else {
                continue;
            };
            object["a/b~\n"] = json!(1);
            let path = route.replace("{id}", id);
            let response = shop.send(method.clone(), 0, &path, "1", &body).await;
            assert_eq!(response.body["pointer"], format!("{parent}/a~1b~0\n"));
            assert!(validate(&body).is_err(), "{body}");

            let mut body = valid.clone();
            let object = body.pointer_mut(parent).unwrap().as_object_mut().unwrap();
            if object.remove("sku").is_some() {
                let response = shop.send(method.clone(), 0, &path, "1", &body).await;
                assert_eq!(response.body["pointer"], format!("{parent}/sku"));
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_has_already_ended_is_not_created() {
    let shop = Shop::open("sqlite", 1, "").await;
    let sale = json!({"strategy": "db-version", "skus": [{"sku": "tea", "stock": 1}]});
    for field in ["opens_at", "closes_at"] {
        let mut sale = sale.clone();
        sale["opens_at"] = json!("2016-01-01T10:00:00Z");
        sale[field] = json!("2016-01-01T11:00:00Z");
        let refused = shop.post(0, "/v1/activities", "", &sale).await;
        assert_eq!(refused, "400 invalid-request");
        assert_eq!(refused.body["pointer"], format!("/{field}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_found_by_its_short_id() {
    for database in DATABASES {
        let shop = Shop::open(database, 1, "--without-jobs").await;
        let activity = &shop.create("db-version", &[("tea", 9)], json!({})).await;
        shop.buy(0, activity, "bob", "1", "tea").await;
        let order = shop.buy(0, activity, "ann", "1", "tea").await;
        let search = async |id: &str| {
            shop.get(0, &format!("/v1/orders/search?short_id={id}"))
                .await
        };

        let purchase = order.id().split_off(37);
        for id in [&purchase[..8], &purchase[..9].to_uppercase(), &purchase] {
            assert_eq!(search(id).await.body, json!([order.body]), "{database}");
        }
        for invalid in ["", &purchase[..7], "0000000%25"] {
            assert_eq!(search(invalid).await, "400 invalid-request");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn null_stands_for_an_absent_field() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let schemas = &shop.get(0, "/openapi.json").await.body["components"]["schemas"];
    let with_nulls = |schema: &str, mut body: Value| {
        for field in schemas[schema]["properties"].as_object().unwrap().keys() {
            let fields = body.as_object_mut().unwrap();
            fields.entry(field).or_insert(Value::Null);
        }
        body
    };

    let minimal = json!({
        "strategy": "db-unique-insert", "skus": [{"sku": "tea", "stock": 2}],
        "lock": {}, "rate_limits": {},
    });
    let mut settings = with_nulls("NewActivity", minimal.clone());
    settings["lock"] = with_nulls("LockTerms", json!({}));
    settings["rate_limits"] = with_nulls("RateLimits", json!({}));
    let created = shop.post(0, "/v1/activities", "", &settings).await;
    assert_eq!(created.status, 201, "{created:?}");

    let mut expected = shop.post(0, "/v1/activities", "", &minimal).await.body;
    for field in ["id", "opens_at", "closes_at"] {
        expected[field] = created.body[field].clone();
    }
    assert_eq!(created.body, expected);

    let activity = &created.id();
    let before = shop.get(0, &format!("/v1/activities/{activity}")).await;
    let change = with_nulls("ActivityChange", json!({}));
    assert_eq!(patch(shop, activity, "1", &change).await.body, before.body);
    assert_eq!(patch(shop, activity, "1", &json!({})).await.status, 200);

    let paid = shop.buy(0, activity, "ann", "1", "tea").await.id();
    let unpaid = shop.buy(0, activity, "bob", "1", "tea").await.id();
    let payment = json!({"provider": "bank", "provider_txn": "1"});
    for (path, schema, body, outcome) in [
        (
            format!("{paid}/payments"),
            "PaymentRequest",
            payment,
            "200 APPLIED",
        ),
        (
            format!("{paid}/refund"),
            "RefundRequest",
            json!({}),
            "200 CLOSED",
        ),
        (
            format!("{unpaid}/cancel"),
            "OfUser",
            json!({}),
            "200 CLOSED",
        ),
    ] {
        let body = with_nulls(schema, body);
        assert_eq!(
            shop.post(0, &format!("/v1/orders/{path}"), "", &body).await,
            outcome
        );
    }
    assert_eq!(shop.check_books(activity).await, [2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_cancels_without_a_body() {
    let shop = &Shop::open("sqlite", 1, "").await;
    let activity = &shop.create("db-version", &[("tea", 1)], json!({})).await;
    let order = shop.buy(0, activity, "ann", "1", "tea").await.id();
    let path = format!("/v1/orders/{order}/cancel");
    assert_eq!(shop.post(0, &path, "", &Value::Null).await, "200 CLOSED");
}
