//! Tells which standbys PostgreSQL's commits wait for, and which are connected.
//!
//! `pg_stat_replication` shows `sync_state` only to members of `pg_monitor`, but every role can read
//! the standbys' names. They are therefore compared with `synchronous_standby_names`.

/// The clients that can acknowledge a commit, including logical subscribers. Without `pg_monitor`, the
/// state is NULL, so a standby that is still catching up cannot be left out.
pub(crate) const CONNECTED_STANDBYS: &str = "
    SELECT application_name FROM pg_stat_replication
    WHERE CASE WHEN state IS NULL THEN application_name <> 'pg_basebackup'
        ELSE state IN ('streaming', 'stopping') AND flush_lsn IS NOT NULL END
    ORDER BY 1";

/// The meaning of `synchronous_standby_names`. `FIRST` and `ANY` differ in which standbys a commit
/// waits for, but not in how many.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Requirement {
    pub count: usize,
    names: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    /// A keyword, a number or a name, without its quotes.
    Word(String),
    Open,
}

impl Requirement {
    /// Parses `a, b`, `2 (a, b)`, `FIRST 2 (a, b)` or `ANY 2 (a, b)`. The server has already
    /// validated the syntax.
    pub(crate) fn parse(setting: &str) -> Option<Self> {
        let mut count = 1;
        let mut names: Vec<String> = Vec::new();
        for token in tokenize(setting) {
            match token {
                Token::Word(word) => names.push(word),
                Token::Open => count = std::mem::take(&mut names).pop()?.parse().ok()?,
            }
        }
        (!names.is_empty()).then_some(Self { count, names })
    }

    /// Counts the `connected` standbys that can acknowledge a commit.
    pub(crate) fn matching(&self, connected: &[String]) -> usize {
        connected.iter().filter(|it| self.includes(it)).count()
    }

    /// As in the server, case is ignored and `*` matches any standby, even if they are quoted.
    fn includes(&self, standby: &str) -> bool {
        self.names
            .iter()
            .any(|name| name == "*" || name.eq_ignore_ascii_case(standby))
    }
}

fn tokenize(setting: &str) -> Vec<Token> {
    let is_separator = |c: char| c.is_ascii_whitespace() || matches!(c, ',' | ')' | '\x0b');
    let mut tokens = Vec::new();
    let mut rest = setting.chars().peekable();
    while let Some(first) = rest.next() {
        let mut word = String::new();
        match first {
            '(' => {
                tokens.push(Token::Open);
                continue;
            }
            _ if is_separator(first) => continue,
            // Within quotes, two quotes stand for one.
            '"' => {
                while let Some(next) = rest.next() {
                    if next == '"' && rest.next_if_eq(&'"').is_none() {
                        break;
                    }
                    word.push(next);
                }
            }
            _ => {
                word.push(first);
                while let Some(next) = rest.next_if(|c| !is_separator(*c) && *c != '(') {
                    word.push(next);
                }
            }
        }
        tokens.push(Token::Word(word));
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_the_setting_is_parsed() {
        let cases: [(&str, usize, &[&str]); 7] = [
            ("a", 1, &["a"]),
            (" a ,B,3", 1, &["a", "B", "3"]),
            ("2(a,b)", 2, &["a", "b"]),
            ("first 2 (a, *)", 2, &["a", "*"]),
            ("ANY\t12\n(a)", 12, &["a"]),
            (r#""any", "2 (b, c)""#, 1, &["any", "2 (b, c)"]),
            (r#"ANY 1("say ""hi""","")"#, 1, &[r#"say "hi""#, ""]),
        ];
        for (setting, count, names) in cases {
            let names = names.iter().map(ToString::to_string).collect();
            assert_eq!(
                Requirement::parse(setting),
                Some(Requirement { count, names }),
                "{setting}"
            );
        }
        assert_eq!(Requirement::parse("SOME (a)"), None);
    }
}
