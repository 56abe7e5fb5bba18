//! The Java reference shop has no defect, through Connector/J and Redisson on MySQL.

use std::process::Command;

use super::audit;

const DESIGNS: [&str; 10] = [
    "update-first",
    "update-last",
    "for-update",
    "version",
    "buckets",
    "redis-lock",
    "lua",
    "read-first",
    "lua-gate",
    "one-request",
];

#[test]
#[ignore = "needs Maven and MySQL"]
fn every_design_of_the_reference_shop_passes() {
    assert!(
        Command::new("examples/shops/java/build.sh")
            .status()
            .unwrap()
            .success()
    );
    for design in DESIGNS {
        let run = audit(
            "examples/shops/java/shop.toml",
            &[("DESIGN", design)],
            "--only interleaving,critical-section,double-click,cancel-buy,lost-reply",
            0,
        );
        assert!(run.findings().is_empty(), "{design}: {}", run.output);
        assert_eq!(
            run.report()["critical_section"]["has_retries"] == true,
            design == "version",
            "{design}: {}",
            run.output
        );
    }
}
