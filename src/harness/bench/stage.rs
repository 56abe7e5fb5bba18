//! The stage on which faults strike: a victim, its rival, and servers of their own. `play` plays a cell on it.

mod play;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use futures::join;
use sqlx::AnyPool;
use tokio::time::{Instant, sleep};
use zookeeper_client::Client;

use crate::harness::bench::compare::replace_ip;
use crate::harness::bench::fault::{GATES, Setup, Way};
use crate::harness::bench::plan::servers_of;
use crate::harness::lab::tap::Tap;
use crate::harness::lab::{self, Lab, LabError, Node, Variable};
use crate::harness::server::zookeeper::{ENSEMBLE, ZOOKEEPER};
use crate::harness::server::{
    etcd::ETCD, flashlock::FLASHLOCK, postgres::POSTGRES, redis::REDIS, says,
};

pub use play::give_up;

#[derive(Debug)]
pub struct Stage {
    pub database: Node,
    sql: AnyPool,
    /// Those that keep buyers apart beside the database.
    pub lock_servers: Vec<Node>,
    /// Of the first of them.
    replica: Option<Node>,
    /// To look at locks with: a new session is a write that may take seconds.
    zookeeper: Option<Client>,
    /// All of its ways lead through taps.
    pub victim: Arc<Node>,
    rival: Arc<Node>,
    /// Where both write down what happens to their locks.
    lock_journal: PathBuf,
    /// On its way to the database.
    pub tap: Tap,
    /// On its way to each of the lock's servers.
    pub lock_taps: Vec<Tap>,
    now: Now,
}

/// Writes down each write of the stock: who bought, and what was left before and after.
const SEE_WRITES: &str = "
    CREATE TABLE stock_write (n bigserial PRIMARY KEY, activity_id text, at timestamptz, seen json);
    CREATE FUNCTION see_write() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO stock_write (activity_id, at, seen) SELECT NEW.activity_id, clock_timestamp(), json_build_object(
            'was', OLD.available, 'became', NEW.available, 'fence', json_build_array(NEW.fence_generation, NEW.fence),
            'moved', COALESCE(SUM(CASE WHEN live_key IS NULL THEN 1 ELSE -1 END), 0),
            'buyers', COALESCE(string_agg(user_id, ', '), 'no buyer'))
        FROM orders WHERE activity_id = NEW.activity_id AND xmin = pg_current_xact_id()::xid;
        RETURN NULL;
    END $$;
    CREATE TRIGGER see_write AFTER UPDATE OF available ON activity_sku FOR EACH ROW EXECUTE FUNCTION see_write();";
/// Of a gate, whether it holds something for a buyer.
const REDIS_HOLDER: &str = r#"redis-cli -h $IP mget "flashlock:lock:{$ACTIVITY}:lock" "flashlock:rslock:$ACTIVITY"
    redis-cli -h $IP --scan --pattern "flashlock:*$ACTIVITY:holds""#;
/// The first of the keys that were created for the lock.
const ETCD_HOLDER: &str = r#"key=$(printf %s "flashlock:lock:$ACTIVITY/" | base64 -w0); end=$(printf %s "flashlock:lock:${ACTIVITY}0" | base64 -w0)
    curl -fs http://$IP:2379/v3/kv/range -d "{\"key\":\"$key\",\"range_end\":\"$end\",\"sort_target\":\"CREATE\",\"limit\":1}" |
        grep -o '"create_revision":"[0-9]*"'; true"#;

/// What is played.
#[derive(Debug)]
struct Now {
    activity: String,
    way: Way,
    lease: Duration,
    kept_since: Instant,
}

