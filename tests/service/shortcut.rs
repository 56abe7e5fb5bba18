//! A purchase gets the same response from the shortcut as from the router.

use std::collections::BTreeSet;

use serde_json::Value;

use super::edge::Service;

const ACTIVITY: &str = "0a000000-0000-4000-8000-00000000000b";
const BODY: &str = r#"{"user_id": "USER", "lines": [{"sku": "tea", "quantity": 1}]}"#;
const PURCHASE: &str = "POST PREFIX/v1/activities/ACTIVITY/orders HTTP/1.1\r\n\
    Host: localhost\r\n\
    Authorization: Bearer caller-token\r\n\
    Idempotency-Key: k\r\n\
    Content-Type: application/json\r\n\
    Content-Length: LENGTH\r\n\
    Connection: close\r\n\r\n";

/// A part of [`PURCHASE`] or [`BODY`], its replacement, and the status that results.
type Variation = (&'static str, &'static str, u16);

const MEDIA_TYPES: &[(&str, u16)] = &[
    ("application/json", 201),
    ("application/json ; charset=utf-8", 201),
    ("application/json\t;\tcharset=\"UTF-8\"", 201),
    ("APPLICATION/Json;charset=latin1", 201),
    ("application/json;", 201),
    ("application/json;;", 201),
    ("application/json; charset", 201),
    ("application/json; charset = utf-8", 201),
    ("application/json; a=\"unclosed", 201),
    ("application/json\r\nContent-Type: text/plain", 201),
    ("text/plain\r\nContent-Type: application/json", 415),
    ("application/json; a=é", 415),
    ("application/json, text/plain", 415),
    ("application/problem+json", 415),
    ("application/jsonp", 415),
    ("application / json", 415),
    ("text/json", 415),
    ("*/*", 415),
    ("; application/json", 415),
    ("", 415),
];

