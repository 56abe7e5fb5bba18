//! The explanation of invalid input uses the caller's terms.

use serde_json::{Value, json};

use crate::service::shop::{Shop, text};

const TIME: &str = "an RFC 3339 time with an offset, such as 2027-01-01T10:00:00Z";

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_body_is_explained_in_terms_of_json() {
    let shop = Shop::open("sqlite", 1, "").await;
    let valid = json!({
        "strategy": "db-unique-insert", "skus": [{"sku": "tea", "stock": 1}], "limits": true,
        "lock": {"ttl_ms": 500}, "rate_limits": {"per_sku": {"rate_per_s": 1, "burst": 1}},
        "booking": "sync", "opens_at": null, "closes_at": null,
    });
    #[rustfmt::skip]
    let cases = [
        ("", json!([]), "the body must be an object, but is an array"),
        ("", json!(7), "the body must be an object, but is a number"),
        ("/strategy", Value::Null, "strategy is required"),
        ("/skus", json!({}), "skus must be an array, but is an object"),
        ("/skus/0", json!(["tea", 1]), "skus.0 must be an object, but is an array"),
        ("/skus/0", Value::Null, "skus.0 must be an object, but is null"),
        ("/skus/0/sku", json!(1), "skus.0.sku must be a string, but is a number"),
        ("/skus/0/sku", json!(""), "skus.0.sku is invalid: the SKU \"\" must have 1 to 64 bytes"),
        ("/skus/0/stock", json!("1"), "skus.0.stock must be an integer, but is a string"),
        ("/skus/0/stock", json!(1.5), "skus.0.stock must be an integer, without a decimal point"),
        ("/skus/0/stock", json!(u64::MAX), "skus.0.stock is too large"),
        ("/skus/0/stock", json!(-1e300), "skus.0.stock is too small"),
        ("/lock", json!([]), "lock must be an object, but is an array"),
        ("/limits", json!("yes"), "limits must be true or false, but is a string"),
        ("/rate_limits/per_sku/rate_per_s", json!(true), "rate_limits.per_sku.rate_per_s must be a number"),
        ("/booking", json!("later"), "booking must be one of: sync, async"),
        ("/booking", json!({"sync": null}), "booking must be a string, but is an object"),
        ("/closes_at", json!(1_800_000_000), &format!("closes_at must be {TIME}, but is a number")),
        ("/closes_at", json!("2999-01-01T00:00:00"), &format!("closes_at is invalid: expected {TIME}")),
        ("/closes_at", json!("2999-02-30T00:00:00Z"), &format!("closes_at is invalid: expected {TIME}")),
        ("/closes_at", json!("9999-12-31T23:59:59Z"), "closes_at is invalid: the latest supported time is 9999-12-30T"),
        ("/opens_at", json!("9999-12-30T00:00:00Z"), "opens_at is too late"),
    ];
    for (pointer, value, explanation) in cases {
        let mut body = valid.clone();
        *body.pointer_mut(pointer).unwrap() = value;
        let refused = shop.post(0, "/v1/activities", "", &body).await;
        assert_eq!(refused.body["pointer"], pointer, "{refused:?}");
        assert!(
            text(&refused.body["detail"]).starts_with(explanation),
            "{refused:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_field_creates_no_activity() {
    let shop = Shop::open("sqlite", 1, "").await;
    let url = format!("{}/v1/activities", shop.services[0].url());
    let http = flashlock_platform::http::http_client().build().unwrap();
    #[rustfmt::skip]
    let cases = [
        ("/skus/0/stock", r#""skus": [{"sku": "tea", "stock": 100, "stock": 1000}]"#),
        ("/skus", r#""skus": [{"sku": "tea", "stock": 1}], "skus": [{"sku": "cup", "stock": 1}]"#),
        ("/name", r#""skus": [{"sku": "tea", "stock": 1}], "name": "Spring", "name": null"#),
    ];
    for (pointer, fields) in cases {
        let request = http
            .post(&url)
            .header("content-type", "application/json")
            .body(format!(r#"{{"strategy": "db-version", {fields}}}"#));
        let problem: Value = request.send().await.unwrap().json().await.unwrap();
        assert_eq!(problem["pointer"], pointer, "{problem}");
        assert!(
            text(&problem["detail"]).ends_with("must not be repeated"),
            "{problem}"
        );
    }
    assert_eq!(shop.number("SELECT COUNT(*) FROM activity").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_url_is_explained() {
    let shop = Shop::open("sqlite", 1, "").await;
    #[rustfmt::skip]
    let cases = [
        ("activities?limit=ten", "the query parameter limit must be an integer"),
        ("activities?limit=99999999999999999999", "the query parameter limit is too large"),
        ("activities?limit=1&limit=2", "the query parameter limit must not be repeated"),
        ("activities?phase=open", "the query parameter phase must be one of: SCHEDULED, OPEN,"),
        ("refunds?page=2", "the query parameter page is unknown; the known names are: cursor, limit"),
        ("orders", "the query parameter user_id is required"),
        ("orders?user_id=", "the query parameter user_id is invalid: the user id \"\" must have"),
        ("orders/7", "the path segment \"7\" is invalid: an order id consists of two UUIDs"),
    ];
    for (path, explanation) in cases {
        let refused = shop.get(0, &format!("/v1/{path}")).await;
        assert_eq!(refused, "400 invalid-request", "{path}");
        assert_eq!(refused.body.get("pointer"), None, "{path}");
        assert!(
            text(&refused.body["detail"]).starts_with(explanation),
            "{refused:?}"
        );
    }
}