impl Stage {
    pub async fn open(lab: &Lab, strategy: &str, setup: Setup) -> Result<Self, LabError> {
        let env = if setup == Setup::OwnClock {
            vec![lab.own_clock()?]
        } else {
            Vec::new()
        };
        let kind = strategy
            .parse()
            .ok()
            .and_then(|strategy| servers_of(strategy).first().copied());
        let kind = if setup == Setup::Ensemble {
            Some(&ENSEMBLE)
        } else {
            kind
        };
        let lock_servers = async {
            match kind {
                Some(kind) => lab.start(kind, &env).await,
                None => Ok(Vec::new()),
            }
        };
        let (database, lock_servers) = join!(lab.start(&POSTGRES, &env), lock_servers);
        let (database, lock_servers) = (database?.remove(0), lock_servers?);
        let replica = match setup {
            Setup::Replica => {
                let follow = format!("--replicaof {} {}", lock_servers[0].ip, REDIS.port);
                lab.start(&REDIS, &[("OPTIONS", follow)]).await?.pop()
            }
            Setup::Plain | Setup::OwnClock | Setup::Ensemble | Setup::Planted(_) => None,
        };

        let zookeeper = match lock_servers.first() {
            Some(node) if node.kind.url == ZOOKEEPER.url => Some(
                Client::connect(&lab::option(&lock_servers).1)
                    .await
                    .map_err(other)?,
            ),
            Some(_) | None => None,
        };

        let servers = [std::slice::from_ref(&database), &lock_servers];
        let servers = servers.into_iter().filter(|nodes| !nodes.is_empty());
        let direct: Vec<Variable> = servers.map(lab::option).collect();
        let (mut tapped, mut taps) = (direct.clone(), Vec::new());
        for node in [&database].into_iter().chain(&lock_servers) {
            let at = lab.address()?;
            taps.push(Tap::start(at, node.ip, node.kind.port).await?);
            for (_, urls) in &mut tapped {
                *urls = replace_ip(urls, &node.ip.to_string(), &at.to_string());
            }
        }
        let lock_journal = database.dir.with_extension("locks");
        let start = async |servers: Vec<Variable>, more: &[Variable]| {
            let all = [
                ("FLASHLOCK_ALLOW_CONTROL", "true".to_string()),
                ("FLASHLOCK_LOCK_JOURNAL", lock_journal.display().to_string()),
            ];
            let env: Vec<_> = servers
                .into_iter()
                .chain(all)
                .chain(more.iter().cloned())
                .collect();
            Ok::<_, LabError>(Arc::new(lab.start(&FLASHLOCK, &env).await?.remove(0)))
        };
        // Only a gate needs the jobs, which would correct the stock before all can be seen that a fault has done. They are
        // the rival's, so that each of the victim's requests belongs to its purchase.
        let without_jobs = ("FLASHLOCK_WITHOUT_JOBS", "true".to_string());
        let of_rival = if GATES.contains(&strategy) {
            Vec::new()
        } else {
            vec![without_jobs.clone()]
        };
        let mut of_victim = [vec![without_jobs], env].concat();
        if let Setup::Planted(mistake) = setup {
            of_victim.push(("FLASHLOCK_PLANT", mistake.to_string()));
        }
        let rival = start(direct, &of_rival).await?;
        let victim = start(tapped, &of_victim).await?;
        let tap = taps.remove(0);
        sqlx::any::install_default_drivers();
        let sql = AnyPool::connect(&database.url()).await.map_err(other)?;
        sqlx::raw_sql(SEE_WRITES)
            .execute(&sql)
            .await
            .map_err(other)?;
        let now = Now {
            activity: String::new(),
            way: Way::Database,
            lease: Duration::ZERO,
            kept_since: Instant::now(),
        };
        Ok(Self {
            database,
            sql,
            lock_servers,
            replica,
            zookeeper,
            victim,
            rival,
            lock_journal,
            tap,
            lock_taps: taps,
            now,
        })
    }

    pub async fn close(self) {
        join!(self.victim.process.stop(), self.rival.process.stop());
    }

