//! Starts the servers and service processes that a comparison needs.

use std::io;
use std::path::Path;

use futures::future::try_join_all;
use uuid::Uuid;

use super::external;
use super::tables::Tables;
use crate::harness::bench::plan::{
    Database, Parameter, Plan, Servers, Trial, kinds_of, servers_of,
};
use crate::harness::bench::run_directory::{Environment, SKIPPED_SECTION, describe_with};
use crate::harness::bench::services::Services;
use crate::harness::bench::testbed::replace_ip;
use crate::harness::lab::distance::Distance;
use crate::harness::lab::{self, Lab, LabError, Node, Variable};
use crate::harness::server::{
    Facts, ServerKind, mariadb::MARIADB, postgres::POSTGRES, redis::REDIS,
};

/// The default number of service processes.
const SERVICES: usize = 2;
/// The environment variable that holds the URL of the database, whatever its kind.
const DATABASE_URL: &str = POSTGRES.option;

/// Installs a trigger that sleeps while the stock row is locked, to simulate a longer critical
/// section.
const INSTALL_DELAY: &str = "psql -h $IP -U flashlock flashlock -Xq -v ON_ERROR_STOP=1 <<'END'
    CREATE TABLE comparison_delay (activity_id text PRIMARY KEY, s float8);
    CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep(s) FROM comparison_delay WHERE activity_id = NEW.activity_id;
        RETURN NEW; END';
    CREATE TRIGGER hold BEFORE UPDATE OF available ON activity_sku
        FOR EACH ROW EXECUTE FUNCTION hold();
    CREATE FUNCTION hold_buckets() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep(s) FROM comparison_delay
            WHERE activity_id IN (SELECT activity_id FROM written);
        RETURN NULL; END';
    CREATE TRIGGER hold AFTER UPDATE ON stock_bucket REFERENCING NEW TABLE AS written
        FOR EACH STATEMENT EXECUTE FUNCTION hold_buckets();
END";

/// Sets the trigger's delay for `$ACTIVITY` to `$S` seconds.
const SET_DELAY: &str = r#"psql -h $IP -U flashlock flashlock -Xq -v of="$ACTIVITY" -v s="$S" \
    <<<"INSERT INTO comparison_delay VALUES (:'of', :s)""#;

pub(super) struct Deployment {
    pub(super) database_url: String,
    /// Empty if no selected strategy uses a single Redis server.
    pub(super) redis_url: String,
    /// The nodes of each server that the lab started, beginning with the database.
    servers: Vec<Vec<Node>>,
    /// The proxies that add network latency.
    pub(super) distance: Distance,
    pub(super) shop: Services,
    pub(super) tables: Tables,
    /// The environment of the service processes.
    pub(super) env: Vec<Variable>,
}

impl Deployment {
    /// Starts everything, and describes it in `out` together with the `skipped` servers.
    pub(super) async fn start(
        lab: &Lab,
        plan: &Plan,
        out: &Path,
        skipped: Facts,
    ) -> Result<Self, LabError> {
        let varied = plan.varied_parameter();
        let needs_lab = matches!(varied, Some(Parameter::RttMs | Parameter::HoldMs));
        if needs_lab && plan.servers == Servers::Config {
            return Err(io::Error::other("varying rtt_ms or hold_ms needs --servers lab").into());
        }

        let kinds = required_servers(plan).into_iter();
        let mut servers = Vec::new();
        let mut env: Vec<Variable> = match plan.servers {
            Servers::Config => kinds.map(from_config).collect::<Result<_, _>>()?,
            Servers::Lab => {
                servers = try_join_all(kinds.map(|kind| start_server(lab, plan, kind))).await?;
                servers.iter().map(|nodes| lab::option(nodes)).collect()
            }
        };

        let distance = Distance::default();
        if varied == Some(Parameter::RttMs) {
            for node in servers.iter().flatten() {
                add_latency_proxy(lab, &distance, node, &mut env)?;
            }
        }

        if plan.database == Database::Sqlite {
            let file = std::path::absolute(out)?.join("sale.db");
            env.push((DATABASE_URL, format!("sqlite:{}", file.display())));
        }
        let database_url = value_of(&env, DATABASE_URL);
        check_scheme(plan.database, &database_url)?;
        let tables = Tables::new(plan.database, &database_url)?;
        // This comes before the services start, because they create tables and run jobs.
        tables.ensure_disposable().await?;

        let mut environment = Environment::from([(SKIPPED_SECTION, skipped)]);
        if plan.servers == Servers::Config {
            for kind in required_servers(plan) {
                let facts = external::describe(kind, &value_of(&env, kind.option)).await;
                environment.insert(kind.name, facts);
            }
        }
        describe_with(out, &servers, environment).await?;
        let shop = Services::start(lab, plan.services_max(SERVICES), &env).await?;

        // The trigger needs the tables, which the services create at startup.
        if varied == Some(Parameter::HoldMs) {
            if plan.database != Database::Postgres {
                return Err(io::Error::other("varying hold_ms needs --database postgres").into());
            }
            servers[0][0].sh(INSTALL_DELAY).await?;
        }

        Ok(Self {
            database_url,
            redis_url: value_of(&env, REDIS.option),
            servers,
            distance,
            shop,
            tables,
            env,
        })
    }

