//! Runs the examples on clients that the usual generators build from the OpenAPI document.

use flashlock_lab::Lab;
use flashlock_lab::proxy::Point;
use tokio::process::Command;

use crate::service::fault::start_tapped;
use crate::service::shop::Shop;

const TOKEN: &str = "operator";
const WEBHOOK_SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const EXPECTED: &str = "\
retrying after: /problems/outcome-unknown
bought: PENDING_PAYMENT
paid: APPLIED
refunded: CLOSED
queued: ACCEPTED
polled: PENDING_PAYMENT
verified: order.closed
";

async fn stdout(command: &mut Command) -> String {
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

async fn run_example(language: &str) {
    let mut shop = Shop::open("mariadb", 1, "--without-jobs").await;
    let document = tempfile::NamedTempFile::with_suffix(".json").unwrap();
    let description = shop.get(0, "/openapi.json").await.body;
    std::fs::write(&document, description.to_string()).unwrap();
    let mut build = Command::new("examples/clients/build.sh");
    let program = stdout(build.arg(language).arg(document.path())).await;

    let webhook = format!("http://{}:8090", Lab::of_process().address().unwrap());
    let options = format!(
        "--operator-token {TOKEN} --webhook-url {webhook} --webhook-secret {WEBHOOK_SECRET}"
    );
    let (service, tap) = start_tapped(&mut shop, &options).await;
    let lose_the_first_commit = async {
        tap.keep(Point::Answer(&["/* write_stock */"])).await;
        tap.cut();
    };

    let mut example = Command::new(program.trim());
    example
        .args([shop.services[service].url(), webhook])
        .env("FLASHLOCK_OPERATOR_TOKEN", TOKEN)
        .env("FLASHLOCK_WEBHOOK_SECRET", WEBHOOK_SECRET);
    let ((), printed) = futures::join!(lose_the_first_commit, stdout(&mut example));
    assert_eq!(printed, EXPECTED);
    assert_eq!(shop.number("SELECT COUNT(*) FROM orders").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Maven"]
async fn a_generated_java_client_runs_a_sale() {
    run_example("java").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Go"]
async fn a_generated_go_client_runs_a_sale() {
    run_example("go").await;
}
