//! Runs the steps of a shop file: requests, SQL, Redis commands and shell commands.

use std::collections::BTreeMap;
use std::time::Duration;

use flashlock_lab::proxy::recorder::Command;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::Testbed;
use crate::client::{Exchange, Session};
use crate::database::{Database, ResultSet};
use crate::file::catalog::PRODUCT;
use crate::file::quoting;
use crate::file::response::{Capture, Response};
use crate::file::step::{Action, QUERY_VALUE, Step};
use crate::file::template::{Variables, text_of};
use crate::history::{Answer, Lane};
use crate::secrets::is_sensitive;
use crate::statement::Statement;

pub(crate) const TOO_MANY_REQUESTS: u16 = 429;
/// This outlasts a limit per minute.
const THROTTLE_MAX: Duration = Duration::from_secs(70);
const FIRST_BACKOFF: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(4);

/// The result of a step.
#[derive(Default)]
pub(crate) struct Output {
    /// The first value.
    pub value: Option<String>,
    pub rows: usize,
    /// Empty unless the step is SQL.
    pub result: ResultSet,
}

impl Testbed {
    /// Sends an HTTP step to `process`. Outside a race, waits until the shop's rate limit admits it.
    pub(crate) async fn send(
        &self,
        session: &mut Session,
        step: &Step,
        process: usize,
    ) -> Result<Exchange, String> {
        let located = |error| format!("{}: {error}", self.file.locate(step));
        let request = step
            .request()
            .ok_or_else(|| located("expected an HTTP step".to_string()))?;
        let started = Instant::now();
        let _cause = self.traffic.cause();
        let mut backoff = FIRST_BACKOFF;
        loop {
            let exchange = self
                .client
                .send(session, request, &step.capture, process)
                .await
                .map_err(located)?;
            self.show(&format!("  {}", exchange.describe()));
            if exchange.answer == Answer::Succeeded {
                self.show_captures(step, session);
            }
            if session.is_racing || !self.is_throttled(&exchange) {
                return Ok(exchange);
            }

            let pause = exchange.retry_after.unwrap_or_default().max(backoff);
            if pause > THROTTLE_MAX.saturating_sub(started.elapsed()) {
                return Err(located(format!(
                    "{} keeps receiving 429. Raise the shop's rate limit",
                    exchange.request
                )));
            }
            self.throttled.update(|total| total + pause);
            sleep(pause).await;
            backoff = BACKOFF_MAX.min(backoff * 2);
        }
    }

    /// Some shops also use status 429 for "sold out".
    fn is_throttled(&self, exchange: &Exchange) -> bool {
        let may_be_sold_out =
            self.sold_out.borrow().is_empty() || self.says_sold_out(&exchange.wording());
        exchange.status == Some(TOO_MANY_REQUESTS)
            && (exchange.answer == Answer::Failed || !may_be_sold_out)
    }

    pub(crate) async fn run_as_operator(&self, steps: &[Step]) -> Result<Output, String> {
        let mut session = self.operator.borrow().clone();
        let output = self.run(&mut session, steps, Lane::B as usize).await;
        self.operator.replace(session);
        output
    }

    pub(super) fn choose_product(&self, product: usize) -> Result<(), String> {
        self.file
            .catalog
            .choose(product, 1, &mut self.operator.borrow_mut().variables)
    }

    /// Runs `steps` as the operator, whose `{{product}}` is otherwise the first.
    pub(super) async fn run_for_product(
        &self,
        steps: &[Step],
        product: usize,
    ) -> Result<Output, String> {
        // A product may be a value that these steps have yet to capture.
        if !steps.iter().any(|step| step.uses(PRODUCT)) {
            return self.run_as_operator(steps).await;
        }
        self.choose_product(product)?;
        let output = self.run_as_operator(steps).await;
        self.choose_product(0).and(output)
    }

    /// Runs a step of an action that is no request. An `UPDATE` or `DELETE` of no row counts as refused.
    pub(crate) async fn perform(
        &self,
        session: &mut Session,
        step: &Step,
    ) -> Result<Exchange, String> {
        // It may wait for the locks of a held request, while the audit's own connection watches it.
        let database = match (&step.action, &self.database) {
            (Action::Sql(_), Some(database)) => Some(database.reconnect().await?),
            _ => None,
        };
        let (Action::Sql(text) | Action::Redis(text) | Action::Shell(text)) = &step.action else {
            return Err(format!("{}: expected a command", self.file.locate(step)));
        };
        let words = Vec::from_iter(text.split_whitespace());
        let is_update = database.is_some()
            && words
                .first()
                .is_some_and(|it| ["UPDATE", "DELETE"].contains(&it.to_uppercase().as_str()));

        let output = self
            .run_command(&step.action, &session.variables, database.as_ref())
            .await;
        let output =
            output.and_then(|output| self.capture(step, &output, session).map(|()| output));
        let exchange = match output {
            Ok(output) if is_update && output.result.rows_affected == 0 => {
                Exchange::without_response(Answer::Refused, "no row")
            }
            Ok(_) => Exchange::without_response(Answer::Succeeded, ""),
            Err(error) => Exchange::without_response(Answer::Failed, &self.secrets.mask(&error)),
        };
        let request = if is_sensitive(text) {
            self.file.locate(step)
        } else {
            self.secrets.mask(&words.join(" "))
        };
        Ok(Exchange {
            request,
            ..exchange
        })
    }

