//! End-to-end tests of `compare --target`, `check --target` and the k6 script, on services that the
//! commands did not start.

use std::process::Stdio;
use std::time::Duration;

use flashlock_lab::server::flashlock::FLASHLOCK;
use flashlock_lab::server::postgres::POSTGRES;
use flashlock_lab::server::redis::REDIS;
use flashlock_lab::{Lab, Node};
use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::process::Command;
use uuid::Uuid;

use super::{Finished, report_json};

const BINARY: &str = env!("CARGO_BIN_EXE_flashlock");
const TOKEN: &str = "an-operator-token-of-sufficient-length";

/// Two service processes that require a token, on a database of their own.
struct Deployment {
    services: Vec<Node>,
    http: reqwest::Client,
}

impl Deployment {
    async fn start() -> Self {
        let lab = Lab::of_process();
        let postgres = lab.shared(&POSTGRES).await.unwrap();
        let database = format!("target_{}", Uuid::new_v4().simple());
        let env = [
            (
                POSTGRES.option,
                postgres[0].create_database(&database).await.unwrap(),
            ),
            flashlock_lab::option(&lab.shared(&REDIS).await.unwrap()),
            ("FLASHLOCK_BIN", BINARY.to_string()),
            ("FLASHLOCK_ALLOW_CONTROL", "true".to_string()),
            ("FLASHLOCK_OPERATOR_TOKEN", TOKEN.to_string()),
        ];
        let mut services = lab.start(&FLASHLOCK, &env).await.unwrap();
        services.extend(lab.start(&FLASHLOCK, &env).await.unwrap());
        let http = flashlock_platform::http::http_client()
            .no_proxy()
            .build()
            .unwrap();
        Self { services, http }
    }

    fn urls(&self) -> String {
        self.services
            .iter()
            .map(Node::url)
            .collect::<Vec<_>>()
            .join(",")
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(BINARY);
        command
            .args(arguments.split_whitespace())
            .args(["--target", &self.urls()]);
        command.env("FLASHLOCK_OPERATOR_TOKEN", TOKEN);
        command
    }

    async fn audit(&self, activity: &str) -> Finished {
        finish(&mut self.command(&format!("check --activity {activity}"))).await
    }

    async fn get(&self, path: &str) -> Value {
        let request = self
            .http
            .get(self.services[0].url() + path)
            .bearer_auth(TOKEN);
        request.send().await.unwrap().json().await.unwrap()
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let request = self
            .http
            .post(self.services[0].url() + path)
            .bearer_auth(TOKEN);
        let response = request
            .header("idempotency-key", "1")
            .json(&body)
            .send()
            .await;
        response.unwrap().json().await.unwrap()
    }

    async fn activities(&self) -> Vec<Value> {
        let page = self.get("/v1/activities?limit=1000").await;
        page["items"].as_array().unwrap().clone()
    }

    /// Creates a sale with a scarce and an ample SKU, and lets 60 buyers race for the scarce one.
    async fn sell(&self, mut terms: Value) -> String {
        terms["skus"] = json!([{"sku": "tea", "stock": 20}, {"sku": "cup", "stock": 500}]);
        terms["limits"] = json!(false);
        let activity = self.post("/v1/activities", terms).await;
        let id = activity["id"]
            .as_str()
            .unwrap_or_else(|| panic!("{activity}"));

        let path = format!("/v1/activities/{id}/orders");
        let purchase =
            |user| json!({"user_id": format!("u{user}"), "lines": [{"sku": "tea", "quantity": 1}]});
        join_all((0..60).map(|user| self.post(&path, purchase(user)))).await;
        id.to_string()
    }

    /// Runs the k6 script, and returns the id of its activity and k6's metrics.
    async fn run_k6(&self, variables: &[&str]) -> (String, Value) {
        let summary = tempfile::NamedTempFile::new().unwrap();
        let mut k6 = Command::new("k6");
        k6.args([
            "run",
            "--no-usage-report",
            "--quiet",
            "--address=",
            "--summary-export",
        ])
        .arg(summary.path());
        for variable in ["STOCK=100", "RATE=300", "SECONDS=2"]
            .iter()
            .chain(variables)
        {
            k6.args(["-e", variable]);
        }
        k6.env("TARGET", self.urls())
            .env("FLASHLOCK_OPERATOR_TOKEN", TOKEN);
        let Finished { output, .. } = finish(k6.arg("examples/k6/sale.js")).await;

        let (_, rest) = output
            .split_once("--activity ")
            .unwrap_or_else(|| panic!("{output}"));
        let summary: Value = serde_json::from_reader(summary.reopen().unwrap()).unwrap();
        (rest[..36].to_string(), summary["metrics"].clone())
    }
}