const VARIATIONS: &[Variation] = &[
    ("Content-Type: application/json\r\n", "", 415),
    ("POST", "PUT", 405),
    ("POST", "post", 405),
    ("HTTP/1.1", "HTTP/1.0", 201),
    ("/orders", "/orders?", 201),
    ("/orders", "/orders?a=%zz&a", 201),
    ("/orders", "/orders#a", 201),
    ("/orders", "/orders/", 404),
    ("/orders", "//orders", 404),
    ("/orders", "/Orders", 404),
    ("/orders", "/%6frders", 404),
    ("/orders", "/orders/orders", 404),
    ("ACTIVITY", "0A000000-0000-4000-8000-00000000000B", 201),
    ("ACTIVITY", "0a00000000004000800000000000000b", 201),
    ("ACTIVITY", "urn:uuid:ACTIVITY", 201),
    ("ACTIVITY", "{ACTIVITY}", 201),
    ("ACTIVITY", "%30a000000-0000-4000-8000-00000000000b", 201),
    ("ACTIVITY", "0a000000-0000-4000-8000-00000000000c", 404),
    ("ACTIVITY", "ACTIVITY0", 400),
    ("PREFIX", "http://localhostPREFIX", 201),
    (
        "PREFIX/v1/activities/ACTIVITY/orders HTTP/1.1\r\nHost: localhost",
        "http://localhostPREFIX/v1/activities/ACTIVITY/orders HTTP/1.1",
        201,
    ),
    ("Host: localhost\r\n", "", 421),
    ("localhost", "LOCALHOST:1", 201),
    ("localhost", "shop.example", 421),
    ("Connection", "Origin: http://localhost\r\nConnection", 201),
    ("Connection", "Origin: null\r\nConnection", 403),
    (
        "Connection",
        "Sec-Fetch-Site: cross-site\r\nConnection",
        403,
    ),
    ("Connection", "Accept: text/html\r\nConnection", 201),
    ("Connection", "Content-Encoding: gzip\r\nConnection", 201),
    ("caller-token", "operator-token", 201),
    ("caller-token", "payment-token", 403),
    ("caller-token", "wrong", 401),
    ("Authorization: Bearer caller-token\r\n", "", 401),
    ("Key: k", "Key: k\r\nIdempotency-Key: é", 201),
    ("Key: k", "Key: é", 400),
    ("Key: k", "Key:", 400),
    ("Idempotency-Key: k\r\n", "", 400),
    ("Content-Length: LENGTH", "Transfer-Encoding: chunked", 201),
    (BODY, "", 400),
    (BODY, "null", 400),
    (BODY, r#"["USER", [["tea", 1]]]"#, 400),
    ("{\"user_id", "\r\n\t {\"user_id", 201),
    ("{\"user_id", "\u{feff}{\"user_id", 201),
    ("user_id", r"user\u005fid", 201),
    ("USER", r"USER\u0000", 400),
    ("USER", r"USER\ud800", 400),
    ("]}", "]} \n", 201),
    ("]}", "]}{}", 400),
    ("]}", "],}", 400),
    ("]}", "]", 400),
    ("]}", r#"], "user_id": "bob"}"#, 400),
    ("]}", r#"], "user_id": null}"#, 400),
    ("]}", r#"], "note": 1}"#, 400),
    ("]}", r#"], "note": null}"#, 400),
    ("\": 1", "\": 1.0", 400),
    ("\": 1", "\": \"1\"", 400),
    ("\": 1", "\": 0", 400),
    ("\": 1", "\": 11", 400),
    ("\": 1", "\": 99999999999999999999", 400),
    ("tea", "cup", 400),
];

/// What must not depend on the code that responds.
#[derive(Debug, PartialEq)]
struct Response {
    status: u16,
    header_names: BTreeSet<String>,
    body: Value,
}

impl Response {
    fn parse(text: &str) -> Self {
        let (head, body) = text.split_once("\r\n\r\n").expect(text);
        let names = head.lines().filter_map(|line| line.split_once(':'));
        let mut body: Value = serde_json::from_str(body).expect(text);
        for time in ["created_at", "pay_deadline"] {
            body.as_object_mut().unwrap().remove(time);
        }
        Self {
            status: head.split(' ').nth(1).unwrap().parse().unwrap(),
            header_names: names.map(|(name, _)| name.to_string()).collect(),
            body,
        }
    }
}

/// A service with the activity. It has no shortcut if it has a prefix.
struct Target {
    service: Service,
    prefix: &'static str,
}

impl Target {
    async fn start(prefix: &'static str) -> Self {
        let tokens = "export FLASHLOCK_OPERATOR_TOKEN=operator-token \
            FLASHLOCK_CALLER_TOKEN=caller-token FLASHLOCK_PAYMENT_TOKEN=payment-token";
        let service = Service::start(tokens, &["--base-path", &format!("{prefix}/")]).await;
        let target = Self { service, prefix };

        // The other routes accept the same media types as a purchase.
        let head = PURCHASE
            .replace("/ACTIVITY/orders", "")
            .replace("caller", "operator")
            .replace("json", "json ; charset=utf-8");
        let activity = format!(
            r#"{{"id": "{ACTIVITY}", "strategy": "db-conditional-update", "limits": false,
                 "skus": [{{"sku": "tea", "stock": 100000}}]}}"#
        );
        assert_eq!(target.send(&head, &activity).await.status, 201);
        target
    }

    async fn send(&self, head: &str, body: &str) -> Response {
        let head = head
            .replace("PREFIX", self.prefix)
            .replace("ACTIVITY", ACTIVITY)
            .replace("LENGTH", &body.len().to_string());
        let request = if head.contains("chunked") {
            format!("{head}{:x}\r\n{body}\r\n0\r\n\r\n", body.len())
        } else {
            format!("{head}{body}")
        };
        Response::parse(&self.service.exchange(request.as_bytes()).await)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shortcut_and_the_router_agree_on_unusual_requests() {
    let shortcut = Target::start("").await;
    let router = Target::start("/sale").await;
    let mut users = 0..;
    let mut compare = async |head: &str, body: &str| {
        let body = body.replace("USER", &format!("u{}", users.next().unwrap()));
        let response = shortcut.send(head, &body).await;
        assert_eq!(response, router.send(head, &body).await, "{head}{body}");
        if response.status == 201 {
            let replay = shortcut.send(head, &body).await;
            assert_eq!(replay, router.send(head, &body).await, "{head}{body}");
        }
        response.status
    };

    for (media_type, status) in MEDIA_TYPES {
        let head = PURCHASE.replace("application/json", media_type);
        assert_eq!(compare(&head, BODY).await, *status, "{media_type}");
    }
    for (part, replacement, status) in VARIATIONS {
        let head = PURCHASE.replace(part, replacement);
        let body = BODY.replace(part, replacement);
        assert!(head != PURCHASE || body != BODY, "{part} does not occur");
        assert_eq!(compare(&head, &body).await, *status, "{head}{body}");

        // With two oddities, the order of the checks has to agree too.
        for media_type in ["application/json ; charset=utf-8", "application/a+json"] {
            compare(&head.replace("application/json", media_type), &body).await;
        }
    }
}
