//! Runs the trials of a plan: every strategy through the same services, stopped at the end of each block.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::time::Duration;

use futures::future::{join_all, try_join, try_join_all};
use serde::Serialize;
use tokio::time::Instant;
use uuid::Uuid;

use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::fault::{self, FaultPlan, GATES};
use crate::harness::bench::figure::{self, Part};
use crate::harness::bench::journal::{Event, Journal};
use crate::harness::bench::plan::{Arrivals, Database, Plan, Servers, Trial, servers_of};
use crate::harness::bench::rest;
use crate::harness::bench::seen::Seen;
use crate::harness::bench::shop::{Sale, Shop};
use crate::harness::bench::stats;
use crate::harness::lab::distance::Distance;
use crate::harness::lab::{self, Lab, LabError, Node, Variable};
use crate::harness::server::{
    self, ServerKind, mariadb::MARIADB, postgres::POSTGRES, redis::REDIS,
};

const SERVICES: usize = 2;
/// More than anybody buys while a load lasts.
const PLENTY: u32 = 1_000_000;
/// Units that are not paid for. On a busy machine too, they are sold out before the first of them comes back.
const FEW: u32 = 12;
const PAY_WINDOW_S: u32 = 5;
/// Buyers become more for so long at most, from this share of a crowd's rate on: up to 6 times that rate, as a crowd
/// does not fill the transactions that purchases share.
const STAIRS: (Duration, f64) = (Duration::from_secs(20), 0.25);
/// In percent of a strategy's capacity, and how long. The third is the one that a choice rests on.
const LOADS: [(u8, Duration); 4] = [
    (25, Duration::from_millis(1500)),
    (50, Duration::from_millis(1500)),
    (70, Duration::from_secs(5)),
    (90, Duration::from_millis(1500)),
];

pub async fn compare(plan: &Plan, out: &Path) -> Result<(), LabError> {
    begin(out, plan)?;
    let lab = Lab::new()?;
    let mut market = Market::open(&lab, plan, out).await?;
    let time_max = Duration::from_secs(plan.time_max_s);
    let crowds_max = if plan.capacity_blocks > 0 {
        time_max / 2
    } else {
        time_max
    };
    for block in 0..plan.blocks {
        let trials = plan.trials(block);
        // The first one warms up what all share, and counts for nothing.
        market.sell(trials[0].clone()).await?;
        for trial in trials {
            market.sell(trial).await?;
        }
        market.end_block(&format!("{block:03}"), 1).await?;
        market.shop.revive().await?;
        if !market.has_time(crowds_max) {
            break;
        }
    }
    for block in 0..plan.capacity_blocks {
        if !market.has_time(time_max) {
            break;
        }
        for trial in plan.defaults(block) {
            market.load(trial).await?;
        }
        market.end_block(&format!("load-{block:03}"), 0).await?;
        market.shop.revive().await?;
    }
    let faults = async {
        if plan.database != Database::Postgres
            || plan.vary.is_some()
            || plan.servers == Servers::Config
        {
            return Ok(());
        }
        // A crowd does not show what a lock is worth: its holders never stand still.
        fault::play(&lab, &FaultPlan::holder_pause(plan.subjects()), out).await
    };
    // Both wait most of the time.
    try_join(market.let_expire(), faults).await.map(drop)
}

/// Services on the servers of a plan, and what was sold in the block that is under way.
struct Market<'a> {
    plan: &'a Plan,
    out: &'a Path,
    /// Where orders and gates are, for who reads them at rest.
    database: String,
    redis: String,
    servers: Vec<Vec<Node>>,
    distance: Distance,
    shop: Shop,
    sold: Vec<(Trial, Uuid, Journal)>,
    /// What each way to sell did so far, in orders a second.
    rates: HashMap<String, Vec<f64>>,
    begun: Instant,
    block_begun: Instant,
    longest_block: Duration,
}

