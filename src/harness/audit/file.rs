//! The shop file, which `docs/audit-file.md` describes.

pub(super) mod launch;
pub(super) mod quoting;
pub(super) mod response;
pub(super) mod step;
pub(super) mod template;
mod validate;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;
use toml::Spanned;

use self::launch::{Account, Launch, Program};
use self::step::{Query, RawStep, Step};
use super::history::Promises;
use super::trial::Flow;
use crate::harness::bench::plan::Product;

/// The file that `--init` writes.
pub(super) const EXAMPLE: &str = include_str!("file/example.toml");
const BYTES_MAX: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct ShopFile {
    pub path: PathBuf,
    pub name: String,
    pub launch: Launch,
    pub headers: BTreeMap<String, String>,
    pub timeout_s: u64,
    pub reset: Reset,
    pub prepare: Vec<Step>,
    pub stock: Vec<Step>,
    pub login: Vec<Step>,
    pub purchase: Vec<Step>,
    pub rival_purchase: Vec<Step>,
    pub cancel: Vec<Step>,
    pub pay: Vec<Step>,
    pub books: Books<Query>,
    pub promises: Promises,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Reset {
    #[default]
    Tables,
    Restart,
    None,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Books<T> {
    pub sold: T,
    pub left: Option<T>,
    pub payments: Option<T>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RawFile {
    name: Option<String>,
    database: Option<Spanned<String>>,
    db_name: Option<String>,
    db_user: Option<String>,
    db_password: Option<Value>,
    redis: bool,
    redis_password: Option<Value>,
    rabbitmq: bool,
    rabbitmq_vhost: Option<String>,
    rabbitmq_user: Option<String>,
    rabbitmq_password: Option<Value>,
    rabbitmq_queues: Vec<String>,
    processes: BTreeMap<String, Program>,
    servers: BTreeMap<String, Program>,
    schema: Option<PathBuf>,
    setup: Option<String>,
    cache: Option<PathBuf>,
    start: Option<String>,
    ready: Option<String>,
    env: BTreeMap<String, Value>,
    headers: BTreeMap<String, Value>,
    timeout_s: Option<u64>,
    reset: Reset,
    prepare: Vec<Spanned<RawStep>>,
    stock: Vec<Spanned<RawStep>>,
    login: Vec<Spanned<RawStep>>,
    purchase: Vec<Spanned<RawStep>>,
    rival_purchase: Vec<Spanned<RawStep>>,
    cancel: Vec<Spanned<RawStep>>,
    pay: Vec<Spanned<RawStep>>,
    books: Option<Books<Spanned<Value>>>,
    promises: Promises,
}

/// A mistake in the file.
struct Mistake {
    line: Option<usize>,
    message: String,
}

/// The text of the file.
#[derive(Clone, Copy)]
struct Source<'a>(&'a str);

impl ShopFile {
    /// Reads and validates a file. An error names the line, and how to correct it.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let mut text = String::new();
        File::open(path)
            .and_then(|file| file.take(BYTES_MAX + 1).read_to_string(&mut text))
            .map_err(|error| {
                let path = path.display();
                format!("{path}: {error}. `flashlock audit --init` writes a shop file, in UTF-8")
            })?;
        if text.len() as u64 > BYTES_MAX {
            return Err(format!("{} is larger than 1 MiB", path.display()));
        }
        let source = Source(text.trim_start_matches('\u{feff}'));
        Self::parse(path, source).map_err(|Mistake { line, message }| match line {
            Some(line) => format!("{}:{line}: {message}", path.display()),
            None => format!("{}: {message}", path.display()),
        })
    }

    fn parse(path: &Path, source: Source) -> Result<Self, Mistake> {
        let raw: RawFile = toml::from_str(source.0).map_err(|error| source.explain(&error))?;
        validate::check_servers(&raw, source)?;
        let directory = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
        let directory = directory.parent().unwrap_or(&directory).to_path_buf();
        let directory_name = directory.file_name().unwrap_or_default().to_string_lossy();
        let books = raw.books.ok_or_else(|| Mistake {
            line: None,
            message: "add [books], with a query for `sold`".to_string(),
        })?;

        let file = Self {
            path: path.to_path_buf(),
            name: raw.name.unwrap_or_else(|| directory_name.into_owned()),
            launch: Launch {
                database: source.database(raw.database)?,
                database_account: Account {
                    namespace: raw.db_name,
                    user: raw.db_user,
                    password: raw.db_password.as_ref().map(template::text_of),
                },
                redis: raw.redis.then_some(Account {
                    password: raw.redis_password.as_ref().map(template::text_of),
                    ..Account::default()
                }),
                rabbitmq: raw.rabbitmq.then_some(Account {
                    namespace: raw.rabbitmq_vhost,
                    user: raw.rabbitmq_user,
                    password: raw.rabbitmq_password.as_ref().map(template::text_of),
                }),
                queues: raw.rabbitmq_queues,
                schema: raw.schema.map(|schema| directory.join(schema)),
                setup: raw.setup,
                cache: raw.cache.map(|cache| directory.join(cache)),
                main: raw.start.map(|start| Program {
                    start,
                    ready: raw.ready.or_else(|| Some("/".to_string())),
                    env: BTreeMap::new(),
                    count: None,
                }),
                processes: raw.processes,
                servers: raw.servers,
                env: launch::environment(raw.env),
                directory,
            },
            headers: template::texts(raw.headers),
            timeout_s: raw.timeout_s.unwrap_or(30),
            reset: raw.reset,
            prepare: source.steps(raw.prepare)?,
            stock: source.steps(raw.stock)?,
            login: source.steps(raw.login)?,
            purchase: source.steps(raw.purchase)?,
            rival_purchase: source.steps(raw.rival_purchase)?,
            cancel: source.steps(raw.cancel)?,
            pay: source.steps(raw.pay)?,
            books: Books {
                sold: source.query(books.sold)?,
                left: books.left.map(|it| source.query(it)).transpose()?,
                payments: books.payments.map(|it| source.query(it)).transpose()?,
            },
            promises: raw.promises,
        };
        validate::check(&file, source)?;
        Ok(file)
    }

    pub(super) fn steps(&self, flow: Flow) -> &[Step] {
        match flow {
            Flow::Purchase => &self.purchase,
            Flow::Cancel => &self.cancel,
            Flow::Pay => &self.pay,
        }
    }

    /// Returns the steps of buyer B's purchase.
    pub(super) fn rival_steps(&self) -> &[Step] {
        if self.rival_purchase.is_empty() {
            &self.purchase
        } else {
            &self.rival_purchase
        }
    }

    pub(super) fn sends_key(&self, flow: Flow) -> bool {
        self.steps(flow).iter().any(|step| step.uses("key"))
            || template::is_used("key", self.headers.values())
    }

    /// Returns the names of all placeholders in the file.
    pub(super) fn placeholders(&self) -> Vec<String> {
        let launch = &self.launch;
        let texts = launch
            .templates()
            .chain(launch.credentials())
            .chain(self.headers.values());
        let flows = [
            &self.prepare,
            &self.stock,
            &self.login,
            &self.purchase,
            &self.rival_purchase,
            &self.cancel,
            &self.pay,
        ];
        let steps = flows
            .into_iter()
            .flatten()
            .chain(self.books.all().map(|query| &query.0));
        let names = texts
            .flat_map(|text| template::names(text))
            .map(str::to_string);
        names.chain(steps.flat_map(Step::placeholders)).collect()
    }

    /// Returns the place of `step`, for the start of an error message.
    pub(super) fn locate(&self, step: &Step) -> String {
        format!("{}:{}", self.path.display(), step.line)
    }
}

impl<T> Books<T> {
    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        [Some(&self.sold), self.left.as_ref(), self.payments.as_ref()]
            .into_iter()
            .flatten()
    }
}

