//! The requirements of a sale, read from a TOML file or entered at the terminal.

mod lenient;
mod number;
mod prompt;

use std::fs::File;
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::path::Path;

use flashlock_document::text::Language;
use flashlock_lab::server::DatabaseKind;
use flashlock_platform::files::file_error;
use flashlock_service::domain::strategy::{Server, StrategyKind};
use flashlock_trial::definition::{RunConditions, Transactions};
use flashlock_trial::queueing::{ARRIVALS_S, Demand, PROMPT_S};
use serde::{Deserialize, Deserializer, Serialize, de};
use strum::IntoEnumIterator;

pub use self::number::COUNT_MAX;

pub const EXTRA_STATEMENTS_MAX: u8 = 50;
const FILE_BYTES_MAX: u64 = 64 << 10;
/// The buyers per unit if the requirements do not say.
const BUYERS_PER_UNIT: f64 = 5.0;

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
    pub buyers: Option<u32>,
    pub database: Option<DatabaseKind>,
    /// The round-trip time from the service to each server.
    pub rtt_ms: Option<f64>,
    /// The extra work in each transaction while its stock is locked.
    pub hold_ms: Option<f64>,
    pub processes: Option<u16>,
    /// Whether orders may share a transaction.
    pub batching: Option<bool>,
    /// The time within which 99% of winners, and of losers, must know their outcome.
    pub p99_ms: Option<f64>,
    /// The number of products that share the stock and the buyers evenly.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skus: Option<u16>,
    /// Whether the database waits for a standby, and the other servers have replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicated: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Transactions>,
    /// The statements of an ordinary transaction, apart from the update and the two inserts, that
    /// run while the stock is locked.
    #[serde(skip_serializing_if = "is_zero")]
    pub extra_statements: u8,
    /// Whether `batch` sends each extra statement once for all of its orders. No file can set this.
    #[serde(skip)]
    pub are_statements_batched: bool,
}

impl Requirements {
    /// Reads a file, or prompts at the terminal. Returns `None` if there is neither.
    pub fn read(file: Option<&Path>, language: Language) -> io::Result<Option<Self>> {
        match file {
            Some(file) => Ok(Some(Self::from_file(file)?.0)),
            None if io::stdin().is_terminal() => {
                Self::ask(&mut io::stdin().lock(), &mut io::stderr(), language).map(Some)
            }
            None => Ok(None),
        }
    }

    /// Returns the requirements in `file`, and its text.
    pub fn from_file(file: &Path) -> io::Result<(Self, String)> {
        let read = || {
            let mut source = String::new();
            File::open(file)?
                .take(FILE_BYTES_MAX + 1)
                .read_to_string(&mut source)?;
            if source.len() as u64 > FILE_BYTES_MAX {
                return Err(io::Error::other("the file is larger than 64 KiB"));
            }
            Ok((Self::parse(&source).map_err(io::Error::other)?, source))
        };
        read().map_err(|error| file_error(file, error))
    }

    fn ask(
        answers: &mut impl BufRead,
        questions: &mut impl Write,
        language: Language,
    ) -> io::Result<Self> {
        let document = prompt::ask(answers, questions, language, |document| {
            Self::parse(document).map(drop)
        })?;
        Self::parse(&document).map_err(io::Error::other)
    }

    fn parse(source: &str) -> Result<Self, String> {
        let requirements = lenient::fields(source)?
            .try_into::<Self>()
            .map_err(|error| error.to_string().trim().replace('\n', " "))?;
        for (parameter, value) in requirements.conditions().fixed() {
            parameter.validate(value)?;
        }
        requirements.check_transactions()?;
        Ok(requirements)
    }

