//! The requirements of a sale, read from a TOML file or entered at the terminal.

use std::io::{self, BufRead, IsTerminal, Write};
use std::path::Path;

use serde::{Deserialize, Deserializer, Serialize, de};
use strum::IntoEnumIterator;

use crate::domain::strategy::Server;
use crate::harness::run::file_error;

/// The requirements of a sale. Every field is optional in TOML.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Requirements {
    /// The number of buyers that arrive per second when the sale opens. Zero means all at once.
    pub peak_rate_per_s: f64,
    /// The number of units on sale.
    pub stock: f64,
    /// Which acknowledged orders may be lost in a power failure.
    pub tolerated_loss: Loss,
    /// The servers already in operation: any of `redis`, `redlock`, `zookeeper` and `etcd`.
    /// Case is ignored, and deserialization rejects other names.
    #[serde(deserialize_with = "server_names")]
    pub servers: Vec<String>,
    /// Whether buyers must be served in order of arrival.
    pub fairness: bool,
    /// Whether sales must continue while a server other than the database is unavailable.
    pub failover: bool,
    /// The number of availability zones that the servers span.
    pub zones: u8,
}

/// The acknowledged orders that may be lost when a server loses power.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Loss {
    /// No orders.
    #[default]
    Nothing,
    /// The orders of the last second.
    Second,
    /// Any number of orders.
    All,
}

/// The prompt for one field of [`Requirements`].
struct Question {
    field: &'static str,
    prompt: &'static str,
}

const QUESTIONS: &[Question] = &[
    Question {
        field: "peak_rate_per_s",
        prompt: "How many buyers arrive per second when the sale opens?",
    },
    Question {
        field: "stock",
        prompt: "How many units are on sale?",
    },
    Question {
        field: "tolerated_loss",
        prompt: "Which confirmed orders may be lost in a power failure: \"nothing\", \"second\" \
            (the last second's) or \"all\"?",
    },
    Question {
        field: "servers",
        prompt: "Which servers do you already operate, for example [\"redis\", \"zookeeper\"]?",
    },
    Question {
        field: "fairness",
        prompt: "Must buyers be served in order of arrival: true or false?",
    },
    Question {
        field: "failover",
        prompt: "Must sales continue while a server other than the database is unavailable: true \
            or false?",
    },
    Question {
        field: "zones",
        prompt: "How many availability zones do the servers span?",
    },
];

impl Requirements {
    /// Reads the requirements from a TOML file. Without a file, prompts for them if standard input
    /// is a terminal, and otherwise returns the defaults.
    pub fn read(file: Option<&Path>) -> io::Result<Self> {
        match file {
            Some(file) => std::fs::read_to_string(file)
                .and_then(|source| toml::from_str(&source).map_err(io::Error::other))
                .map_err(|error| file_error(file, error)),
            None if io::stdin().is_terminal() => {
                Self::ask(&mut io::stdin().lock(), &mut io::stderr())
            }
            None => Ok(Self::default()),
        }
    }

    /// Writes a prompt for each field to `questions` and reads a TOML value from `answers`.
    ///
    /// An empty line or the end of input keeps the default. An invalid value repeats the prompt.
    pub fn ask(answers: &mut impl BufRead, questions: &mut impl Write) -> io::Result<Self> {
        let mut document = String::new();
        for question in QUESTIONS {
            document.extend(question.ask(answers, questions)?);
        }
        toml::from_str(&document).map_err(io::Error::other)
    }
}

impl Question {
    /// Returns a valid answer as a line of TOML, or `None` if the user skips the question.
    fn ask(&self, input: &mut impl BufRead, output: &mut impl Write) -> io::Result<Option<String>> {
        loop {
            writeln!(output, "{}", self.prompt)?;
            let mut answer = String::new();
            input.read_line(&mut answer)?;
            if answer.trim().is_empty() {
                return Ok(None);
            }

            let line = format!("{} = {}\n", self.field, answer.trim());
            match toml::from_str::<Requirements>(&line) {
                Ok(_) => return Ok(Some(line)),
                Err(error) => writeln!(output, "{}", error.message())?,
            }
        }
    }
}

fn server_names<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let known: Vec<&str> = Server::iter().map(Into::into).collect();
    let mut names = Vec::<String>::deserialize(deserializer)?;
    for name in &mut names {
        name.make_ascii_lowercase();
        if !known.contains(&name.as_str()) {
            return Err(de::Error::custom(format!(
                "unknown server {name:?}, expected one of {}",
                known.join(", ")
            )));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_questions_keep_their_defaults() {
        let answers = "5000\n\nsecond\n\"second\"\n[\"redis\"]\n";
        let mut prompts = Vec::new();
        let requirements = Requirements::ask(&mut answers.as_bytes(), &mut prompts).unwrap();
        let expected = Requirements {
            peak_rate_per_s: 5000.0,
            tolerated_loss: Loss::Second,
            servers: vec!["redis".to_string()],
            ..Requirements::default()
        };
        assert_eq!(requirements, expected);
        assert_eq!(
            String::from_utf8(prompts)
                .unwrap()
                .matches("confirmed orders")
                .count(),
            2,
            "an invalid answer repeats the question"
        );
    }
}