    /// Starts what a fault has left dead, and the services once more.
    async fn revive(&self) -> Result<(), LabError> {
        // It may have taken over its master's address.
        if let Some(replica) = &self.replica {
            replica.restart().await?;
        }
        self.revive_servers().await?;
        for node in [&self.rival, &self.victim] {
            node.process.resume();
        }
        try_join_all([&self.rival, &self.victim].map(|node| node.restart())).await?;
        Ok(())
    }

    fn taps(&self) -> impl Iterator<Item = &Tap> {
        [&self.tap].into_iter().chain(&self.lock_taps)
    }

    /// Those at which the victim stands.
    fn tapped(&self) -> impl Iterator<Item = &Tap> {
        let (from, count) = match self.now.way {
            Way::Database => (0, 1),
            Way::Locks(count) => (1, count),
        };
        self.taps().skip(from).take(count)
    }
}

/// What faults do and ask.
impl Stage {
    /// Asks the database for lines of text, in SQL whose first parameter is the activity.
    pub async fn ask(&self, sql: &'static str) -> Result<String, LabError> {
        let lines = sqlx::query_scalar::<_, String>(sql)
            .bind(&self.now.activity)
            .fetch_all(&self.sql);
        Ok(lines.await.map_err(other)?.join("\n"))
    }

    /// Runs a line beside one of the lock's servers. It may name $ACTIVITY.
    pub async fn on_lock(&self, n: usize, line: &str) -> Result<String, LabError> {
        self.lock_servers[n]
            .sh_with(line, &[("ACTIVITY", self.now.activity.clone())])
            .await
    }

    /// The same while that server is dead.
    pub async fn beside_lock(&self, n: usize, line: &str) -> Result<String, LabError> {
        self.lock_servers[n]
            .sh_at_rest(line, &[("ACTIVITY", self.now.activity.clone())])
            .await
    }

    pub async fn on_replica(&self, line: &str) -> Result<String, LabError> {
        let Some(replica) = &self.replica else {
            return Ok(String::new());
        };
        let master = self.lock_servers[0].ip.to_string();
        replica
            .sh_with(
                line,
                &[("ACTIVITY", self.now.activity.clone()), ("MASTER", master)],
            )
            .await
    }

    /// Starts those servers again that are dead, and wakes those that stand still.
    pub async fn revive_servers(&self) -> Result<(), LabError> {
        for node in [&self.database].into_iter().chain(&self.lock_servers) {
            node.process.resume();
            if node.process.ended().is_some() {
                node.restart().await?;
            }
        }
        Ok(())
    }

    pub fn dead(&self) -> String {
        let dead = self
            .lock_servers
            .iter()
            .filter(|node| node.process.ended().is_some())
            .count();
        format!("{dead} of {} dead", self.lock_servers.len())
    }

    /// Fails unless the servers have something for the victim: its lock, its place in a gate, or its order.
    pub async fn check_done(&self) -> Result<(), LabError> {
        let order = "SELECT id FROM orders WHERE activity_id = $1 AND user_id = 'victim'";
        match (self.holder().await? + &self.ask(order).await?).trim() {
            "" => Err(std::io::Error::other("nothing was carried out").into()),
            _ => Ok(()),
        }
    }

    /// Loses what the victim was kept at.
    pub fn cut(&self) {
        self.tapped().for_each(Tap::cut);
    }

    pub fn is_cut(&self) -> bool {
        self.tapped().all(Tap::is_cut)
    }

    /// For how many whole leases the victim has stood at its point.
    pub fn leases_kept(&self) -> u128 {
        self.now.kept_since.elapsed().as_millis() / self.now.lease.as_millis().max(1)
    }

    /// Who holds the lock, as its servers say.
    pub async fn holder(&self) -> Result<String, LabError> {
        if self.lock_servers.is_empty() {
            return self
                .ask("SELECT owner::text FROM lock_lease WHERE name = $1 AND owner <> ''")
                .await;
        }
        if let Some(zookeeper) = &self.zookeeper {
            return Ok(self
                .nodes(zookeeper)
                .await?
                .into_iter()
                .next()
                .unwrap_or_default());
        }
        let ask = if self.lock_servers[0].kind.name == ETCD.name {
            ETCD_HOLDER
        } else {
            REDIS_HOLDER
        };
        let all = (0..self.lock_servers.len()).map(|n| self.on_lock(n, ask));
        Ok(try_join_all(all).await?.concat().replace('\n', " "))
    }

