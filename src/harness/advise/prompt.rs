//! Asks for requirements at the terminal, and turns the answers into TOML.

use std::io::{self, BufRead, Write};

use serde_json::json;

struct Question {
    field: &'static str,
    prompt: &'static str,
    /// Converts an answer in lower case to a TOML value, or says what was expected.
    to_toml: fn(&str) -> Result<String, &'static str>,
}

const QUESTIONS: &[Question] = &[
    Question {
        field: "peak_rate_per_s",
        prompt: "How many buyers arrive per second when the sale opens?",
        to_toml: |answer| Ok(number(answer)?.to_string()),
    },
    Question {
        field: "stock",
        prompt: "How many units are on sale?",
        to_toml: |answer| Ok(number(answer)?.to_string()),
    },
    Question {
        field: "buyers",
        prompt: "How many buyers come in total, including those who get nothing?",
        to_toml: |answer| Ok(number(answer)?.to_string()),
    },
    Question {
        field: "tolerated_loss",
        prompt: "Which confirmed orders may be lost in a power failure: nothing, second (the last \
            second's) or all?",
        to_toml: word,
    },
    Question {
        field: "servers",
        prompt: "Which servers do you already operate: redis, redlock, zookeeper, etcd, or none?",
        to_toml: |answer| Ok(json!(words(answer).collect::<Vec<_>>()).to_string()),
    },
    Question {
        field: "fairness",
        prompt: "Must buyers be served in order of arrival (y/n)?",
        to_toml: |answer| Ok(flag(answer)?.to_string()),
    },
    Question {
        field: "failover",
        prompt: "Must sales continue while a server other than the database is unavailable (y/n)?",
        to_toml: |answer| Ok(flag(answer)?.to_string()),
    },
    Question {
        field: "zones",
        prompt: "How many availability zones do the servers span?",
        to_toml: |answer| Ok(number(answer)?.to_string()),
    },
    Question {
        field: "transactions",
        prompt: "Does your code send one statement per round trip, as JDBC, MyBatis and GORM do \
            (y/n)?",
        to_toml: |answer| {
            Ok(json!(if flag(answer)? {
                "ordinary"
            } else {
                "flashlock"
            })
            .to_string())
        },
    },
    Question {
        field: "database",
        prompt: "Which database has the stock: mysql, postgres, mariadb or sqlite?",
        to_toml: word,
    },
];

/// Returns a line of TOML for each question that was answered. A question is repeated until
/// `validate` accepts its line, or the answer is empty.
pub(super) fn ask(
    input: &mut impl BufRead,
    output: &mut impl Write,
    skipped: &[&str],
    validate: impl Fn(&str) -> Result<(), String>,
) -> io::Result<String> {
    let mut document = String::new();
    for Question {
        field,
        prompt,
        to_toml,
    } in QUESTIONS.iter().filter(|it| !skipped.contains(&it.field))
    {
        loop {
            writeln!(output, "{prompt}")?;
            let mut answer = String::new();
            input.read_line(&mut answer)?;
            let answer = answer.trim().to_lowercase();
            if answer.is_empty() {
                break;
            }

            let line = to_toml(&answer).map(|value| format!("{field} = {value}\n"));
            match line
                .map_err(String::from)
                .and_then(|line| validate(&line).map(|()| line))
            {
                Ok(line) => {
                    document += &line;
                    break;
                }
                // The lines before the last quote the TOML, which the user has not written.
                Err(error) => writeln!(output, "{}", error.lines().last().unwrap_or_default())?,
            }
        }
    }
    Ok(document)
}

/// Accepts thousands separators, but only between groups of three digits.
pub(super) fn number(answer: &str) -> Result<f64, &'static str> {
    let (whole, _) = answer.split_once('.').unwrap_or((answer, ""));
    let is_separator = |c| matches!(c, ',' | '_' | ' ');
    let is_grouped = whole
        .split(is_separator)
        .skip(1)
        .all(|group| group.len() == 3);
    let number = answer.replace(is_separator, "").parse::<f64>().ok();
    let number = number.filter(|number| is_grouped && number.is_finite());
    number.ok_or("expected a number, such as 5,000")
}

pub(super) fn flag(answer: &str) -> Result<bool, &'static str> {
    match answer {
        "y" | "yes" | "true" => Ok(true),
        "n" | "no" | "false" => Ok(false),
        _ => Err("expected y or n"),
    }
}

fn word(answer: &str) -> Result<String, &'static str> {
    match answer.trim_matches(['"', '\'']) {
        "none" | "n" | "no" => Ok(json!("nothing").to_string()),
        word => Ok(json!(word).to_string()),
    }
}

pub(super) fn words(answer: &str) -> impl Iterator<Item = &str> {
    let words = answer.split([',', ' ', '[', ']', '"', '\'']);
    words.filter(|word| !["", "and", "none", "n", "no"].contains(word))
}
