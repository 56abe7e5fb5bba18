//! Starts the servers and service processes that a comparison needs.

use std::io;
use std::path::{Path, PathBuf};

use super::external;
use super::tables::Tables;
use crate::harness::bench::buyers::Buyers;
use crate::harness::bench::plan::{
    Database, Parameter, Plan, Product, Servers, Trial, kinds_of, servers_of,
};
use crate::harness::bench::record::Record;
use crate::harness::bench::run_directory::{Environment, describe_with, section_of};
use crate::harness::bench::testbed::{DATABASE_URL, Testbed};
use crate::harness::bench::topology::{Server, Service, Topology};
use crate::harness::lab::{Lab, LabError, Node, Variable};
use crate::harness::server::ServerKind;

/// The default number of service processes.
const SERVICES: usize = 2;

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

/// The testbed of a comparison, with direct access to its tables.
pub(super) struct Deployment {
    pub(super) testbed: Testbed,
    pub(super) tables: Tables,
}

impl Deployment {
    /// Starts everything, and adds its description to `environment` in `out`.
    pub(super) async fn start(
        lab: &Lab,
        plan: &Plan,
        product: Product,
        out: &Path,
        mut environment: Environment,
    ) -> Result<Self, LabError> {
        let topology = topology(plan, product, out)?;
        if plan.servers == Servers::Config {
            // This comes before the services start, because they create tables and run jobs.
            let url = value_of(&topology.external, DATABASE_URL);
            check_scheme(plan.database, &url)?;
            let tables = Tables::new(plan.database, &url)?;
            tables.ensure_disposable().await?;

            for kind in required_servers(plan, product) {
                let urls = value_of(&topology.external, kind.option);
                environment.insert(section_of(kind), external::describe(kind, &urls).await);
            }
        }

        let testbed = Testbed::start(lab, topology).await?;
        describe_with(out, &testbed.servers.nodes, environment).await?;
        // The trigger needs the tables, which the services create at startup.
        if plan.varied_parameter() == Some(Parameter::HoldMs) {
            testbed.servers.nodes[0][0].sh(INSTALL_DELAY).await?;
        }

        let tables = Tables::new(plan.database, &testbed.servers.database_url())?;
        Ok(Self { testbed, tables })
    }

    /// Restarts the services on empty tables, so that results do not depend on earlier stages.
    pub(super) async fn reset(&self) -> Result<(), LabError> {
        self.testbed.finish(&[]).await?;
        self.tables.clear().await?;
        self.testbed.services.revive().await
    }

    /// Creates the activity of `trial`, and applies the trial's delays.
    pub(super) async fn open(&self, trial: Trial) -> Result<Record, LabError> {
        let record = Record::new(trial);
        self.testbed.open(&record).await?;
        if record.trial.hold_ms > 0.0 {
            let env = [
                ("ACTIVITY", record.activity.to_string()),
                ("S", (record.trial.hold_ms / 1e3).to_string()),
            ];
            let database = &self.testbed.servers.nodes[0][0];
            database.sh_with(SET_DELAY, &env).await?;
        }
        Ok(record)
    }

    /// Runs the workload of [`Buyers`] on a new activity.
    pub(super) async fn sell(&self, trial: Trial) -> Result<Record, LabError> {
        let services = self.testbed.services.for_trial(&trial);
        let record = self.open(trial).await?;
        Buyers::new(&services, &record.sale(), &record.trial)
            .sell_out(&self.nodes_of(&record.trial))
            .await;
        self.testbed.services.revive().await?;
        Ok(record)
    }

    /// Returns the server nodes that `trial` uses.
    pub(super) fn nodes_of(&self, trial: &Trial) -> Vec<&Node> {
        let kinds = kinds_of(trial.server());
        let is_used = |node: &&Node| {
            node.kind.option == DATABASE_URL || kinds.iter().any(|kind| kind.name == node.kind.name)
        };
        let nodes = self.testbed.servers.nodes.iter().flatten();
        nodes.filter(is_used).collect()
    }
}

/// Writes the journals of `records` to `out`, as the block `name`.
pub(super) fn write_block(records: &[Record], out: &Path, name: &str) -> io::Result<()> {
    for (index, record) in records.iter().enumerate() {
        record.write(&journal_file(out, name, index))?;
    }
    Ok(())
}

/// Returns the file of journal number `index` in the block `name`.
pub(super) fn journal_file(out: &Path, name: &str, index: usize) -> PathBuf {
    out.join(format!("{name}-{index:02}.jsonl"))
}

fn topology(plan: &Plan, product: Product, out: &Path) -> io::Result<Topology> {
    let varied = plan.varied_parameter();
    let needs_lab = matches!(varied, Some(Parameter::RttMs | Parameter::HoldMs));
    if needs_lab && plan.servers == Servers::Config {
        return Err(io::Error::other(
            "varying rtt_ms or hold_ms needs --servers lab",
        ));
    }
    if varied == Some(Parameter::HoldMs) && product != Product::Postgres {
        return Err(io::Error::other(
            "varying hold_ms needs --database postgres",
        ));
    }

    let mut topology = Topology {
        services: vec![Service::default(); plan.services_max(SERVICES)],
        has_latency: varied == Some(Parameter::RttMs),
        ..Topology::default()
    };
    for kind in required_servers(plan, product) {
        match plan.servers {
            Servers::Config => topology.external.push(from_config(kind)?),
            Servers::Lab => topology.servers.push(with_durability(plan, kind)),
        }
    }
    if product == Product::Sqlite {
        let file = std::path::absolute(out)?.join("sale.db");
        let url = format!("sqlite:{}", file.display());
        topology.external.push((DATABASE_URL, url));
    }
    Ok(topology)
}

fn required_servers(plan: &Plan, product: Product) -> Vec<&'static ServerKind> {
    let mut kinds = Vec::from_iter(product.server());
    for kind in plan.subjects().into_iter().flat_map(servers_of) {
        if !kinds.iter().any(|known| known.name == kind.name) {
            kinds.push(kind);
        }
    }
    kinds
}

fn with_durability(plan: &Plan, kind: &'static ServerKind) -> Server {
    let durability = if kind.option == DATABASE_URL {
        &plan.database_durability
    } else {
        &plan.lock_durability
    };
    let mut server = Server::new(kind);
    if let Some(level) = durability {
        server.add_options(kind.keeps(level));
    }
    server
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
