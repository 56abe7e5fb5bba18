//! The stored form of a trial: the first line of a journal, and the `trial` of a row in `report.json`.

use clap::ValueEnum;
use flashlock_lab::adapter::protocol::Backend;
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::activity::{Booking, Guard};
use serde::{Deserialize, Serialize};

use super::{
    Arrivals, Conditions, Configuration, Failover, Failure, Load, Parameter, Purpose, Subject,
    Trial, Workload,
};

// The values of `load_percent` that mark a workload, and are not shares of a capacity.
const SATURATION_MARK: u8 = 100;
const CLUSTER_FREEZE_MARK: u8 = 246;
const CLUSTER_LOSS_MARK: u8 = 247;
const NODE_FREEZE_MARK: u8 = 248;
const NODE_LOSS_MARK: u8 = 249;
const HOLDER_PAUSE_MARK: u8 = 250;
const CRASH_MARK: u8 = 251;
const STEADY_MARK: u8 = 252;
const LONG_SLICE_MARK: u8 = 253;
const MAP_CHECK_MARK: u8 = 254;
const SPIKE_MARK: u8 = 255;

/// The `variant` of a library. Its `guard` holds the label and the backend, as in `redisson on redis`.
const LIBRARY: &str = "library";
const BACKEND_SEPARATOR: &str = " on ";

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct StoredTrial {
    block: u16,
    strategy: String,
    guard: String,
    database: DatabaseKind,
    booking: Booking,
    is_twin: bool,
    stock: u32,
    skus: u16,
    crowd: u16,
    rate: Option<f64>,
    arrivals: Arrivals,
    lasts_ms: Option<u64>,
    load_percent: Option<u8>,
    batch_max: u16,
    seed: u64,
    pay_window_s: Option<u32>,
    lease_ms: Option<u64>,
    is_unrenewed: bool,
    rtt_ms: f64,
    hold_ms: f64,
    processes: Option<u16>,
    varied: Option<(Parameter, f64)>,
    fault: Option<String>,
    is_whole_flow: bool,
    /// The name of a variant or of an ordinary transaction, or [`LIBRARY`].
    #[serde(skip_serializing_if = "Option::is_none")]
    variant: Option<String>,
}

impl Trial {
    /// Returns the `guard` of journals and exports, which for a library names it and its backend.
    pub fn stored_guard(&self) -> String {
        match &self.subject {
            Subject::Library { label, backend } => format!("{label}{BACKEND_SEPARATOR}{backend}"),
            _ => self.guard().to_string(),
        }
    }
}

impl From<Trial> for StoredTrial {
    fn from(trial: Trial) -> Self {
        let guard = trial.stored_guard();
        let Configuration {
            strategy,
            booking,
            batch_max,
            lease_ms,
            is_unrenewed,
            ..
        } = trial.configuration();
        let Load {
            stock,
            skus,
            crowd,
            rate,
            arrivals,
            lasts_ms,
        } = trial.load;
        let Conditions {
            database,
            rtt_ms,
            hold_ms,
            processes,
            varied,
        } = trial.conditions;
        let mut stored = Self {
            block: trial.block,
            strategy: strategy.to_string(),
            guard,
            database: database.family(),
            booking,
            is_twin: trial.is_twin,
            stock,
            skus,
            crowd,
            rate,
            arrivals,
            lasts_ms,
            batch_max,
            seed: trial.seed,
            lease_ms,
            is_unrenewed,
            rtt_ms,
            hold_ms,
            processes,
            varied,
            ..Self::default()
        };
        stored.set_subject(trial.subject);
        stored.set_workload(trial.workload);
        stored
    }
}

impl TryFrom<StoredTrial> for Trial {
    type Error = String;

    fn try_from(stored: StoredTrial) -> Result<Self, String> {
        Ok(Self {
            subject: stored.subject()?,
            workload: stored.workload(),
            load: Load {
                stock: stored.stock,
                skus: stored.skus,
                crowd: stored.crowd,
                rate: stored.rate,
                arrivals: stored.arrivals,
                lasts_ms: stored.lasts_ms,
            },
            conditions: Conditions {
                database: stored.database,
                rtt_ms: stored.rtt_ms,
                hold_ms: stored.hold_ms,
                processes: stored.processes,
                varied: stored.varied,
            },
            block: stored.block,
            seed: stored.seed,
            is_twin: stored.is_twin,
        })
    }
}

