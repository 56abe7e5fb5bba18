//! The format of `plan.json`.

use flashlock_trial::fault::FaultPlan;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json, json};

use super::{PROCESSES, Plan};
use crate::requirements::Requirements;

/// The value of `--ordinary` that selects no design.
pub const NO_DESIGNS: &str = "none";

/// This is true if `--time-max-s` was not given.
const DEFAULT_BUDGET_FIELD: &str = "has_default_budget";
/// This is true until a run on a target has finished. Other runs show that by the journals of their last stage.
const RUNNING_FIELD: &str = "is_running";
const SIGNIFICANCE_FIELD: &str = "significance_level";
/// The fields that describe the run, and are not options of its command.
const DERIVED_FIELDS: [&str; 7] = [
    DEFAULT_BUDGET_FIELD,
    RUNNING_FIELD,
    SIGNIFICANCE_FIELD,
    "interleaves_delays",
    "omits_map",
    "has_default_sentinels",
    "steady_rate",
];

/// The fields of a `plan.json` as they were written, including any that [`Plan`] does not know.
///
/// Reports repeat them, and `--against` compares them. Everything else reads the [`Plan`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PlanFile(Map<String, Json>);

/// What has produced the rows of a run.
#[derive(Debug)]
pub enum Origin {
    /// A comparison that has ended. Its rows show whether it came to its last stage.
    Comparison,
    /// The comparison that this process is running.
    InProgress,
    /// A comparison on somebody's deployment that has stopped early.
    UnfinishedOnTarget,
    /// A published comparison whose rates are part of the program.
    BuiltIn,
    Faults(FaultPlan),
    /// Another command that writes journals, such as `verify`.
    Other,
}

impl PlanFile {
    pub fn of(plan: &Plan) -> Self {
        let Json::Object(mut fields) = json!(plan) else {
            unreachable!("a struct is serialized as an object");
        };
        if !plan.named.budget {
            fields.insert(DEFAULT_BUDGET_FIELD.to_string(), true.into());
        }
        if plan.named.ordinary && plan.ordinary.is_empty() {
            fields.insert("ordinary".to_string(), json!([NO_DESIGNS]));
        }
        Self(fields)
    }

    /// Marks the run as unfinished, until the file is written again.
    pub fn mark_as_running(&mut self) {
        self.0.insert(RUNNING_FIELD.to_string(), true.into());
    }

    /// Returns the plan of a comparison. A field that is absent or null has its default.
    pub fn plan(&self) -> serde_json::Result<Plan> {
        if self.is_of_faults() {
            return Ok(Plan::default());
        }
        let mut fields = self.0.clone();
        fields.retain(|_, value| !value.is_null());
        if fields.get("ordinary") == Some(&json!([NO_DESIGNS])) {
            fields.remove("ordinary");
        }
        // The measurements of a sale can be reported even if its requirements are not understood.
        if let Some(requirements) = fields.get_mut("requirements")
            && Requirements::deserialize(&*requirements).is_err()
        {
            *requirements = json!({});
        }

        let mut plan: Plan = serde_json::from_value(fields.into())?;
        plan.named.budget = !self.has(DEFAULT_BUDGET_FIELD);
        plan.named.blocks = plan.significance_level.is_none();
        Ok(plan)
    }

    /// Tells which command has written the file.
    pub(crate) fn origin(&self) -> serde_json::Result<Origin> {
        Ok(if self.is_of_faults() {
            Origin::Faults(FaultPlan::deserialize(&self.0)?)
        } else if self.has(RUNNING_FIELD) {
            Origin::UnfinishedOnTarget
        } else if self.has("servers") {
            Origin::Comparison
        } else {
            Origin::Other
        })
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = (&str, &Json)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value))
    }

    /// Returns the fields that an option of the command sets, without those that the run has chosen itself.
    pub fn options(&self) -> impl Iterator<Item = (&str, &Json)> {
        self.fields().filter(|(name, _)| match *name {
            "time_max_s" => !self.has(DEFAULT_BUDGET_FIELD),
            "blocks" => !self.has(SIGNIFICANCE_FIELD),
            name => !DERIVED_FIELDS.contains(&name),
        })
    }

    /// Returns the value of an option, or its default if it is absent, in a form that can be compared.
    pub fn option(&self, name: &str) -> Json {
        let value = match (self.0.get(name).unwrap_or(&Json::Null), name) {
            (Json::Null, "rtt_ms" | "hold_ms" | "extra_statements") => 0.into(),
            (Json::Null, "processes") => PROCESSES.into(),
            (Json::Null, "skus") => 1.into(),
            (Json::Null, "replicated") => false.into(),
            (value, _) => value.clone(),
        };
        // JSON values tell 1 from 1.0.
        value.as_f64().map_or(value, Json::from)
    }

    /// The plan of `verify` has `only` too, but no strategies.
    fn is_of_faults(&self) -> bool {
        self.has("only") && self.has("strategies")
    }

    /// Returns whether a field is present, and neither null nor false.
    fn has(&self, name: &str) -> bool {
        !matches!(
            self.0.get(name),
            None | Some(Json::Null | Json::Bool(false))
        )
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use flashlock_platform::files::read_json;

    use super::*;

    #[test]
    fn a_plan_keeps_every_option_of_a_stored_comparison() {
        let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures");
        let runs = fs::read_dir(fixtures).unwrap();
        let paths = runs.map(|dir| dir.unwrap().path().join("run/plan.json"));
        let paths = Vec::from_iter(paths.filter(|path| path.exists()));
        assert!(!paths.is_empty());

        for path in paths {
            let stored: PlanFile = read_json(&path).unwrap();
            assert!(
                matches!(stored.origin(), Ok(Origin::Comparison)),
                "{path:?}"
            );
            let mut plan = stored.plan().unwrap();
            plan.named.ordinary = stored.has("ordinary");
            assert_eq!(PlanFile::of(&plan), stored, "{path:?}");
        }
    }
}