impl<'a> Market<'a> {
    async fn open(lab: &Lab, plan: &'a Plan, out: &'a Path) -> Result<Self, LabError> {
        let database = match plan.database {
            Database::Postgres => Some(&POSTGRES),
            Database::Mariadb => Some(&MARIADB),
            Database::Sqlite => None,
        };
        let mut kinds: Vec<_> = database.into_iter().collect();
        for kind in plan.subjects().into_iter().flat_map(servers_of) {
            if !kinds.iter().any(|known| known.name == kind.name) {
                kinds.push(kind);
            }
        }
        let start = async |kind: &&'static ServerKind| {
            let is_database = database.is_some_and(|database| database.name == kind.name);
            let class = if is_database {
                &plan.database_durability
            } else {
                &plan.lock_durability
            };
            let options = class
                .as_ref()
                .map(|class| ("OPTIONS", kind.keeps(class).to_string()));
            lab.start(kind, options.as_slice()).await
        };
        let is_own = plan.servers == Servers::Config;
        if is_own
            && plan
                .vary
                .as_ref()
                .is_some_and(|vary| ["rtt_ms", "hold_ms"].contains(&vary.name.as_str()))
        {
            return Err(io::Error::other(
                "rtt_ms and hold_ms can be varied with the lab's own servers only",
            )
            .into());
        }
        let (servers, mut env) = match is_own {
            true => (
                Vec::new(),
                kinds
                    .iter()
                    .map(|kind| from_config(kind))
                    .collect::<Result<_, _>>()?,
            ),
            false => {
                let servers = try_join_all(kinds.iter().map(start)).await?;
                let env: Vec<_> = servers.iter().map(|nodes| lab::option(nodes)).collect();
                (servers, env)
            }
        };
        describe(out, &servers).await?;

