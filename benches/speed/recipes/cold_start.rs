//! Measures the first sale of new processes, with and without the warm-up that the guide prints.

use tokio::process::Command;
use tokio::time::Instant;

use super::sale::{SALE, Sale, Sample, Testbed};
use super::shop::{Design, Shop};
use super::{COLUMNS, print_headings, print_row, ratios};
use crate::java_spike::DELAY_MS;
use crate::{Outcome, Row};

const PAGE: &str = "examples/guides/convert-a-shop.md";

pub async fn cold_start(rounds: usize) -> Outcome<Vec<Row>> {
    let testbed = Testbed::start().await?;
    testbed.servers.set_delay(DELAY_MS);
    let start = async |options| Shop::start(Design::Batch, testbed.servers.delayed, options).await;

    let mut cold = Vec::new();
    let mut warmed = Vec::new();
    for _ in 0..rounds {
        cold.push(testbed.sell(&start(&[]).await?, SALE).await?);

        let shop = start(&["--shop.rehearse=true"]).await?;
        warm_as_printed(&testbed, &shop).await?;
        warmed.push(testbed.sell(&shop, SALE).await?);
    }

    print_headings(&COLUMNS);
    print_row("cold", &COLUMNS, &cold);
    print_row("warmed", &COLUMNS, &warmed);
    Ok(vec![Row::at_most(
        "p99 of the first sale after the guide's warm-up / without it",
        ratios(&warmed, &cold, Sample::answer_p99_s),
        0.25,
    )])
}

/// Runs the page's command on each process, with this shop's parameters.
async fn warm_as_printed(testbed: &Testbed, shop: &Shop) -> Outcome<()> {
    let page = std::fs::read_to_string(PAGE)?;
    let mut blocks = page.split("```").filter_map(|it| it.strip_prefix("sh\n"));
    let printed = blocks.find(|block| block.starts_with("curl"));
    let printed = printed.ok_or(format!("{PAGE} has no curl command"))?;

    let sold_out = Sale { stock: 0, ..SALE };
    let product = testbed.create_product(shop, sold_out).await?.id;
    for address in &shop.addresses {
        let command = printed
            .replace("127.0.0.1:8080", &address.to_string())
            .replace("product=999", &format!("product={product}&user=1"))
            .replace("X-User: 1", "Idempotency-Key: k");
        let started = Instant::now();
        let output = Command::new("sh").args(["-c", &command]).output().await?;
        let statuses = String::from_utf8(output.stdout)?;
        if statuses.split_whitespace().skip(1).ne(["409"]) {
            return Err(format!("the warm-up received {statuses}").into());
        }
        println!("A warm-up took {:.0} s", started.elapsed().as_secs_f64());
    }
    Ok(())
}