impl StoredTrial {
    fn set_subject(&mut self, subject: Subject) {
        self.variant = match subject {
            Subject::Strategy(_) => None,
            Subject::Variant(_, variant) => Some(variant.to_string()),
            Subject::Ordinary(design) => Some(design.to_string()),
            Subject::Library { .. } => Some(LIBRARY.to_string()),
        };
    }

    fn subject(&self) -> Result<Subject, String> {
        let Some(name) = self.variant.as_deref() else {
            return Ok(Subject::Strategy(self.configuration()?));
        };
        if name == LIBRARY {
            self.library()
                .ok_or_else(|| unknown("library", &self.guard))
        } else if let Ok(design) = name.parse() {
            Ok(Subject::Ordinary(design))
        } else {
            let variant = name.parse().map_err(|_unknown| unknown("variant", name))?;
            Ok(Subject::Variant(self.configuration()?, variant))
        }
    }

    fn library(&self) -> Option<Subject> {
        let (label, backend) = self.guard.rsplit_once(BACKEND_SEPARATOR)?;
        Some(Subject::Library {
            label: label.to_string(),
            backend: Backend::from_str(backend, false).ok()?,
        })
    }

    fn configuration(&self) -> Result<Configuration, String> {
        let Self {
            strategy, guard, ..
        } = self;
        Ok(Configuration {
            strategy: strategy
                .parse()
                .map_err(|_unknown| unknown("strategy", strategy))?,
            guard: match guard.as_str() {
                "" => Guard::None,
                name => name.parse().map_err(|_unknown| unknown("guard", name))?,
            },
            booking: self.booking,
            batch_max: self.batch_max,
            lease_ms: self.lease_ms,
            is_unrenewed: self.is_unrenewed,
        })
    }

    fn set_workload(&mut self, workload: Workload) {
        match workload {
            // The load alone tells these apart.
            Workload::SellOut | Workload::Slice | Workload::Ramp | Workload::Sale(Purpose::Own) => {
            }
            Workload::SaturationStep => self.load_percent = Some(SATURATION_MARK),
            Workload::LongSlice => self.load_percent = Some(LONG_SLICE_MARK),
            Workload::Steady => self.load_percent = Some(STEADY_MARK),
            Workload::Crash => self.load_percent = Some(CRASH_MARK),
            Workload::HolderPause => self.load_percent = Some(HOLDER_PAUSE_MARK),
            Workload::Failover(failover) => self.load_percent = Some(mark_of(failover)),
            Workload::Latency { percent } => self.load_percent = Some(percent),
            Workload::Sale(Purpose::Spike) => self.load_percent = Some(SPIKE_MARK),
            Workload::Sale(Purpose::MapCheck) => self.load_percent = Some(MAP_CHECK_MARK),
            Workload::WholeFlow => self.is_whole_flow = true,
            Workload::Expiry { pay_window_s } => self.pay_window_s = Some(pay_window_s),
            Workload::Fault(description) => self.fault = Some(description),
        }
    }

    fn workload(&self) -> Workload {
        if let Some(description) = &self.fault {
            Workload::Fault(description.clone())
        } else if self.lasts_ms.is_some() {
            self.timed_workload()
        } else if self.is_whole_flow {
            Workload::WholeFlow
        } else if let Some(pay_window_s) = self.pay_window_s {
            Workload::Expiry { pay_window_s }
        } else {
            match self.load_percent {
                Some(CRASH_MARK) => Workload::Crash,
                Some(HOLDER_PAUSE_MARK) => Workload::HolderPause,
                mark => Failover::ALL
                    .into_iter()
                    .find(|failover| Some(mark_of(*failover)) == mark)
                    .map_or(Workload::SellOut, Workload::Failover),
            }
        }
    }

    fn timed_workload(&self) -> Workload {
        match (self.rate, self.load_percent) {
            (None, Some(SATURATION_MARK)) => Workload::SaturationStep,
            (None, Some(LONG_SLICE_MARK)) => Workload::LongSlice,
            (None, _) => Workload::Slice,
            (Some(_), Some(STEADY_MARK)) => Workload::Steady,
            (Some(_), Some(SPIKE_MARK)) => Workload::Sale(Purpose::Spike),
            (Some(_), Some(MAP_CHECK_MARK)) => Workload::Sale(Purpose::MapCheck),
            (Some(_), Some(percent)) => Workload::Latency { percent },
            (Some(_), None) if self.arrivals == Arrivals::Stairs => Workload::Ramp,
            (Some(_), None) => Workload::Sale(Purpose::Own),
        }
    }
}

