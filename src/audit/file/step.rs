//! One step of a flow, and one query of the books.

use std::collections::{BTreeMap, BTreeSet};

use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use super::response::{Capture, Pattern};
use super::template;

/// The name under which the step of a [`Query`] captures its number.
pub(crate) const QUERY_VALUE: &str = "value";
const ACTIONS: &str = "get, post, put, patch, delete, sql, redis and run";
const POLL_S_MAX: u64 = 600;
const LINES_DEFAULT: usize = 3;
const LINES_MAX: u64 = 10;

#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub line: usize,
    pub action: Action,
    pub capture: BTreeMap<String, Capture>,
    pub lines: Option<Lines>,
}

/// How a step sends the lines of an order.
#[derive(Debug, Clone)]
pub(crate) enum Lines {
    /// It adds one line to a cart, and runs up to this many times.
    Repeated(usize),
    /// It sends them all as `{{lines}}`, each written by this template.
    Listed(Value),
}

#[derive(Debug, Clone)]
pub(crate) enum Action {
    Http(Box<Request>),
    Sql(String),
    Redis(String),
    Shell(String),
}

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub method: Method,
    pub url: String,
    pub headers: BTreeMap<String, String>,
    pub body: Body,
    pub expect: Option<Pattern>,
    pub refused: Option<Pattern>,
    pub poll_s: Option<u64>,
    pub is_for_every_process: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Body {
    None,
    Json(Value),
    JsonText(String),
    Form(BTreeMap<String, String>),
    Text(String),
}

/// A step that returns one number.
#[derive(Debug, Clone)]
pub(crate) struct Query(pub Step);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RawStep {
    get: Option<String>,
    post: Option<String>,
    put: Option<String>,
    patch: Option<String>,
    delete: Option<String>,
    sql: Option<String>,
    redis: Option<String>,
    run: Option<String>,
    every_process: bool,
    headers: BTreeMap<String, Value>,
    json: Option<Value>,
    form: Option<BTreeMap<String, Value>>,
    body: Option<String>,
    expect: Option<Pattern>,
    refused: Option<Pattern>,
    capture: BTreeMap<String, Capture>,
    poll_s: Option<u64>,
    repeat: Option<Value>,
    line: Option<Value>,
    pub by: Option<Value>,
    pub on: Option<Value>,
    pub adds: Option<Value>,
    pub sets: Option<Value>,
    pub restocks: Option<bool>,
}

impl Step {
    pub(super) fn new(mut raw: RawStep, line: usize) -> Result<Self, String> {
        if raw.has_action_keys() {
            return Err("`by`, `on`, `adds`, `sets` and `restocks` belong in the first step of [[actions.NAME]]".to_string());
        }
        let lines = Lines::new(raw.repeat.take(), raw.line.take())?;
        let mut targets: Vec<_> = [
            (Method::GET, raw.get.take()),
            (Method::POST, raw.post.take()),
            (Method::PUT, raw.put.take()),
            (Method::PATCH, raw.patch.take()),
            (Method::DELETE, raw.delete.take()),
        ]
        .into_iter()
        .filter_map(|(method, url)| Some((method, url?)))
        .collect();

        let commands = [
            raw.sql.take().map(Action::Sql),
            raw.redis.take().map(Action::Redis),
            raw.run.take().map(Action::Shell),
        ];
        let mut commands: Vec<_> = commands.into_iter().flatten().collect();
        let is_single = targets.len() + commands.len() == 1;
        let capture = std::mem::take(&mut raw.capture);

        let action = match (targets.pop(), commands.pop()) {
            (Some((method, url)), _) if is_single => {
                Action::Http(Box::new(Request::new(method, url, raw)?))
            }
            (_, Some(command)) if is_single && !raw.has_http_keys() => command,
            _ if is_single => {
                return Err("a step with `sql`, `redis` or `run` takes only `capture`".into());
            }
            _ => return Err(format!("give this step exactly one of {ACTIONS}")),
        };
        Ok(Self {
            line,
            action,
            capture,
            lines,
        })
    }

    pub(crate) fn polls(&self) -> bool {
        self.request().is_some_and(|it| it.poll_s.is_some())
    }

    pub(crate) fn request(&self) -> Option<&Request> {
        match &self.action {
            Action::Http(request) => Some(request),
            Action::Sql(_) | Action::Redis(_) | Action::Shell(_) => None,
        }
    }

    /// Returns the names of the step's placeholders.
    pub(crate) fn placeholders(&self) -> Vec<String> {
        let mut templates = match &self.action {
            Action::Sql(text) | Action::Redis(text) | Action::Shell(text) => vec![text.clone()],
            Action::Http(request) => {
                let mut templates = vec![request.url.clone()];
                templates.extend(request.headers.values().cloned());
                match &request.body {
                    Body::None => {}
                    Body::Json(json) => templates.push(json.to_string()),
                    Body::JsonText(text) | Body::Text(text) => templates.push(text.clone()),
                    Body::Form(fields) => {
                        templates.extend(fields.keys().chain(fields.values()).cloned())
                    }
                }
                templates
            }
        };
        if let Some(Lines::Listed(line)) = &self.lines {
            templates.push(line.to_string());
        }
        if let Some(Capture::Pointer(pointer)) = self.capture.get(QUERY_VALUE) {
            templates.push(pointer.clone());
        }
        let names = templates.iter().flat_map(|text| template::names(text));
        names.map(str::to_string).collect()
    }

