//! RedLock keeps selling while a minority of its nodes is frozen.

/// On a busy machine, the healthy nodes would miss their timeouts too.
mod alone {
    use std::cell::Cell;
    use std::time::Duration;

    use flashlock_lab::server::redis::REDLOCK;
    use flashlock_lab::{Lab, Node};
    use futures::future::join_all;
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use crate::service::shop::{Shop, eventually};

    /// This is well below the lease, after which a stranded key would expire by itself.
    const STALL_MAX: Duration = Duration::from_secs(5);

    /// Takes one healthy node, as another contender would. The processes must then keep giving up the
    /// others, instead of holding them while they wait for a frozen node.
    async fn assert_a_split_vote_is_brief(healthy: &[Node], activity: &str) {
        const LEASE_MS: i64 = 10_000;
        let send = async |node: &Node, command, arguments| {
            let line = format!(
                "redis-cli -h $IP {command} 'flashlock:lock:{{{activity}}}:lock' {arguments}"
            );
            node.sh(&line).await.unwrap()
        };
        send(&healthy[0], "SET", "rival").await;
        let samples = send(&healthy[1], "-r 2000 -i 0.001 PTTL", "").await;
        send(&healthy[0], "DEL", "").await;

        let remaining_ms = samples.lines().map(|it| it.parse::<i64>().unwrap());
        let held_ms = LEASE_MS - remaining_ms.filter(|ms| *ms > 0).min().unwrap();
        assert!(held_ms < 700, "a node was held for {held_ms} ms");
    }

    async fn assert_the_majority_sells(count: usize) {
        let nodes = Lab::of_process().start(&REDLOCK, &[]).await.unwrap();
        let shop =
            Shop::open_on("postgres", 2, "", &[flashlock_lab::option(&nodes[..count])]).await;
        let activity = shop
            .create("redlock", &[("tea", 100_000)], json!({"batch_max": 1}))
            .await;

        let sold = Cell::new(0);
        let client = async |client: usize| {
            for n in 0..u64::MAX {
                let response = shop
                    .click(client % 2, &activity, &format!("{client}-{n}"), "1", "tea")
                    .await;
                sold.set(sold.get() + u32::from(response.status == 201));
            }
        };
        let sells = async |when| {
            let goal = sold.get() + 60;
            let selling = eventually("orders are booked", async || sold.get() >= goal);
            assert!(
                timeout(STALL_MAX, selling).await.is_ok(),
                "{count} nodes stall {when}"
            );
        };
        let faults = async {
            sells("at the start").await;
            let (frozen, healthy) = nodes[..count].split_at(count / 2);
            join_all(frozen.iter().map(|node| node.process.pause())).await;
            sells("with a frozen minority").await;

            for node in healthy {
                node.process.pause().await;
                sleep(Duration::from_millis(700)).await;
                node.process.resume();
                sells("after another node has paused").await;
            }
            assert_a_split_vote_is_brief(healthy, &activity).await;
            sells("after a split vote").await;
        };
        tokio::select! {
            _ = join_all((0..8).map(client)) => {}
            () = faults => {}
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn two_busy_processes_keep_selling_on_three_nodes_and_on_five() {
        assert_the_majority_sells(3).await;
        assert_the_majority_sells(5).await;
    }
}
