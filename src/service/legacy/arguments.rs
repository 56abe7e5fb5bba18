//! Translates the command line and environment variables of cc06ec7 before they are parsed.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::FromEnvError;

/// The servers that `lab up` started by default.
const LAB_SERVERS: &str = "redis,redlock,zookeeper,postgres,mariadb";
const ALL_ROLES: [&str; 6] = ["api", "booker", "closer", "relay", "sweeper", "reconciler"];
/// Service options with a value that `migrate` accepted and did not use.
const UNUSED_BY_MIGRATE: [&str; 9] = [
    "--listen",
    "--database-connections-max",
    "--redis-url",
    "--redlock-urls",
    "--zookeeper",
    "--limiter",
    "--operator-token",
    "--caller-token",
    "--roles",
];
const IGNORED_VARIABLES: [&str; 5] = [
    "FLASHLOCK_CONFIG",
    "FLASHLOCK_LIMITER",
    "FLASHLOCK_BODY_BYTES_MAX",
    "FLASHLOCK_SHUTDOWN_S",
    "FLASHLOCK_ALARM_BEFORE_OPEN_S",
];

/// Returns the arguments of this process in today's spelling.
pub fn arguments() -> Vec<OsString> {
    translate(env::args_os().collect(), |name| env::var(name).ok())
}

/// Reads the log filter from the old name of `RUST_LOG`.
pub(crate) fn log_filter() -> Result<EnvFilter, FromEnvError> {
    EnvFilter::try_from_env("FLASHLOCK_LOG")
}

/// Logs old variables that have no equivalent. Unlike an unknown flag, an unknown variable causes
/// no error.
pub fn warn_about_ignored_variables() {
    let has_partial_roles =
        env::var("FLASHLOCK_ROLES").is_ok_and(|roles| Roles::parse(&roles).is_none());
    let ignored = IGNORED_VARIABLES
        .into_iter()
        .filter(|name| env::var_os(name).is_some());
    for name in ignored.chain(has_partial_roles.then_some("FLASHLOCK_ROLES")) {
        tracing::warn!("{name} is ignored; docs/upgrading/cc06ec7.md lists its replacement");
    }
}

/// Arguments without an equivalent stay unchanged, so that the parser rejects them.
fn translate(arguments: Vec<OsString>, variable: impl Fn(&str) -> Option<String>) -> Vec<OsString> {
    let mut line = CommandLine(arguments);
    match line.word(1) {
        Some("serve" | "reconcile") => translate_service_options(&mut line, variable),
        Some("migrate") => {
            line.0.retain(|word| word != "--allow-control");
            for flag in UNUSED_BY_MIGRATE {
                if let Some(value) = line.value(flag) {
                    line.remove_if(flag, &value);
                }
            }
        }
        Some("compare") => {
            line.rename("--concurrency", "--crowd");
            line.rename("--guard", "--guards");
            line.remove_if("--limits", "off");
        }
        Some("lab") if line.word(2) == Some("up") => {
            line.0.remove(2);
            line.remove_if("--zookeeper-nodes", "1");
            if line.position("--only").is_none() {
                line.add(&format!("--only={LAB_SERVERS}"));
            }
        }
        _ => {}
    }
    line.0
}

fn translate_service_options(line: &mut CommandLine, variable: impl Fn(&str) -> Option<String>) {
    line.remove_if("--limiter", "local");

    line.rename("--zookeeper", "--zookeeper-url");
    if line.position("--zookeeper-url").is_none()
        && variable("FLASHLOCK_ZOOKEEPER_URL").is_none()
        && let Some(servers) = variable("FLASHLOCK_ZOOKEEPER")
    {
        line.add(&format!("--zookeeper-url={servers}"));
    }

    if let Some(names) = line
        .value("--roles")
        .or_else(|| variable("FLASHLOCK_ROLES"))
        && let Some(roles) = Roles::parse(&names)
    {
        line.remove_if("--roles", &names);
        if roles == Roles::ApiOnly && line.position("--without-jobs").is_none() {
            line.add("--without-jobs");
        }
    }
}

/// The sets of roles that a process can still have.
#[derive(Debug, PartialEq, Eq)]
enum Roles {
    ApiOnly,
    All,
}

