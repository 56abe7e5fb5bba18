//! Describes an SQL statement and the row that it returns.

use flashlock_lab::proxy::recorder::Column;

use super::token::Token;
use super::{Statement, TEXT_CHARS_MAX, access, short_value, shorten};
use crate::history::{Effect, Role};
use crate::secrets::{MASK, is_sensitive};

/// A longer list of columns is omitted from a `SELECT`.
const COLUMNS_CHARS_MAX: usize = 60;
const SHOWN_COLUMNS_MAX: usize = 3;
/// Of a wide row, the columns whose names contain these are shown, in this order.
const TELLING_COLUMNS: [&str; 12] = [
    "stock", "avail", "alloc", "remain", "sold", "quantity", "qty", "count", "state", "status",
    "version", "num",
];
/// These change no table, and neither do those that start with `PG_`.
const BUILT_IN_FUNCTIONS: [&str; 9] = [
    "SLEEP",
    "ROW_COUNT",
    "LAST_INSERT_ID",
    "NEXTVAL",
    "CURRVAL",
    "NOW",
    "VERSION",
    "SET_CONFIG",
    "DATABASE",
];
const HOUSEKEEPING: [&str; 9] = [
    "BEGIN",
    "START",
    "SET",
    "SHOW",
    "SAVEPOINT",
    "RELEASE",
    "DEALLOCATE",
    "DISCARD",
    "RESET",
];
const WRITES: [&str; 7] = [
    "INSERT", "UPDATE", "DELETE", "REPLACE", "MERGE", "CALL", "LOCK",
];

pub(super) fn describe(tokens: &[Token], parameters: &[String]) -> Statement {
    let words: Vec<String> = tokens
        .iter()
        .filter_map(|token| match token {
            Token::Word(word) => Some(word.to_uppercase()),
            _ => None,
        })
        .collect();
    let has_secrets = words.iter().any(|word| is_sensitive(word));

    let mut text = String::new();
    let mut shape = String::new();
    let mut unnumbered = parameters.iter();
    for token in tokens {
        match token {
            Token::Word(word) => {
                text += word;
                shape += &without_digits(word);
            }
            Token::String(value) => {
                text += &format!(
                    "'{}'",
                    if has_secrets {
                        MASK
                    } else {
                        short_value(value)
                    }
                );
                shape.push('?');
            }
            Token::Parameter(number) => {
                let value = match number {
                    Some(number) => parameters.get(number.saturating_sub(1)),
                    None => unnumbered.next(),
                };
                text += &value.map_or_else(|| "?".to_string(), |it| literal(it, has_secrets));
                shape.push('?');
            }
            Token::Symbol(symbol) => {
                text.push(*symbol);
                shape.push(*symbol);
            }
            Token::Space if text.ends_with(' ') => {}
            Token::Space => {
                text.push(' ');
                shape.push(' ');
            }
        }
    }
    // The length of a list and the sign of a number are values too.
    shape = shape
        .to_uppercase()
        .replace("$?", "?")
        .replace("-?", "?")
        .replace(", ", ",");
    while shape.contains("?,?") {
        shape = shape.replace("?,?", "?");
    }
    let shape = shape.trim().trim_end_matches(';');

    let role = role_of_sql(shape, &words);
    Statement {
        text: abbreviate(text.trim()),
        role,
        effect: effect(shape, &words, role),
        shape: abbreviate(shape),
        access: access::of(tokens, parameters),
        touches_books: false,
    }
}

