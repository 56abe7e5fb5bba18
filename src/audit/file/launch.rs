//! The keys of a shop file that describe its servers and processes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use flashlock_lab::server::DatabaseKind;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::template;

/// The name of the program that `start` runs.
pub(crate) const MAIN_PROGRAM: &str = "shop";

#[derive(Debug)]
pub(crate) struct Launch {
    pub directory: PathBuf,
    pub database: DatabaseKind,
    pub database_account: Account,
    pub redis: Option<Account>,
    pub rabbitmq: Option<Account>,
    /// The queues that must exist before the shop starts.
    pub queues: Vec<String>,
    pub schema: Option<PathBuf>,
    pub setup: Option<String>,
    pub cache: Option<PathBuf>,
    pub env: BTreeMap<String, String>,
    /// The program that receives the buyers' requests.
    pub main: Option<Program>,
    /// The shop's other programs, by name.
    pub processes: BTreeMap<String, Program>,
    /// Programs such as brokers, which start first and meet no faults.
    pub servers: BTreeMap<String, Program>,
}

/// How the shop logs in to a server, where that differs from the default.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// The database or the virtual host.
    pub namespace: Option<String>,
    pub user: Option<String>,
    pub password: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Program {
    pub start: String,
    pub ready: Option<String>,
    #[serde(default, deserialize_with = "texts")]
    pub env: BTreeMap<String, String>,
    pub count: Option<usize>,
}

impl Launch {
    /// Returns the commands and variables, which can name the servers.
    pub(crate) fn templates(&self) -> impl Iterator<Item = &String> {
        let programs = self
            .main
            .iter()
            .chain(self.processes.values())
            .chain(self.servers.values());
        programs
            .flat_map(Program::templates)
            .chain(&self.setup)
            .chain(self.env.values())
    }

    /// Returns the names and passwords of the accounts.
    pub(crate) fn credentials(&self) -> impl Iterator<Item = &String> {
        let accounts = self
            .redis
            .iter()
            .chain(&self.rabbitmq)
            .chain([&self.database_account]);
        accounts
            .flat_map(|it| [&it.namespace, &it.user, &it.password])
            .flatten()
    }

    pub(crate) fn uses(&self, placeholder: &str) -> bool {
        template::is_used(placeholder, self.templates())
    }
}

impl Program {
    pub(crate) fn templates(&self) -> impl Iterator<Item = &String> {
        self.env.values().chain([&self.start])
    }
}

fn texts<'de, D: Deserializer<'de>>(table: D) -> Result<BTreeMap<String, String>, D::Error> {
    BTreeMap::deserialize(table).map(environment)
}

/// TOML reads a name with dots, such as `spring.datasource.url`, as nested tables. Only a table under
/// a name in capitals, such as `SPRING_APPLICATION_JSON`, is meant as JSON.
pub(super) fn environment(table: BTreeMap<String, Value>) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for (name, value) in table {
        match value {
            Value::Object(fields) if name.contains(char::is_lowercase) => {
                let nested = fields
                    .into_iter()
                    .map(|(field, value)| (format!("{name}.{field}"), value));
                variables.extend(environment(nested.collect()));
            }
            _ => drop(variables.insert(name, template::text_of(&value))),
        }
    }
    variables
}