impl Roles {
    fn parse(names: &str) -> Option<Self> {
        let names: BTreeSet<&str> = names.split(',').map(str::trim).collect();
        if names == BTreeSet::from(["api"]) {
            Some(Self::ApiOnly)
        } else {
            (names == BTreeSet::from(ALL_ROLES)).then_some(Self::All)
        }
    }
}

/// The program name, a subcommand, and options of the form `--flag value` or `--flag=value`.
struct CommandLine(Vec<OsString>);

impl CommandLine {
    fn word(&self, index: usize) -> Option<&str> {
        self.0.get(index)?.to_str()
    }

    fn position(&self, flag: &str) -> Option<usize> {
        let mut options = self.0.iter().take_while(|word| *word != "--");
        options.position(|word| word.to_str().and_then(|word| word.split('=').next()) == Some(flag))
    }

    fn value(&self, flag: &str) -> Option<String> {
        let index = self.position(flag)?;
        let inline = self.word(index)?.split_once('=').map(|(_, value)| value);
        inline.or(self.word(index + 1)).map(str::to_string)
    }

    fn add(&mut self, option: &str) {
        self.0.insert(2, option.into());
    }

    fn rename(&mut self, old: &str, new: &str) {
        if let Some(index) = self.position(old) {
            self.0[index] = self.0[index].to_string_lossy().replacen(old, new, 1).into();
        }
    }

    /// Removes `flag` if it has this value, and returns whether it did.
    fn remove_if(&mut self, flag: &str, value: &str) -> bool {
        let Some(index) = self.position(flag) else {
            return false;
        };
        if self.value(flag).as_deref() != Some(value) {
            return false;
        }
        let words = if self.0[index] == flag { 2 } else { 1 };
        self.0.drain(index..index + words);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(line: &str, variables: &[(&str, &str)]) -> OsString {
        let arguments = ["flashlock"]
            .into_iter()
            .chain(line.split(' '))
            .map(OsString::from)
            .collect();
        let variable = |name: &str| {
            variables
                .iter()
                .find(|(set, _)| *set == name)
                .map(|(_, value)| value.to_string())
        };
        translate(arguments, variable)[1..].join(" ".as_ref())
    }

    #[test]
    fn old_flags_become_current_ones() {
        for (old, current) in [
            (
                "compare --database mysql --guard=lease",
                "compare --database mysql --guards=lease",
            ),
            (
                "compare --concurrency 8 --database=mysql --limits off",
                "compare --crowd 8 --database=mysql",
            ),
            (
                "migrate --redis-url redis://a --database-url sqlite:a",
                "migrate --database-url sqlite:a",
            ),
            (
                "lab up",
                "lab --only=redis,redlock,zookeeper,postgres,mariadb",
            ),
            ("lab up --only redis", "lab --only redis"),
            ("serve --roles api --limiter local", "serve --without-jobs"),
            (
                "serve --roles=relay,api,booker,closer,sweeper,reconciler",
                "serve",
            ),
            ("serve --zookeeper a:1", "serve --zookeeper-url a:1"),
        ] {
            assert_eq!(translated(old, &[]), current);
        }
    }

    #[test]
    fn other_arguments_are_unchanged() {
        for line in [
            "serve --roles relay --limiter redis",
            "compare --guards none --database",
            "lab -- up",
        ] {
            assert_eq!(translated(line, &[]), line);
        }
    }

    #[test]
    fn current_settings_take_precedence_over_old_variables() {
        let old = ("FLASHLOCK_ZOOKEEPER", "old:1");
        assert_eq!(translated("serve", &[old]), "serve --zookeeper-url=old:1");
        assert_eq!(
            translated("serve", &[old, ("FLASHLOCK_ZOOKEEPER_URL", "new:1")]),
            "serve"
        );
        assert_eq!(
            translated("serve --zookeeper-url new:1", &[old]),
            "serve --zookeeper-url new:1"
        );
        assert_eq!(
            translated("serve --without-jobs", &[("FLASHLOCK_ROLES", "api")]),
            "serve --without-jobs"
        );
    }
}
