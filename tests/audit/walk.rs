//! The random walk finds the bugs that need no race, and passes correct shops of any shape.

use serde_json::Value;

use super::{
    CART_SHOP, PYTHON_SHOP, Run, Variant, audit, audit_carts, audit_design, audit_variant,
    cart_section,
};
use crate::docs::read;

const PAYMENT_SHOP: &str = "examples/shops/python/carts-at-payment.toml";

#[track_caller]
fn assert_shrunk(run: &Run, finding: &str, steps: u64, stock: u64) {
    run.assert_findings(&[finding]);
    let sequence = &run.report()["findings"][0]["sequence"];
    assert_eq!(
        [&sequence["steps"], &sequence["initial_stock"]],
        [steps, stock],
        "{}",
        run.output
    );
}

/// Leaves out the actions after `reopen`, because the number of walks grows with the square of the features.
#[track_caller]
fn audit_briefly(file: &str, env: &[(&str, &str)], options: &str, status: i32) -> Run {
    let later_actions = cart_section("[[actions.refund]]", "[invariants]");
    let changes = [(&*later_actions, ""), (", \"cup\"]", "]\nquantity_max = 1")];
    audit(Variant::of(file, &changes).path(), env, options, status)
}

fn all_actions() -> String {
    cart_section("[[actions.reopen]]", "[invariants]")
}

#[test]
fn two_lines_that_are_checked_alone_oversell_a_stock_of_one() {
    let run = audit_briefly(
        CART_SHOP,
        &[("DESIGN", "lines-checked-alone")],
        "--only walk --database mariadb",
        1,
    );
    assert_shrunk(&run, "defect oversold sum-lines", 1, 1);
    run.assert_prints("1. Buyer 1 orders 1 × tea, 1 × tea → 2 sold, -1 left");
}

#[test]
fn restocking_an_unpaid_order_shows_in_two_steps() {
    let run = audit_briefly(PAYMENT_SHOP, &[], "--only walk", 1);
    assert_shrunk(&run, "defect books-disagree return-only-taken", 2, 1);
}

#[test]
fn reopening_without_stock_shows_in_three_steps_and_can_be_replayed() {
    let run = audit_briefly(CART_SHOP, &[], "--only walk", 1);
    assert_shrunk(&run, "defect books-disagree take-stock", 3, 1);
    run.assert_prints("Step 3 (“reopen”) changed the units left by 0 instead of -1.");

    let replay = format!("--replay {}", run.file("replay-1.json").display());
    assert_shrunk(
        &audit(CART_SHOP, &[], &replay, 1),
        "defect books-disagree take-stock",
        3,
        1,
    );
    audit(CART_SHOP, &[("DESIGN", "take-at-order")], &replay, 0).assert_prints("✓ No defect found");
    audit(PYTHON_SHOP, &[], &replay, 2).assert_prints("does not describe this walk's \"reopen\"");
}

#[test]
fn a_cart_that_is_ordered_twice_breaks_its_promise() {
    let run = audit_briefly(
        CART_SHOP,
        &[("DESIGN", "cart-ordered-twice")],
        "--only walk,second-tab,double-click",
        1,
    );
    assert_shrunk(&run, "defect duplicate-order consume-cart", 2, 2);
    run.assert_prints("One cart was checked out twice");
}

#[test]
fn the_twins_pass_with_every_action_tested() {
    for (file, design, database) in [
        (CART_SHOP, "take-at-order", "postgres"),
        (PAYMENT_SHOP, "take-at-payment", "mariadb"),
    ] {
        // The walks get a quarter of the limit, which must not cut them short on a slow machine.
        let options = format!(
            "--only walk,actions,second-tab --strict --database {database} --time-max-s 3600"
        );
        let run = audit(file, &[("DESIGN", design)], &options, 0);
        run.assert_prints("✓ No defect found");
        for action in run.report()["walk"]["actions"].as_array().unwrap() {
            assert!(
                action["succeeded"].as_u64() >= Some(10) && action["raced"] != 0,
                "{design}: {action}"
            );
        }
    }
}

#[test]
fn a_bug_that_shows_in_sequence_is_reported_once_and_keeps_its_accepted_names() {
    let options =
        "--only walk,sequence,double-cancel,cancel-pay,cancel-buy --accept oversold:double-cancel";
    let run = audit_variant("double-restock", &[], options, 0);
    assert_shrunk(&run, "defect books-disagree return-only-taken", 2, 1);
}