        let distance = Distance::default();
        if plan.vary.as_ref().is_some_and(|vary| vary.name == "rtt_ms") {
            for node in servers.iter().flat_map(|nodes| nodes.iter()) {
                let at = lab.address()?;
                distance.lead(at, node.ip, node.kind.port)?;
                let mut urls = env
                    .iter_mut()
                    .filter(|(option, _)| *option == node.kind.option);
                urls.by_ref().for_each(|(_, url)| {
                    *url = replace_ip(url, &node.ip.to_string(), &at.to_string())
                });
            }
        }
        let file = format!(
            "sqlite:{}",
            std::path::absolute(out)?.join("sale.db").display()
        );
        if database.is_none() {
            env.push((POSTGRES.option, file.clone()));
        }
        let schemes: &[&str] = match plan.database {
            Database::Postgres => &["postgres"],
            Database::Mariadb => &["mysql", "mariadb"],
            Database::Sqlite => &["sqlite"],
        };
        let is_meant = |url: &str| schemes.iter().any(|scheme| url.starts_with(scheme));
        if !env
            .iter()
            .any(|(option, url)| *option == POSTGRES.option && is_meant(url))
        {
            let why = format!("{} is not of --database {}", POSTGRES.option, plan.database);
            return Err(io::Error::other(why).into());
        }
        let shop = Shop::start(lab, plan.services_max(SERVICES), &env).await?;
        let url = |kind: &ServerKind| {
            env.iter()
                .find(|(option, _)| *option == kind.option)
                .map(|(_, url)| url.clone())
        };
        let (database, redis) = (
            url(&POSTGRES).unwrap_or(file),
            url(&REDIS).unwrap_or_default(),
        );
        if plan
            .vary
            .as_ref()
            .is_some_and(|vary| vary.name == "hold_ms")
        {
            if plan.database != Database::Postgres {
                return Err(io::Error::other(
                    "hold_ms can be varied with --database postgres only",
                )
                .into());
            }
            servers[0][0].sh(HOLD).await?;
        }
        let (begun, rates) = (Instant::now(), HashMap::new());
        let (sold, block_begun, longest_block) = (Vec::new(), begun, Duration::ZERO);
        Ok(Self {
            plan,
            out,
            database,
            redis,
            servers,
            distance,
            shop,
            sold,
            rates,
            begun,
            block_begun,
            longest_block,
        })
    }

    async fn sell(&mut self, trial: Trial) -> Result<(), LabError> {
        let few = trial
            .processes
            .map(|count| Shop::of(self.shop.services[..usize::from(count)].to_vec()));
        let few = few.transpose()?;
        let shop = few.as_ref().unwrap_or(&self.shop);
        self.distance.set_round_trip(0.0);
        let (activity, journal) = (shop.open(&trial).await?, Journal::default());
        if trial.hold_ms > 0.0 {
            let hold = [
                ("ACTIVITY", activity.to_string()),
                ("S", (trial.hold_ms / 1e3).to_string()),
            ];
            self.servers[0][0].sh_with(HOLD_ONE, &hold).await?;
        }
        self.distance.set_round_trip(trial.rtt_ms);
        let sale = Sale {
            activity,
            journal: &journal,
        };
        Buyers::new(shop, &sale, &trial)
            .sell_out(&used(&trial, &self.servers))
            .await;
        self.shop.revive().await?;
        let events = journal.events();
        let seen = Seen::new(&trial, &events);
        let name = if trial.arrivals == Arrivals::Stairs {
            "capacity_per_s"
        } else {
            "selling_rate_per_s"
        };
        if !seen.is_void()
            && let Some(Part::Mean(Some(rate))) = figure::all()
                .find(|f| f.name == name)
                .map(|f| (f.of)(&seen))
        {
            self.rates.entry(trial.name()).or_default().push(rate);
        }
        self.sold.push((trial, activity, journal));
        Ok(())
    }

    /// Looks for the highest rate that it keeps up with, and measures how long buyers wait below that.
    async fn load(&mut self, trial: Trial) -> Result<(), LabError> {
        let mean = |rates: Option<&Vec<f64>>| rates.map(|rates| stats::mean(rates));
        let Some(rate) = mean(self.rates.get(&trial.way())) else {
            return Ok(());
        };
        let (longest, from) = STAIRS;
        let lasts_ms = |time: Duration| u64::try_from(time.as_millis()).ok();
        let trial = Trial {
            stock: PLENTY,
            lasts_ms: lasts_ms(longest),
            rate: Some(rate * from),
            ..trial
        };
        let stairs = Trial {
            arrivals: Arrivals::Stairs,
            ..trial.clone()
        };
        let name = stairs.name();
        self.sell(stairs).await?;
        let Some(capacity) = mean(self.rates.get(&name)).filter(|rate| *rate > 0.0) else {
            return Ok(());
        };
        for (percent, time) in LOADS {
            let rate = Some(capacity * f64::from(percent) / 100.0);
            let load = Trial {
                load_percent: Some(percent),
                lasts_ms: lasts_ms(time),
                rate,
                ..trial.clone()
            };
            self.sell(load).await?;
        }
        Ok(())
    }

    /// Sells a few units of each strategy that are not paid for, and once more when they are back.
    async fn let_expire(&mut self) -> Result<(), LabError> {
        let shop = &self.shop;
        let sell = async |trial: Trial| {
            let (rate, pay_window_s) = (None, Some(PAY_WINDOW_S));
            let trial = Trial {
                stock: FEW,
                crowd: 2,
                rate,
                pay_window_s,
                ..trial
            };
            let (activity, journal) = (shop.open(&trial).await?, Journal::default());
            let sale = Sale {
                activity,
                journal: &journal,
            };
            let buyers = Buyers::new(shop, &sale, &trial);
            buyers.sell_out(&[]).await;
            let is_paid = |Event(_, _, what): &Event| {
                what.try_as_change_ref()
                    .is_some_and(|change| change.kind == "payments" && change.is_done)
            };
            shop.settle(
                activity,
                journal
                    .events()
                    .iter()
                    .filter(|event| is_paid(event))
                    .count(),
            )
            .await;
            buyers.buy_rest().await;
            Ok::<_, LabError>((trial, activity, journal))
        };
        self.sold = try_join_all(self.plan.defaults(0).into_iter().map(sell)).await?;
        self.end_block("unpaid", 0).await
    }

    /// Ends all services, reads what is in the database, and writes the journals down, without the first `skip`.
    async fn end_block(&mut self, name: &str, skip: usize) -> Result<(), LabError> {
        self.distance.set_round_trip(0.0);
        // A gate may be wrong for a moment, and is not healed any more once the services have ended.
        let gates = self
            .sold
            .iter()
            .filter(|(trial, ..)| GATES.contains(&trial.strategy.as_str()));
        join_all(gates.map(|(_, activity, _)| self.shop.settle(*activity, usize::MAX))).await;
        self.shop.rest().await;
        let sales = self.sold.iter().map(|(_, activity, journal)| Sale {
            activity: *activity,
            journal,
        });
        rest::read(&self.database, &sales.collect::<Vec<_>>()).await?;
        for (n, (trial, activity, journal)) in self.sold.drain(..).enumerate().skip(skip) {
            if GATES.contains(&trial.strategy.as_str()) {
                rest::read_gate(
                    &self.redis,
                    &Sale {
                        activity,
                        journal: &journal,
                    },
                )
                .await?;
            }
            journal.write(&self.out.join(format!("{name}-{n:02}.jsonl")), &trial)?;
        }
        self.longest_block = self.longest_block.max(self.block_begun.elapsed());
        self.block_begun = Instant::now();
        crate::service::logging::print_notice(format_args!(
            "{:.0} s: {name} is written",
            self.begun.elapsed().as_secs_f64()
        ));
        Ok(())
    }

    /// Whether another block would end in time, if it takes as long as the longest so far.
    fn has_time(&self, time_max: Duration) -> bool {
        self.begun.elapsed() + self.longest_block <= time_max
    }
}

