//! Services on real servers, and what their buyers ask of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use jiff::Timestamp;
use reqwest::{RequestBuilder, StatusCode};
use rustix::time::{ClockId, clock_gettime};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::harness::bench::journal::{Answer, Call, Change, Event, Journal, What, now, then};
use crate::harness::bench::plan::Trial;
use crate::harness::lab::{Lab, LabError, Node, Variable};
use crate::harness::server::flashlock::FLASHLOCK;

/// Past this a sale counts as not sold out.
pub const SALE_MAX: Duration = Duration::from_secs(15);
const ANSWER_MAX: Duration = Duration::from_secs(15);
const AGAIN_AFTER: Duration = Duration::from_millis(20);
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub struct Shop {
    pub services: Vec<Arc<Node>>,
    http: reqwest::Client,
}

#[derive(Deserialize)]
struct Body {
    id: Option<String>,
    r#type: Option<String>,
    status: Option<Value>,
    /// Why it was rejected.
    reason: Option<String>,
    created_at: Option<Timestamp>,
}

impl Shop {
    /// Starts services with these variables.
    pub async fn start(lab: &Lab, count: usize, env: &[Variable]) -> Result<Self, LabError> {
        let control = ("FLASHLOCK_ALLOW_CONTROL", "true".to_string());
        let env: Vec<_> = env.iter().cloned().chain([control]).collect();
        // The first creates the tables: of several that begin with an empty database at once, one may fail.
        let first = lab.start(&FLASHLOCK, &env).await?;
        let others = try_join_all((1..count).map(|_| lab.start(&FLASHLOCK, &env))).await?;
        Self::of(
            first
                .into_iter()
                .chain(others.into_iter().flatten())
                .map(Arc::new)
                .collect(),
        )
    }

    /// Its buyers go to the first of these, and from there to the next.
    pub fn of(services: Vec<Arc<Node>>) -> Result<Self, LabError> {
        let http = crate::service::tls::http_client()
            .timeout(ANSWER_MAX)
            .build()?;
        Ok(Self { services, http })
    }

    /// Opens a sale, and answers its id. Its gate is filled, as that of a sale that was announced.
    pub async fn open(&self, trial: &Trial) -> Result<Uuid, reqwest::Error> {
        let mut terms = json!({
            "strategy": trial.strategy, "batch_max": trial.batch_max, "limits": false,
            "booking": trial.booking,
            "skus": skus(trial),
        });
        if trial.kind().has_lock() {
            terms["guard"] = json!(trial.guard);
            if let Some(ttl_ms) = trial.lease_ms {
                terms["lock"] = json!({"ttl_ms": ttl_ms, "watchdog": !trial.is_unrenewed});
            }
        }
        if let Some(pay_window_s) = trial.pay_window_s {
            terms["pay_window_s"] = json!(pay_window_s);
        }
        // With an id of ours, a repeat finds what was created though its answer was lost.
        let (id, begun) = (Uuid::now_v7(), now());
        terms["id"] = json!(id);
        let url = format!("{}/v1/activities", self.services[0].url());
        loop {
            let answer = self
                .http
                .post(&url)
                .json(&terms)
                .send()
                .await
                .and_then(reqwest::Response::error_for_status);
            let Err(error) = answer else { break };
            match error.status() {
                Some(StatusCode::CONFLICT) => break,
                Some(status) if status.is_client_error() => return Err(error),
                _ if Duration::from_nanos(now() - begun) > SALE_MAX => return Err(error),
                _ => tokio::time::sleep(AGAIN_AFTER).await,
            }
        }
        if trial.kind().has_gate() {
            self.settle(id, usize::MAX).await;
        }
        Ok(id)
    }