    /// Runs steps that must succeed, and returns the output of the last one.
    pub(crate) async fn run(
        &self,
        session: &mut Session,
        steps: &[Step],
        process: usize,
    ) -> Result<Output, String> {
        let mut output = Output::default();
        for step in steps {
            let located = |error| format!("{}: {error}", self.file.locate(step));
            if let Some(request) = step.request() {
                let count = if request.is_for_every_process {
                    self.client.urls.len()
                } else {
                    1
                };
                for process in process..process + count {
                    let exchange = self.send(session, step, process).await?;
                    if exchange.answer != Answer::Succeeded {
                        return Err(located(exchange.explain()));
                    }
                }
                output = Output::default();
            } else {
                output = self
                    .run_command(&step.action, &session.variables, self.database.as_ref())
                    .await
                    .map_err(located)?;
                self.capture(step, &output, session).map_err(located)?;
            }
            if step.capture.contains_key(QUERY_VALUE) {
                output.value = session.variables.get(QUERY_VALUE).map(text_of);
            }
        }
        Ok(output)
    }

    async fn run_command(
        &self,
        action: &Action,
        variables: &Variables,
        database: Option<&Database>,
    ) -> Result<Output, String> {
        let _cause = matches!(action, Action::Shell(_)).then(|| self.traffic.cause());
        match (action, database, self.cache(), &self.deployment) {
            (Action::Sql(text), Some(database), ..) => {
                let sql = quoting::sql(text, variables, database.product)?;
                let statement = Statement::of_sql(&sql);
                self.traffic.vocabulary(|it| it.declare(&statement));
                self.show_command(if is_sensitive(&sql) {
                    &statement.text
                } else {
                    &sql
                });
                database.run(&sql).await.map(Output::of_rows)
            }
            (Action::Redis(text), _, Some(cache), _) => {
                let commands = quoting::redis(text, variables)?;
                for command in &commands {
                    let words = command
                        .iter()
                        .map(|it| String::from_utf8_lossy(it).into_owned());
                    let statement = Statement::new(&Command::Redis(words.collect()));
                    self.traffic.vocabulary(|it| it.declare(&statement));
                    self.show_command(&statement.text);
                }
                cache.run(&commands).await.map(Output::of_values)
            }
            (Action::Shell(script), .., Some(deployment)) => {
                self.show_command(script);
                let limit = Duration::from_secs(self.file.timeout_s);
                let printed = deployment
                    .run(&self.file.launch, script, variables, limit)
                    .await?;
                Ok(Output::of_values(vec![printed]))
            }
            _ => Err("this step has no server to run on".to_string()),
        }
    }

    fn capture(&self, step: &Step, output: &Output, session: &mut Session) -> Result<(), String> {
        for (name, capture) in &step.capture {
            let value = output.extract(&capture.render(&session.variables)).ok_or_else(|| {
                format!(r#"the result lacks the value to capture as `{name}`. "" is its first value, and "/NAME" a column"#)
            })?;
            self.secrets.add_opaque(name, &text_of(&value));
            session.set(name, value);
        }
        self.show_captures(step, session);
        Ok(())
    }

    fn show_command(&self, text: &str) {
        // A secret is recognized only while its whitespace is intact.
        if self.is_verbose.get() {
            self.show(&format!(
                "  {}",
                Vec::from_iter(self.secrets.mask(text).split_whitespace()).join(" ")
            ));
        }
    }

    fn show_captures(&self, step: &Step, session: &Session) {
        for name in step.capture.keys().filter(|name| *name != QUERY_VALUE) {
            self.show(&format!(
                "    {name} = {}",
                text_of(&session.variables[name])
            ));
        }
    }
}

impl Output {
    fn of_rows(result: ResultSet) -> Self {
        Self {
            value: result.rows.first().and_then(|row| row.first()?.clone()),
            rows: result.rows.len(),
            result,
        }
    }

    fn of_values(values: Vec<String>) -> Self {
        Self {
            rows: values.len(),
            value: values.into_iter().next(),
            ..Self::default()
        }
    }

    /// A pointer names a column, or else a field of a first value that is JSON.
    fn extract(&self, capture: &Capture) -> Option<Value> {
        if matches!(capture, Capture::Pointer(pointer) if pointer.is_empty()) {
            return self.value.clone().map(Value::from);
        }
        let body = self.value.clone().unwrap_or_default();
        let first_row = self.result.rows.first().into_iter().flatten().cloned();
        let documents = [
            Value::from_iter(self.result.columns.iter().zip(first_row)),
            serde_json::from_str(&body).unwrap_or_default(),
        ];
        documents.into_iter().find_map(|json| {
            capture.extract(
                &Response {
                    body: body.clone(),
                    json,
                    ..Response::default()
                },
                &BTreeMap::new(),
            )
        })
    }
}