    /// Restarts the services on empty tables, so that results do not depend on earlier stages.
    pub(super) async fn reset(&self) -> Result<(), LabError> {
        self.distance.set_round_trip(0.0);
        self.shop.stop().await;
        self.tables.clear().await?;
        self.shop.revive().await
    }

    /// Creates the activity of `trial`, and applies the trial's delays.
    pub(super) async fn open(&self, trial: &Trial) -> Result<Uuid, LabError> {
        self.distance.set_round_trip(0.0);
        let activity = self.shop.open_now(trial).await?;
        if trial.hold_ms > 0.0 {
            self.delay_writes(activity, trial.hold_ms).await?;
        }
        self.distance.set_round_trip(trial.rtt_ms);
        Ok(activity)
    }

    /// Delays every stock write of `activity` by `hold_ms`.
    async fn delay_writes(&self, activity: Uuid, hold_ms: f64) -> Result<(), LabError> {
        let env = [
            ("ACTIVITY", activity.to_string()),
            ("S", (hold_ms / 1e3).to_string()),
        ];
        self.servers[0][0].sh_with(SET_DELAY, &env).await.map(drop)
    }

    /// Returns the server nodes that `trial` uses.
    pub(super) fn nodes_of(&self, trial: &Trial) -> Vec<&Node> {
        let kinds = kinds_of(trial.server());
        let is_used = |node: &&Node| {
            node.kind.option == DATABASE_URL || kinds.iter().any(|kind| kind.name == node.kind.name)
        };
        self.servers.iter().flatten().filter(is_used).collect()
    }
}

fn required_servers(plan: &Plan) -> Vec<&'static ServerKind> {
    let mut kinds = match plan.database {
        Database::Postgres => vec![&POSTGRES],
        Database::Mariadb => vec![&MARIADB],
        Database::Sqlite => Vec::new(),
    };
    for kind in plan.subjects().into_iter().flat_map(servers_of) {
        if !kinds.iter().any(|known| known.name == kind.name) {
            kinds.push(kind);
        }
    }
    kinds
}

async fn start_server(
    lab: &Lab,
    plan: &Plan,
    kind: &'static ServerKind,
) -> Result<Vec<Node>, LabError> {
    let durability = if kind.option == DATABASE_URL {
        &plan.database_durability
    } else {
        &plan.lock_durability
    };
    let options = durability
        .as_ref()
        .map(|level| ("OPTIONS", kind.keeps(level).to_string()));
    lab.start(kind, options.as_slice()).await
}

/// Starts a latency proxy in front of `node` and points its URL in `env` at the proxy.
fn add_latency_proxy(
    lab: &Lab,
    distance: &Distance,
    node: &Node,
    env: &mut [Variable],
) -> Result<(), LabError> {
    let address = lab.address()?;
    distance.lead(address, node.ip, node.kind.port)?;
    for (name, urls) in env {
        if *name == node.kind.option {
            *urls = replace_ip(urls, &node.ip.to_string(), &address.to_string());
        }
    }
    Ok(())
}

fn check_scheme(database: Database, url: &str) -> io::Result<()> {
    let schemes: &[&str] = match database {
        Database::Postgres => &["postgres"],
        Database::Mariadb => &["mysql", "mariadb"],
        Database::Sqlite => &["sqlite"],
    };
    if schemes.iter().any(|scheme| url.starts_with(scheme)) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{DATABASE_URL} does not match --database {database}"
    )))
}

fn value_of(env: &[Variable], name: &str) -> String {
    let variable = env.iter().find(|(key, _)| *key == name);
    variable.map(|(_, value)| value.clone()).unwrap_or_default()
}

/// Reads the URL of an external server from the environment.
fn from_config(kind: &ServerKind) -> io::Result<Variable> {
    let missing = || {
        let message = format!(
            "--servers config needs {}, or --strategies that do not use that server",
            kind.option
        );
        io::Error::other(message)
    };
    Ok((
        kind.option,
        std::env::var(kind.option).map_err(|_unset| missing())?,
    ))
}
