//! Describes an SQL statement or Redis command without knowing its schema.

use std::collections::BTreeSet;

use super::history::Role;
use super::secrets::{MASK, is_sensitive};
use crate::harness::lab::proxy::recorder::Command;

/// A longer list of columns is omitted from a `SELECT`.
const COLUMNS_CHARS_MAX: usize = 60;
const TEXT_CHARS_MAX: usize = 240;
/// A longer value may be a token or a hash that no response has shown.
const VALUE_CHARS_MAX: usize = 19;
const SCRIPT_CHARS_MAX: usize = 40;
const HASH_CHARS: usize = 8;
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

#[derive(Debug, Clone)]
pub(super) struct Statement {
    /// The text for readers: abbreviated, and without values that look secret.
    pub text: String,
    /// The text without any values, which is the same in every purchase.
    pub shape: String,
    pub role: Role,
    /// The words after `FROM`, `JOIN`, `INTO` and `UPDATE`, in lower case.
    pub tables: BTreeSet<String>,
}

enum Token<'a> {
    Word(String),
    /// The text between the quotes.
    String(&'a str),
    Symbol(char),
    Space,
}

impl Statement {
    pub(super) fn new(command: &Command) -> Self {
        match command {
            Command::Postgres(sql) => Self::of_sql(&tokenize(sql, Quoting::Standard)),
            Command::Mysql(sql) => Self::of_sql(&tokenize(sql, Quoting::Mysql)),
            Command::Redis(words) => Self::of_redis(words),
        }
    }

