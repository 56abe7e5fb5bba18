//! Tests the operator's token that `serve` generates, and `--without-tokens`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use futures::future::join_all;
use reqwest::Method;
use serde_json::Value;

use super::{Service, WITH_TOKENS, refusal};

const FILE: &str = "flashlock.token";

/// Returns the status of a request that only the operator may send.
async fn status(service: &Service, token: &str) -> u16 {
    let response = service.send(Method::GET, "/v1/refunds", token, Value::Null);
    response.await.0.as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_service_admits_only_the_token_in_its_private_file() {
    let service = Service::start(&format!("{WITH_TOKENS}; umask 0"), &[]).await;
    // nginx's `proxy_pass` sends the same request, with the loopback address as its host.
    assert_eq!(status(&service, "").await, 401);

    let file = service.dir.path().join(FILE);
    let token = fs::read_to_string(&file).unwrap();
    assert_eq!(status(&service, token.trim()).await, 200);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let log = service.log();
    assert!(log.contains(file.to_str().unwrap()), "{log}");
    assert!(!log.contains(token.trim()), "{log}");

    let elsewhere = Service::start(WITH_TOKENS, &[]).await;
    assert_eq!(status(&elsewhere, token.trim()).await, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn processes_in_one_directory_share_the_token_whenever_they_start() {
    let dir = tempfile::tempdir().unwrap();
    let before = format!("{WITH_TOKENS}; cd {}", dir.path().display());
    let mut services = join_all((0..3).map(|_| Service::start(&before, &[]))).await;
    let token = fs::read_to_string(dir.path().join(FILE)).unwrap();
    services.push(Service::start(&before, &[]).await);

    for service in &services {
        assert_eq!(status(service, token.trim()).await, 200);
        assert_eq!(status(service, "").await, 401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_file_that_cannot_be_trusted_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let database = format!("--database-url=sqlite:{}/sale.db", dir.path().display());
    for (script, message) in [
        (": >$file", "does not contain a token"),
        ("echo two words >$file", "does not contain a token"),
        ("echo t >$file; chmod 640 $file", "other users have access"),
        ("echo t >$file; chmod 602 $file", "other users have access"),
        (
            "echo t >$file; chown 65534 $file",
            "belongs to another user",
        ),
        ("echo t >target; ln -s target $file", "not a regular file"),
        ("ln -s missing $file", "not a regular file"),
        ("mkfifo $file", "not a regular file"),
        ("mkdir $file", "not a regular file"),
        // Not even root can create a file there.
        ("cd /proc", "start in a writable directory"),
    ] {
        let before = format!("{WITH_TOKENS}; umask 077; file={FILE}; {script}");
        let stderr = refusal(&before, &[&database]).await;
        assert!(
            stderr.contains(FILE) && stderr.contains(message),
            "{script}: {stderr}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_token_is_generated_if_one_is_set_or_none_is_wanted() {
    for (options, anonymous_status) in [
        (&["--without-tokens"][..], 200),
        (&["--caller-token", "c"], 401),
        (&["--without-tokens", "--operator-token", "o"], 401),
    ] {
        let service = Service::start(WITH_TOKENS, options).await;
        assert_eq!(status(&service, "").await, anonymous_status, "{options:?}");
        assert!(!service.dir.path().join(FILE).exists(), "{options:?}");
    }

    let service = Service::start("export FLASHLOCK_WITHOUT_TOKENS=false", &[]).await;
    assert_eq!(status(&service, "").await, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn beyond_loopback_the_api_needs_a_configured_token() {
    for exposure in ["--listen=0.0.0.0:0", "--host=sales.example"] {
        for other in [&[][..], &["--without-tokens"], &["--monitoring-token=m"]] {
            let stderr = refusal(WITH_TOKENS, &[&[exposure], other].concat()).await;
            assert!(stderr.contains("set --operator-token"), "{stderr}");
        }
    }
}

/// Some volumes, such as those of Azure Files and of virtual machines, have no hard links.
#[tokio::test(flavor = "multi_thread")]
async fn the_token_is_generated_on_a_volume_without_hard_links() {
    let without_links = "echo '#include <errno.h>
        int link() { errno = EPERM; return -1; }
        int linkat() { errno = EPERM; return -1; }' | cc -shared -fPIC -x c -o links.so -
        export LD_PRELOAD=$PWD/links.so
        if ln links.so linked 2>/dev/null; then exit 1; fi";
    let service = Service::start(&format!("{WITH_TOKENS}; {without_links}"), &[]).await;
    let token = fs::read_to_string(service.dir.path().join(FILE)).unwrap();
    assert_eq!(status(&service, token.trim()).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_byte_order_mark_is_no_part_of_a_secret() {
    let write = r"umask 077; printf '\xef\xbb\xbfsecret\r\n' | tee flashlock.token >token
        printf '\xef\xbb\xbfsqlite:sale.db\r\n' >url";
    for options in [
        &[][..],
        &["--operator-token-file=token", "--database-url-file=url"],
    ] {
        let service = Service::start(&format!("{WITH_TOKENS}; {write}"), options).await;
        assert_eq!(status(&service, "secret").await, 200, "{options:?}");
    }
}
