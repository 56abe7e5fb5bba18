//! Reads the SQL blocks of a page, and runs them as their comments say.

use std::collections::{HashMap, VecDeque};

use sqlx::mysql::MySqlDatabaseError;
use sqlx::{AnyConnection, AssertSqlSafe, Column, Row};

use crate::docs::code_blocks;

/// MariaDB's write conflict under `innodb_snapshot_isolation`.
const ER_CHECKREAD: &str = "1020";

#[derive(Debug, Clone, PartialEq)]
pub struct Script(pub VecDeque<Statement>);

#[derive(Debug, Clone, PartialEq)]
pub struct Statement {
    pub sql: String,
    /// Whether its comment says to roll back if it matches no row or reads no stock.
    pub is_checked: bool,
}

/// One run of a script, with the values of its parameters.
pub struct Execution {
    remaining: VecDeque<Statement>,
    values: HashMap<String, i64>,
}

/// Returns all SQL blocks of `page`, so that a new one cannot go untested.
pub fn scripts<const N: usize>(page: &str) -> [Script; N] {
    let scripts = Vec::from_iter(code_blocks(page, "sql").into_iter().map(Script::parse));
    scripts.try_into().expect("the expected number of blocks")
}

impl Script {
    pub fn parse(block: &str) -> Self {
        let mut statements = VecDeque::new();
        let mut words = Vec::new();
        for line in block.lines() {
            let (code, comment) = line.split_once("--").unwrap_or((line, ""));
            words.extend(code.split_whitespace());
            if code.trim_end().ends_with(';') {
                statements.push_back(Statement {
                    sql: std::mem::take(&mut words).join(" "),
                    is_checked: comment.contains("ROLLBACK"),
                });
            }
        }
        assert!(words.is_empty(), "{words:?} lacks a semicolon");
        Self(statements)
    }

    pub fn text(&self) -> String {
        self.0.iter().map(|it| it.sql.as_str()).collect()
    }

    /// Moves the update of the stock to the start of the transaction.
    pub fn update_first(&mut self) {
        let position = self
            .0
            .iter()
            .position(|it| it.sql.starts_with("UPDATE products"));
        let update = self.0.remove(position.unwrap()).unwrap();
        self.0.insert(1, update);
    }

    pub fn uses_tokens(&self) -> bool {
        self.0.iter().any(|it| it.sql.contains(":token"))
    }

    pub fn start(&self, product: i64, order: i64, token: i64) -> Execution {
        let values = [
            ("product", product),
            ("order", order),
            ("user", order),
            ("token", token),
        ];
        Execution {
            remaining: self.0.clone(),
            values: values
                .map(|(name, value)| (format!(":{name}"), value))
                .into(),
        }
    }
}

impl Execution {
    pub fn is_finished(&self) -> bool {
        self.remaining.is_empty()
    }

    /// Continues through the next statement on the product, or else to the end. The other statements
    /// touch rows of their own, so their order among executions does not matter.
    pub async fn step(&mut self, connection: &mut AnyConnection) -> sqlx::Result<()> {
        while let Some(statement) = self.remaining.pop_front() {
            match self.send(&statement.sql, connection).await {
                Ok(0) if statement.is_checked => self.roll_back_next(),
                Ok(_) => {}
                Err(error) if error_code(&error) == ER_CHECKREAD => self.roll_back_next(),
                Err(error) => return Err(error),
            }
            if statement.sql.contains("products") {
                break;
            }
        }
        Ok(())
    }

    pub async fn finish(mut self, connection: &mut AnyConnection) -> sqlx::Result<()> {
        while !self.is_finished() {
            self.step(connection).await?;
        }
        Ok(())
    }

    fn roll_back_next(&mut self) {
        self.remaining = Script::parse("ROLLBACK;").0;
    }

    /// Returns the stock that a query has read, or the number of rows that a write has matched.
    async fn send(&mut self, sql: &str, connection: &mut AnyConnection) -> sqlx::Result<i64> {
        let mut bound = sql.to_string();
        for (name, value) in &self.values {
            bound = bound.replace(name, &value.to_string());
        }
        let statement = sqlx::raw_sql(AssertSqlSafe(bound));
        if !sql.starts_with("SELECT") {
            return Ok(statement.execute(connection).await?.rows_affected() as i64);
        }

        let row = statement.fetch_all(connection).await?.remove(0);
        for column in row.columns() {
            self.values
                .insert(format!(":{}", column.name()), row.get(column.ordinal()));
        }
        Ok(self.values[":stock"])
    }
}

/// Returns MySQL's error number, or PostgreSQL's SQLSTATE.
pub fn error_code(error: &sqlx::Error) -> String {
    let Some(error) = error.as_database_error() else {
        return error.to_string();
    };
    match error.try_downcast_ref::<MySqlDatabaseError>() {
        Some(error) => error.number().to_string(),
        None => error.code().unwrap().into_owned(),
    }
}
