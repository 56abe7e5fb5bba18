//! Lock libraries whose server loses a node.

mod alone {
    use super::super::{Comparison, file_lock, flashlock, own_adapter};

    #[test]
    fn every_library_meets_a_killed_and_a_frozen_node() {
        let [stuck, twice] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let own = own_adapter();
        let run = Comparison::run(
            &[
                ["on-redis", "redis", &own],
                ["on-redlock", "redlock", &own],
                ["on-zookeeper", "zookeeper", &own],
                ["on-etcd", "etcd", &own],
                ["on-postgres", "postgres", &own],
                [
                    "stuck",
                    "redlock",
                    &file_lock(stuck.path(), "needs-first-node"),
                ],
                ["twice", "redlock", &file_lock(twice.path(), "grants-twice")],
            ],
            "--replicated --lease-ms 4000 --ordinary update-last --latency-rate 0",
        );
        // Only `twice` fails, and it does so under load.
        assert_eq!(run.code, Some(1), "{}", run.output);
        assert_eq!(run.report["validity"]["is_partial"], false);
        assert_eq!(run.row("locks", "on-redis")["backend"], "redis-sentinel");

        // The servers need this long to replace a node, whatever their clients do.
        for (label, killed_ms, frozen_ms) in [
            ("on-redis", 4000.0, 4000.0),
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

        // An error or a blocked call is the library's result, and an overlap is a limit of the server.
        assert_eq!(run.row("locks", "stuck")["verdict"], "ok");
        for fault in ["killed", "frozen"] {
            let name = format!("stuck, node {fault}");
            assert_eq!(run.figure("failovers", &name, "not_resumed"), 1.0);

            let name = format!("twice, node {fault}");
            assert!(run.figure("failovers", &name, "second_holders") > 0.0);
            let overlaps = &run.row("failovers", &name)["checks"]["L1"];
            assert_eq!(overlaps["verdict"], "not_tried", "{overlaps}");
        }

        let report = run.read("report.md");
        for text in [
            "Outage, node frozen (s)",
            "no recovery",
            "no node",
            "Two holders in a failover",
            "these did not always recover: stuck",
        ] {
            assert!(report.contains(text), "{text}: {report}");
        }
        let rule = "stuck.outage_max_ms > 1000000";
        let output = flashlock(&["report", run.path(), "--fail-if", rule]).output;
        assert!(output.contains(rule), "{output}");
    }
}
