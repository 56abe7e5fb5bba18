//! Fills in the placeholders of SQL, Redis and shell commands, so that each value stays one value.

use flashlock_lab::server::DatabaseKind;

use super::template::{self, Context, ENV_PREFIX, Variables};

/// A Bash script, and the environment variables that carry its values.
pub(crate) struct ShellScript {
    pub text: String,
    pub env: Vec<(String, String)>,
}

/// What surrounds a placeholder.
#[derive(Clone, Copy)]
enum Place {
    Bare,
    Comment,
    Quoted { quote: char, has_escapes: bool },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Postgres,
    Mysql,
    Shell,
}

/// Outside quotes, a value becomes a string literal unless it is a number or a single word.
pub(crate) fn sql(
    text: &str,
    variables: &Variables,
    product: DatabaseKind,
) -> Result<String, String> {
    let syntax = if product == DatabaseKind::Postgres {
        Syntax::Postgres
    } else {
        Syntax::Mysql
    };
    template::render_with(text, variables, |before, name, value| {
        let is_word = !value.is_empty() && value.chars().all(|c| c.is_alphanumeric() || c == '_');
        let is_own_sql = name.starts_with(ENV_PREFIX) && !value.contains(['\'', '"', '\\', ';']);
        if syntax == Syntax::Postgres && may_end_dollar_quote(before, &value) {
            return Err(format!(
                "the value of {{{{{name}}}}} would end the dollar quotes around it"
            ));
        }
        Ok(match place_after(before, syntax) {
            Place::Bare | Place::Comment
                if is_word || is_own_sql || value.parse::<f64>().is_ok() =>
            {
                value
            }
            Place::Bare => sql_string(&value, product),
            Place::Comment => String::new(),
            Place::Quoted { quote, has_escapes } => escape_sql(&value, quote, has_escapes),
        })
    })
}

pub(crate) fn sql_string(value: &str, product: DatabaseKind) -> String {
    format!(
        "'{}'",
        escape_sql(value, '\'', product != DatabaseKind::Postgres)
    )
}

pub(crate) fn sql_name(name: &str, product: DatabaseKind) -> String {
    let quote = if product == DatabaseKind::Postgres {
        '"'
    } else {
        '`'
    };
    format!("{quote}{}{quote}", escape_sql(name, quote, false))
}

fn escape_sql(value: &str, quote: char, has_escapes: bool) -> String {
    let value = value.replace(quote, &format!("{quote}{quote}"));
    if has_escapes {
        value.replace('\\', r"\\")
    } else {
        value
    }
}

fn may_end_dollar_quote(before: &str, value: &str) -> bool {
    value
        .split('$')
        .skip(1)
        .any(|tag| before.contains(&format!("${tag}$")))
}

/// Passes each value with special characters in a variable, whose contents Bash never runs. The
/// user's own environment variables are inserted as they are, because one may hold several arguments.
pub(crate) fn shell(text: &str, variables: &Variables) -> Result<ShellScript, String> {
    let mut env = Vec::new();
    let text = template::render_with(text, variables, |before, name, value| {
        let is_plain = value
            .chars()
            .all(|c| c.is_alphanumeric() || "_-./:@=%+,".contains(c));
        // Bash leaves the `?` of a URL alone, because no file matches it.
        let is_plain_url = name == "jdbc_url" && !value.contains('&');
        if (is_plain && !value.is_empty()) || is_plain_url || name.starts_with(ENV_PREFIX) {
            return Ok(value);
        }
        let variable = format!("FLASHLOCK_VALUE_{}", env.len());
        let reference = match place_after(before, Syntax::Shell) {
            Place::Quoted { quote: '"', .. } => format!("${{{variable}}}"),
            Place::Quoted { .. } => format!("'\"${variable}\"'"),
            Place::Bare | Place::Comment => format!("\"${variable}\""),
        };
        env.push((variable, value));
        Ok(reference)
    })?;
    Ok(ShellScript { text, env })
}

fn place_after(text: &str, syntax: Syntax) -> Place {
    let mut place = Place::Bare;
    let mut previous = ' ';
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        let mut length = character.len_utf8();
        let is_escape = character == '\\'
            && match place {
                Place::Quoted { has_escapes, .. } => has_escapes,
                Place::Bare | Place::Comment => syntax == Syntax::Shell,
            };
        if is_escape {
            length += rest[1..].chars().next().map_or(0, char::len_utf8);
        } else if let Place::Quoted { quote, .. } = place {
            if character == quote && rest[1..].starts_with(quote) {
                length += 1;
            } else if character == quote {
                place = Place::Bare;
            }
        } else if let Some(end) = syntax.comment_end(previous, rest) {
            match rest.find(end) {
                Some(at) => length = at + end.len(),
                None => return Place::Comment,
            }
        } else {
            place = syntax.open(previous, character);
        }
        previous = rest[..length].chars().next_back().unwrap_or(character);
        rest = &rest[length..];
    }
    place
}