/// What keeps the row of the stock locked for longer than the purchase needs: whatever else a critical section does.
const HOLD: &str = "psql -h $IP -U flashlock flashlock -Xq -v ON_ERROR_STOP=1 <<'END'
    CREATE TABLE hold (activity_id text PRIMARY KEY, s float8);
    CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep(s) FROM hold WHERE activity_id = NEW.activity_id; RETURN NEW; END';
    CREATE TRIGGER hold BEFORE UPDATE OF available ON activity_sku FOR EACH ROW EXECUTE FUNCTION hold();
END";
const HOLD_ONE: &str = r#"psql -h $IP -U flashlock flashlock -Xq -v of="$ACTIVITY" -v s="$S" <<<"INSERT INTO hold VALUES (:'of', :s)""#;

/// Not the beginning of a longer address.
pub fn replace_ip(urls: &str, ip: &str, by: &str) -> String {
    let urls = urls.split(',').map(|url| match url.split_once(ip) {
        Some((before, after)) if !after.starts_with(|c: char| c.is_ascii_digit()) => {
            format!("{before}{by}{after}")
        }
        _ => url.to_string(),
    });
    urls.collect::<Vec<_>>().join(",")
}

/// Where servers are that are not the lab's.
fn from_config(kind: &ServerKind) -> io::Result<Variable> {
    let missing = || {
        let why = format!(
            "--servers config needs {}, or --strategies that do without it",
            kind.option
        );
        io::Error::other(why)
    };
    Ok((
        kind.option,
        std::env::var(kind.option).map_err(|_unset| missing())?,
    ))
}

/// The servers that take part in a trial.
fn used<'a>(trial: &Trial, servers: &'a [Vec<Node>]) -> Vec<&'a Node> {
    let kinds = servers_of(trial.kind());
    let is_used = |node: &&Node| {
        node.kind.option == POSTGRES.option || kinds.iter().any(|kind| kind.name == node.kind.name)
    };
    servers
        .iter()
        .flat_map(|nodes| nodes.iter())
        .filter(is_used)
        .collect()
}

/// Makes a folder for a run, with its plan in it. What another run has left would be judged as part of this one.
pub fn begin(out: &Path, plan: &impl Serialize) -> io::Result<()> {
    std::fs::create_dir_all(out)?;
    if std::fs::read_dir(out)?.next().is_some() {
        let why = format!(
            "{} is not empty: name a new folder for this run",
            out.display()
        );
        return Err(io::Error::other(why));
    }
    std::fs::write(out.join("plan.json"), serde_json::to_vec_pretty(plan)?)
}

/// Leaves in `out` what the machine and these servers say of themselves.
pub async fn describe(out: &Path, servers: &[Vec<Node>]) -> Result<(), LabError> {
    let machine = tokio::process::Command::new("bash")
        .args(["-c", server::MACHINE])
        .current_dir(out)
        .output()
        .await?;
    let machine = server::facts(&String::from_utf8_lossy(&machine.stdout));
    let mut environment = BTreeMap::from([("machine", machine)]);
    for nodes in servers {
        environment.insert(nodes[0].kind.name, nodes[0].shown().await);
    }
    let environment = serde_json::to_vec_pretty(&environment).map_err(io::Error::other)?;
    Ok(std::fs::write(out.join("environment.json"), environment)?)
}