#[test]
fn without_a_counter_new_buyers_show_what_is_left() {
    let run = audit_variant("double-restock", &[("left = ", "# ")], "--only walk", 1);
    assert_shrunk(&run, "defect oversold return-only-taken", 3, 1);
}

#[test]
fn a_seed_repeats_its_walks() {
    let walks = |seed: u32| {
        let run = audit_design(
            "conditional-update",
            &format!("--only walk --seed {seed}"),
            0,
        );
        let history = read(run.file("history.ndjson"));
        Vec::from_iter(
            history
                .lines()
                .map(|line| serde_json::from_str::<Value>(line).unwrap()["trial"]["trial"].clone()),
        )
    };
    let first = walks(7);
    assert_eq!(first, walks(7));
    assert_ne!(first, walks(8));
}

const BOOKS_WITH_HELD: &str = "[books]\nheld = \"SELECT SUM(quantity) FROM cart_line JOIN cart ON id = cart_id WHERE state = 'open' AND product = '{{product}}'\"";

#[test]
fn an_action_on_a_cart_must_return_the_units_that_it_removes() {
    let audit_removal = |restock: &str, status| {
        let action = format!(
            r#"[[actions.empty-cart]]
            on = "cart"
            sql = "{restock} DELETE FROM cart_line WHERE cart_id = '{{{{cart}}}}'"
            "#
        );
        let changes = [
            (&*all_actions(), &*action),
            ("[books]", BOOKS_WITH_HELD),
            (", \"cup\"]", "]\nquantity_max = 1"),
        ];
        audit_carts("HoldInCart", &changes, "--only walk --strict", status)
    };
    let run = audit_removal("", 1);
    run.assert_finds("defect lost-unit");
    run.assert_prints("(“empty-cart”)");

    let restock = "UPDATE product SET stock = stock + \
        (SELECT COUNT(*) FROM cart_line WHERE cart_id = '{{cart}}' AND product = id);";
    audit_removal(restock, 0).assert_findings(&[]);
}

#[test]
fn units_in_a_carts_hold_are_not_lost() {
    for books in ["[books]", BOOKS_WITH_HELD] {
        audit_carts(
            "HoldInCart",
            &[(&all_actions(), ""), ("[books]", books)],
            "--only walk",
            0,
        )
        .assert_findings(&[]);
    }
}

#[test]
fn a_file_need_not_say_that_the_stock_is_taken_at_payment() {
    // `sold` still counts unpaid orders.
    let changes = [(&*all_actions(), ""), ("[[pay]]", "[[purchase]]")];
    audit_carts("CancelPaidToo", &changes, "--only walk", 0).assert_findings(&[]);
    let run = audit_carts("AlwaysRestock", &changes, "--only walk", 1);
    assert_shrunk(&run, "defect books-disagree return-only-taken", 2, 1);
}

#[test]
fn a_buyer_abandons_an_unpaid_order_and_starts_again() {
    let changes = [
        (&*all_actions(), ""),
        ("[[purchase]]", "[[login]]"),
        (", \"cup\"]", "]\nstock_taken = \"payment\""),
        ("'pending', 'paid'", "'paid'"),
    ];
    let run = audit_carts("RestockAbandoned", &changes, "--only walk", 1);
    assert_eq!(
        run.report()["findings"][0]["sequence"]["steps"],
        2,
        "{}",
        run.output
    );
    run.assert_prints("2. Buyer 1 orders");
}

#[test]
fn a_refund_that_ignores_the_quantity_loses_a_unit() {
    let others = cart_section("[[actions.pass-deadline]]", "[invariants]");
    let run = audit_carts("RefundOneUnit", &[(&others, "")], "--only walk", 1);
    assert_shrunk(&run, "defect lost-unit return-stock", 3, 2);
}

#[test]
fn the_total_follows_the_actions_that_change_it() {
    let actions = r#"[[actions.write-off]]
        post = "/orders/{{order}}/refund"
        restocks = false
        [[actions.count]]
        sql = "UPDATE product SET stock = {{quantity}} WHERE id = '{{product}}'"
        sets = "{{quantity}}"
        [[actions.remove]]
        sql = "UPDATE product SET stock = stock - {{quantity}} WHERE id = '{{product}}' AND stock >= {{quantity}}"
        adds = "-{{quantity}}"
        "#;
    audit_carts(
        "WriteOff",
        &[(&all_actions(), actions)],
        "--only walk,actions --strict",
        0,
    )
    .assert_findings(&[]);
}
