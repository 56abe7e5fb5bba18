//! `--target` drives a shop that is already running.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};

use super::{FLASHLOCK, PYTHON_SHOP, Variant, audit};

/// The Python shop on servers of the test.
struct Staging {
    process: Child,
    url: String,
    database: Node,
    _redis: Vec<Node>,
}

impl Staging {
    async fn start(design: &str) -> Self {
        super::install_drivers();
        let lab = Lab::of_process();
        let database = lab.start(&POSTGRES, &[]).await.unwrap().remove(0);
        let redis = lab.start(&REDIS, &[]).await.unwrap();
        let shop = |argument: &str| {
            let mut command = Command::new("python3");
            command
                .args(["-B", "shop.py", argument])
                .current_dir("examples/shops/python");
            command
                .env("PYTHONPATH", "packages")
                .env("DESIGN", design)
                .stderr(Stdio::null());
            command
                .env("DATABASE_URL", database.url())
                .env("REDIS_URL", redis[0].url());
            command
        };
        assert!(shop("migrate").status().unwrap().success());

        // An audit's own shops, and outgoing connections, use higher ports.
        let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
        let port = std::iter::repeat_with(|| rand::random_range(15_000..20_000))
            .find(is_free)
            .unwrap();
        let staging = Self {
            process: shop(&port.to_string()).spawn().unwrap(),
            url: format!("http://127.0.0.1:{port}"),
            database,
            _redis: redis,
        };
        let deadline = Instant::now() + Duration::from_secs(120);
        while tokio::net::TcpStream::connect(("127.0.0.1", port))
            .await
            .is_err()
        {
            assert!(Instant::now() < deadline);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        staging
    }

    fn options(&self, only: &str) -> String {
        format!(
            "--target {} --books-url {} --create-real-orders --only {only}",
            self.url,
            self.database.url()
        )
    }

    async fn orders(&self) -> u64 {
        let count = self
            .database
            .sh("psql -h $IP -U flashlock -XAtc 'SELECT COUNT(*) FROM orders'")
            .await;
        count.unwrap().trim().parse().unwrap()
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        let _already_ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[tokio::test]
async fn a_rush_finds_an_oversell() {
    let staging = Staging::start("no-lock").await;
    let run = audit(PYTHON_SHOP, &[], &staging.options("rush"), 1);
    assert!(
        run.findings()[0].starts_with("defect oversold"),
        "{}",
        run.output
    );
    run.assert_prints("up to 63 real orders");
    assert!(staging.orders().await <= 63);
}

#[tokio::test]
async fn a_correct_deployment_gets_orders_only_after_confirmation() {
    let staging = Staging::start("conditional-update").await;
    let options = staging.options("double-cancel");
    let unconfirmed = options.replace("--create-real-orders", "");
    audit(PYTHON_SHOP, &[], &unconfirmed, 2)
        .assert_prints("up to 43 real orders there; add --create-real-orders");

    let sql_stock = (
        "put = \"/stock\"\njson = { stock = \"{{stock}}\" }",
        "sql = \"DELETE FROM product\"",
    );
    let variant = Variant::of(PYTHON_SHOP, &[sql_stock]);
    audit(variant.path(), &[], &options, 2).assert_prints("writes to no database");
    assert_eq!(staging.orders().await, 0);

    audit(PYTHON_SHOP, &[], &options, 0).assert_prints("Not found in 10 tries");
    let orders = staging.orders().await;
    assert!((10..=43).contains(&orders));

    for write in [
        "DELETE FROM orders RETURNING 1",
        "COMMIT; DELETE FROM orders",
        "SELECT stock FROM product FOR UPDATE",
    ] {
        let variant = Variant::of(PYTHON_SHOP, &[("SELECT COUNT(*) FROM payment", write)]);
        let run = audit(variant.path(), &[], &options, 2);
        assert!(
            run.output.contains("variant.toml:"),
            "{write}: {}",
            run.output
        );
    }
    assert_eq!(staging.orders().await, orders);
}

#[tokio::test]
async fn a_walk_stays_within_the_announced_orders_and_sends_only_http() {
    let staging = Staging::start("conditional-update").await;
    let actions = r#"[[actions.purge]]
        sql = "DELETE FROM orders"
        [[actions.close]]
        post = "/orders/{{order}}/cancel"
        refused = 409
        [invariants]
        no-debt = "SELECT id, stock FROM product WHERE stock < 0"
        [promises]"#;
    let variant = Variant::of(PYTHON_SHOP, &[("[promises]", actions)]);
    let run = audit(variant.path(), &[], &staging.options("walk"), 0);
    run.assert_prints("up to 203 real orders");
    run.assert_prints("these actions are untested: purge.");
    assert!((50..=203).contains(&staging.orders().await));
    audit(variant.path(), &[], &staging.options("actions"), 0)
        .assert_prints("tries: Races of actions");
}

#[tokio::test]
async fn requests_go_only_to_the_target() {
    let staging = Staging::start("conditional-update").await;
    let elsewhere = TcpListener::bind("127.0.0.1:0").unwrap();
    elsewhere.set_nonblocking(true).unwrap();
    let url = format!("http://{}/orders", elsewhere.local_addr().unwrap());

    let variant = Variant::of(
        PYTHON_SHOP,
        &[("post = \"/orders\"", "post = \"{{env.NEXT}}\"")],
    );
    audit(
        variant.path(),
        &[("NEXT", &url)],
        &staging.options("setup"),
        2,
    )
    .assert_prints("must be a path, or start with");
    assert!(elsewhere.accept().is_err());
}

#[tokio::test]
async fn compare_and_check_point_to_audit_for_another_shop() {
    let staging = Staging::start("conditional-update").await;
    let dir = tempfile::tempdir().unwrap();
    for arguments in [
        ["compare", "--create-real-orders", "--out=run"],
        [
            "check",
            "--activity",
            "01980000-0000-7000-8000-000000000001",
        ],
    ] {
        let mut command = Command::new(FLASHLOCK);
        let result = command
            .args(arguments)
            .args(["--target", &staging.url])
            .current_dir(&dir)
            .output()
            .unwrap();
        let error = String::from_utf8(result.stderr).unwrap();
        assert!(
            error.contains("flashlock audit shop.toml --target"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn the_books_are_not_read_from_a_server_that_any_public_ca_could_vouch_for() {
    let staging = Staging::start("conditional-update").await;
    for mode in ["sslmode=verify-ca", "ssl-mode=verify-ca"] {
        let options = staging.options("rush").replace("sslmode=disable", mode);
        audit(PYTHON_SHOP, &[], &options, 2).assert_prints("a certificate for any host");
    }
}
