//! Parses the command line, and reads secret options from files.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, Parser};
use flashlock_platform::files::trim_text;

use super::empty::ignore_empty_variables;

/// The subcommands whose secrets can be given as files.
const SUBCOMMANDS: &[&str] = &["serve", "worker", "doctor", "migrate"];

/// The file that `--database-url-file` names. [`parse`] adds that option, so this adds none.
#[derive(Debug, Clone)]
pub(crate) struct DatabaseUrlFile(pub Option<PathBuf>);

impl FromArgMatches for DatabaseUrlFile {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let path = matches.try_get_one::<String>("database_url_file");
        Ok(Self(path.ok().flatten().map(PathBuf::from)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for DatabaseUrlFile {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// Parses the command line. Each secret can also be read from a file, as in `--redis-url-file FILE`
/// or the variable `FLASHLOCK_REDIS_URL_FILE`.
pub fn parse<P: Parser>() -> P {
    let mut command = P::command()
        .mut_subcommands(add_file_options)
        .mut_subcommands(ignore_empty_variables);
    if let Some((name, given)) = command.clone().get_matches().subcommand() {
        command = command.mut_subcommand(name, |subcommand| use_file_contents(subcommand, given));
    }
    P::from_arg_matches(&command.get_matches()).unwrap_or_else(|error| error.exit())
}

/// An option counts as a secret if the help hides the value of its variable.
fn secrets(command: &Command) -> Vec<Arg> {
    if !SUBCOMMANDS.contains(&command.get_name()) {
        return Vec::new();
    }
    command
        .get_arguments()
        .filter(|option| option.is_hide_env_values_set())
        .cloned()
        .collect()
}

fn file_id(secret: &Arg) -> String {
    format!("{}_file", secret.get_id())
}

fn add_file_options(command: Command) -> Command {
    let secrets = secrets(&command);
    if secrets.is_empty() {
        return command;
    }

    let files = secrets.iter().map(|secret| {
        Arg::new(file_id(secret))
            .long(format!("{}-file", secret.get_long().unwrap_or_default()))
            .env(format!(
                "{}_FILE",
                secret.get_env().unwrap_or_default().display()
            ))
            .conflicts_with(secret.get_id())
            .value_parser(read_secret)
            .value_name("FILE")
            .hide(true)
    });
    let names: Vec<&str> = secrets.iter().filter_map(Arg::get_long).collect();
    let example = if names.contains(&"redis-url") {
        "redis-url"
    } else {
        names[0]
    };
    let variable = format!("FLASHLOCK_{}", example.to_uppercase().replace('-', "_"));
    let help = format!(
        "Every option has an environment variable, such as {variable} for --{example}.\n\
         A secret can be read from a file, as in --{example}-file FILE or {variable}_FILE. This applies to --{}.",
        names.join(", --")
    );
    let examples = command.get_after_help().map(|it| format!("\n\n{it}"));
    command
        .args(files)
        .mut_args(|option| option.hide_env(true))
        .after_help(help + &examples.unwrap_or_default())
}

/// Makes each file's contents the default value of its secret.
fn use_file_contents(mut command: Command, given: &ArgMatches) -> Command {
    for secret in secrets(&command) {
        if let Some(contents) = given.get_one::<String>(&file_id(&secret)) {
            command = command.mut_arg(secret.get_id(), |option| {
                option.default_value(contents.clone())
            });
            // The file may be a pipe, so it must not be read a second time.
            command = command.mut_arg(file_id(&secret), |option| {
                option.value_parser(clap::value_parser!(String))
            });
        }
    }
    command
}

fn read_secret(path: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;
    match trim_text(&text) {
        "" => Err("the file is empty".to_string()),
        secret => Ok(secret.to_string()),
    }
}
