//! Measures what a lock per SKU and segmented stock gain over the designs that they refine.

use std::time::Duration;

use serde_json::{Value, json};

use super::load::Load;
use super::sale::{Sale, Setup};
use super::{Outcome, Row, median};

const WARM_UP: Duration = Duration::from_millis(500);
const ROUND: Duration = Duration::from_secs(2);
/// Adds 5 ms to each stock write, which happens under the lock.
const SLOW_WRITES: &str = "
    CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_sleep(0.005); RETURN NEW; END';
    CREATE TRIGGER slow BEFORE UPDATE OF available ON activity_sku
        FOR EACH ROW EXECUTE FUNCTION slow()";

struct Pair {
    name: &'static str,
    baseline: Value,
    design: Value,
    skus: u64,
    connections: usize,
    /// SQL that runs before the load.
    preparation: Option<&'static str>,
    target: f64,
}

pub async fn designs(rounds: usize) -> Outcome<Vec<Row>> {
    let locked =
        |scope| json!({"strategy": "redis-set-nx", "batch_max": 1, "lock": {"scope": scope}});
    let pairs = [
        Pair {
            name: "8 SKUs, 5 ms under the lock: lock per SKU / one lock",
            baseline: locked("activity"),
            design: locked("sku"),
            skus: 8,
            connections: 64,
            preparation: Some(SLOW_WRITES),
            target: 4.0,
        },
        Pair {
            name: "batch_max 1: db-buckets / db-conditional-update",
            baseline: json!({"batch_max": 1}),
            design: json!({"strategy": "db-buckets", "batch_max": 1}),
            skus: 1,
            connections: 64,
            preparation: None,
            target: 2.0,
        },
        Pair {
            name: "default batching: db-buckets / db-conditional-update",
            baseline: json!({}),
            design: json!({"strategy": "db-buckets"}),
            skus: 1,
            connections: 256,
            preparation: None,
            target: 1.0,
        },
    ];

    let mut rows = Vec::new();
    for pair in pairs {
        rows.push(pair.compare(rounds).await?);
    }
    Ok(rows)
}

impl Pair {
    /// Measures both sides in each round. They take turns to go first.
    async fn compare(&self, rounds: usize) -> Outcome<Row> {
        let mut baseline = Vec::new();
        let mut design = Vec::new();
        for round in 0..rounds {
            let mut sides = [(&self.baseline, &mut baseline), (&self.design, &mut design)];
            sides.rotate_left(round % 2);
            for (terms, rates) in sides {
                rates.push(self.booked_per_s(terms).await?);
            }
        }

        println!(
            "{}: {:.0} / {:.0} orders/s",
            self.name,
            median(&design),
            median(&baseline)
        );
        let ratios = design
            .iter()
            .zip(&baseline)
            .map(|(design, baseline)| design / baseline);
        Ok(Row::at_least(self.name, ratios.collect(), self.target))
    }

    async fn booked_per_s(&self, terms: &Value) -> Outcome<f64> {
        let setup = Setup {
            terms: terms.clone(),
            skus: Some(self.skus),
            ..Setup::default()
        };
        let mut sale = Sale::open(setup).await?;
        if let Some(sql) = self.preparation {
            sqlx::raw_sql(sql).execute(&mut sale.database).await?;
        }

        let load = |duration| Load {
            connections: self.connections,
            ..Load::lasting(duration)
        };
        sale.buy(load(WARM_UP)).await?;
        Ok(sale.buy(load(ROUND)).await?.expect_only(&[201])?.per_s(201))
    }
}
