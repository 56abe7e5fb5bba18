//! Refusals over HTTP beside a route that does nothing, and what the crowd costs the database.

use axum::Router;
use axum::routing::post;
use flashlock::error::Refusal;
use serde_json::{Value, json};

use super::{Bed, Outcome, Row};

/// A script for wrk. Its argument is the number of different users; 0: everybody comes once.
const CROWD: &str = r#"
local users, n, requests = 0, 0, {}
local headers = {["content-type"] = "application/json", ["idempotency-key"] = "k"}
local function purchase(user)
  return wrk.format("POST", wrk.path, headers, '{"user_id":"' .. user .. '","lines":[{"sku":"tea","quantity":1}]}')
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

/// The service with one route more, which reads a body and answers with a refusal of the usual size.
pub async fn serve() -> Outcome<()> {
    #[derive(clap::Parser)]
    enum Command {
        Serve(flashlock::config::Config),
    }
    let Command::Serve(config) = flashlock::config::parse();
    let refusal = async |_body: axum::body::Bytes| Refusal::Busy;
    flashlock::serve::run(config, Router::new().route("/no-op", post(refusal))).await
}

impl Bed {
    pub async fn create(&self, terms: Value) -> Outcome<String> {
        let mut activity = json!({"strategy": "db-conditional-update", "skus": [{"sku": "tea", "stock": 1}], "limits": false});
        activity
            .as_object_mut()
            .ok_or("an object")?
            .extend(terms.as_object().ok_or("an object")?.clone());
        let url = format!("{}/v1/activities", self.service.url());
        let created = self
            .http
            .post(url)
            .json(&activity)
            .send()
            .await?
            .error_for_status()?;
        Ok(created.json::<Value>().await?["id"]
            .as_str()
            .ok_or("an id")?
            .to_string())
    }

    /// Purchases that this path answers in a second, with so many under way.
    pub async fn answers(&self, path: &str, connections: u32, users: u32) -> Outcome<f64> {
        let script = self.postgres[0].dir.join("crowd.lua");
        std::fs::write(&script, CROWD)?;
        let wrk = tokio::process::Command::new("wrk")
            .args(["-t1", "-d1s", &format!("-c{connections}"), "-s"])
            .arg(&script)
            .arg(format!("{}{path}", self.service.url()))
            .args(["--", &users.to_string()])
            .output()
            .await?;
        let said = String::from_utf8_lossy(&wrk.stdout);
        let answers = said
            .lines()
            .find_map(|line| line.trim().split_once(" requests in "));
        let (answers, _) = answers
            .ok_or_else(|| format!("wrk: {said}{}", String::from_utf8_lossy(&wrk.stderr)))?;
        Ok(answers.parse()?)
    }
}

pub async fn refuse(bed: &Bed) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    let tomorrow = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24);
    let next_day = tomorrow + jiff::SignedDuration::from_hours(24);
    let cases = [
        ("sold out, db-conditional-update", json!({}), 1000),
        (
            "sold out, redis-set-nx",
            json!({"strategy": "redis-set-nx"}),
            1000,
        ),
        (
            "sold out, redis-lua",
            json!({"strategy": "redis-lua"}),
            1000,
        ),
        (
            "not open",
            json!({"opens_at": tomorrow, "closes_at": next_day}),
            1000,
        ),
        ("ended", json!({}), 1000),
        ("limited", json!({"limits": true}), 1),
    ];
    for (name, terms, users) in cases {
        let activity = bed.create(terms).await?;
        if name == "ended" {
            let url = format!("{}/v1/activities/{activity}/close", bed.service.url());
            bed.http.post(url).send().await?.error_for_status()?;
        }
        let path = format!("/v1/activities/{activity}/orders");
        let mut transactions = Vec::new();
        for connections in [64, 256] {
            bed.answers(&path, connections, users).await?; // The first buys.
            let (mut ratios, mut per_s) = (Vec::new(), Vec::new());
            for _ in 0..bed.rounds {
                let before = bed.transactions().await?;
                let ours = bed.answers(&path, connections, users).await?;
                per_s.push((bed.transactions().await? - before) as f64);
                ratios.push(ours / bed.answers("/no-op", connections, users).await?);
            }
            transactions.push(per_s);
            rows.push(Row::at_least(
                format!("{name}, {connections} connections / no-op"),
                ratios,
                0.7,
            ));
        }
        let growth = transactions[1]
            .iter()
            .zip(&transactions[0])
            .map(|(large, small)| large / small);
        rows.push(Row::at_most(
            format!("{name}: looks at the database, 256 / 64"),
            growth.collect(),
            1.1,
        ));
    }
    Ok(rows)
}

impl Bed {
    /// Transactions that PostgreSQL has ended. Its processes count what they did after a second at the latest.
    async fn transactions(&self) -> Outcome<i64> {
        tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
        self.number("SELECT CAST(SUM(xact_commit) AS BIGINT) FROM pg_stat_database")
            .await
    }
}
