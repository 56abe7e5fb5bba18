//! The database products. [`Database`] names only their families, and cannot grow.

use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde::{Deserialize, Serialize};

use crate::server::ServerKind;
use crate::server::mariadb::MARIADB;
use crate::server::mysql::MYSQL;
use crate::server::postgres::POSTGRES;

/// The family of the database that stores the orders.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    clap::ValueEnum,
    Serialize,
    Deserialize,
    strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Database {
    #[default]
    Postgres,
    /// MariaDB or MySQL. A run's `environment.json` names the product.
    Mariadb,
    Sqlite,
}

/// The database that stores the orders.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Product {
    #[default]
    Postgres,
    Mariadb,
    Mysql,
    Sqlite,
}

impl Product {
    /// Tells MariaDB from MySQL by the version that the server reports.
    pub fn of_mysql_family(version: &str) -> Self {
        if version.contains("MariaDB") {
            Self::Mariadb
        } else {
            Self::Mysql
        }
    }

    pub fn family(self) -> Database {
        match self {
            Self::Postgres => Database::Postgres,
            Self::Mariadb | Self::Mysql => Database::Mariadb,
            Self::Sqlite => Database::Sqlite,
        }
    }

    /// Returns the lab's definition of the server, or `None` for SQLite.
    pub fn server(self) -> Option<&'static ServerKind> {
        match self {
            Self::Postgres => Some(&POSTGRES),
            Self::Mariadb => Some(&MARIADB),
            Self::Mysql => Some(&MYSQL),
            Self::Sqlite => None,
        }
    }

    /// Returns a parser for the products that `is_allowed` accepts.
    pub fn parser(is_allowed: fn(Self) -> bool) -> impl TypedValueParser<Value = Self> {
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
