//! A page of large items is shorter than its limit, and the list is still complete.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::shop::Shop;

/// Returns the items of each page.
async fn pages(shop: &Shop, path: &str) -> Vec<Vec<Value>> {
    let mut pages = Vec::new();
    let mut cursor = String::new();
    loop {
        let page = shop
            .get(0, &format!("{path}?limit=1000{cursor}"))
            .await
            .body;
        pages.push(page["items"].as_array().unwrap().clone());
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return pages,
        }
    }
}

fn distinct_ids(pages: &[Vec<Value>]) -> usize {
    let ids = pages.iter().flatten().map(|item| item["id"].to_string());
    BTreeSet::from_iter(ids).len()
}

#[tokio::test(flavor = "multi_thread")]
async fn sales_and_orders_with_many_skus_fill_several_pages() {
    let shop = &Shop::open("postgres", 1, "").await;
    let names = Vec::from_iter((0..100).map(|n| format!("s{n}")));
    let skus = Vec::from_iter(names.iter().map(|name| (name.as_str(), 1000)));
    let terms = json!({"units_per_user_max": 100});
    let mut sale = String::new();
    for _ in 0..60 {
        sale = shop
            .create("db-conditional-update", &skus, terms.clone())
            .await;
    }

    let sales = pages(shop, "/v1/activities").await;
    assert_eq!(Vec::from_iter(sales.iter().map(Vec::len)), [25, 25, 10]);
    assert_eq!(distinct_ids(&sales), 60);

    let path = &format!("/v1/activities/{sale}/orders");
    let lines = Vec::from_iter(names.iter().map(|sku| json!({"sku": sku, "quantity": 1})));
    for n in 0..260 {
        let purchase = json!({"user_id": format!("u{n}"), "lines": lines});
        assert_eq!(shop.post(0, path, "1", &purchase).await.status, 201);
    }
    let orders = pages(shop, path).await;
    assert_eq!(Vec::from_iter(orders.iter().map(Vec::len)), [250, 10]);
    assert_eq!(distinct_ids(&orders), 260);
}

#[tokio::test(flavor = "multi_thread")]
async fn small_sales_fill_a_page_up_to_its_limit() {
    let shop = &Shop::open("sqlite", 1, "").await;
    for _ in 0..60 {
        shop.create("db-conditional-update", &[("tea", 1)], json!({}))
            .await;
    }
    let sales = pages(shop, "/v1/activities").await;
    assert_eq!((sales.len(), distinct_ids(&sales)), (1, 60));
}
