//! The database products. [`Database`] names only their families, and cannot grow.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};

use super::{Database, Plan};
use crate::harness::server::ServerKind;
use crate::harness::server::mariadb::MARIADB;
use crate::harness::server::mysql::MYSQL;
use crate::harness::server::postgres::POSTGRES;

/// The database that stores the orders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Product {
    #[default]
    Postgres,
    Mariadb,
    Mysql,
    Sqlite,
}

/// The options of `flashlock compare`: the plan, and the product that `--database` names.
#[derive(Debug)]
pub(crate) struct CompareOptions {
    pub plan: Plan,
    pub product: Product,
}

impl Product {
    /// Tells MariaDB from MySQL by the version that the server reports.
    pub(crate) fn of_mysql_family(version: &str) -> Self {
        if version.contains("MariaDB") {
            Self::Mariadb
        } else {
            Self::Mysql
        }
    }

    pub(crate) fn family(self) -> Database {
        match self {
            Self::Postgres => Database::Postgres,
            Self::Mariadb | Self::Mysql => Database::Mariadb,
            Self::Sqlite => Database::Sqlite,
        }
    }

    /// Returns the lab's definition of the server, or `None` for SQLite.
    pub(crate) fn server(self) -> Option<&'static ServerKind> {
        match self {
            Self::Postgres => Some(&POSTGRES),
            Self::Mariadb => Some(&MARIADB),
            Self::Mysql => Some(&MYSQL),
            Self::Sqlite => None,
        }
    }

    /// Returns a parser for the products that `is_allowed` accepts.
    pub(crate) fn parser(is_allowed: fn(Self) -> bool) -> impl TypedValueParser<Value = Self> {
        let allowed = Self::value_variants().iter().filter(|it| is_allowed(**it));
        PossibleValuesParser::new(allowed.filter_map(Self::to_possible_value))
            .try_map(|name| Self::from_str(&name, false))
    }
}

impl From<Database> for Product {
    fn from(family: Database) -> Self {
        match family {
            Database::Postgres => Self::Postgres,
            Database::Mariadb => Self::Mariadb,
            Database::Sqlite => Self::Sqlite,
        }
    }
}

/// The id of [`Plan::database`] among the arguments.
const DATABASE_ARGUMENT: &str = "database";

impl Args for CompareOptions {
    fn augment_args(command: Command) -> Command {
        Plan::augment_args(command).mut_arg(DATABASE_ARGUMENT, |argument| {
            argument.value_parser(Product::parser(|_| true).map(Product::family))
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for CompareOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let plan = Plan::from_arg_matches(matches)?;
        let mut names = matches.get_raw(DATABASE_ARGUMENT).into_iter().flatten();
        let named = names.find_map(|name| Product::from_str(name.to_str()?, false).ok());
        Ok(Self {
            product: named.unwrap_or(plan.database.into()),
            plan,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
