//! Reads the lines of the stored histories, which the first comment of each TOML file describes.

use flashlock_lab::proxy::recorder::Method;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::history::{
    Answer, Books, Change, Command, Effect, Entry, Event, EventKind, Progress, Role, Site,
};
use crate::statement::Statement;
use crate::trial::{Flow, Line, Move, MoveKind, Position};

fn named<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.into()).ok()
}

pub(super) fn command(line: &str) -> Command {
    let (text, result) = line.split_once(" → ").unwrap_or((line, "OK"));
    let statement = match text.split_once(' ').unwrap_or((text, "")) {
        ("PUBLISH", queue) => Statement::of_message(Method::Publish, queue),
        ("DELIVER", queue) => Statement::of_message(Method::Deliver, queue),
        ("ACK", queue) => Statement::of_message(Method::Ack, queue),
        ("GET" | "SET" | "DEL" | "DECR" | "EVAL", _) => Statement::of_text(text, Role::Redis),
        _ => Statement::of_sql(text),
    };
    let mut command = Command {
        touches_books: true,
        result: Some(result.to_string().into()),
        ..statement.to_command()
    };
    let names = &command.access.names;
    command.access.touches_stock = names.contains("product") || names.contains("stock");
    if names.contains("lock") {
        command.effect = Effect::Lock;
    }
    command
}

pub(super) fn event(line: &str) -> Event {
    let (lane, text) = line.split_once(' ').unwrap();
    let kind = match text.parse() {
        Ok(status) => EventKind::Response {
            request: "POST /".to_string(),
            status: Some(status),
            answer: match status {
                200 => Answer::Succeeded,
                409 => Answer::Refused,
                _ => Answer::Failed,
            },
        },
        Err(_) if text.starts_with(char::is_lowercase) => {
            serde_json::from_value(json!({ "event": text })).unwrap()
        }
        Err(_) => EventKind::Command(command(text)),
    };
    Event {
        at_ms: 0,
        lane: named(lane).unwrap(),
        program: None,
        kind,
    }
}

/// Returns the sites of a flow that sends `commands` in its first step.
pub(super) fn sites<'a>(commands: impl IntoIterator<Item = &'a Command>) -> Vec<Site> {
    let mut sites = Vec::<Site>::new();
    let mut holds_lease = false;
    let mut is_consumer = false;
    for command in commands {
        is_consumer |= command.role == Role::Deliver;
        if sites.iter().all(|it| it.text != command.text) {
            sites.push(Site {
                position: Position {
                    step: 0,
                    command: Some(command.text.clone()),
                    occurrence: 0,
                },
                text: command.text.clone(),
                role: command.role,
                touches_books: command.touches_books,
                round_trips: 1,
                holds_lease,
                effect: command.effect,
                is_consumer,
                verb: command.access.verb,
                touches_stock: command.access.touches_stock,
            });
        }
        holds_lease ^= command.access.names.contains("lock");
    }
    sites
}

pub(super) fn books(text: &str) -> Books {
    let number = |name| {
        text.split(", ")
            .find_map(|it| it.strip_suffix(name))
            .map(|it| it.trim().parse().unwrap())
    };
    Books {
        sold: number("sold").unwrap(),
        left: number("left"),
        held: number("held"),
        payments: number("paid"),
    }
}

pub(super) fn entry((index, line): (usize, &str)) -> Entry {
    let (action, after) = line.split_once(" → ").unwrap();
    let mut words = action.split(' ');
    let buyer = words.next().unwrap().parse().ok();
    let name = words.next().unwrap();
    let kind = named(name).unwrap_or_else(|| {
        MoveKind::Act(named(name).unwrap_or_else(|| Flow::action(name).unwrap()))
    });
    let taken = Move {
        buyer,
        ..Move::new(kind, 0)
    };
    let completes = taken.flow() == Flow::Purchase && buyer.is_some();
    let mut entry = Entry {
        index,
        flow: taken.flow(),
        taken,
        request: name.to_string(),
        status: None,
        answer: Answer::Succeeded,
        excerpt: String::new(),
        is_sold_out: false,
        progress: if completes {
            Progress::Complete
        } else {
            Progress::None
        },
        steps_done: 1,
        change: None,
        books: vec![books(after)],
        settled_ms: 0,
    };
    for word in words {
        match word.split_once('=').unwrap_or((word, "")) {
            ("adds", units) => entry.change = Some(Change::Adds(units.parse().unwrap())),
            ("sets", units) => entry.change = Some(Change::Sets(units.parse().unwrap())),
            ("writes-off", _) => entry.change = Some(Change::WritesOff),
            ("payment", _) => {
                entry.flow = Flow::Pay;
                entry.progress = Progress::None;
            }
            ("pauses", _) => entry.progress = Progress::HalfDone,
            ("failed", _) => entry.answer = Answer::Failed,
            ("refused", _) => {
                entry.answer = Answer::Refused;
                entry.is_sold_out = true;
                entry.progress = Progress::None;
            }
            (units, _) => entry.taken.lines.push(Line {
                product: 0,
                quantity: units.parse().unwrap(),
            }),
        }
    }
    entry
}