impl Mistake {
    fn at(line: usize, message: impl Into<String>) -> Self {
        Self {
            line: Some(line),
            message: message.into(),
        }
    }
}

impl Source<'_> {
    fn line_at(self, offset: usize) -> usize {
        let before = self.0.bytes().take(offset);
        before.filter(|byte| *byte == b'\n').count() + 1
    }

    /// Returns the first line from `first` on that is no comment and meets `condition`.
    fn find(self, first: usize, condition: impl Fn(&str) -> bool) -> Option<usize> {
        let mut lines = self.0.lines().map(str::trim).zip(1..).skip(first - 1);
        let found = lines.find(|(line, _)| !line.starts_with('#') && condition(line));
        found.map(|(_, number)| number)
    }

    /// Returns a mistake in the first line that starts with `key`.
    fn at_key(self, key: &str, message: impl std::fmt::Display) -> Mistake {
        Mistake {
            line: self.find(1, |line| line.starts_with(key)),
            message: format!("`{key}` {message}"),
        }
    }

    /// Omits the parser's excerpt of the line, which may contain a password.
    fn explain(self, error: &toml::de::Error) -> Mistake {
        let message = error.message().trim();
        let hint = if message.ends_with("expected a sequence") {
            ". Start each step with a line in double brackets, such as [[purchase]]"
        } else if message.starts_with("unknown field") {
            ". Keys such as `start` belong above the first line in brackets"
        } else {
            ""
        };
        Mistake {
            line: error.span().map(|span| self.line_at(span.start)),
            message: format!("{message}{hint}"),
        }
    }

    fn database(self, name: Option<Spanned<String>>) -> Result<Product, Mistake> {
        let Some(name) = name else {
            return Ok(Product::Postgres);
        };
        match name.get_ref().trim().to_lowercase().as_str() {
            "postgres" | "postgresql" => Ok(Product::Postgres),
            "mariadb" => Ok(Product::Mariadb),
            "mysql" => Ok(Product::Mysql),
            _ => Err(Mistake::at(
                self.line_at(name.span().start),
                "`database` must be \"postgres\", \"mariadb\" or \"mysql\"",
            )),
        }
    }

    fn steps(self, steps: Vec<Spanned<RawStep>>) -> Result<Vec<Step>, Mistake> {
        let convert = |step: Spanned<RawStep>| {
            let line = self.line_at(step.span().start);
            Step::new(step.into_inner(), line).map_err(|message| Mistake::at(line, message))
        };
        steps.into_iter().map(convert).collect()
    }

    fn query(self, query: Spanned<Value>) -> Result<Query, Mistake> {
        let line = self.line_at(query.span().start);
        Query::new(query.into_inner(), line).map_err(|message| Mistake::at(line, message))
    }
}