    fn check_transactions(&self) -> Result<(), String> {
        if self.extra_statements > EXTRA_STATEMENTS_MAX {
            Err(format!(
                "extra_statements must be at most {EXTRA_STATEMENTS_MAX}"
            ))
        } else if self.extra_statements > 0 && !self.is_ordinary() {
            Err(r#"extra_statements needs transactions = "ordinary""#.to_string())
        } else {
            Ok(())
        }
    }

    pub fn is_ordinary(&self) -> bool {
        self.transactions == Some(Transactions::Ordinary)
    }

    /// Returns whether any field says how large the sale is, or how fast it must be.
    pub(crate) fn describes_sale(&self) -> bool {
        self.has_size() || self.p99_ms.is_some()
    }

    fn has_size(&self) -> bool {
        self.stock > 0.0 || self.peak_rate_per_s > 0.0 || self.buyers > Some(0)
    }

    /// Returns the size of the sale, with defaults for what the requirements leave out.
    pub fn demand(&self) -> Demand {
        if !self.has_size() {
            return Demand::DEFAULT;
        }
        let stock = Some(self.stock).filter(|units| *units > 0.0);
        let buyers = self
            .buyers
            .filter(|count| *count > 0)
            .map(f64::from)
            .or(stock.map(|units| units * BUYERS_PER_UNIT))
            .unwrap_or(self.peak_rate_per_s * ARRIVALS_S);
        Demand {
            units: stock.unwrap_or(Demand::DEFAULT.units),
            buyers,
            // Without a rate, all buyers arrive within a second.
            buyers_per_s: Some(self.peak_rate_per_s)
                .filter(|rate| *rate > 0.0)
                .unwrap_or(buyers),
        }
    }

    /// Returns the number of buyers when `compare` runs this sale.
    pub fn scheduled_buyers(&self) -> u32 {
        self.buyers.unwrap_or(self.demand().buyers as u32)
    }

    /// Returns this sale with buyers who keep arriving for as long as on the map, if the default number
    /// of buyers would end it sooner.
    pub(crate) fn sustained(&self) -> Option<Self> {
        let buyers = self.peak_rate_per_s * ARRIVALS_S;
        (self.buyers <= Some(0) && buyers > self.demand().buyers).then(|| Self {
            buyers: Some(buyers as u32),
            ..self.clone()
        })
    }

    /// Returns the time within which buyers should have their answer. Only `p99_ms` makes it a limit.
    pub(crate) fn target_s(&self) -> f64 {
        self.p99_ms.map_or(PROMPT_S, |ms| ms / 1e3)
    }

    pub fn operates(&self, server: &str) -> bool {
        self.servers.iter().any(|name| name == server)
    }

    /// Returns one strategy for each design that could win: the simplest, the fastest in the
    /// database alone, a gate, and a lock on a server that is already in operation.
    pub fn candidates(&self) -> Vec<StrategyKind> {
        // A comparison needs a strategy, although only the ordinary transactions run the sale.
        if self.is_ordinary() {
            return vec![StrategyKind::DbConditionalUpdate];
        }
        let locks = [
            ("redis", StrategyKind::RedisSetNx),
            ("zookeeper", StrategyKind::Zookeeper),
            ("etcd", StrategyKind::Etcd),
            ("redlock", StrategyKind::Redlock),
        ];
        let (_, lock) = locks
            .into_iter()
            .find(|(server, _)| self.operates(server))
            .unwrap_or(locks[0]);
        let second = if self.fairness {
            StrategyKind::DbForUpdate
        } else {
            StrategyKind::DbBuckets
        };
        vec![
            StrategyKind::DbConditionalUpdate,
            second,
            StrategyKind::RedisLua,
            lock,
        ]
    }

    /// Returns the conditions that the requirements name.
    pub fn conditions(&self) -> RunConditions {
        RunConditions {
            rtt_ms: self.rtt_ms,
            hold_ms: self.hold_ms,
            processes: self.processes,
            skus: self.skus,
            replicated: self.replicated == Some(true),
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

pub(crate) fn is_zero(count: &u8) -> bool {
    *count == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_questions_keep_their_defaults() {
        let answers = "5000\n\n\nsome\n\"second\"\n[\"redis\"]\n";
        let mut prompts = Vec::new();
        let requirements =
            Requirements::ask(&mut answers.as_bytes(), &mut prompts, Language::En).unwrap();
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

    #[test]
    fn answers_need_not_be_toml() {
        let answers = "5,000\n10 000\n\nSecond\nredis, ZooKeeper\nn\nyes\n2\n";
        let requirements =
            Requirements::ask(&mut answers.as_bytes(), &mut Vec::new(), Language::En).unwrap();
        let expected = Requirements {
            peak_rate_per_s: 5000.0,
            stock: 10_000.0,
            tolerated_loss: Loss::Second,
            servers: vec!["redis".to_string(), "zookeeper".to_string()],
            fairness: false,
            failover: true,
            zones: 2,
            ..Requirements::default()
        };
        assert_eq!(requirements, expected);
    }

    #[test]
    fn the_command_asks_for_the_buyers_and_the_database() {
        let answers = "10,000\n100\n50,000\n\n\n\n\n\ny\nMySQL\n";
        let sale =
            Requirements::ask(&mut answers.as_bytes(), &mut Vec::new(), Language::En).unwrap();
        assert_eq!(sale.demand(), Demand::spike(100.0, 10_000.0));
        assert_eq!(sale.database, Some(DatabaseKind::Mysql));
    }

    #[test]
    fn the_command_asks_in_chinese_for_the_delay_the_limit_and_the_statements() {
        for (is_ordinary, statements) in [("是", 4), ("否", 0)] {
            let answers = format!(
                "很多\n1万\n100\n\n\nredis，etcd\n\n\n\n{is_ordinary}\nmysql\n0.5 ms\n800\n是\n4\n"
            );
            let mut prompts = Vec::new();
            let sale =
                Requirements::ask(&mut answers.as_bytes(), &mut prompts, Language::Zh).unwrap();
            assert_eq!((sale.peak_rate_per_s, sale.servers.len()), (10_000.0, 2));
            assert_eq!(
                (sale.rtt_ms, sale.p99_ms, sale.replicated),
                (Some(0.5), Some(800.0), Some(true))
            );
            assert_eq!(sale.extra_statements, statements);
            assert!(
                String::from_utf8(prompts)
                    .unwrap()
                    .lines()
                    .all(|line| !line.is_ascii())
            );
        }
    }

    #[test]
    fn too_many_products_lead_to_the_hottest_one() {
        let error = Requirements::parse("skus = 200").unwrap_err();
        assert!(
            error.contains("1 to 20") && error.contains("hottest"),
            "{error}"
        );
    }

    #[test]
    fn a_decimal_comma_is_not_taken_for_a_thousands_separator() {
        let requirements =
            Requirements::ask(&mut "1,5\n7\n".as_bytes(), &mut Vec::new(), Language::En).unwrap();
        assert_eq!(requirements.peak_rate_per_s, 7.0);
    }

    #[test]
    fn an_ambiguous_number_is_refused_with_its_field() {
        for line in [
            "stock = 2.500",
            "stock = +2.500 # units",
            "buyers = 80.000",
            "buyers = '80.000'",
            "buyers = '1.000.000'",
            "buyers = '0,250'",
            "processes = 2.000",
            "peak_rate_per_s = 5.000",
            "peak_rate_per_s = '1.000,5'",
            "peak_rate_per_s = '1234,567'",
            "p99_ms = 1.500",
            "rtt_ms = '0,250'",
            "rtt_ms = '1,000'",
            "hold_ms = '2,5'",
        ] {
            let (name, _) = line.split_once(' ').unwrap();
            let error = Requirements::parse(line).unwrap_err();
            assert!(
                error.starts_with(name) && error.contains("ambiguous"),
                "{line}: {error}"
            );
        }
    }

    #[test]
    fn a_number_with_one_reading_is_accepted() {
        for (line, expected) in [
            ("stock = 1_000_000", 1e6),
            ("stock = 2500.0", 2500.0),
            ("stock = 2.500e3", 2500.0),
            ("buyers = '80,000'", 80_000.0),
            ("buyers = '1.1万'", 11_000.0),
            ("peak_rate_per_s = 0.250", 0.25),
            ("peak_rate_per_s = '1,000.5'", 1000.5),
            ("p99_ms = '1,500'", 1500.0),
            ("rtt_ms = 1.250", 1.25),
            ("rtt_ms = '0.250'", 0.25),
        ] {
            let (name, _) = line.split_once(' ').unwrap();
            let sale = serde_json::json!(Requirements::parse(line).unwrap());
            assert_eq!(sale[name].as_f64(), Some(expected), "{line}");
        }
    }

    #[test]
    fn the_prompt_repeats_its_question_after_an_ambiguous_or_impossible_number() {
        let answers = "2.1250\n2.500\n2.5\n2500\n1000001\n80000\n\n\n\n\n\n\n\n0,250\n0.25\n";
        for (language, problem) in [
            (Language::En, "stock: 2.500 is ambiguous"),
            (Language::Zh, "stock：2.500 有歧义"),
        ] {
            let mut prompts = Vec::new();
            let sale = Requirements::ask(&mut answers.as_bytes(), &mut prompts, language).unwrap();
            assert_eq!((sale.peak_rate_per_s, sale.stock), (2.125, 2500.0));
            assert_eq!((sale.buyers, sale.rtt_ms), (Some(80_000), Some(0.25)));
            assert!(String::from_utf8(prompts).unwrap().contains(problem));
        }
    }

    #[test]
    fn a_file_may_be_written_as_people_type_it() {
        let parse = |source: &str| serde_json::json!(Requirements::parse(source).unwrap());
        let strict = parse("database = 'mysql'\nstock = 10000\nservers = ['redis']");
        for typed in [
            "database = 'MySQL'\nstock = '10000'\nservers = ['mysql', 'redis']",
            "\u{feff}database\u{a0}=\u{3000}'mysql'\nstock = '10\u{202f}000'\u{a0}\nservers = ['redis']",
            "stock = '10,000'\nservers = ['MySQL', 'Redis']",
            "database = 'mysql'\nstock = 1e4\nservers = 'PostgreSQL, redis'\nfairness = 'no'",
        ] {
            assert_eq!(parse(typed), strict, "{typed}");
        }
    }

    #[test]
    fn impossible_values_are_named() {
        for line in [
            "stock = 'many'",
            "stock = 2.5",
            "stock = 1000001",
            "buyers = 2e6",
            "zones = 300",
            "zones = 1.5",
            "skus = 0",
            "replicated = 'twice'",
            "database = 'oracle'",
            "servers = ['mysql', 'postgres']",
            "transactions = 'fast'",
            "extra_statements = 2",
            "stock = -1",
            "rtt_ms = nan",
            "processes = 9",
            "p99_ms = inf",
            "buyer = 1",
        ] {
            let (name, _) = line.split_once(' ').unwrap();
            let error = Requirements::parse(line).unwrap_err();
            assert!(error.contains(name), "{error}");
        }
    }
}
