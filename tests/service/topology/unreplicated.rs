//! A commit that stops waiting for its synchronous standby is visible although only the primary has it.

use flashlock_lab::Node;
use flashlock_lab::server::postgres::STANDBY;
use serde_json::json;

use super::fixture::*;
use super::postgres::require_standby;
use crate::service::shop::{Answer, Shop, eventually};

const WAITING: &str = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

/// The service stores its measurements in the background. This keeps those commits from waiting too.
const EXEMPT_RESULTS: &str = "CREATE FUNCTION commit_locally() RETURNS trigger LANGUAGE plpgsql \
    AS 'BEGIN SET LOCAL synchronous_commit = local; RETURN NULL; END'; \
    CREATE TRIGGER commit_locally BEFORE UPDATE ON activity_result EXECUTE FUNCTION commit_locally()";

/// What an operator does to a commit that waits.
#[derive(Debug, Clone, Copy)]
enum Action {
    Cancel,
    Terminate,
    RestartPrimary,
    CrashPrimary,
    StartStandby,
}

/// A primary whose commits wait for its standby, and a service that waits only for buyers' commits.
struct Cluster {
    primary: Node,
    standby: Node,
    shop: Shop,
}

impl Cluster {
    async fn start() -> Self {
        let mut nodes = start_all(&STANDBY).await;
        require_standby(&nodes[0]).await;
        let direct = format!("postgres://flashlock@{}/flashlock", nodes[0].ip);
        let mut shop =
            Shop::open_on("postgres", 0, "--without-jobs", &[(DATABASE_URL, direct)]).await;
        shop.start_service(&[flashlock_lab::option(&nodes)]).await;
        sql(&nodes[0], EXEMPT_RESULTS).await;
        Self {
            standby: nodes.remove(1),
            primary: nodes.remove(0),
            shop,
        }
    }

    /// Creates an activity with one unit, and waits until the standby has it.
    async fn create(&self) -> String {
        let activity = self
            .shop
            .create("db-conditional-update", &[("tea", 1)], json!({}))
            .await;
        self.wait_for_standby().await;
        activity
    }

    /// Uses the check that docs/deployment.md gives operators.
    async fn wait_for_standby(&self) {
        let check = documented("While the standby is down");
        eventually("the standby has caught up", async || {
            sql(&self.primary, &check).await == "t"
        })
        .await;
    }

    /// Buys while the standby is down, and retries until `action` has ended the commit's wait.
    async fn buy_during(&self, activity: &str, action: Action) -> Answer {
        let operator = async {
            let count = format!("SELECT COUNT(*) {WAITING}");
            eventually("the commit waits", async || {
                sql(&self.primary, &count).await == "1"
            })
            .await;
            let visible = format!("SELECT COUNT(*) FROM orders WHERE activity_id = '{activity}'");
            assert_eq!(sql(&self.primary, &visible).await, "0", "{action:?}");
            self.act(action).await;
        };
        tokio::join!(self.shop.buy(0, activity, "ann", "1", "tea"), operator).0
    }

    async fn act(&self, action: Action) {
        match action {
            Action::Cancel => self.signal("pg_cancel_backend").await,
            Action::Terminate => self.signal("pg_terminate_backend").await,
            Action::RestartPrimary => {
                self.primary.process.stop().await;
                self.primary.restart().await.unwrap();
            }
            Action::CrashPrimary => self.primary.restart().await.unwrap(),
            Action::StartStandby => self.standby.restart().await.unwrap(),
        }
    }

    async fn signal(&self, function: &str) {
        sql(&self.primary, &format!("SELECT {function}(pid) {WAITING}")).await;
    }

    async fn fail_over(&self) {
        self.primary.process.kill();
        self.standby.restart().await.unwrap();
        sql(&self.standby, "SELECT pg_promote()").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancel_or_a_restart_confirms_an_order_whose_loss_pauses_the_sale() {
    let cluster = Cluster::start().await;
    let mut sales = Vec::new();
    for (action, response) in [
        (Action::Cancel, "201 PENDING_PAYMENT"),
        (Action::Terminate, "200 PENDING_PAYMENT"),
        (Action::RestartPrimary, "200 PENDING_PAYMENT"),
        (Action::CrashPrimary, "200 PENDING_PAYMENT"),
    ] {
        sales.push((action, response, cluster.create().await));
    }

    cluster.standby.process.kill();
    for (action, response, activity) in &sales {
        let confirmed = cluster.buy_during(activity, *action).await;
        assert_eq!(confirmed, *response, "{action:?}");
    }

    cluster.fail_over().await;
    for (action, _, activity) in &sales {
        wait_for_alarm(&cluster.shop, 0, activity).await;
        let again = cluster.shop.click(0, activity, "bob", "1", "tea").await;
        assert_eq!(again, "503 activity-paused", "{action:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_catches_up_before_the_failover_keeps_every_confirmed_order() {
    let cluster = Cluster::start().await;
    let mut sales = Vec::new();
    for action in [Action::Cancel, Action::StartStandby] {
        sales.push((action, cluster.create().await));
    }

    cluster.standby.process.kill();
    for (action, activity) in &sales {
        let confirmed = cluster.buy_during(activity, *action).await;
        assert!(confirmed.status < 300, "{action:?}: {confirmed:?}");
    }
    cluster.wait_for_standby().await;

    cluster.fail_over().await;
    for (action, activity) in &sales {
        let late = cluster.shop.buy(0, activity, "bob", "1", "tea").await;
        assert_eq!(late, "409 sold-out", "{action:?}");
    }
}
