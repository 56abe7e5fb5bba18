//! Finds the mistakes in a shop file that its syntax does not show.

mod walk;

use std::collections::BTreeSet;

use flashlock_platform::print_notice;

use super::action::{Subject, Total};
use super::catalog::{LINES, PRODUCT};
use super::launch::MAIN_PROGRAM;
use super::step::{Action, Lines, Step};
use super::template::{self, ENV_PREFIX};
use super::{BUYER_PLACEHOLDERS, Mistake, ShopFile, Source};

const SERVER_PLACEHOLDERS: [&str; 8] = [
    "database_url",
    "jdbc_url",
    "db_host",
    "db_port",
    "db_name",
    "db_user",
    "db_password",
    "tmp",
];
const PROCESS_PLACEHOLDERS: [&str; 3] = ["port", "second_port", "process"];
const REDIS_PLACEHOLDERS: [&str; 4] = ["redis_url", "redis_host", "redis_port", "redis_password"];
const RABBITMQ_PLACEHOLDERS: [&str; 6] = [
    "rabbitmq_url",
    "rabbitmq_host",
    "rabbitmq_port",
    "rabbitmq_user",
    "rabbitmq_password",
    "rabbitmq_vhost",
];
/// Below `[env]`, TOML makes each of these a variable.
const TOP_LEVEL_KEYS: [&str; 14] = [
    "products",
    "bundles",
    "quantity_max",
    "stock_taken",
    "database",
    "redis",
    "rabbitmq",
    "schema",
    "setup",
    "cache",
    "start",
    "ready",
    "reset",
    "timeout_s",
];
const PROGRAMS_MAX: usize = 16;
const TIMEOUT_S_MAX: u64 = 600;
const RECOVER_S_MAX: u32 = 3600;

/// The placeholders that have a value at some point.
#[derive(Clone)]
struct Scope<'a> {
    source: Source<'a>,
    names: BTreeSet<&'a str>,
    /// The further placeholders of a step that runs a command.
    servers: Vec<&'a str>,
}

pub(super) fn check(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    check_settings(file, source)?;
    check_programs(file, source)?;
    check_flows(file)?;
    check_placeholders(file, source)?;
    walk::check(file, source)
}

fn check_programs(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    let launch = &file.launch;
    let mut names = BTreeSet::from([MAIN_PROGRAM, "env", "setup", "schema", "cache", "run"]);
    for (table, programs, count_max) in [
        ("processes", &launch.processes, 2),
        ("servers", &launch.servers, 1),
    ] {
        for (name, program) in programs {
            let is_word = name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
            let problem = if programs.len() > PROGRAMS_MAX {
                format!("is one of more than {PROGRAMS_MAX} {table}")
            } else if !is_word || name.is_empty() || !names.insert(name) {
                "needs another name, of letters, digits and hyphens".to_string()
            } else if program
                .count
                .is_some_and(|it| !(1..=count_max).contains(&it))
            {
                format!("needs a `count` of at least 1 and at most {count_max}")
            } else if program
                .ready
                .as_ref()
                .is_some_and(|it| !it.starts_with('/'))
            {
                "needs a path in `ready` that starts with /".to_string()
            } else {
                continue;
            };
            return Err(source.at_key(&format!("[{table}.{name}]"), problem));
        }
    }
    Ok(())
}

