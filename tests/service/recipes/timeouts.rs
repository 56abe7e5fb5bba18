//! The guide's settings end the stall that a frozen process causes, under the conditions that it states.

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::mariadb::MARIADB;
use flashlock_lab::server::postgres::POSTGRES;
use futures::future::join_all;
use sqlx::{AnyConnection, Connection};
use tokio::time::{Instant, timeout_at};

use super::guide::{Answer, Guide, bind, buyers, mysql_variables, send};
use crate::docs::url_parameters;
use crate::service::frozen::STALL_MAX;
use crate::service::java_shop::Database;
use crate::service::shop::{eventually, lock_waits};
use crate::service::topology::postgres::start_pooler;

const PRODUCT: &str = "INSERT INTO products VALUES (1, 1)";

#[test]
fn every_driver_has_the_settings_that_are_tested() {
    let mysql = mysql_variables().replace(',', "&");
    assert!(url_parameters("go-sql-driver/mysql").starts_with(&format!("{mysql}&")));

    let connector_j = url_parameters("Connector/J");
    assert!(url_parameters("MariaDB Connector/J").starts_with(&format!("{connector_j}&")));

    let postgres = url_parameters("pgx");
    let options = postgres.replace('&', "%20-c%20");
    assert!(url_parameters("pgJDBC").starts_with(&format!("options=-c%20{options}&")));
    assert_eq!(
        Guide::read(&POSTGRES).settings.replace([' ', '\''], ""),
        format!("SET{};", postgres.replace('&', ";SET"))
    );
}

/// RDS Proxy refuses `options`, so its users rely on the role alone.
#[tokio::test]
async fn the_role_has_the_settings_without_options_in_the_url() {
    let guide = Guide::read(&POSTGRES);
    let database = guide.create_database().await;
    let role = guide.role.text().replace("ROLE sale", "ROLE flashlock");
    database.session(&role).await;

    for parameter in url_parameters("pgx").split('&') {
        let (name, value) = parameter.split_once('=').unwrap();
        let query = format!("SELECT COUNT(*) WHERE current_setting('{name}') = '{value}'");
        assert_eq!(database.numbers(&query).await, [1], "{parameter}");
    }
}

/// All connections but one belong to a process that freezes before its commits. Returns whether the
/// last connection sells the only unit within the promised time.
async fn resumes(guide: &Guide, database: &Database, mut frozen: Vec<AnyConnection>) -> bool {
    let mut healthy = frozen.pop().unwrap();
    let purchase = &guide.conditional_update.text().replace("COMMIT;", "");
    let deadline = Instant::now() + STALL_MAX;
    let freeze = async {
        let buy =
            async |(connection, user)| send(connection, &bind(purchase, 1, &buyers([user]))).await;
        join_all(frozen.iter_mut().zip(1..).map(buy)).await;
        std::future::pending().await
    };
    let sell = async {
        let is_blocked = async || lock_waits(&mut database.session("SELECT 1").await).await >= 15;
        eventually("the frozen connections wait for the row", is_blocked).await;
        while !matches!(
            guide.buy(&mut healthy, 1, &[0]).await.answers[0],
            Answer::Order(_)
        ) {}
    };
    tokio::select! {
        never = freeze => never,
        sold = timeout_at(deadline, sell) => sold.is_ok(),
    }
}

async fn resumes_directly(kind: &'static ServerKind) -> bool {
    let guide = Guide::read(kind);
    let database = guide.create_database().await;
    database.session(PRODUCT).await;
    let connections = join_all((0..=32).map(|_| database.session(&guide.settings))).await;
    resumes(&guide, &database, connections).await
}

async fn resumes_behind_pgbouncer(frozen_pool: usize, server_pool: usize) -> bool {
    let guide = Guide::read(&POSTGRES);
    let database = guide.create_database().await;
    database
        .session(&(guide.role.text().replace("ROLE sale", "ROLE flashlock") + PRODUCT))
        .await;
    let pooler = start_pooler(&database.node, server_pool).await;
    let url = format!("postgres://flashlock@{}/shop?sslmode=disable", pooler.ip);

    let refusal = AnyConnection::connect(&format!("{url}&{}", url_parameters("pgJDBC")))
        .await
        .unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains("unsupported startup parameter"),
        "{refusal}"
    );

    let connect = async |_| AnyConnection::connect(&url).await.unwrap();
    resumes(
        &guide,
        &database,
        join_all((0..=frozen_pool).map(connect)).await,
    )
    .await
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_settings_end_a_stall_unless_a_process_can_fill_pgbouncers_pool() {
        let resumed = tokio::join!(
            resumes_directly(&POSTGRES),
            resumes_directly(&MARIADB),
            resumes_behind_pgbouncer(16, 20),
            resumes_behind_pgbouncer(80, 81),
            resumes_behind_pgbouncer(50, 20),
        );
        assert_eq!(resumed, (true, true, true, true, false));
    }
}
