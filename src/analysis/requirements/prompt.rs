//! Asks for requirements at the terminal, and turns the answers into TOML.

use std::io::{self, BufRead, Write};

use flashlock_document::text::{Language, Text, text};
use serde_json::json;

use super::number::Quantity;

const ORDINARY: &str = "ordinary";

struct Question {
    field: &'static str,
    kind: Kind,
    prompt: Text,
}

#[derive(Clone, Copy)]
enum Kind {
    Number,
    Milliseconds,
    Flag,
    Word,
    Words,
    Transactions,
}

fn questions() -> Vec<Question> {
    let question = |field, kind, prompt| Question {
        field,
        kind,
        prompt,
    };
    vec![
        question(
            "peak_rate_per_s",
            Kind::Number,
            text!("prompt-peak-rate-per-s"),
        ),
        question("stock", Kind::Number, text!("prompt-stock")),
        question("buyers", Kind::Number, text!("prompt-buyers")),
        question("tolerated_loss", Kind::Word, text!("prompt-tolerated-loss")),
        question("servers", Kind::Words, text!("prompt-servers")),
        question("fairness", Kind::Flag, text!("prompt-fairness")),
        question("failover", Kind::Flag, text!("prompt-failover")),
        question("zones", Kind::Number, text!("prompt-zones")),
        question(
            "transactions",
            Kind::Transactions,
            text!("prompt-transactions"),
        ),
        question("database", Kind::Word, text!("prompt-database")),
        question("rtt_ms", Kind::Milliseconds, text!("prompt-rtt-ms")),
        question("p99_ms", Kind::Milliseconds, text!("prompt-p99-ms")),
        question("replicated", Kind::Flag, text!("prompt-replicated")),
        question(
            "extra_statements",
            Kind::Number,
            text!("prompt-extra-statements"),
        ),
    ]
}

impl Kind {
    /// Converts an answer in lower case to a TOML value, or says what was expected.
    fn to_toml(self, field: &str, answer: &str) -> Result<String, Text> {
        // The number stays as it was written, because reformatting it could make it ambiguous.
        let as_number = |written: &str| {
            let checked = Quantity::of(field).map(|it| it.read(field, written));
            checked.transpose().map(|_| json!(written).to_string())
        };
        let as_flag = || flag(answer).map_err(|_english| text!("prompt-expected-flag"));
        Ok(match self {
            Self::Number => as_number(answer)?,
            Self::Milliseconds => as_number(
                answer
                    .trim_end_matches("ms")
                    .trim_end_matches("毫秒")
                    .trim(),
            )?,
            Self::Flag => as_flag()?.to_string(),
            Self::Word => json!(word(answer)).to_string(),
            Self::Words => json!(Vec::from_iter(words(answer))).to_string(),
            Self::Transactions => {
                json!(if as_flag()? { ORDINARY } else { "flashlock" }).to_string()
            }
        })
    }
}

/// Returns a line of TOML for each question that was answered. A question is repeated until
/// `validate` accepts the document with its line, or the answer is empty.
pub(super) fn ask(
    input: &mut impl BufRead,
    output: &mut impl Write,
    language: Language,
    validate: impl Fn(&str) -> Result<(), String>,
) -> io::Result<String> {
    let mut document = String::new();
    for Question {
        field,
        kind,
        prompt,
    } in questions()
    {
        if field == "extra_statements" && !document.contains(ORDINARY) {
            continue;
        }
        loop {
            writeln!(output, "{}", prompt.render(language))?;
            let mut answer = String::new();
            input.read_line(&mut answer)?;
            let answer = answer.trim().to_lowercase().replace(['，', '、'], ",");
            if answer.is_empty() {
                break;
            }

            let value = kind
                .to_toml(field, &answer)
                .map_err(|expected| expected.render(language));
            let extended = value.map(|value| format!("{document}{field} = {value}\n"));
            match extended.and_then(|it| validate(&it).map(|()| it)) {
                Ok(extended) => {
                    document = extended;
                    break;
                }
                // The lines before the last quote the TOML, which the user has not written.
                Err(error) => writeln!(output, "{}", error.lines().last().unwrap_or_default())?,
            }
        }
    }
    Ok(document)
}

pub(super) fn flag(answer: &str) -> Result<bool, &'static str> {
    match answer {
        "y" | "yes" | "true" | "是" => Ok(true),
        "n" | "no" | "false" | "否" => Ok(false),
        _ => Err("expected y or n"),
    }
}

fn word(answer: &str) -> &str {
    match answer.trim_matches(['"', '\'']) {
        "none" | "n" | "no" | "无" => "nothing",
        word => word,
    }
}

pub(super) fn words(answer: &str) -> impl Iterator<Item = &str> {
    let words = answer.split([',', ' ', '[', ']', '"', '\'']);
    words.filter(|word| !["", "and", "none", "n", "no", "无"].contains(word))
}
