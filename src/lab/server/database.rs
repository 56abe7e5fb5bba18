//! The databases that can store the orders.

use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde::{Deserialize, Serialize};

use crate::server::ServerKind;
use crate::server::mariadb::MARIADB;
use crate::server::mysql::MYSQL;
use crate::server::postgres::POSTGRES;

/// The database that stores the orders.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum DatabaseKind {
    #[default]
    Postgres,
    Mariadb,
    Mysql,
    Sqlite,
}

impl DatabaseKind {
    /// Tells MariaDB from MySQL by the version that the server reports.
    pub fn of_mysql_family(version: &str) -> Self {
        if version.contains("MariaDB") {
            Self::Mariadb
        } else {
            Self::Mysql
        }
    }

    /// Returns MariaDB for MySQL. Plans and journals store only this, and `environment.json` tells the
    /// two apart.
    pub fn family(self) -> Self {
        match self {
            Self::Mysql => Self::Mariadb,
            other => other,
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

    /// Returns a parser for the databases that `is_allowed` accepts.
    pub fn parser(is_allowed: fn(Self) -> bool) -> impl TypedValueParser<Value = Self> {
        let allowed = Self::value_variants().iter().filter(|it| is_allowed(**it));
        PossibleValuesParser::new(allowed.filter_map(Self::to_possible_value))
            .try_map(|name| Self::from_str(&name, false))
    }
}
