//! The Java reference shop and the Spring Boot shops have no defect.

use std::process::Command;
use std::sync::Once;

use super::{Variant, audit};
use crate::docs::url_parameters;

pub const RECIPES_SHOP: &str = "examples/shops/recipes";

pub const DESIGNS: [&str; 15] = [
    "update-first",
    "update-last",
    "for-update",
    "version",
    "buckets",
    "unit-rows",
    "redis-lock",
    "lua",
    "read-first",
    "lua-gate",
    "one-request",
    "batch",
    "read-buckets",
    "flag-buckets",
    "lua-buckets",
];

/// Builds the reference shop only once, because a build deletes the classes of a running shop.
pub fn build_shop() {
    static BUILD: Once = Once::new();
    BUILD.call_once(|| {
        let status = Command::new("examples/shops/java/build.sh").status();
        assert!(status.unwrap().success());
    });
}

pub fn build_recipes_shop() {
    static BUILD: Once = Once::new();
    BUILD.call_once(|| {
        let status = Command::new("mvn")
            .args(["--quiet", "--batch-mode", "--file", RECIPES_SHOP, "package"])
            .status();
        assert!(status.unwrap().success());
    });
}

#[test]
#[ignore = "needs Maven and MySQL"]
fn the_recipes_in_spring_boot_pass() {
    build_recipes_shop();
    let on_mysql = format!("{RECIPES_SHOP}/shop.toml");
    let on_postgres = Variant::of(
        &on_mysql,
        &[
            ("\"mysql\"", "\"postgres\""),
            ("mysql.sql", "postgres.sql"),
            (&url_parameters("Connector/J"), &url_parameters("pgJDBC")),
        ],
    );
    let races = "--only interleaving,double-click,cancel-buy,lost-reply";
    for (file, design, options) in [
        (on_mysql.clone().into(), "batch", ""),
        (on_postgres.path(), "batch", races),
        (on_mysql.into(), "update", races),
    ] {
        let run = audit(file, &[("SHOP_DESIGN", design)], options, 0);
        assert!(run.findings().is_empty(), "{design}: {}", run.output);
    }
}

#[test]
#[ignore = "needs Maven and MySQL"]
fn every_design_of_the_reference_shop_passes() {
    build_shop();
    for design in DESIGNS {
        let run = audit(
            "examples/shops/java/shop.toml",
            &[("DESIGN", design)],
            "--only interleaving,critical-section,double-click,cancel-buy,lost-reply",
            0,
        );
        assert!(run.findings().is_empty(), "{design}: {}", run.output);
        // The README and the conclusion of every comparison state these counts.
        if let Some((_, count)) = [("update-last", 1), ("redis-lock", 7)]
            .into_iter()
            .find(|(name, _)| *name == design)
        {
            assert_eq!(run.report()["critical_section"]["round_trips"], count);
        }
        assert_eq!(
            run.report()["critical_section"]["has_retries"] == true,
            design == "version",
            "{design}: {}",
            run.output
        );
    }
}

#[test]
#[ignore = "needs Maven and MySQL"]
fn the_spring_boot_shop_passes_with_its_messages() {
    let run = audit("examples/shops/spring/shop.toml", &[], "", 0);
    assert!(run.findings().is_empty(), "{}", run.output);
    run.assert_prints("Second delivery, Restart with a queued order");
    for experiment in run.report()["experiments"].as_array().unwrap() {
        if experiment["name"] == "redelivery" || experiment["name"] == "restart" {
            assert_eq!(experiment["verdict"], "pass", "{}", run.output);
        }
    }
    assert_eq!(run.report()["has_untested_messages"], false);
}