    /// `{{product.id}}` counts as a use of `product`.
    pub(crate) fn uses(&self, placeholder: &str) -> bool {
        self.placeholders()
            .iter()
            .any(|name| name.split('.').next() == Some(placeholder))
    }
}

impl Lines {
    fn new(repeat: Option<Value>, line: Option<Value>) -> Result<Option<Self>, String> {
        match (repeat, line) {
            (None | Some(Value::Bool(false)), line) => Ok(line.map(Self::Listed)),
            (Some(_), Some(_)) => Err("give this step only one of `repeat` and `line`".to_string()),
            (Some(Value::Bool(true)), None) => Ok(Some(Self::Repeated(LINES_DEFAULT))),
            (Some(count), None) => match count.as_u64() {
                Some(count @ 1..=LINES_MAX) => Ok(Some(Self::Repeated(count as usize))),
                _ => Err(format!(
                    "`repeat` must be true, or a number from 1 to {LINES_MAX}"
                )),
            },
        }
    }

    pub(crate) fn count_max(&self) -> usize {
        match self {
            Self::Repeated(count) => *count,
            Self::Listed(_) => LINES_DEFAULT,
        }
    }
}

impl RawStep {
    fn has_action_keys(&self) -> bool {
        [&self.by, &self.on, &self.adds, &self.sets]
            .iter()
            .any(|it| it.is_some())
            || self.restocks.is_some()
    }

    fn has_http_keys(&self) -> bool {
        let has_body = self.json.is_some() || self.form.is_some() || self.body.is_some();
        let has_pattern = self.expect.is_some() || self.refused.is_some() || self.poll_s.is_some();
        has_body || has_pattern || !self.headers.is_empty() || self.every_process
    }
}

impl Request {
    fn new(method: Method, url: String, raw: RawStep) -> Result<Self, String> {
        if !url.starts_with('/') && !url.starts_with("{{") {
            return Err(
                "write a path that starts with /, because flashlock chooses the host and port"
                    .to_string(),
            );
        }
        match raw.poll_s {
            Some(_) if raw.expect.is_none() => {
                return Err(
                    "`poll_s` needs `expect`, to tell a finished order from a queued one"
                        .to_string(),
                );
            }
            Some(0 | POLL_S_MAX..) => {
                return Err(format!("`poll_s` must be above 0 and below {POLL_S_MAX}"));
            }
            _ => {}
        }
        let body = match (raw.json, raw.form, raw.body) {
            (None, None, None) => Body::None,
            (Some(Value::String(text)), None, None) => Body::JsonText(text),
            (Some(json), None, None) => Body::Json(json),
            (None, Some(form), None) => Body::Form(template::texts(form)),
            (None, None, Some(text)) => Body::Text(text),
            _ => return Err("give this step only one of json, form and body".to_string()),
        };
        Ok(Self {
            method,
            url,
            headers: template::texts(raw.headers),
            body,
            expect: raw.expect,
            refused: raw.refused,
            is_for_every_process: raw.every_process,
            poll_s: raw.poll_s,
        })
    }
}

impl Query {
    pub(super) fn new(query: Value, line: usize) -> Result<Self, String> {
        const USAGE: &str =
            r#"write an SQL query, { get = "/path", value = "/pointer" } or { redis = "GET key" }"#;

        let mut fields = match query {
            Value::String(sql) => serde_json::Map::from_iter([("sql".to_string(), sql.into())]),
            Value::Object(fields) => fields,
            _ => return Err(USAGE.to_string()),
        };
        let capture = fields
            .remove(QUERY_VALUE)
            .map(Capture::try_from)
            .transpose()?;
        let raw =
            serde_json::from_value(fields.into()).map_err(|error| format!("{error}; {USAGE}"))?;
        let mut step = Step::new(raw, line)?;
        // Without `value`, the whole body is the number.
        let whole_body = step.request().map(|_| Capture::Pointer(String::new()));
        step.capture.extend(
            capture
                .or(whole_body)
                .map(|it| (QUERY_VALUE.to_string(), it)),
        );
        Ok(Self(step))
    }
}

/// Returns the index of the last request, apart from those that poll for its result.
pub(crate) fn last_request(steps: &[Step]) -> usize {
    steps.iter().rposition(|step| !step.polls()).unwrap_or(0)
}

/// Returns the index of the last request whose method suggests that it changes something.
pub(crate) fn last_write(steps: &[Step]) -> usize {
    let writes =
        |step: &Step| !step.polls() && step.request().is_some_and(|it| !it.method.is_safe());
    steps
        .iter()
        .rposition(writes)
        .unwrap_or_else(|| last_request(steps))
}

pub(crate) fn captures(steps: &[Step]) -> BTreeSet<String> {
    steps
        .iter()
        .flat_map(|step| step.capture.keys().cloned())
        .collect()
}

/// Returns the placeholders that `steps` use before they have captured them.
pub(crate) fn inputs(steps: &[Step]) -> BTreeSet<String> {
    steps.iter().rev().fold(BTreeSet::new(), |mut later, step| {
        later.retain(|name| !step.capture.contains_key(name));
        later.extend(step.placeholders());
        later
    })
}
