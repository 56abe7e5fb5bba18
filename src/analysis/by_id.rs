//! Messages about things that other modules define, looked up by their ids in `ids.ftl`.

use flashlock_document::text::{Text, text};
use flashlock_service::domain::strategy::StrategyKind;

use crate::MESSAGES;

/// Returns the situations that a strategy suits.
pub(crate) fn use_case(strategy: StrategyKind) -> Text {
    message(format!("use-case-{strategy}"))
}

/// Says how a strategy protects the stock, in one sentence.
pub(crate) fn mechanism(strategy: StrategyKind) -> Text {
    message(format!("mechanism-{strategy}"))
}

/// Returns the name of the invariant `id`.
pub(crate) fn invariant(id: &str) -> Text {
    message(format!("invariant-{id}"))
}

/// Returns the name of the invariant `id`, followed by the id.
pub fn invariant_with_id(id: &str) -> Text {
    text!("qualified", name = invariant(id), qualifier = id)
}

/// Returns the column heading of a metric.
pub(crate) fn metric(name: &str) -> Text {
    message(format!("metric-{name}"))
}

/// Returns the label of a field of `plan.json` or `environment.json`, which defaults to its name.
pub fn field(name: &str) -> Text {
    find(format!("field-{name}")).unwrap_or_else(|| name.into())
}

/// Returns the label of a durability class, which defaults to its name.
pub(crate) fn durability(class: &str) -> Text {
    find(format!("durability-{class}")).unwrap_or_else(|| class.into())
}

/// Returns the label of a fault, which defaults to its name.
pub fn fault(name: &str) -> Text {
    find(format!("fault-{name}")).unwrap_or_else(|| name.into())
}

/// Returns the cause of overselling that a fault stands for. Similar faults share one.
pub(crate) fn cause(fault_name: &str) -> Text {
    let cause = match fault_name {
        "holder_pause" | "long_work" | "long_work_unrenewed" => "stall",
        "lock_blackhole" | "zk_leader_partition" | "etcd_leader_partition" => "partition",
        "redis_empty" | "redis_kill_aof_tail" | "evict" | "redlock_amnesia" | "zk_node_deleted" => {
            "lost-key"
        }
        other => other,
    };
    find(format!("cause-{cause}")).unwrap_or_else(|| fault(fault_name))
}

/// Returns the label of an injection point, which defaults to its name.
pub fn point(name: &str) -> Text {
    find(format!("point-{name}")).unwrap_or_else(|| name.into())
}

/// Returns the label of a server, which defaults to its name.
pub fn server(name: &str) -> Text {
    find(format!("server-{name}")).unwrap_or_else(|| name.into())
}

/// Returns the reason for the expected result of the fault scenario `FAULT.STRATEGY.GUARD.POINT`.
///
/// Many scenarios share a reason, so the key is the longest prefix of
/// `scenario-FAULT-GUARD-POINT-STRATEGY` that the catalogue has.
pub(crate) fn scenario_reason(name: &str) -> Option<Text> {
    let parts: Vec<_> = name.split('.').collect();
    let [fault, strategy, guard, point] = parts[..] else {
        return None;
    };

    let strategy = strategy.replace('+', "-");
    let path = [fault, guard, point, &strategy];
    (1..=path.len())
        .rev()
        .find_map(|length| find(format!("scenario-{}", path[..length].join("-"))))
}

fn find(key: String) -> Option<Text> {
    MESSAGES.contains(&key).then(|| message(key))
}

fn message(key: String) -> Text {
    MESSAGES.message(key, Vec::new())
}
