//! Lock libraries whose server loses a node.

mod alone {
    use super::super::{Comparison, file_lock, flashlock, own_adapter};
    use crate::compare::run::agreement::assert_agrees;

    #[test]
    fn every_library_meets_a_killed_and_a_frozen_node() {
        let stuck = tempfile::tempdir().unwrap();
        let votes = tempfile::tempdir().unwrap();
        let own = own_adapter();
        let after_split_vote = format!(
            "sh tests/compare/split_vote.sh '{}' {own}",
            votes.path().display()
        );
        let run = Comparison::run(
            &[
                ["on-redis", "redis", &after_split_vote],
                ["on-redlock", "redlock", &own],
                ["on-zookeeper", "zookeeper", &own],
                ["on-etcd", "etcd", &own],
                ["on-postgres", "postgres", &own],
                [
                    "stuck",
                    "redlock",
                    &file_lock(stuck.path(), "needs-first-node"),
                ],
            ],
            "--replicated --lease-ms 4000 --ordinary update-last --latency-rate 0",
        );
        assert_eq!(run.code, Some(0), "{}", run.output);
        assert_eq!(run.report["validity"]["is_partial"], false);
        assert_eq!(run.row("locks", "on-redis")["backend"], "redis-sentinel");

        // The servers need this long to replace a node, whatever their clients do.
        for (label, killed_ms, frozen_ms) in [
            ("on-redis", 29_000.0, 29_000.0),
            ("on-redlock", 0.0, 0.0),
            ("on-zookeeper", 100.0, 5000.0),
            ("on-etcd", 500.0, 500.0),
        ] {
            let lock = run.row("locks", label);
            assert_eq!(lock["verdict"], "ok", "{lock}");
            assert_eq!(lock["library"]["lease_ms"], 4000, "{lock}");
            assert_eq!(lock["library"]["is_default_lease"], false, "{lock}");
            for (fault, detection_ms) in [("killed", killed_ms), ("frozen", frozen_ms)] {
                let name = format!("{label}, node {fault}");
                let figure = |metric| run.figure("failovers", &name, metric);
                assert_eq!(figure("confirmed_faults"), 1.0, "{name}");
                assert_eq!(figure("not_resumed"), 0.0, "{name}");
                assert!(figure("outage_min_ms") > detection_ms, "{name}");
            }
        }

        // The trial without a new master was repeated.
        assert!(run.row("failovers", "on-redis, node killed")["trials"].as_u64() >= Some(2));

        // Only a lock on a single master moves to a Redis Cluster, whose default timeout is 15 s.
        for fault in ["killed", "frozen"] {
            let name = format!("on-redis, Cluster master {fault}");
            let figure = |metric| run.figure("failovers", &name, metric);
            assert_eq!(figure("confirmed_faults"), 1.0, "{name}");
            assert_eq!(figure("not_resumed"), 0.0, "{name}");
            assert!(figure("outage_min_ms") > 14_000.0, "{name}");
        }
        assert_eq!(run.report["failovers"].as_array().unwrap().len(), 5 * 2 + 2);

        // An error or a blocked call is the library's result.
        assert_eq!(run.row("locks", "stuck")["verdict"], "ok");
        for fault in ["killed", "frozen"] {
            let name = format!("stuck, node {fault}");
            assert_eq!(run.figure("failovers", &name, "not_resumed"), 1.0);
        }

        let report = run.read("report.md");
        for text in [
            "Outage, node frozen (s)",
            "Outage, Cluster master killed (s)",
            "Every server has its default timeouts",
            "no recovery",
            "no node",
            "No failover gave a lock to two holders",
            "these did not always recover: stuck",
        ] {
            assert!(report.contains(text), "{text}: {report}");
        }
        assert!(!run.output.contains("Rows omitted"), "{}", run.output);
        assert_agrees(run.dir.path());

        let rule = "stuck.outage_max_ms > 1000000";
        let finished = flashlock(&["report", run.path(), "--fail-if", rule]);
        assert_eq!(finished.code, Some(4), "{}", finished.output);

        check_two_holders(&run);
    }

    /// Removes a release from a journal, so that its hold overlaps the next ones.
    fn check_two_holders(run: &Comparison) {
        let file = "lock-failover-0-01.jsonl";
        let journal = run.read(file);
        let release = journal.lines().find(|it| it.contains(r#""released""#));
        let edited = journal.replace(&format!("{}\n", release.unwrap()), "");
        std::fs::write(run.dir.path().join(file), edited).unwrap();

        let finished = flashlock(&["report", run.path()]);
        assert_eq!(finished.code, Some(0), "{}", finished.output);
        let report = run.read("report.md");
        let mut rows = report.lines().filter(|it| it.starts_with("| on-redlock "));
        assert!(rows.any(|it| it.contains("! yes")), "{report}");
        assert!(report.contains("are a limit of that server"), "{report}");
    }
}
