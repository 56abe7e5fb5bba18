//! Describes an SQL statement, a Redis command or a message without knowing the shop.

mod access;
mod redis;
mod sql;
mod token;

use flashlock_lab::proxy::recorder::{Command, Method};

pub(super) use self::redis::{QueueRead, ReadKind};
pub(super) use self::sql::describe_row;
use self::token::{Quoting, tokenize};
use super::history::{self, Access, Effect, EventKind, FORMAT_2451D25, History, Role};
use super::secrets::MASK;

const TEXT_CHARS_MAX: usize = 240;
/// A longer value may be a token or a hash that no response has shown.
const VALUE_CHARS_MAX: usize = 19;

#[derive(Debug, Clone)]
pub(super) struct Statement {
    /// The text for readers: abbreviated, and without values that look secret.
    pub text: String,
    /// The text without any values, which is the same in every purchase.
    pub shape: String,
    pub role: Role,
    pub effect: Effect,
    pub access: Access,
    /// Whether it is known to concern stock or orders.
    pub touches_books: bool,
}

impl Statement {
    pub(super) fn new(command: &Command) -> Self {
        match command {
            Command::Postgres(text, values) => {
                sql::describe(&tokenize(text, Quoting::Standard), values)
            }
            Command::Mysql(text, values) => sql::describe(&tokenize(text, Quoting::Mysql), values),
            Command::Redis(words) => redis::describe(words),
            Command::Amqp(method, name) => Self::of_message(*method, name),
        }
    }

    pub(super) fn of_sql(text: &str) -> Self {
        sql::describe(&tokenize(text, Quoting::Standard), &[])
    }

    /// Classifies the text of a timeline, which may be abbreviated.
    pub(super) fn of_text(text: &str, role: Role) -> Self {
        if role.is_sql() {
            Self::of_sql(text)
        } else {
            redis::describe(&Vec::from_iter(text.split(' ').map(str::to_string)))
        }
    }

    /// Returns its entry in a timeline, without a result.
    pub(super) fn to_command(&self) -> history::Command {
        history::Command {
            text: self.text.clone(),
            role: self.role,
            touches_books: self.touches_books,
            result: None,
            row: None,
            effect: self.effect,
            access: self.access.clone(),
        }
    }

    pub(super) fn of_message(method: Method, queue: &str) -> Self {
        let (verb, role, effect) = match method {
            Method::Publish => ("PUBLISH", Role::Publish, Effect::Change),
            Method::Deliver => ("DELIVER", Role::Deliver, Effect::None),
            Method::Ack => ("ACK", Role::Acknowledge, Effect::None),
            Method::Nack => ("NACK", Role::Acknowledge, Effect::None),
        };
        Self {
            text: shorten(&format!("{verb} {queue}"), TEXT_CHARS_MAX),
            shape: format!("{verb} {}", key_shape(queue)),
            role,
            effect,
            access: Access::default(),
            touches_books: true,
        }
    }
}

/// Classifies the commands in the history of a release that stored only their text.
pub(super) fn upgrade(history: &mut History) {
    let format = history.header.format;
    if format > FORMAT_2451D25 {
        return;
    }
    for site in history.header.behavior.sites.values_mut().flatten() {
        site.verb = Statement::of_text(&site.text, site.role).access.verb;
    }
    for event in history
        .observations
        .iter_mut()
        .flat_map(|it| &mut it.events)
    {
        if let EventKind::Command(command) = &mut event.kind {
            let statement = Statement::of_text(&command.text, command.role);
            command.access = statement.access;
            if format == 0 {
                command.effect = statement.effect;
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn postgres(sql: &str) -> Statement {
        Statement::of_sql(sql)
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
            Vec::new(),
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
        assert_eq!(Vec::from_iter(join.access.names), ["line", "order"]);
    }

    #[test]
    fn effects_tell_locks_from_changes() {
        for (statement, effect) in [
            (postgres("SELECT COUNT(*) FROM t"), Effect::None),
            (postgres("SELECT a FROM t FOR UPDATE"), Effect::RowLock),
            (postgres("SELECT GET_LOCK('a', 1)"), Effect::Lock),
            (postgres("SELECT buy($1)"), Effect::Routine),
            (postgres("INSERT INTO t SELECT 1 FROM u"), Effect::Routine),
            (redis("SET a 1 PX 9 NX"), Effect::Lock),
            (redis("SET a 1 EX 3600"), Effect::Change),
            (redis("SISMEMBER a 1"), Effect::None),
        ] {
            assert_eq!(statement.effect, effect, "{}", statement.text);
        }
    }

    #[test]
    fn an_update_is_guarded_only_by_a_column_that_it_changes() {
        use history::Assignment::{Number, Other, Relative};

        for (rest, assignment, is_guarded) in [
            ("n = 0 WHERE id = 1 AND deleted_at IS NULL", Number, false),
            ("n = 0 WHERE ends > now() RETURNING n", Number, false),
            ("n = -1, gone = NULL WHERE gone IS NULL", Number, false),
            (
                "id = 1, n = 0 WHERE id = 1 AND s <> ' AND n'",
                Number,
                false,
            ),
            ("n = 0, version = 8 WHERE version = 7", Number, true),
            ("a = f(1, 2), n = (t.n - 1) WHERE 1 <= t.n", Relative, true),
            ("n = 'paid' WHERE n <> 'paid'", Other, true),
            ("n = 'ann' WHERE n IS NULL", Other, true),
        ] {
            let access = postgres(&format!("UPDATE shop.stats t SET {rest}")).access;
            assert_eq!(access.target.unwrap(), "stats");
            assert_eq!(access.assignments["n"], assignment, "{rest}");
            assert_eq!(access.is_guarded, is_guarded, "{rest}");
        }
        assert_eq!(postgres("SELECT n FROM t FOR UPDATE").access.target, None);
    }

    #[test]
    fn bound_values_are_shown_unless_they_may_be_secret() {
        let text = |sql: &str| {
            Statement::new(&Command::Postgres(
                sql.into(),
                vec!["ann".into(), "7".into()],
            ))
            .text
        };
        assert_eq!(
            text("UPDATE t SET n = $2, a = $1"),
            "UPDATE t SET n = 7, a = 'ann'"
        );
        assert_eq!(
            text("UPDATE t SET password = $2"),
            "UPDATE t SET password = '***'"
        );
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
