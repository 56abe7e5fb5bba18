//! PostgreSQL with a standby, and behind PgBouncer.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::{POSTGRES, STANDBY};
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use serde_json::json;

use super::fixture::*;
use crate::service::shop::Shop;

const PGBOUNCER: ServerKind = ServerKind {
    name: "pgbouncer",
    packages: "pgbouncer",
    run: r#"echo '"flashlock" ""' >users
            printf '%s\n' '[databases]' "* = host=$UPSTREAM" "$SETTINGS" "listen_addr = $IP" \
                'listen_port = 5432' 'unix_socket_dir =' 'auth_type = trust' 'auth_file = users' \
                "default_pool_size = $POOL_SIZE" >ini
            exec pgbouncer ini"#,
    create: "",
    url: "postgres://flashlock@$IP/$DATABASE?sslmode=disable&pgbouncer=true",
    ..POSTGRES
};

/// Starts PgBouncer with the documented settings, and `pool_size` connections for each database.
pub async fn start_pooler(server: &Node, pool_size: usize) -> Node {
    let settings = documented("PgBouncer") + "server_round_robin = 1";
    start_pooler_with(server, pool_size, settings).await
}

async fn start_pooler_with(server: &Node, pool_size: usize, settings: String) -> Node {
    let env = [
        ("UPSTREAM", server.ip.to_string()),
        ("SETTINGS", settings),
        ("POOL_SIZE", pool_size.to_string()),
    ];
    Lab::of_process()
        .start(&PGBOUNCER, &env)
        .await
        .unwrap()
        .remove(0)
}

/// Starts two services on `url`. The test's own queries go to `reader`.
async fn open(url: &str, reader: &Node, options: &str) -> Shop {
    let direct = format!("postgres://flashlock@{}/flashlock", reader.ip);
    let mut shop = Shop::open_on("postgres", 0, options, &[(DATABASE_URL, direct)]).await;
    for _ in 0..2 {
        shop.start_service(&[(DATABASE_URL, url.to_string())]).await;
    }
    shop
}

#[tokio::test(flavor = "multi_thread")]
async fn a_multi_host_url_finds_the_primary_and_follows_a_failover() {
    let nodes = start_all(&STANDBY).await;
    let [primary, standby] = &nodes[..] else {
        unreachable!()
    };
    let url = format!(
        "postgresql://flashlock@{}:5432,{}/flashlock?target_session_attrs=read-write\
         &connect_timeout=10&channel_binding=prefer&options=-c%20search_path%3Dpublic",
        standby.ip, primary.ip
    );
    require_standby(primary).await;
    require_standby(standby).await;
    let shop = open(&url, standby, "").await;
    assert_healthy(&format!("--database-url {url}")).await;
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;

    // Unlike a killed process, a failed host does not close its connections.
    primary.process.pause().await;
    promote(standby).await;
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;

    primary.process.resume();
    assert_unhealthy(
        &format!("--database-url {url}"),
        "several hosts accept writes",
    )
    .await;
}

pub async fn require_standby(primary: &Node) {
    let settings = "ALTER SYSTEM SET synchronous_standby_names = '*';
        ALTER SYSTEM SET synchronous_commit = remote_apply; SELECT pg_reload_conf()";
    sql(primary, settings).await;
}

/// Promotes a standby, and lets it commit alone, as a failover manager does.
pub async fn promote(standby: &Node) {
    let alone = "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()";
    sql(standby, &format!("{alone}; SELECT pg_promote()")).await;
}

