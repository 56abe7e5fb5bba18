//! A client that has only the guide: its statements, its steps, its table of errors and its settings.

use std::collections::{BTreeSet, HashMap};

use flashlock_lab::server::ServerKind;
use flashlock_lab::server::postgres::POSTGRES;
use sqlx::{AnyConnection, AssertSqlSafe, Row};

use super::script::{Script, error_code, scripts};
use crate::docs::{GUIDE, read, url_parameters};
use crate::service::java_shop::Database;

pub const TIMEOUTS_PAGE: &str = "examples/guides/timeouts.md";

const ATTEMPTS_MAX: usize = 5;

/// What the guide prints for one database.
pub struct Guide {
    kind: &'static ServerKind,
    pub schema: Script,
    pub read: Script,
    pub conditional_update: Script,
    pub batch: Script,
    pub cancellation: Script,
    pub role: Script,
    /// The parameters of the URL, as statements.
    pub settings: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Answer {
    Order(i64),
    SoldOut,
    TryAgain,
}

#[derive(Debug)]
pub struct Handled {
    pub answers: Vec<Answer>,
    /// The codes of the errors on the way.
    pub errors: Vec<String>,
}

pub struct Buyer {
    pub user: i64,
    pub order: i64,
}

impl Guide {
    pub fn read(kind: &'static ServerKind) -> Self {
        let [
            mysql_schema,
            postgres_schema,
            mysql_read,
            postgres_read,
            conditional_update,
            batch,
            cancellation,
        ] = scripts(&read(GUIDE));
        let [role] = scripts(&read(TIMEOUTS_PAGE));
        let (schema, read, settings) = if kind.name == POSTGRES.name {
            (
                postgres_schema,
                postgres_read,
                role.text().replace("ALTER ROLE sale", ""),
            )
        } else {
            (
                mysql_schema,
                mysql_read,
                format!("SET {}", mysql_variables()),
            )
        };
        Self {
            kind,
            schema,
            read,
            conditional_update,
            batch,
            cancellation,
            role,
            settings,
        }
    }

    pub fn is_for_postgres(&self) -> bool {
        self.kind.name == POSTGRES.name
    }

    pub async fn create_database(&self) -> Database {
        let database = Database::start(self.kind).await;
        database.session(&self.schema.text()).await;
        database
    }

    /// Sells to one user with the conditional update, and to several with a batch.
    pub async fn buy(
        &self,
        connection: &mut AnyConnection,
        product: i64,
        users: &[i64],
    ) -> Handled {
        let recipe = if users.len() == 1 {
            &self.conditional_update
        } else {
            &self.batch
        };
        let mut answers = HashMap::new();
        let mut errors = Vec::new();
        for _ in 0..ATTEMPTS_MAX {
            let stock = self
                .answer_from_read(connection, product, users, &mut answers)
                .await;
            let mut winners = BTreeSet::new();
            for user in users.iter().filter(|user| !answers.contains_key(user)) {
                if winners.len() < stock {
                    winners.insert(*user);
                }
            }
            if winners.is_empty() {
                break;
            }

            let winners = buyers(winners);
            match transact(connection, recipe, product, &winners).await {
                Ok(true) => {
                    answers.extend(winners.iter().map(|it| (it.user, Answer::Order(it.order))))
                }
                Ok(false) => {}
                Err(error) => {
                    errors.push(error_code(&error));
                    match action_after(&error).as_str() {
                        action if action.starts_with("Read again") => {}
                        "Respond with 503" => break,
                        other => panic!("{other}"),
                    }
                }
            }
        }
        let answer = |user| answers.get(user).copied().unwrap_or(Answer::TryAgain);
        Handled {
            answers: users.iter().map(answer).collect(),
            errors,
        }
    }

    /// Returns the stock.
    async fn answer_from_read(
        &self,
        connection: &mut AnyConnection,
        product: i64,
        users: &[i64],
        answers: &mut HashMap<i64, Answer>,
    ) -> usize {
        let query = bind(&self.read.text(), product, &buyers(users.iter().copied()));
        let rows = sqlx::raw_sql(AssertSqlSafe(query))
            .fetch_all(connection)
            .await
            .unwrap();
        for row in &rows {
            if let Some(order) = row.get("id") {
                answers
                    .entry(row.get("user_id"))
                    .or_insert(Answer::Order(order));
            }
        }
        let stock: i64 = rows[0].get("stock");
        if stock == 0 {
            for &user in users {
                answers.entry(user).or_insert(Answer::SoldOut);
            }
        }
        stock as usize
    }
}

/// Returns the session variables in the URL for Connector/J, separated by commas.
pub fn mysql_variables() -> String {
    let parameters = url_parameters("Connector/J");
    let variables = parameters.strip_prefix("sessionVariables=").unwrap();
    variables.split('&').next().unwrap().to_string()
}

/// Gives each user a new order id.
pub fn buyers(users: impl IntoIterator<Item = i64>) -> Vec<Buyer> {
    let buyer = |user| Buyer {
        user,
        order: rand::random_range(1..i64::MAX),
    };
    users.into_iter().map(buyer).collect()
}

/// Returns whether the transaction committed. Otherwise, it has been rolled back.
pub async fn transact(
    connection: &mut AnyConnection,
    script: &Script,
    product: i64,
    buyers: &[Buyer],
) -> sqlx::Result<bool> {
    for statement in &script.0 {
        let result = send(connection, &bind(&statement.sql, product, buyers)).await;
        if result.is_err() || (statement.is_checked && matches!(result, Ok(0))) {
            send(connection, "ROLLBACK").await?;
            return result.map(|_| false);
        }
    }
    Ok(true)
}

/// Returns the number of matched rows.
pub async fn send(connection: &mut AnyConnection, sql: &str) -> sqlx::Result<u64> {
    let statement = sqlx::raw_sql(AssertSqlSafe(sql.to_string()));
    Ok(statement.execute(connection).await?.rows_affected())
}

/// Fills in the parameters, and repeats the row or the value before `, …` for each buyer.
pub fn bind(sql: &str, product: i64, buyers: &[Buyer]) -> String {
    let of_buyer = |text: &str, buyer: &Buyer| {
        text.replace(":user", &buyer.user.to_string())
            .replace(":order", &buyer.order.to_string())
    };
    let sql = sql
        .replace(":product", &product.to_string())
        .replace(":n", &buyers.len().to_string());
    let Some((before, after)) = sql.split_once(", …") else {
        return of_buyer(&sql, &buyers[0]);
    };
    let start = if before.ends_with(')') { '(' } else { ':' };
    let (before, item) = before.split_at(before.rfind(start).unwrap());
    let items = Vec::from_iter(buyers.iter().map(|buyer| of_buyer(item, buyer)));
    format!("{before}{}{after}", items.join(", "))
}

fn action_after(error: &sqlx::Error) -> String {
    let code = format!("`{}`", error_code(error));
    let page = read(GUIDE);
    let row = page.lines().find(|line| line.contains(&code));
    let row = row.unwrap_or_else(|| panic!("the guide lacks {code}: {error}"));
    row.rsplit('|').nth(1).unwrap().trim().to_string()
}