    fn of_sql(tokens: &[Token]) -> Self {
        let words: Vec<String> = tokens
            .iter()
            .filter_map(|token| match token {
                Token::Word(word) => Some(word.to_uppercase()),
                _ => None,
            })
            .collect();
        let tables = words
            .windows(2)
            .filter(|pair| ["FROM", "JOIN", "INTO", "UPDATE"].contains(&pair[0].as_str()))
            .filter_map(|pair| pair[1].rsplit('.').next().map(str::to_lowercase));
        let has_secrets = words.iter().any(|word| is_sensitive(word));

        let mut text = String::new();
        let mut shape = String::new();
        for token in tokens {
            match token {
                Token::Word(word) => {
                    text += word;
                    shape += &without_digits(word);
                }
                Token::String(value) => {
                    let is_hidden = has_secrets || value.len() > VALUE_CHARS_MAX;
                    text += &format!("'{}'", if is_hidden { MASK } else { value });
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

        Self {
            text: abbreviate(text.trim()),
            role: role_of_sql(shape, &words),
            shape: abbreviate(shape),
            tables: tables.collect(),
        }
    }

    fn of_redis(words: &[String]) -> Self {
        let name = words[0].to_uppercase();
        let is_script = name.starts_with("EVAL") || name.starts_with("FCALL");
        let has_hash = name.starts_with("EVALSHA");
        let mut text = vec![name.clone()];
        let mut shape = vec![name];
        let mut arguments = words[1..].iter();

        if let Some(script) = is_script.then(|| arguments.next()).flatten() {
            let script = Vec::from_iter(script.split_whitespace()).join(" ");
            text.push(if has_hash {
                script.chars().take(HASH_CHARS).collect()
            } else {
                format!("\"{}\"", shorten(&script, SCRIPT_CHARS_MAX))
            });
            shape.push(shorten(&script, TEXT_CHARS_MAX / 2));
            text.extend(arguments.next().cloned());
        }
        let mut has_secrets = false;
        if let Some(key) = arguments.next() {
            has_secrets = is_sensitive(key);
            let hide = |part: &str| {
                if part.len() > VALUE_CHARS_MAX && !is_name(part) {
                    MASK.to_string()
                } else {
                    part.to_string()
                }
            };
            text.push(Vec::from_iter(key.split(':').map(hide)).join(":"));
            shape.push(key_shape(key));
        }
        text.extend(arguments.map(|value| {
            if has_secrets {
                MASK
            } else {
                short_value(value)
            }
            .to_string()
        }));

        Self {
            text: shorten(&text.join(" "), TEXT_CHARS_MAX),
            shape: shape.join(" "),
            role: Role::Redis,
            tables: BTreeSet::new(),
        }
    }

    /// Returns whether this is a worker's wait for its next job, which may never end.
    pub(super) fn waits_for_jobs(&self) -> bool {
        let names = [
            "BLPOP", "BRPOP", "BLMOVE", "BLMPOP", "BZPOP", "BZMPOP", "XREAD",
        ];
        self.role == Role::Redis && names.iter().any(|name| self.shape.starts_with(name))
    }
}

/// Returns the name of a Redis key without the parts that look like ids.
pub(super) fn key_shape(key: &str) -> String {
    let is_in_word = |c: char| c.is_alphanumeric() || c == '-';
    let characters: Vec<char> = key.chars().collect();
    let parts = characters
        .chunk_by(|a, b| is_in_word(*a) == is_in_word(*b))
        .map(String::from_iter);
    parts
        .map(|part| {
            if part.len() <= VALUE_CHARS_MAX && !part.contains(char::is_numeric) {
                part
            } else {
                "?".to_string()
            }
        })
        .collect()
}

/// Returns `value` unless it is long enough to be a secret.
pub(super) fn short_value(value: &str) -> &str {
    if value.len() > VALUE_CHARS_MAX {
        MASK
    } else {
        value
    }
}

/// Cuts the middle out of a long text. Its end may hold a condition, or `FOR UPDATE`.
pub(super) fn shorten(text: &str, chars_max: usize) -> String {
    let count = text.chars().count();
    if count <= chars_max {
        return text.to_string();
    }
    let tail = chars_max / 3;
    let start: String = text.chars().take(chars_max - tail - 1).collect();
    let end: String = text.chars().skip(count - tail).collect();
    format!("{start}…{end}")
}

fn is_name(text: &str) -> bool {
    !text.contains(|c: char| c.is_numeric() || c.is_uppercase())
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    Standard,
    /// Double quotes also enclose strings, and a backslash escapes the next character.
    Mysql,
}

/// Drops comments and the quotes of identifiers. A qualified name is one word.
fn tokenize(mut sql: &str, quoting: Quoting) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    while let Some(first) = sql.chars().next() {
        let until = |end: &str| sql.find(end).map_or(sql.len(), |at| at + end.len());
        let (length, token) = match first {
            '/' if sql.starts_with("/*") => (until("*/"), Token::Space),
            '-' if sql.starts_with("-- ") => (until("\n"), Token::Space),
            _ if first == '\'' || (first == '"' && quoting == Quoting::Mysql) => {
                let end = string_end(sql, quoting);
                (sql.len().min(end + 1), Token::String(&sql[1..end]))
            }
            _ if first.is_whitespace() => (first.len_utf8(), Token::Space),
            _ if is_in_word(first) => {
                let length = sql.find(|c| !is_in_word(c)).unwrap_or(sql.len());
                (length, Token::Word(sql[..length].replace(['"', '`'], "")))
            }
            _ => (first.len_utf8(), Token::Symbol(first)),
        };
        tokens.push(token);
        sql = &sql[length..];
    }
    tokens
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || "_.`\"".contains(character)
}

/// Returns the index of the quote that closes the string at the start of `sql`.
fn string_end(sql: &str, quoting: Quoting) -> usize {
    let bytes = sql.as_bytes();
    let mut index = 1;
    while let Some(&byte) = bytes.get(index) {
        let is_doubled = byte == bytes[0] && bytes.get(index + 1) == Some(&byte);
        if is_doubled || (byte == b'\\' && quoting == Quoting::Mysql) {
            index += 1;
        } else if byte == bytes[0] {
            return index;
        }
        index += 1;
    }
    sql.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn postgres(sql: &str) -> Statement {
        Statement::new(&Command::Postgres(sql.to_string()))
    }

    fn redis(command: &str) -> Statement {
        Statement::new(&Command::Redis(
            command.split(' ').map(str::to_string).collect(),
        ))
    }

    #[test]
    fn statements_that_differ_in_values_have_one_shape() {
        let first = postgres("/* 1 */ update t set n = -1, s = 'it''s' where id in (1, 2.5, $3)");
        let second = Statement::new(&Command::Mysql(
            r#"UPDATE `t` SET n = 7, s = "\"" WHERE id IN (9);"#.into(),
        ));
        assert_eq!(first.shape, "UPDATE T SET N = ?,S = ? WHERE ID IN (?)");
        assert_eq!(second.shape, first.shape);
        assert_eq!(redis("set lock:{42}:a1-ff x PX 9").shape, "SET lock:{?}:?");
    }

    #[test]
    fn statements_are_classified_with_their_tables() {
        for (sql, role) in [
            ("BEGIN", Role::Housekeeping),
            ("select 1", Role::Housekeeping),
            ("BEGIN; UPDATE t SET a = 1; COMMIT", Role::Write),
            ("SELECT a FROM t FOR UPDATE", Role::Write),
            ("SELECT pg_advisory_xact_lock(1)", Role::Write),
            ("SELECT is_locked FROM t WHERE s = 'UPDATE'", Role::Read),
            ("commit", Role::Commit),
        ] {
            assert_eq!(postgres(sql).role, role, "{sql}");
        }
        let join = postgres(r#"SELECT 1 FROM "public"."Order" o JOIN line ON TRUE"#);
        assert_eq!(Vec::from_iter(join.tables), ["line", "order"]);
    }

    #[test]
    fn the_hash_of_a_script_leaves_room_for_its_key() {
        assert_eq!(
            redis("evalsha 149c5a8bf18676fd99e9e6e24923bd64d9b62a01 1 lock:5 5000").text,
            "EVALSHA 149c5a8b 1 lock:5 5000"
        );
    }

    #[test]
    fn values_that_may_be_secret_are_hidden() {
        assert_eq!(
            postgres("UPDATE u SET password = 'x' WHERE name = 'ann'").text,
            "UPDATE u SET password = '***' WHERE name = '***'"
        );
        assert_eq!(
            postgres("INSERT INTO t VALUES ('paid', 'c2VjcmV0IHRva2VuIDEyMw')").text,
            "INSERT INTO t VALUES ('paid', '***')"
        );
        assert_eq!(
            redis("SET token:0123456789abcdef0123 ann").text,
            "SET token:*** ***"
        );
    }
}
