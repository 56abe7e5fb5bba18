//! A connection fails during a commit, and the database receives that commit later.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use futures::{StreamExt, stream};
use reqwest::{Method, Url};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::shop::{Shop, eventually, final_answer};

const STOCK: i64 = 40;

/// Which commits the proxy delays.
#[derive(Default)]
struct Plan {
    every: Option<usize>,
    delay: Duration,
    commits: usize,
    delayed: usize,
}

impl Plan {
    fn delay_of(&mut self, request: &[u8]) -> Option<Duration> {
        let request = String::from_utf8_lossy(request).replace("COMMITTED", "");
        let every = self.every.filter(|_| request.contains("COMMIT"))?;
        self.commits += 1;
        let is_due = self.commits.is_multiple_of(every);
        self.delayed += usize::from(is_due);
        is_due.then_some(self.delay)
    }
}

async fn relay(mut client: TcpStream, server: String, plan: Arc<Mutex<Plan>>) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut request = Vec::with_capacity(1 << 16);
    let mut response = Vec::with_capacity(1 << 16);
    loop {
        request.clear();
        response.clear();
        let bytes = tokio::select! {
            read = client.read_buf(&mut request) => read?,
            read = server.read_buf(&mut response) => read?,
        };
        if bytes == 0 {
            return Ok(());
        }

        let delay = plan.lock().unwrap().delay_of(&request);
        if let Some(delay) = delay {
            drop(client);
            tokio::time::sleep(delay).await;
            server.write_all(&request).await?;
            // The server closes the connection once it has run the whole request.
            server.shutdown().await?;
            return server.read_to_end(&mut response).await.map(drop);
        }
        server.write_all(&request).await?;
        client.write_all(&response).await?;
    }
}

/// Starts two processes behind the proxy. They run no jobs, which would repair the stock.
async fn open(database: &str) -> (Shop, Arc<Mutex<Plan>>) {
    let mut shop = Shop::open(database, 0, "--without-jobs").await;
    let (port, without_tls) = match database {
        "postgres" => (5432, "sslmode=disable"),
        _ => (3306, "ssl-mode=DISABLED"),
    };
    let mut url = Url::parse(&shop.database_url()).unwrap();
    let server = format!("{}:{port}", url.host_str().unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    url.set_host(Some("127.0.0.1")).unwrap();
    url.set_port(Some(listener.local_addr().unwrap().port()))
        .unwrap();
    url.set_query(Some(without_tls));

    let plan = Arc::<Mutex<Plan>>::default();
    let shared = Arc::clone(&plan);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, server.clone(), Arc::clone(&shared)));
        }
    });
    for _ in 0..2 {
        shop.start_service(&[(POSTGRES.option, url.to_string())])
            .await;
    }
    (shop, plan)
}

/// Buys, cancels and adds stock concurrently, and then sells out.
async fn sell_out(shop: &Shop, activity: &str) {
    let buy = async |n: usize| {
        shop.buy(n, activity, &format!("u{n}"), "1", "cup tea")
            .await
    };
    let visit = async |n: usize| {
        let order = buy(n).await.id();
        if n.is_multiple_of(3) {
            assert_eq!(shop.cancel(n, &order, &format!("u{n}")).await, "200 CLOSED");
        } else if n % 3 == 1 {
            let path = format!("/v1/activities/{activity}");
            let add = json!({"add": [{"sku": "cup", "units": 1}]});
            let change = async |_| shop.send(Method::PATCH, n, &path, &order, &add).await;
            let changed = final_answer(change).await;
            assert_eq!(changed.status, 200, "{changed:?}");
        }
    };
    stream::iter(0..30).for_each_concurrent(8, visit).await;
    join_all((30..70).map(buy)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_arrives_late_within_the_lease_oversells_nothing() {
    for database in ["postgres", "mariadb"] {
        let (shop, plan) = open(database).await;
        for (guard, scope, batch_max) in [
            ("lease", "activity", 1),
            ("lease", "activity", 8),
            ("lease", "sku", 8),
            ("fence", "activity", 8),
        ] {
            let settings =
                json!({"guard": guard, "lock": {"scope": scope}, "batch_max": batch_max});
            let context = format!("{database} {settings}");
            let skus = [("cup", STOCK), ("tea", STOCK)];
            let activity = &shop.create("redis-set-nx", &skus, settings).await;
            *plan.lock().unwrap() = Plan {
                every: Some(6),
                delay: Duration::from_millis(80),
                ..Plan::default()
            };

            sell_out(&shop, activity).await;
            let plan = std::mem::take(&mut *plan.lock().unwrap());
            assert!(plan.delayed >= 4, "{context}");
            assert_eq!(shop.live_orders(activity).await, STOCK, "{context}");
            assert_eq!(shop.check_books(activity).await, [10, 0], "{context}");
        }
        for service in &shop.services {
            assert!(!service.log().contains("still unconfirmed"), "{database}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_watchdog_does_not_prolong_the_wait_for_a_commit_that_never_arrives() {
    let (shop, plan) = open("postgres").await;
    let settings = json!({"guard": "lease", "lock": {"ttl_ms": 3000}});
    let activity = &shop.create("redis-set-nx", &[("tea", 1)], settings).await;
    *plan.lock().unwrap() = Plan {
        every: Some(1),
        delay: Duration::MAX,
        ..Plan::default()
    };

    eventually("an unknown outcome", async || {
        shop.click(0, activity, "ann", "1", "tea").await == "503 outcome-unknown"
    })
    .await;
    let has_given_up = async || shop.services[0].log().contains("still unconfirmed");
    eventually("the lease ends before the transaction", has_given_up).await;

    plan.lock().unwrap().every = None;
    assert!(shop.buy(1, activity, "ann", "1", "tea").await.status < 300);
    assert_eq!(shop.check_books(activity).await, [0]);
}
