//! Finds the mistakes in a shop file that its syntax does not show.

use std::collections::BTreeSet;

use super::step::{Action, Step};
use super::template::{self, ENV_PREFIX};
use super::{Mistake, ShopFile, Source};

const SERVER_PLACEHOLDERS: [&str; 9] = [
    "port",
    "process",
    "database_url",
    "jdbc_url",
    "db_host",
    "db_port",
    "db_name",
    "db_user",
    "tmp",
];
const REDIS_PLACEHOLDERS: [&str; 3] = ["redis_url", "redis_host", "redis_port"];
const TIMEOUT_S_MAX: u64 = 600;
const RECOVER_S_MAX: u32 = 3600;

/// The placeholders that have a value at some point.
#[derive(Clone)]
struct Scope<'a> {
    source: Source<'a>,
    names: BTreeSet<&'a str>,
}

pub(super) fn check(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    check_settings(file, source)?;
    check_flows(file)?;
    check_placeholders(file, source)
}

fn check_settings(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    let at_key = |key: &str, message: String| Mistake {
        line: source.find(1, |line| line.starts_with(key)),
        message: format!("`{key}` {message}"),
    };
    if !(1..=TIMEOUT_S_MAX).contains(&file.timeout_s) {
        return Err(at_key(
            "timeout_s",
            format!("must be between 1 and {TIMEOUT_S_MAX}"),
        ));
    }
    if file.promises.recover_s > Some(RECOVER_S_MAX) {
        return Err(at_key(
            "recover_s",
            format!("must be at most {RECOVER_S_MAX}"),
        ));
    }
    if !file.launch.ready.starts_with('/') {
        return Err(at_key(
            "ready",
            "must be a path that starts with /".to_string(),
        ));
    }
    if let Some(schema) = file.launch.schema.as_ref().filter(|it| !it.is_file()) {
        return Err(at_key(
            "schema",
            format!("names {}, which is not a file", schema.display()),
        ));
    }
    Ok(())
}

fn check_flows(file: &ShopFile) -> Result<(), Mistake> {
    for (name, steps) in [("stock", &file.stock), ("purchase", &file.purchase)] {
        if steps.is_empty() {
            return Err(Mistake {
                line: None,
                message: format!("add at least one [[{name}]] step"),
            });
        }
    }

    let raced = [
        &file.purchase,
        &file.rival_purchase,
        &file.cancel,
        &file.pay,
    ];
    if let Some(step) = raced
        .into_iter()
        .flatten()
        .find(|step| step.request().is_none())
    {
        let message =
            "a buyer can only send HTTP requests; move this step to [[login]] or [[stock]]";
        return Err(Mistake::at(step.line, message));
    }

    let others = [&file.prepare, &file.stock, &file.login]
        .into_iter()
        .flatten();
    let mut others = others.chain(file.books.all().map(|query| &query.0));
    match others.find(|step| matches!(step.action, Action::Redis(_))) {
        Some(step) if !file.launch.redis => Err(Mistake::at(
            step.line,
            "this needs `redis = true` at the top of the file",
        )),
        _ => Ok(()),
    }
}

fn check_placeholders(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    let empty = Scope {
        source,
        names: BTreeSet::new(),
    };
    let launch = &file.launch;
    let redis: &[&str] = if launch.redis {
        &REDIS_PLACEHOLDERS
    } else {
        &[]
    };
    let server = empty.with(&SERVER_PLACEHOLDERS).with(redis);
    for text in launch
        .setup
        .iter()
        .chain(&launch.start)
        .chain(launch.env.values())
    {
        template::names(text).try_for_each(|name| server.check(name, 1))?;
    }

    let prepared = empty.with(&["base_url"]).after(&file.prepare)?;
    let stocked = prepared
        .with(&["stock", "trial"])
        .with(&["total"])
        .after(&file.stock)?;
    for query in file.books.all() {
        stocked.after(std::slice::from_ref(&query.0))?;
    }
    let logged_in = stocked
        .with(&["user", "user_id", "key"])
        .after(&file.login)?;
    logged_in.after(&file.rival_purchase)?;
    let ordered = logged_in.after(&file.purchase)?;
    ordered.after(&file.cancel)?;
    ordered.after(&file.pay)?;

    let mut headers = file
        .headers
        .values()
        .flat_map(|value| template::names(value));
    headers.try_for_each(|name| ordered.check(name, 1))
}

impl<'a> Scope<'a> {
    fn with(&self, names: &[&'a str]) -> Self {
        let mut scope = self.clone();
        scope.names.extend(names);
        scope
    }

    /// Checks `steps`, and returns the scope that includes their captures.
    fn after(&self, steps: &'a [Step]) -> Result<Self, Mistake> {
        let mut scope = self.clone();
        for step in steps {
            for name in step.placeholders() {
                scope.check(&name, step.line)?;
            }
            let captures = step.request().into_iter().flat_map(|it| it.capture.keys());
            scope.names.extend(captures.map(String::as_str));
        }
        Ok(scope)
    }

    fn check(&self, name: &str, first_line: usize) -> Result<(), Mistake> {
        let problem = match name.strip_prefix(ENV_PREFIX) {
            Some(variable) if std::env::var(variable).is_ok() => return Ok(()),
            Some(variable) => {
                format!("needs the environment variable {variable}, which is not set")
            }
            None if self.names.contains(name) => return Ok(()),
            None if REDIS_PLACEHOLDERS.contains(&name) && self.names.contains("port") => {
                "needs `redis = true` at the top of the file".to_string()
            }
            None => {
                let known = Vec::from_iter(self.names.iter().copied()).join(", ");
                format!("has no value here. Capture it in an earlier step, or use one of: {known}")
            }
        };
        Err(Mistake {
            line: self.source.find(first_line, |line| {
                template::names(line).any(|it| it == name)
            }),
            message: format!("{{{{{name}}}}} {problem}"),
        })
    }
}
