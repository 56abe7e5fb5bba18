//! Checks whether the standbys that PostgreSQL's commits wait for are connected.
//!
//! `pg_stat_replication` shows `sync_state` only to members of `pg_monitor`, but every role can read
//! the standbys' names. They are therefore compared with `synchronous_standby_names`.

use super::durability::Settings;
use super::report::{Check, Report};

const REMEDY: &str = "start a standby whose application_name is in synchronous_standby_names, or \
                      correct that setting";

/// The meaning of `synchronous_standby_names`. `FIRST` and `ANY` differ in which standbys a commit
/// waits for, but not in how many.
#[derive(Debug, PartialEq, Eq)]
struct Requirement {
    count: usize,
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
    fn parse(setting: &str) -> Option<Self> {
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

/// Checks a primary whose commits wait for synchronous standbys.
pub(super) fn check(settings: &Settings, report: &mut Report) {
    let check = Check::Replication;
    let setting = settings
        .get("synchronous_standby_names")
        .unwrap_or_default();
    let Some(requirement) = Requirement::parse(setting) else {
        return report.unknown(check, "synchronous_standby_names has an unknown syntax");
    };

    let connected = &settings.standbys;
    let needed = requirement.count;
    let matching = connected
        .iter()
        .filter(|standby| requirement.includes(standby))
        .count();
    if connected.is_empty() {
        let problem = "commits wait for a synchronous standby, and none is connected";
        report.fail(check, problem, REMEDY);
    } else if matching < needed {
        let problem = format!(
            "commits wait for a synchronous standby that is not connected \
             (synchronous_standby_names is '{setting}', which needs {needed} and matches \
             {matching} of the connected standbys: {})",
            connected.join(", ")
        );
        report.fail(check, problem, REMEDY);
    } else {
        check_progress(settings, report);
    }
}

/// Checks a primary that has enough replicas connected. They may still be frozen or far behind.
pub(super) fn check_progress(settings: &Settings, report: &mut Report) {
    if settings.has_blocked_commits {
        report.fail(
            Check::Replication,
            "commits have been waiting for seconds for a replica that is connected",
            "restore the replica or its network, or replace it",
        );
    } else {
        report.pass(Check::Replication, "commits wait for a replica");
    }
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
