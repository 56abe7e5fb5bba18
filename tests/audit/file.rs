//! A wrong shop file gets an error with its line and its fix.

use std::process::Command;

use super::{FLASHLOCK, PYTHON_SHOP, Variant, audit};
use crate::docs::read;

/// Replaces `old` with `new`, and expects `message` for the first line that contains `at`.
#[track_caller]
fn assert_refused(old: &str, new: &str, at: &str, message: &str) {
    let variant = Variant::of(PYTHON_SHOP, &[(old, new)]);
    let run = audit(
        variant.path(),
        &[("DESIGN", "conditional-update")],
        "--only setup",
        2,
    );
    let line = read(variant.path())
        .lines()
        .position(|line| line.contains(at))
        .unwrap()
        + 1;
    run.assert_prints(&format!("variant.toml:{line}: "));
    run.assert_prints(message);
}

#[test]
fn mistakes_in_the_text_are_found_before_anything_starts() {
    for [old, new, at, message] in [
        [
            "expect = 201",
            "expects = 201",
            "expects",
            "unknown field `expects`",
        ],
        [
            "expect = 201",
            "expect = \"created\"",
            "expect =",
            "write a status such as 409",
        ],
        [
            "[[purchase]]",
            "[purchase]",
            "[purchase]",
            "double brackets",
        ],
        ["\"/id\"", "\"$.data.id\"", "capture", "write \"/data/id\""],
        [
            "{{user}}",
            "{{buyer}}",
            "{{buyer}}",
            "use one of: base_url, email, key, phone, quantity, stock",
        ],
        [
            "{{user}}",
            "{{env.FLASHLOCK_UNSET}}",
            "UNSET",
            "which is not set",
        ],
        [
            "redis = true",
            "redis_password = \"x\"",
            "redis_password",
            "needs `redis = true`",
        ],
        [
            "{{redis_url}}",
            "{{rabbitmq_url}}",
            "rabbitmq_url",
            "needs `rabbitmq = true`",
        ],
        [
            "[env]",
            "[processes.worker]\nstart = \"true\"\ncount = 3\n[env]",
            "[processes",
            "at most 2",
        ],
        ["redis = true", "", "redis_url", "needs `redis = true`"],
        [
            "\"postgres\"",
            "\"oracle\"",
            "oracle",
            "must be \"postgres\"",
        ],
        [
            "post = \"/orders\"",
            "post = \"http://localhost/orders\"",
            "[[purchase]]",
            "starts with /",
        ],
        [
            "expect = 201",
            "poll_s = 5",
            "[[purchase]]",
            "`poll_s` needs `expect`",
        ],
        [
            "ready = \"/stock\"",
            "timeout_s = 0",
            "timeout_s",
            "between 1 and 600",
        ],
    ] {
        assert_refused(old, new, at, message);
    }
}

#[test]
fn mistakes_about_the_shop_are_found_by_the_first_purchases() {
    for [old, new, at, message] in [
        [
            "post = \"/orders\"",
            "post = \"/buy\"",
            "[[purchase]]",
            "POST /buy → 404",
        ],
        [
            "refused = 409",
            "refused = 410",
            "[[purchase]]",
            "describe it in `refused`",
        ],
        [
            "\"/id\"",
            "\"/number\"",
            "[[purchase]]",
            "lacks the value to capture as `order`",
        ],
        [
            "SELECT COUNT(*) FROM orders WHERE",
            "VALUES (0), (0) --",
            "sold =",
            "but got 2 rows",
        ],
        [
            "state <> 'cancelled'",
            "state = 'paid'",
            "sold =",
            "`sold` counts 0 instead of 1",
        ],
        [
            "\"{{stock}}\"",
            "5",
            "left =",
            "`left` is 5 after the [[stock]] steps",
        ],
    ] {
        assert_refused(old, new, at, message);
    }
}

#[test]
fn a_shop_that_does_not_start_shows_its_output() {
    let variant = Variant::of(
        PYTHON_SHOP,
        &[("python3 shop.py {{port}}", "echo no such module; exit 7")],
    );
    let run = audit(variant.path(), &[], "", 2);
    run.assert_prints("`start` ended with status 7");
    run.assert_prints("no such module");
    assert_eq!(read(run.file("shop-A.log")), "no such module\n");
}

#[test]
fn init_writes_a_file_and_overwrites_none() {
    let dir = tempfile::tempdir().unwrap();
    let init = || {
        Command::new(FLASHLOCK)
            .args(["audit", "--init"])
            .current_dir(&dir)
            .output()
            .unwrap()
    };
    let path = dir.path().join("shop.toml");
    assert!(init().status.success());
    assert!(read(&path).contains("[[purchase]]"));

    std::fs::write(&path, "mine").unwrap();
    assert_eq!(init().status.code(), Some(2));
    assert_eq!(read(&path), "mine");
}
