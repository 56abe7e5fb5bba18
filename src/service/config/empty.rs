//! Treats an empty environment variable as unset, because that is how Compose and most templates pass
//! on a variable that has no value.

use std::env;

use clap::Command;

/// Makes each option of `command` ignore its variable if that is empty.
pub(super) fn ignore_empty_variables(command: Command) -> Command {
    command.mut_args(|option| {
        let variable = option.get_env().and_then(|name| name.to_str());
        let is_unneeded = |name| !needs_value(name) || has_file_argument(option.get_long());
        if variable.is_some_and(|name| is_empty(name) && is_unneeded(name)) {
            option.env(None)
        } else {
            option
        }
    })
}

/// Returns whether `variable` exists and is not empty.
pub(crate) fn is_set(variable: &str) -> bool {
    env::var_os(variable).is_some_and(|value| !value.is_empty())
}

fn is_empty(variable: &str) -> bool {
    env::var_os(variable).is_some_and(|value| value.is_empty())
}

/// Returns whether `variable` must stay an error when it is empty. Without its database URL, the
/// service would start on a new SQLite file, and without a token it would admit other clients than
/// intended. Each of these has a variable for its value and one for its file, of which one is enough.
fn needs_value(variable: &str) -> bool {
    let secret = variable.strip_suffix("_FILE").unwrap_or(variable);
    let is_essential = secret == "FLASHLOCK_DATABASE_URL" || secret.ends_with("_TOKEN");
    is_essential && !is_set(secret) && !is_set(&format!("{secret}_FILE"))
}

/// Returns whether the command line names a file with the value of the option `--{long}`.
fn has_file_argument(long: Option<&str>) -> bool {
    let file_option = format!("--{}-file", long.unwrap_or_default());
    env::args_os().any(|it| it.to_string_lossy().split('=').next() == Some(&file_option))
}