fn mark_of(failover: Failover) -> u8 {
    match (failover.is_on_redis_cluster, failover.failure) {
        (false, Failure::Killed) => NODE_LOSS_MARK,
        (false, Failure::Frozen) => NODE_FREEZE_MARK,
        (true, Failure::Killed) => CLUSTER_LOSS_MARK,
        (true, Failure::Frozen) => CLUSTER_FREEZE_MARK,
    }
}

fn unknown(what: &str, name: &str) -> String {
    format!("unknown {what} {name:?}")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::super::{Deduction, Design, Front, Variant};
    use super::*;

    /// Reads `fields` as a trial, and checks that it is written with the same fields again.
    #[track_caller]
    fn read(fields: Json) -> Trial {
        let mut stored = json!(StoredTrial::from(Trial::default()));
        for (name, value) in fields.as_object().unwrap() {
            stored[name] = value.clone();
        }
        let trial: Trial = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(json!(trial), stored);
        trial
    }

    #[test]
    fn every_workload_has_its_stored_fields() {
        let closed = |mark: Option<u8>| json!({"lasts_ms": 100, "load_percent": mark});
        let open = |mark: Option<u8>| json!({"lasts_ms": 100, "rate": 5.0, "load_percent": mark});
        for (fields, workload) in [
            (json!({"rate": 5.0}), Workload::SellOut),
            (closed(None), Workload::Slice),
            (closed(Some(100)), Workload::SaturationStep),
            (closed(Some(253)), Workload::LongSlice),
            (open(None), Workload::Sale(Purpose::Own)),
            (open(Some(70)), Workload::Latency { percent: 70 }),
            (open(Some(252)), Workload::Steady),
            (open(Some(254)), Workload::Sale(Purpose::MapCheck)),
            (open(Some(255)), Workload::Sale(Purpose::Spike)),
            (
                json!({"lasts_ms": 100, "rate": 5.0, "arrivals": "stairs"}),
                Workload::Ramp,
            ),
            (json!({"load_percent": 251}), Workload::Crash),
            (json!({"load_percent": 250}), Workload::HolderPause),
            (
                json!({"load_percent": 249, "rate": 10.0}),
                Workload::Failover(Failover::NODE_KILLED),
            ),
            (
                json!({"load_percent": 248, "rate": 10.0}),
                Workload::Failover(Failover::NODE_FROZEN),
            ),
            (
                json!({"load_percent": 247, "rate": 10.0}),
                Workload::Failover(Failover::CLUSTER_KILLED),
            ),
            (
                json!({"load_percent": 246, "rate": 10.0}),
                Workload::Failover(Failover::CLUSTER_FROZEN),
            ),
            (json!({"is_whole_flow": true}), Workload::WholeFlow),
            (
                json!({"pay_window_s": 2}),
                Workload::Expiry { pay_window_s: 2 },
            ),
            (
                json!({"fault": "a pause", "lasts_ms": 100}),
                Workload::Fault("a pause".into()),
            ),
        ] {
            assert_eq!(read(fields).workload, workload);
        }
    }

    #[test]
    fn every_subject_has_its_stored_fields() {
        let gated = read(json!({"strategy": "db-version", "variant": "gate", "guard": "fence"}));
        assert_eq!(gated.variant(), Some(Variant::Gate));
        assert_eq!(gated.name(), "db-version+gate + fence");

        let design =
            read(json!({"strategy": "db-buckets", "variant": "flag-buckets", "batch_max": 1}));
        assert_eq!(
            design.subject,
            Subject::Ordinary(Design::new(Front::Flag, Deduction::Buckets))
        );

        let library = read(json!({
            "strategy": "db-conditional-update", "variant": "library", "batch_max": 1,
            "guard": "ours on time on etcd",
        }));
        let label = "ours on time".to_string();
        assert_eq!(
            library.subject,
            Subject::Library {
                label,
                backend: Backend::Etcd
            }
        );
    }

    #[test]
    fn an_unknown_name_is_an_error() {
        for (stored, error) in [
            (json!({"strategy": "luck"}), r#"unknown strategy "luck""#),
            (
                json!({"strategy": "etcd", "guard": "dog"}),
                r#"unknown guard "dog""#,
            ),
            (
                json!({"strategy": "etcd", "variant": "lua-batch"}),
                r#"unknown variant "lua-batch""#,
            ),
            (
                json!({"variant": "library", "guard": "ours"}),
                r#"unknown library "ours""#,
            ),
        ] {
            assert_eq!(
                serde_json::from_value::<Trial>(stored)
                    .unwrap_err()
                    .to_string(),
                error
            );
        }
    }
}