impl Syntax {
    /// Returns the text that ends the comment at the start of `rest`, if there is one.
    fn comment_end(self, previous: char, rest: &str) -> Option<&'static str> {
        let is_line_comment = match self {
            Self::Postgres | Self::Mysql if rest.starts_with("/*") => return Some("*/"),
            Self::Postgres => rest.starts_with("--"),
            Self::Mysql => rest.starts_with("-- ") || rest.starts_with('#'),
            Self::Shell => rest.starts_with('#') && previous.is_whitespace(),
        };
        is_line_comment.then_some("\n")
    }

    /// Returns the place after a character outside quotes.
    fn open(self, previous: char, quote: char) -> Place {
        let has_escapes = match (self, quote) {
            (Self::Postgres, '\'') => previous.eq_ignore_ascii_case(&'e'),
            (Self::Mysql, '\'' | '"') | (Self::Shell, '"') => true,
            (Self::Postgres, '"') | (Self::Mysql, '`') | (Self::Shell, '\'') => false,
            _ => return Place::Bare,
        };
        Place::Quoted { quote, has_escapes }
    }
}

/// Returns the arguments of the command in each line, which is quoted as in redis-cli. Only the start
/// of an argument opens a quote, so JSON without spaces needs none.
pub(crate) fn redis(text: &str, variables: &Variables) -> Result<Vec<Vec<Vec<u8>>>, String> {
    let mut commands = Vec::new();
    for mut line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let mut arguments = Vec::new();
        while !line.is_empty() {
            arguments.push(redis_argument(&mut line, variables)?);
            line = line.trim_start();
        }
        commands.push(arguments);
    }
    Ok(commands)
}

/// Removes the first argument from `line`.
fn redis_argument(line: &mut &str, variables: &Variables) -> Result<Vec<u8>, String> {
    let quote = line.chars().next().filter(|it| matches!(it, '"' | '\''));
    *line = &line[usize::from(quote.is_some())..];
    let mut argument = Vec::new();
    while let Some(character) = line.chars().next() {
        let placeholder = line
            .starts_with("{{")
            .then(|| template::placeholders(line).next());
        let mut length = character.len_utf8();
        if let Some((range, _)) = placeholder.flatten().filter(|(range, _)| range.start == 0) {
            length = range.end;
            argument.extend(template::render(&line[range], variables, Context::Plain)?.bytes());
        } else if let Some((byte, escape_length)) =
            quote.and_then(|quote| redis_escape(line, quote))
        {
            length = escape_length;
            argument.push(byte);
        } else if quote.map_or(character.is_whitespace(), |quote| character == quote) {
            *line = &line[length..];
            return Ok(argument);
        } else {
            argument.extend(line[..length].bytes());
        }
        *line = &line[length..];
    }
    match quote {
        Some(quote) => Err(format!("the Redis command lacks a closing {quote}")),
        None => Ok(argument),
    }
}

/// Returns the byte and the length of the escape sequence at the start of `text`.
fn redis_escape(text: &str, quote: char) -> Option<(u8, usize)> {
    let byte = match (quote, text.strip_prefix('\\')?.bytes().next()?) {
        ('"', b'x') => return Some((u8::from_str_radix(text.get(2..4)?, 16).ok()?, 4)),
        ('"', b'n') => b'\n',
        ('"', b'r') => b'\r',
        ('"', b't') => b'\t',
        ('"', byte @ ..0x80) | (_, byte @ b'\'') => byte,
        _ => return None,
    };
    Some((byte, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables() -> Variables {
        Variables::from([("a".into(), r"x' \".into()), ("n".into(), 7.into())])
    }

    #[test]
    fn sql_values_are_escaped_for_their_place() {
        let render = |text, product| sql(text, &variables(), product).unwrap();
        assert_eq!(
            render(
                "/* it's */ '{{a}}', {{a}}, E'''{{a}}', {{n}}",
                DatabaseKind::Postgres
            ),
            r"/* it's */ 'x'' \', 'x'' \', E'''x'' \\', 7"
        );
        assert_eq!(
            render(r#"'\'{{a}}', "{{a}}""#, DatabaseKind::Mysql),
            r#"'\'x'' \\', "x' \\""#
        );
    }

    #[test]
    fn redis_arguments_are_split_before_their_values_are_filled_in() {
        let commands = redis(
            r#"SET k:{{ a }} "a \"{{n}}\xff" '' {"n":{{n}}}"#,
            &variables(),
        );
        let expected: [&[u8]; 5] = [b"SET", br"k:x' \", b"a \"7\xff", b"", br#"{"n":7}"#];
        assert_eq!(commands.unwrap(), [expected]);
        assert!(redis("SET k 'open", &variables()).is_err());
    }
}