    /// Waits until no more orders of a sale are live than these, and its gate has what its stock has. What is otherwise
    /// after a while is judged as it is.
    pub async fn settle(&self, activity: Uuid, live_orders_max: usize) {
        let url = format!(
            "{}/v1/activities/{activity}/reconciliation",
            self.services[0].url()
        );
        let begun = now();
        while Duration::from_nanos(now() - begun) < SALE_MAX {
            let books = async { self.http.get(&url).send().await?.json::<Value>().await }
                .await
                .unwrap_or_default();
            let is_right = |book: &Value| {
                let gate = &books["gate"];
                let is_healed = gate.is_null()
                    || gate[book["sku"].as_str().unwrap_or_default()] == book["available"];
                is_healed && book["live_orders"].as_u64() <= Some(live_orders_max as u64)
            };
            if books["holds"] == json!([])
                && books["stock"]
                    .as_array()
                    .is_some_and(|all| all.iter().all(is_right))
            {
                return;
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    /// A buyer wants one unit from `due` on, and repeats until the answer is final.
    pub async fn buy(
        &self,
        sale: &Sale<'_>,
        via: usize,
        user: &str,
        key: u8,
        due: u64,
    ) -> (Answer, Option<String>) {
        self.buy_sku(sale, via, user, key, due, 0).await
    }

    pub async fn buy_sku(
        &self,
        sale: &Sale<'_>,
        via: usize,
        user: &str,
        key: u8,
        due: u64,
        sku: usize,
    ) -> (Answer, Option<String>) {
        let want = json!({"user_id": user, "lines": [{"sku": format!("tea{sku}"), "quantity": 1}]});
        for attempt in 0.. {
            let service = &self.services[(via + attempt) % self.services.len()];
            let url = format!("{}/v1/activities/{}/orders", service.url(), sale.activity);
            let sent = now();
            let (answer, order) = answer(
                self.http
                    .post(url)
                    .header("idempotency-key", u16::from(key))
                    .json(&want),
            )
            .await;
            let call = Call {
                due,
                sent,
                user: user.to_string(),
                key,
                answer,
                order: order.clone(),
            };
            sale.journal.add("buyer", What::Call(call));
            let is_final = !matches!(answer, Answer::Busy | Answer::Open);
            if is_final || Duration::from_nanos(now() - due) > SALE_MAX {
                return (answer, order);
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
        unreachable!("a buyer has no last attempt")
    }

    /// Asks after an order that was accepted until it is decided, and answers whether it was booked.
    pub async fn is_booked(
        &self,
        sale: &Sale<'_>,
        user: &str,
        key: u8,
        due: u64,
        order: &str,
    ) -> bool {
        let url = format!(
            "{}/v1/orders/{order}?user_id={user}",
            self.services[0].url()
        );
        let (begun, mut answer, mut at) = (now(), Answer::Open, now());
        while answer == Answer::Open && Duration::from_nanos(now() - begun) < SALE_MAX {
            let said = async { self.http.get(&url).send().await?.json::<Body>().await };
            let said = said.await.ok();
            // By the database's clock: buyers ask one after the other, long after it was booked.
            let booked_at = said.as_ref().and_then(|body| body.created_at);
            at = booked_at.map_or_else(now, |at| then(at.as_millisecond()).max(due));
            answer = match said
                .as_ref()
                .and_then(|body| body.status.as_ref()?.as_str())
            {
                None | Some("ACCEPTED") => Answer::Open,
                Some("REJECTED") => match said.as_ref().and_then(|body| body.reason.as_deref()) {
                    Some("sold-out") => Answer::SoldOut,
                    Some("already-purchased") => Answer::AlreadyBought,
                    _ => Answer::Unexpected,
                },
                Some(_) => Answer::Booked,
            };
            if answer == Answer::Open {
                tokio::time::sleep(LOOK_AGAIN_AFTER).await;
            }
        }
        // The purchase is as old as the wish for it.
        let call = Call {
            due,
            sent: due,
            user: user.to_string(),
            key,
            answer,
            order: Some(order.to_string()),
        };
        sale.journal
            .add_event(Event(at, "buyer".into(), What::Call(call)));
        answer == Answer::Booked
    }

    /// Reads the product page.
    pub async fn look(&self, sale: &Sale<'_>) {
        let sent = now();
        let url = format!("{}/v1/activities/{}", self.services[0].url(), sale.activity);
        if self
            .http
            .get(url)
            .send()
            .await
            .is_ok_and(|answer| answer.status().is_success())
        {
            sale.journal.add("buyer", What::Look { sent });
        }
    }

    /// Pays or cancels an order, and repeats until that is done or refused.
    pub async fn change(
        &self,
        sale: &Sale<'_>,
        via: usize,
        kind: &'static str,
        user: &str,
        order: &str,
    ) {
        let mut terms = json!({"user_id": user});
        if kind == "payments" {
            terms["provider"] = json!("bank");
            terms["provider_txn"] = json!(order);
        }
        let sent = now();
        for attempt in 0.. {
            let service = &self.services[(via + attempt) % self.services.len()];
            let url = format!("{}/v1/orders/{order}/{kind}", service.url());
            let answered = self.http.post(url).json(&terms).send().await;
            let status = answered.map_or(StatusCode::SERVICE_UNAVAILABLE, |answer| answer.status());
            if !status.is_server_error() || Duration::from_nanos(now() - sent) > SALE_MAX {
                let (order, is_done) = (order.to_string(), status.is_success());
                return sale.journal.add(
                    "buyer",
                    What::Change(Change {
                        sent,
                        kind: kind.into(),
                        order,
                        is_done,
                    }),
                );
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    /// Writes down how much work has been done so far, and who has died.
    pub async fn count_work(&self, journal: &Journal, servers: &[&Node]) {
        let nodes: Vec<&Node> = self
            .services
            .iter()
            .map(Arc::as_ref)
            .chain(servers.iter().copied())
            .collect();
        // Processor time first: to ask for the rest costs some.
        let own = clock_gettime(ClockId::ProcessCPUTime);
        let own_us = own.tv_sec as u64 * 1_000_000 + own.tv_nsec as u64 / 1000;
        let cpu: Vec<u64> = nodes.iter().map(|node| node.process.cpu_us()).collect();
        journal.add(
            "buyers",
            What::Work(BTreeMap::from([("cpu_us".into(), own_us)])),
        );
        let counted = join_all(nodes.iter().map(|node| node.work())).await;
        for ((node, cpu_us), mut work) in nodes.into_iter().zip(cpu).zip(counted) {
            if node.process.ended().is_some() {
                journal.add(node.kind.name, What::Died);
            }
            work.insert("cpu_us".into(), cpu_us);
            journal.add(node.kind.name, What::Work(work));
        }
    }

    /// Ends the services, so that nothing is under way any more.
    pub async fn rest(&self) {
        join_all(self.services.iter().map(|node| node.process.stop())).await;
    }

    /// Starts those again that have ended: the next trial needs them all.
    pub async fn revive(&self) -> Result<(), LabError> {
        let ended = self
            .services
            .iter()
            .filter(|node| node.process.ended().is_some());
        try_join_all(ended.map(|node| node.restart())).await?;
        Ok(())
    }
}

/// An activity, and the journal of what happens in it.
#[derive(Debug)]
pub struct Sale<'a> {
    pub activity: Uuid,
    pub journal: &'a Journal,
}

async fn answer(request: RequestBuilder) -> (Answer, Option<String>) {
    let Ok(answer) = request.send().await else {
        return (Answer::Open, None);
    };
    let status = answer.status();
    let Ok(body) = answer.json::<Body>().await else {
        return (Answer::Open, None);
    };
    let problem = body
        .r#type
        .as_deref()
        .and_then(|r#type| r#type.strip_prefix("/problems/"));
    let answer = match (status, problem) {
        (StatusCode::CREATED, _) => Answer::Booked,
        (StatusCode::ACCEPTED, _) => Answer::Accepted,
        (StatusCode::OK, _) => Answer::Replayed,
        (_, Some("sold-out")) => Answer::SoldOut,
        (_, Some("already-purchased")) => Answer::AlreadyBought,
        (_, Some("busy" | "conflict" | "unavailable")) => Answer::Busy,
        (_, Some("outcome-unknown")) => Answer::Open,
        _ => Answer::Unexpected,
    };
    (answer, body.id)
}

/// The SKUs of a trial, and how much there is of each.
fn skus(trial: &Trial) -> Vec<Value> {
    let count = u32::from(trial.skus.max(1));
    let stock = |n| trial.stock / count + u32::from(n < trial.stock % count);
    (0..count)
        .map(|n| json!({"sku": format!("tea{n}"), "stock": stock(n)}))
        .collect()
}
