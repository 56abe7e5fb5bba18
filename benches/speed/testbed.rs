//! The processes that the benchmarks share, and the operations that load and measure them.

use std::sync::Arc;

use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use flashlock_service::domain::activity::Activity;
use flashlock_service::store::{Connector, Store};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Connection, Row};
use tokio::process::Command;

use super::Outcome;

/// A wrk script that sends purchases. Its argument is the number of distinct users, or 0 for a new
/// user in every request.
const PURCHASE_SCRIPT: &str = r#"
local users, n, requests = 0, 0, {}
local headers = {["content-type"] = "application/json", ["idempotency-key"] = "k"}
local function purchase(user)
  return wrk.format("POST", wrk.path, headers,
    '{"user_id":"' .. user .. '","lines":[{"sku":"tea","quantity":1}]}')
end
function init(args)
  math.randomseed(os.time())
  users = tonumber(args[1])
  for i = 1, users do requests[i] = purchase("u" .. i) end
end
function request()
  n = n + 1
  if users == 0 then return purchase(n .. "-" .. math.random(1, 2000000000)) end
  return requests[n % users + 1]
end
"#;

/// The servers and the service process that all benchmarks share.
#[derive(Debug)]
pub struct Testbed {
    pub postgres: Arc<[Node]>,
    pub redis: Arc<[Node]>,
    pub service: Node,
    pub http: reqwest::Client,
    pub rounds: usize,
    pub orders: u32,
}

impl Testbed {
    pub async fn start(rounds: usize, orders: u32) -> Outcome<Self> {
        let lab = Lab::of_process();
        let (postgres, redis) = tokio::try_join!(lab.shared(&POSTGRES), lab.shared(&REDIS))?;
        let binary = std::env::current_exe()?.display().to_string();
        let env = [
            flashlock_lab::option(&postgres),
            flashlock_lab::option(&redis),
            ("FLASHLOCK_BIN", binary),
        ];
        Ok(Self {
            postgres,
            redis,
            service: lab.start(&FLASHLOCK, &env).await?.remove(0),
            http: flashlock_platform::http::http_client().no_proxy().build()?,
            rounds,
            orders,
        })
    }

    /// Creates an activity and returns its id. `terms` overrides the default settings.
    pub async fn create(&self, terms: Value) -> Outcome<String> {
        create_activity(&self.http, &self.service, terms).await
    }

    /// Sends purchases to `path` for one second and returns the number of responses.
    pub async fn requests_per_s(&self, path: &str, connections: u32, users: u32) -> Outcome<f64> {
        wrk(&self.service, path, connections, users).await
    }

    /// Returns PostgreSQL's commit count, after waiting the second that its statistics can lag.
    pub async fn transactions(&self) -> Outcome<i64> {
        tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
        self.query_i64("SELECT CAST(SUM(xact_commit) AS BIGINT) FROM pg_stat_database")
            .await
    }

    /// Creates an activity and opens the service's database directly, bypassing HTTP.
    pub async fn open_store(&self, terms: Value) -> Outcome<(Store, Activity)> {
        let store = Store::open(Connector::new(&self.postgres[0].url())?, 4).await?;
        let id = self.create(terms).await?.parse()?;
        let (activity, _) = store.activity(id).await?;
        Ok((store, activity))
    }

    /// Runs `sql` and returns the first column of its last row, or 0 if there are no rows.
    pub async fn query_i64(&self, sql: &str) -> Outcome<i64> {
        let mut connection = sqlx::PgConnection::connect(&self.postgres[0].url()).await?;
        let rows = sqlx::raw_sql(AssertSqlSafe(sql.to_string()))
            .fetch_all(&mut connection)
            .await?;
        Ok(rows
            .last()
            .map(|row| row.try_get(0))
            .transpose()?
            .unwrap_or_default())
    }

    /// Returns the resident memory of the service process.
    pub fn memory_kib(&self) -> Outcome<u64> {
        memory_kib(&self.service, "VmRSS")
    }
}

/// Sends purchases to `path` with wrk for one second, and returns the number of responses.
pub async fn wrk(service: &Node, path: &str, connections: u32, users: u32) -> Outcome<f64> {
    let script = service.dir.join("purchases.lua");
    std::fs::write(&script, PURCHASE_SCRIPT)?;
    let mut wrk = wrk_command(service, path, connections);
    wrk.arg("-s").arg(&script).args(["--", &users.to_string()]);
    count_responses(wrk).await
}

/// Does what [`wrk`] does with `GET` requests.
pub async fn wrk_get(service: &Node, path: &str, connections: u32) -> Outcome<f64> {
    count_responses(wrk_command(service, path, connections)).await
}

fn wrk_command(service: &Node, path: &str, connections: u32) -> Command {
    let mut wrk = Command::new("wrk");
    wrk.args(["-t1", "-d1s", &format!("-c{connections}")])
        .arg(format!("{}{path}", service.url()));
    wrk
}

async fn count_responses(mut wrk: Command) -> Outcome<f64> {
    let wrk = wrk.output().await?;
    let output = String::from_utf8_lossy(&wrk.stdout);
    let summary = output
        .lines()
        .find_map(|line| line.trim().split_once(" requests in "));
    let (count, _) =
        summary.ok_or_else(|| format!("wrk: {output}{}", String::from_utf8_lossy(&wrk.stderr)))?;
    Ok(count.parse()?)
}

/// Returns a field of the process's status: `VmRSS` for resident memory, or `VmHWM` for its peak.
pub fn memory_kib(node: &Node, field: &str) -> Outcome<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.process.id()))?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix(field)?.split_whitespace().nth(1));
    Ok(kib.ok_or("the process has exited")?.parse()?)
}

/// Creates an activity at `service` and returns its id. `terms` overrides the default settings.
pub async fn create_activity(
    http: &reqwest::Client,
    service: &Node,
    terms: Value,
) -> Outcome<String> {
    let mut activity = json!({
        "strategy": "db-conditional-update",
        "skus": [{"sku": "tea", "stock": 1}],
        "limits": false,
    });
    activity
        .as_object_mut()
        .ok_or("the terms must be a JSON object")?
        .extend(
            terms
                .as_object()
                .ok_or("the terms must be a JSON object")?
                .clone(),
        );

    let url = format!("{}/v1/activities", service.url());
    let created = http
        .post(url)
        .json(&activity)
        .send()
        .await?
        .error_for_status()?;
    Ok(created.json::<Value>().await?["id"]
        .as_str()
        .ok_or("the response has no id")?
        .to_string())
}