fn check_settings(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    for key in TOP_LEVEL_KEYS
        .iter()
        .filter(|key| file.launch.env.contains_key(**key))
    {
        print_notice(format_args!(
            "`{key}` is below [env], so it is only a variable. A setting belongs above the first line in brackets."
        ));
    }
    if !(1..=TIMEOUT_S_MAX).contains(&file.timeout_s) {
        return Err(source.at_key(
            "timeout_s",
            format!("must be between 1 and {TIMEOUT_S_MAX}"),
        ));
    }
    if file.promises.recover_s > Some(RECOVER_S_MAX) {
        return Err(source.at_key("recover_s", format!("must be at most {RECOVER_S_MAX}")));
    }
    let ready = file.launch.main.as_ref().and_then(|it| it.ready.as_ref());
    if ready.is_some_and(|path| !path.starts_with('/')) {
        return Err(source.at_key("ready", "must be a path that starts with /"));
    }
    if let Some(schema) = file.launch.schema.as_ref().filter(|it| !it.is_file()) {
        return Err(source.at_key(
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
    for step in raced.into_iter().flatten() {
        let problem = match step.request() {
            None => "a buyer can only send HTTP requests",
            Some(request) if request.is_for_every_process => {
                "a buyer's request goes to one process"
            }
            Some(_) => continue,
        };
        return Err(Mistake::at(
            step.line,
            format!("{problem}; move this step to [[login]] or [[stock]]"),
        ));
    }

    let mut of_actions = file.actions.values().flat_map(|it| &it.steps);
    if let Some(step) =
        of_actions.find(|step| step.request().is_some_and(|it| it.is_for_every_process))
    {
        return Err(Mistake::at(
            step.line,
            "an action's request goes to one process",
        ));
    }

    match file
        .all_steps()
        .find(|step| matches!(step.action, Action::Redis(_)))
    {
        Some(step) if file.launch.redis.is_none() => Err(Mistake::at(
            step.line,
            "this needs `redis = true` at the top of the file",
        )),
        _ => Ok(()),
    }
}

fn check_placeholders(file: &ShopFile, source: Source) -> Result<(), Mistake> {
    let launch = &file.launch;
    let programs = launch
        .processes
        .keys()
        .chain(launch.servers.keys())
        .map(String::as_str)
        .chain([MAIN_PROGRAM]);
    let ports: Vec<_> = programs
        .flat_map(|name| [format!("{name}.port"), format!("{name}.second_port")])
        .collect();
    let mut servers = SERVER_PLACEHOLDERS.to_vec();
    servers.extend(launch.redis.iter().flat_map(|_| REDIS_PLACEHOLDERS));
    servers.extend(launch.rabbitmq.iter().flat_map(|_| RABBITMQ_PLACEHOLDERS));
    servers.extend(ports.iter().map(String::as_str));
    let of_catalog = file.catalog.placeholders();
    let empty = Scope {
        source,
        names: BTreeSet::new(),
        servers,
    };

    let process = empty.with(&empty.servers).with(&PROCESS_PLACEHOLDERS);
    for text in launch.templates() {
        template::names(text).try_for_each(|name| process.check(name, 1))?;
    }
    for text in launch.credentials() {
        template::names(text).try_for_each(|name| empty.check(name, 1))?;
    }

    let prepared = empty.with(&["base_url"]).after(&file.prepare)?;
    let stocked = prepared
        .with(&["stock", "trial", "trial_index"])
        .with(&["total"])
        .with(&Vec::from_iter(of_catalog.iter().map(String::as_str)))
        .after(&file.stock)?;
    for item in file.catalog.items() {
        template::names(&item.to_string()).try_for_each(|name| stocked.check(name, 1))?;
    }
    for query in file.queries() {
        stocked.after(std::slice::from_ref(&query.0))?;
    }
    let logged_in = stocked
        .with(&BUYER_PLACEHOLDERS)
        .with(&["key"])
        .after(&file.login)?;
    logged_in.after(&file.rival_purchase)?;
    let ordered = logged_in.after(&file.purchase)?;
    ordered.after(&file.cancel)?;
    ordered.after(&file.pay)?;
    for (flow, action) in &file.actions {
        // An action waits for the values that another one captures for the same order, or for the stock.
        let is_on_stock = action.on == Subject::Stock;
        let others = file
            .flows()
            .filter(|it| it != flow && (file.subject(*it) == Subject::Stock) == is_on_stock);
        let captured = others
            .flat_map(|it| file.steps(it))
            .flat_map(|step| step.capture.keys());
        let scope = if action.needs_buyer() {
            &logged_in
        } else {
            &stocked
        };
        let scope = scope
            .with(&["key"])
            .with(&Vec::from_iter(captured.map(String::as_str)))
            .after(&action.steps)?;
        for name in action.total.iter().flat_map(Total::placeholders) {
            scope.check(name, action.steps[0].line)?;
        }
    }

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
            let visible = match step.action {
                Action::Shell(_) => scope.with(&self.servers),
                _ if matches!(step.lines, Some(Lines::Listed(_))) => scope.with(&[LINES]),
                Action::Http(_) | Action::Sql(_) | Action::Redis(_) => scope.clone(),
            };
            for name in step.placeholders() {
                visible.check(&name, step.line)?;
            }
            scope.names.extend(step.capture.keys().map(String::as_str));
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
            None if name == PRODUCT && !self.names.iter().any(|it| it.starts_with(PRODUCT)) => {
"has no value here. List `products` at the top of the file, or capture it in an earlier step".to_string()
}
None if REDIS_PLACEHOLDERS.contains(&name) && self.names.contains("tmp") => {
                "needs `redis = true` at the top of the file".to_string()
            }
            None if RABBITMQ_PLACEHOLDERS.contains(&name) && self.names.contains("tmp") => {
                "needs `rabbitmq = true` at the top of the file".to_string()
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
