//! Splits SQL into words, strings and symbols.

pub(super) enum Token<'a> {
    Word(String),
    /// The text between the quotes.
    String(&'a str),
    /// `?`, or `$1` with its number.
    Parameter(Option<usize>),
    Symbol(char),
    Space,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quoting {
    Standard,
    /// Double quotes also enclose strings, and a backslash escapes the next character.
    Mysql,
}

/// Drops comments and the quotes of identifiers. A qualified name is one word.
pub(super) fn tokenize(mut sql: &str, quoting: Quoting) -> Vec<Token<'_>> {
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
            '?' if quoting == Quoting::Mysql => (1, Token::Parameter(None)),
            '$' if sql[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                let length = sql.len()
                    - sql[1..]
                        .trim_start_matches(|c: char| c.is_ascii_digit())
                        .len();
                (length, Token::Parameter(sql[1..length].parse().ok()))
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