    /// The nodes of those who hold the lock or wait for it, in their order.
    async fn nodes(&self, zookeeper: &Client) -> Result<Vec<String>, LabError> {
        let directory = format!("/flashlock/{}", self.now.activity);
        let mut nodes = zookeeper.list_children(&directory).await.map_err(other)?;
        nodes.sort_by_key(|name| name.rsplit('-').next().map(String::from));
        Ok(nodes
            .into_iter()
            .map(|name| format!("{directory}/{name}"))
            .collect())
    }

    /// Deletes the node of who holds the lock.
    pub async fn delete_holder(&self) -> Result<(), LabError> {
        let Some(zookeeper) = &self.zookeeper else {
            return Ok(());
        };
        match self.nodes(zookeeper).await?.first() {
            Some(node) => zookeeper.delete(node, None).await.map_err(other),
            None => Ok(()),
        }
    }

    /// Which of ZooKeeper's nodes leads the others, once there is one.
    pub async fn leader(&self) -> usize {
        loop {
            let facts = join_all(self.lock_servers.iter().map(Node::facts)).await;
            if let Some(leader) = facts
                .iter()
                .position(|facts| says(facts, "zk_server_state") == "leader")
            {
                return leader;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// The servers by whose clocks the lock expires.
    pub fn clocked(&self) -> &[Node] {
        if self.lock_servers.is_empty() {
            std::slice::from_ref(&self.database)
        } else {
            &self.lock_servers
        }
    }

    /// By how many minutes the clocks of the lock's servers are ahead of ours.
    pub async fn clocks(&self) -> Result<String, LabError> {
        let said = if let Some(zookeeper) = &self.zookeeper {
            // It stamps what is written.
            let written = zookeeper
                .set_data("/flashlock", b"", None)
                .await
                .map_err(other)?;
            vec![(written.mtime / 1000).to_string()]
        } else if self.lock_servers.is_empty() {
            let ask = "SELECT EXTRACT(EPOCH FROM clock_timestamp())::bigint::text WHERE $1 <> ''";
            vec![self.ask(ask).await?]
        } else {
            try_join_all(
                self.lock_servers
                    .iter()
                    .map(|node| node.sh("redis-cli -h $IP time | head -n 1")),
            )
            .await?
        };
        Ok(format!(
            "{:?} minutes ahead",
            said.iter()
                .map(|said| minutes_ahead(said))
                .collect::<Vec<i64>>()
        ))
    }

    /// The same of the victim's, by the date of its answers.
    pub async fn victim_clock(&self) -> Result<String, LabError> {
        let ask = r#"date +%s -d "$(curl -si http://$IP:8080/healthz | tr -d '\r' | sed -n 's/^date: //p')""#;
        Ok(format!(
            "{} minutes ahead",
            minutes_ahead(&self.victim.sh(ask).await?)
        ))
    }

    /// Sets the clocks of these on by a minute.
    pub async fn step_clocks(&self, nodes: &[Node]) -> Result<(), LabError> {
        let step = "echo $(($(cat ahead_s || echo 0) + 60)) >ahead_s";
        try_join_all(nodes.iter().map(|node| node.sh(step))).await?;
        Ok(())
    }
}

/// Of a clock that says so many seconds since 1970.
fn minutes_ahead(said: &str) -> i64 {
    (said.trim().parse().unwrap_or(0) - jiff::Timestamp::now().as_second() + 30) / 60
}

fn other(error: impl std::error::Error + Send + Sync + 'static) -> LabError {
    std::io::Error::other(error).into()
}