/// Returns the telling values of a row, without those that look secret.
pub(crate) fn describe_row(row: &[Column]) -> Option<String> {
    let rank = |column: &&Column| {
        TELLING_COLUMNS
            .iter()
            .position(|it| column.name.to_lowercase().contains(it))
    };
    let mut shown = Vec::from_iter(row);
    if shown.len() > SHOWN_COLUMNS_MAX {
        shown.retain(|column| rank(column).is_some());
        shown.sort_by_key(rank);
        shown.truncate(SHOWN_COLUMNS_MAX);
    }
    let describe = |Column { name, value }: &&Column| {
        // A text of unknown meaning could be a secret.
        let value = literal(
            value,
            is_sensitive(name) || (name.is_empty() && !is_number(value)),
        );
        let is_named = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        if is_named {
            format!("{name} = {value}")
        } else {
            value
        }
    };
    (!shown.is_empty()).then(|| Vec::from_iter(shown.iter().map(describe)).join(", "))
}

fn literal(value: &str, is_secret: bool) -> String {
    match short_value(value) {
        _ if is_secret => format!("'{MASK}'"),
        value if is_number(value) || value == "NULL" => value.to_string(),
        value => format!("'{value}'"),
    }
}

fn is_number(value: &str) -> bool {
    value.parse::<f64>().is_ok()
}

fn effect(shape: &str, words: &[String], role: Role) -> Effect {
    let has = |word: &str| words.iter().any(|it| it == word);
    let verb = words.first().map_or("", String::as_str);
    let called = shape
        .strip_prefix("SELECT * FROM ")
        .or(shape.strip_prefix("SELECT ").filter(|_| !has("FROM")));
    let function = called
        .and_then(|it| it.split_once('('))
        .map(|(name, _)| name);
    let calls_routine = function.is_some_and(|name| {
        !name.contains(' ') && !name.starts_with("PG_") && !BUILT_IN_FUNCTIONS.contains(&name)
    });
    match (role, verb) {
        (Role::Read, _) if calls_routine => Effect::Routine,
        (Role::Write, _) if shape.contains(';') => Effect::Routine,
        (Role::Write, "SELECT") if !has("FROM") => Effect::Lock,
        (Role::Write, "SELECT" | "LOCK") => Effect::RowLock,
        (Role::Write, _) if verb == "CALL" || has("SELECT") => Effect::Routine,
        (Role::Write, _) => Effect::Change,
        _ => Effect::None,
    }
}

fn abbreviate(sql: &str) -> String {
    let upper = sql.to_ascii_uppercase();
    let is_outermost =
        |at: &usize| upper[..*at].matches('(').count() == upper[..*at].matches(')').count();
    match upper
        .match_indices(" FROM ")
        .map(|(at, _)| at)
        .find(is_outermost)
    {
        Some(from) if upper.starts_with("SELECT ") && from > COLUMNS_CHARS_MAX => shorten(
            &format!("{} …{}", &sql[.."SELECT".len()], &sql[from..]),
            TEXT_CHARS_MAX,
        ),
        _ => shorten(sql, TEXT_CHARS_MAX),
    }
}

fn role_of_sql(shape: &str, words: &[String]) -> Role {
    let verb = words.first().map_or("", String::as_str);
    let takes_lock = words
        .iter()
        .any(|word| word.contains("LOCK") && word.contains('_'))
        && verb == "SELECT"
        && !shape.contains(" FROM ");
    let is_single = !shape.contains(';');
    let is_ping = verb.is_empty() || shape == "SELECT ?" || shape.starts_with("SELECT @@");
    match verb {
        "COMMIT" | "END" | "ROLLBACK" if is_single && !shape.contains(" TO ") => Role::Commit,
        _ if is_single && (is_ping || HOUSEKEEPING.contains(&verb)) => Role::Housekeeping,
        _ if takes_lock || words.iter().any(|word| WRITES.contains(&word.as_str())) => Role::Write,
        _ => Role::Read,
    }
}

fn without_digits(word: &str) -> String {
    if word.starts_with(|c: char| c.is_ascii_digit()) {
        return "?".to_string();
    }
    let mut output = String::new();
    for character in word.chars() {
        match character {
            '0'..='9' if output.ends_with('?') => {}
            '0'..='9' => output.push('?'),
            _ => output.push(character),
        }
    }
    output
}
