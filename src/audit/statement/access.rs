//! Finds what an SQL statement writes, and under which condition.

use super::token::Token;
use crate::history::{Access, Assignment, Verb};

const UNLOCKS: [&str; 4] = [
    "release_lock",
    "release_all_locks",
    "pg_advisory_unlock",
    "pg_advisory_unlock_all",
];
/// These can stand between a verb and its table.
const MODIFIERS: [&str; 5] = ["into", "from", "only", "ignore", "low_priority"];

/// A token without its spelling.
#[derive(PartialEq)]
enum Term {
    /// A keyword or an identifier, in lower case and without its qualifier.
    Name(String),
    /// A literal, or the value of a parameter.
    Value(String),
    Symbol(char),
}

impl Term {
    fn name(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Value(_) | Self::Symbol(_) => None,
        }
    }

    fn is_any(&self, names: &[&str]) -> bool {
        self.name().is_some_and(|it| names.contains(&it))
    }
}

/// Of several writes in one request, the first is described.
pub(super) fn of(tokens: &[Token], parameters: &[String]) -> Access {
    let terms = terms(tokens, parameters);
    let names = Vec::from_iter(terms.iter().filter_map(Term::name));
    let tables = names
        .windows(2)
        .filter(|pair| ["from", "join", "into", "update"].contains(&pair[0]));
    let mut access = Access {
        names: tables.map(|pair| pair[1].to_string()).collect(),
        ..Access::default()
    };

    let Some((at, verb)) = (0..terms.len()).find_map(|at| Some((at, verb_at(&terms, at)?))) else {
        return access;
    };
    access.verb = verb;
    let rest = clause(&terms[at + 1..], |it| *it == Term::Symbol(';'));
    if matches!(verb, Verb::Insert | Verb::Update | Verb::Delete) {
        let table = rest.iter().find(|it| !it.is_any(&MODIFIERS));
        access.target = table.and_then(Term::name).map(str::to_string);
        access.names.extend(access.target.clone());
    }
    if verb == Verb::Update {
        describe_update(rest, &mut access);
    }
    access
}

fn terms(tokens: &[Token], parameters: &[String]) -> Vec<Term> {
    let mut unnumbered = parameters.iter();
    let terms = tokens.iter().filter_map(|token| {
        Some(match token {
            Token::Space => return None,
            Token::Symbol(symbol) => Term::Symbol(*symbol),
            Token::String(value) => Term::Value(value.to_string()),
            Token::Parameter(number) => {
                let value = match number {
                    Some(number) => parameters.get(number.saturating_sub(1)),
                    None => unnumbered.next(),
                };
                value.cloned().map_or(Term::Symbol('?'), Term::Value)
            }
            Token::Word(word)
                if word.starts_with(char::is_numeric) || word.eq_ignore_ascii_case("NULL") =>
            {
                Term::Value(word.to_uppercase())
            }
            Token::Word(word) => Term::Name(word.rsplit('.').next()?.to_lowercase()),
        })
    });
    terms.collect()
}

fn verb_at(terms: &[Term], at: usize) -> Option<Verb> {
    let starts_statement = matches!(
        terms[..at].last(),
        None | Some(Term::Symbol(';' | '(' | ')'))
    );
    match terms[at].name()? {
        name if UNLOCKS.contains(&name) => Some(Verb::Unlock),
        _ if !starts_statement => None,
        "insert" => Some(Verb::Insert),
        "replace" if at == 0 => Some(Verb::Insert),
        "update" => Some(Verb::Update),
        "delete" | "truncate" => Some(Verb::Delete),
        "rollback" => Some(Verb::Rollback),
        _ => None,
    }
}

fn describe_update(terms: &[Term], access: &mut Access) {
    let after = |keyword| {
        terms
            .get(clause(terms, |it| it.is_any(&[keyword])).len() + 1..)
            .unwrap_or_default()
    };
    let condition = clause(after("where"), |it| it.is_any(&["returning", "order"]));
    let mut list = clause(after("set"), |it| {
        it.is_any(&["from", "where", "returning", "order", "limit"])
    });

    while let item @ [Term::Name(column), Term::Symbol('='), value @ ..] =
        clause(list, |it| *it == Term::Symbol(','))
    {
        access
            .assignments
            .insert(column.clone(), assignment(column, value));
        access.is_guarded |= (0..condition.len())
            .any(|at| condition[at].is_any(&[column]) && !requires(&condition[at + 1..], value));
        list = list.get(item.len() + 1..).unwrap_or_default();
    }
}

fn assignment(column: &str, value: &[Term]) -> Assignment {
    if value.iter().any(|it| it.is_any(&[column])) {
        return Assignment::Relative;
    }
    match value.iter().find(|it| !matches!(it, Term::Symbol(_))) {
        Some(Term::Value(text)) if text.parse::<f64>().is_ok() => Assignment::Number,
        _ => Assignment::Other,
    }
}

/// Returns whether `comparison` asks for `value`. An ORM that saves a whole row also sets the columns by
/// which it selects that row.
fn requires(comparison: &[Term], value: &[Term]) -> bool {
    matches!((comparison, value), ([operator, old @ Term::Value(_), ..], [new, ..])
        if old == new && (*operator == Term::Symbol('=') || operator.is_any(&["is"])))
}

/// Returns the terms before the first one outside parentheses that `is_end` accepts.
fn clause(terms: &[Term], is_end: impl Fn(&Term) -> bool) -> &[Term] {
    let mut depth = 0;
    let end = terms.iter().position(|term| {
        depth += i32::from(*term == Term::Symbol('(')) - i32::from(*term == Term::Symbol(')'));
        depth < 0 || (depth == 0 && is_end(term))
    });
    &terms[..end.unwrap_or(terms.len())]
}