async fn finish(command: &mut Command) -> Finished {
    let process = command.output().await.unwrap();
    Finished {
        code: process.status.code(),
        output: String::from_utf8_lossy(&[process.stdout, process.stderr].concat()).into(),
    }
}

#[tokio::test]
async fn a_comparison_on_running_services_leaves_only_closed_and_unpaid_sales() {
    let deployment = Deployment::start().await;
    let bystander = deployment.sell(json!({"strategy": "redis-lua"})).await;
    let bystander_path = format!("/v1/activities/{bystander}");
    let before = deployment.get(&bystander_path).await;
    let out = tempfile::tempdir().unwrap();
    let compare = |extra: &str| {
        let options =
            "compare --strategies redis-lua --batch-max 64 --blocks 1 --stock 20 --crowd 8";
        let mut command = deployment.command(&format!("{options} {extra}"));
        command.arg("--out").arg(out.path());
        command
    };

    let Finished { code, output } = finish(&mut compare("")).await;
    assert!(
        code == Some(2) && output.contains("--create-real-orders"),
        "{output}"
    );
    let Finished { code, output } =
        finish(&mut compare("--create-real-orders --operator-token wrong")).await;
    assert!(code == Some(2) && output.contains("401"), "{output}");
    assert_eq!(deployment.activities().await.len(), 1);

    let Finished { code, output } = finish(&mut compare("--create-real-orders")).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(
        output.contains("Not run") && output.contains("the control"),
        "{output}"
    );
    let report = report_json(out.path());
    assert!(!report.to_string().contains(TOKEN));
    for row in report["results"].as_array().unwrap() {
        let verdicts = ["S1", "S2", "S3", "S4", "S5", "S6"].map(|id| &row["checks"][id]["verdict"]);
        assert_eq!(
            verdicts,
            ["ok", "ok", "ok", "ok", "ok", "not_tried"],
            "{row}"
        );
    }

    assert_eq!(deployment.get(&bystander_path).await, before);
    for activity in deployment
        .activities()
        .await
        .iter()
        .filter(|it| it["id"] != *bystander)
    {
        assert_eq!(activity["state"], "CLOSED");
        let path = format!(
            "/v1/activities/{}/orders?limit=1000",
            activity["id"].as_str().unwrap()
        );
        assert!(
            !deployment
                .get(&path)
                .await
                .to_string()
                .contains(r#""PAID""#)
        );
    }
}

#[tokio::test]
async fn a_rehearsal_sells_copies_and_prints_a_command_that_applies_its_choice() {
    let deployment = Deployment::start().await;
    let skus = json!([
        {"sku": "shoes \"42\"", "stock": 6, "units_per_user_max": 1},
        {"sku": "绿茶", "stock": 20},
        {"sku": "cup", "stock": 4},
    ]);
    let settings = json!({"strategy": "db-version", "skus": skus, "pay_window_s": 77, "opens_at": "2999-01-01T00:00:00Z"});
    let sale = deployment.post("/v1/activities", settings).await;
    let id = sale["id"].as_str().unwrap();
    let rehearse = async |options: &str| {
        finish(&mut deployment.command(&format!("compare --rehearse {options}"))).await
    };

    for (options, expected) in [
        (format!("{id} --strategies etcd"), "whose servers it has"),
        (format!("{id} --stock 50"), "cannot be used with"),
        (format!("{id} --buyers 1000 --rate 1"), "raise --rate"),
        (Uuid::nil().to_string(), "the activity does not exist"),
    ] {
        let Finished { code, output } = rehearse(&options).await;
        assert!(code == Some(2) && output.contains(expected), "{output}");
    }
    assert_eq!(deployment.activities().await.len(), 1);

    let Finished { code, output } =
        rehearse(&format!("{id} --strategies redis-set-nx,db-unique-insert")).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(
        output.contains("fault matrix") && !output.contains(TOKEN),
        "{output}"
    );
    let mut rehearsals = deployment.activities().await;
    rehearsals.retain(|it| it["id"] != id);
    assert_eq!(rehearsals.len(), 2);
    let address = output
        .lines()
        .find(|line| line.contains("/#/compare?sales="))
        .unwrap();
    for rehearsal in &rehearsals {
        let copied = json!([
            rehearsal["rehearsal"],
            rehearsal["state"],
            rehearsal["skus"],
            rehearsal["pay_window_s"]
        ]);
        assert_eq!(copied, json!([true, "CLOSED", skus, 77]));
        let id = rehearsal["id"].as_str().unwrap();
        assert!(address.contains(id));
        let results = deployment
            .get(&format!("/v1/activities/{id}/results"))
            .await;
        assert_eq!(results["speed"]["stock_at_sell_out"], 30, "{results}");
    }

    let patch = output
        .lines()
        .find(|line| line.contains("curl -X PATCH"))
        .unwrap();
    let mut shell = Command::new("sh");
    shell
        .args(["-c", patch])
        .env("FLASHLOCK_OPERATOR_TOKEN", TOKEN)
        .env("no_proxy", "*");
    assert_eq!(finish(&mut shell).await.code, Some(0));
    let changed = deployment.get(&format!("/v1/activities/{id}")).await;
    assert_eq!(
        json!([changed["guard"], changed["phase"]]),
        json!(["fence", "SCHEDULED"])
    );
}

#[tokio::test]
async fn requirements_keep_their_products_on_a_target_and_a_fenced_lock_can_win() {
    let deployment = Deployment::start().await;
    let out = tempfile::tempdir().unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    let requirements = "stock = 30\nskus = 3\nbuyers = 60\npeak_rate_per_s = 60\np99_ms = 20000\ntransactions = \"flashlock\"";
    std::fs::write(&file, requirements).unwrap();
    let mut command = deployment.command("compare --create-real-orders --strategies redis-set-nx");
    command.arg("--requirements").arg(file.path());

    let Finished { code, output } = finish(command.arg("--out").arg(out.path())).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(
        output.contains("Use redis-set-nx") && output.contains("fault matrix"),
        "{output}"
    );
    let activities = deployment.activities().await;
    assert!(
        activities
            .iter()
            .any(|it| it["skus"].as_array().unwrap().len() == 3)
    );
}

#[tokio::test]
async fn an_interrupt_closes_the_activities() {
    let deployment = Deployment::start().await;
    let out = tempfile::tempdir().unwrap();
    let mut command = deployment.command("compare --create-real-orders --rate 5 --stock 1000");
    let mut child = command
        .arg("--out")
        .arg(out.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    while deployment.activities().await.is_empty() {
        assert_eq!(child.try_wait().unwrap(), None);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let pid = Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
    kill_process(pid, Signal::INT).unwrap();

    assert_eq!(child.wait().await.unwrap().code(), Some(130));
    assert!(
        deployment
            .activities()
            .await
            .iter()
            .all(|it| it["state"] == "CLOSED")
    );
}

#[tokio::test]
async fn the_audit_finds_an_oversold_sku_beside_an_unsold_one() {
    let deployment = Deployment::start().await;
    let safe = deployment.sell(json!({"strategy": "redis-lua"})).await;
    let Finished { code, output } = deployment.audit(&safe).await;
    assert!(
        code == Some(0) && output.contains("with 20 orders"),
        "{output}"
    );

    let control = json!({"strategy": "no-lock", "guard": "none", "batch_max": 1});
    let Finished { code, output } = deployment.audit(&deployment.sell(control).await).await;
    assert!(
        code == Some(1) && output.contains("(S1): VIOLATED: tea:"),
        "{output}"
    );

    let Finished { code, output } = deployment.audit(&Uuid::new_v4().to_string()).await;
    assert!(code == Some(2) && output.contains("404"), "{output}");
}

#[tokio::test]
#[ignore = "needs k6"]
async fn k6_runs_the_whole_flow_and_the_audit_catches_the_control() {
    let deployment = Deployment::start().await;
    for variables in [
        &[][..],
        &["STRATEGY=redis-lua", r#"TERMS={"booking":"async"}"#],
    ] {
        let (activity, metrics) = deployment.run_k6(variables).await;
        let count = |name: &str| metrics[name]["count"].as_u64().unwrap_or_default();
        assert_eq!(metrics["checks"]["fails"], 0, "{metrics}");
        assert!(
            count("orders_paid") > 0 && count("orders_booked") >= 100,
            "{metrics}"
        );

        let Finished { code, output } = deployment.audit(&activity).await;
        assert_eq!(code, Some(0), "{output}");
        assert!(
            output.contains(&format!("with {} orders", count("orders_booked"))),
            "{output}"
        );
    }

    let control = [
        "STRATEGY=no-lock",
        r#"TERMS={"guard":"none","batch_max":1}"#,
        "RATE=1000",
    ];
    let (activity, _) = deployment.run_k6(&control).await;
    let Finished { code, output } = deployment.audit(&activity).await;
    assert!(
        code == Some(1) && output.contains("(S1): VIOLATED"),
        "{output}"
    );
}