/// Offers 20 units to 20 buyers while the standby is down, and to 20 more after its promotion.
/// Returns the number of confirmed orders.
async fn sell_across_promotion(shop: &Shop, primary: &Node, standby: &Node) -> usize {
    let activity = &shop
        .create("db-conditional-update", &[("tea", 20)], json!({}))
        .await;
    let replicated = "until psql -h $IP -U flashlock -Xc 'TABLE activity_sku' | grep tea
                      do sleep 0.05; done";
    standby.sh(replicated).await.unwrap();

    standby.process.kill();
    let click = async |n| {
        shop.click(n, activity, &format!("early{n}"), "1", "tea")
            .await
    };
    let early = join_all((0..20).map(click)).await;
    primary.process.kill();
    standby.restart().await.unwrap();
    sql(standby, "SELECT pg_promote()").await;

    let late = buy_all(shop, activity, "late", 20).await;
    assert_eq!(shop.live_orders(activity).await, 20);
    early
        .iter()
        .filter(|response| response.status < 300)
        .count()
        + late.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn promoting_an_asynchronous_standby_loses_orders_if_data_loss_is_accepted() {
    let nodes = start_all(&STANDBY).await;
    let shop = open(
        &flashlock_lab::option(&nodes).1,
        &nodes[1],
        "--accept-data-loss",
    )
    .await;
    wait_for_warning(&shop, "commits do not wait for a standby").await;
    sql(&nodes[0], &documented("PostgreSQL role")).await;
    let unprivileged = format!(
        "doctor --database-url postgres://shop@{}/flashlock",
        nodes[0].ip
    );
    assert_run(&unprivileged, 0, &["replication is asynchronous"]).await;

    assert_eq!(sell_across_promotion(&shop, &nodes[0], &nodes[1]).await, 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn promoting_a_synchronous_standby_loses_no_confirmed_order() {
    let nodes = start_all(&STANDBY).await;
    require_standby(&nodes[0]).await;
    let shop = open(&flashlock_lab::option(&nodes).1, &nodes[1], "").await;
    assert_eq!(sell_across_promotion(&shop, &nodes[0], &nodes[1]).await, 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_failover_scenarios_go_as_predicted() {
    let out = tempfile::tempdir().unwrap();
    let output = tokio::process::Command::new(env!("CARGO_BIN_EXE_flashlock"))
        .args([
            "faults",
            "db_failover",
            "db_failover_paused",
            "db_failover_sync",
            "--out",
        ])
        .arg(out.path())
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pgbouncer_in_transaction_mode_keeps_no_session_state() {
    let server = start(&POSTGRES).await;
    let pooler = start_pooler(&server, 3).await;
    let migrate = format!("migrate --database-url {}", pooler.url());
    join_all((0..4).map(|_| assert_run(&migrate, 0, &[]))).await;
    assert_healthy(&format!("--database-url {}", pooler.url())).await;

    let shop = open(&pooler.url(), &server, "").await;
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;
    pooler.restart().await.unwrap();
    assert_run(&migrate, 0, &[]).await;
    sell_out_each(&shop, &DATABASE_STRATEGIES).await;
    sell_out_each(&shop, &["redis-lua", "redis-set-nx"]).await;
    assert_no_session_state(&pooler).await;
}

async fn assert_no_session_state(pooler: &Node) {
    // Round robin visits every server session. PgBouncer itself sets and tracks the exceptions.
    let state = "SELECT statement FROM pg_prepared_statements
        UNION SELECT locktype FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()
        UNION SELECT name FROM pg_settings WHERE source = 'session'
            AND name NOT IN ('application_name', 'client_encoding', 'DateStyle', 'TimeZone');";
    assert_eq!(sql(pooler, &state.repeat(12)).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undeclared_pooler_in_transaction_mode_is_named_before_any_session_changes() {
    let server = start(&POSTGRES).await;
    for (pool_size, sessions, round_robin) in [(1, 1, 1), (2, 2, 1), (5, 5, 1), (5, 3, 0)] {
        let settings = documented("PgBouncer") + &format!("server_round_robin = {round_robin}");
        let pooler = start_pooler_with(&server, pool_size, settings).await;
        join_all((0..sessions).map(|_| sql(&pooler, "SELECT pg_sleep(0.3)"))).await;

        let url = pooler.url().replace("&pgbouncer=true", "");
        for (command, status) in [("doctor", 1), ("migrate", 2), ("worker", 2)] {
            let command = format!("{command} --database-url {url}");
            assert_run(&command, status, &["pgbouncer=true"]).await;
        }
        assert_no_session_state(&pooler).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pooler_in_session_mode_needs_no_option() {
    let server = start(&POSTGRES).await;
    let settings = documented("PgBouncer").replace("transaction", "session");
    let pooler = start_pooler_with(&server, 100, settings).await;
    let shop = open(&pooler.url().replace("&pgbouncer=true", ""), &server, "").await;
    sell_out_each(&shop, &DATABASE_STRATEGIES[..2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_fails_if_the_role_cannot_apply_pending_migrations() {
    let shop = Shop::open("postgres", 0, "").await;
    shop.execute("CREATE USER visitor").await;
    shop.execute("REVOKE CREATE ON SCHEMA public FROM PUBLIC")
        .await;
    let url = shop.database_url().replace("flashlock@", "visitor@");
    assert_unhealthy(&format!("--database-url {url}"), "may not create tables").await;
}
