//! Translates a trial into the settings of its activity.

use serde_json::{Value, json};
use uuid::Uuid;

use super::response::Limits;
use crate::definition::{Trial, Variant, Workload};

/// A payment window that outlasts any run, so that expiring orders do not disturb later trials.
const PAY_WINDOW_S: u32 = 86_400;
/// The highest rate and burst that the service accepts.
const RATE_MAX: u32 = 1_000_000;

pub fn sku_name(number: usize) -> String {
    format!("tea{number}")
}

/// Divides the trial's stock evenly among its SKUs.
fn skus(trial: &Trial) -> Vec<Value> {
    let count = u32::from(trial.load.skus.max(1));
    let stock = |n| trial.load.stock / count + u32::from(n < trial.load.stock % count);
    (0..count)
        .map(|n| json!({"sku": sku_name(n as usize), "stock": stock(n)}))
        .collect()
}

/// Returns the request body that creates the activity for `trial`.
pub(super) fn activity_terms(id: Uuid, trial: &Trial, limits: Limits) -> Value {
    let pay_window_s = match trial.workload {
        Workload::Expiry { pay_window_s } => pay_window_s,
        _ => PAY_WINDOW_S,
    };
    let mut terms = json!({
        "id": id,
        "strategy": trial.strategy(),
        "batch_max": trial.batch_max(),
        "limits": limits != Limits::Off,
        "pay_window_s": pay_window_s,
        "booking": trial.booking(),
        "skus": skus(trial),
    });
    if trial.strategy().has_lock() {
        terms["guard"] = json!(trial.guard());
        if let Some(ttl_ms) = trial.configuration().lease_ms {
            terms["lock"] =
                json!({"ttl_ms": ttl_ms, "watchdog": !trial.configuration().is_unrenewed});
        }
    }
    if let Limits::PerSku { rate_per_s } = limits {
        let burst = rate_per_s.div_ceil(4);
        terms["rate_limits"] = json!({"per_sku": {"rate_per_s": rate_per_s, "burst": burst}});
    }

    match trial.variant() {
        Some(Variant::SkuLocks) => terms["lock"]["scope"] = json!("sku"),
        Some(Variant::Gate) => terms["gate"] = json!("redis-lua"),
        Some(Variant::DeductOnPayment) => terms["deduct"] = json!("on-payment"),
        Some(Variant::SharedLimits) => {
            let rate = json!({"rate_per_s": RATE_MAX, "burst": RATE_MAX});
            terms["rate_limits"] = json!({"per_user": rate, "per_sku": rate, "shared": true});
        }
        _ => {}
    }
    terms
}
