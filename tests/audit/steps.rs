//! Steps pass values between requests, SQL, Redis and commands.

use super::{audit, audit_variant, with_more_designs};
use crate::docs::read;

const AWKWARD_TEXT: &str = "it's \"a\\b\"; $(echo x) `y`\nDEL 茶 {{user}} --";
const ROUND_TRIP: &str = r#"
[[login]]
run = "cat awkward.txt"
capture = { a = "" }
[[login]]
redis = """SET "note {{phone}}" {{a}}
GET 'note {{phone}}'"""
capture = { b = "" }
[[login]]
sql = "SELECT '{{b}}' AS quoted, {{b}} AS bare"
capture = { c = "/quoted", d = "/bare" }
[[login]]
run = """printf '%s|' {{c}} "{{d}}" '{{d}}' {{phone}} {{email}} {{trial_index}} > seen.txt"""
[books]"#;

#[test]
fn captured_text_stays_text_in_sql_redis_and_the_shell() {
    let expect = r#"expect = { not = 500, json = { "/id" = { not = 0 } } }"#;
    let variant = with_more_designs(&[("[books]", ROUND_TRIP), ("expect = 201", expect)]);
    variant.write("awkward.txt", AWKWARD_TEXT);
    for database in ["postgres", "mariadb"] {
        audit(
            variant.path(),
            &[],
            &format!("--only setup --database {database}"),
            0,
        );
        let seen = read(variant.0.path().join("seen.txt"));
        let seen: Vec<_> = seen.split('|').collect();
        assert_eq!(seen[..3], [AWKWARD_TEXT; 3]);
        assert!(
            seen[3].len() == 11 && seen[3].parse::<u64>().is_ok(),
            "{seen:?}"
        );
        assert!(seen[4].ends_with("@example.com"), "{seen:?}");
        assert_eq!(seen[5], "2");
    }
}

#[test]
fn a_request_to_every_process_clears_their_sold_out_flags() {
    let flag = ("[env]", "[env]\nMIDDLEWARE = \"sold_out_flag\"");
    audit_variant("conditional-update", &[flag], "--only interleaving", 2)
        .assert_prints("every_process = true");
    let everywhere = ("put = \"/stock\"", "put = \"/stock\"\nevery_process = true");
    let run = audit_variant("conditional-update", &[flag, everywhere], "--only rush", 0);
    assert!(run.findings().is_empty(), "{}", run.output);
}
