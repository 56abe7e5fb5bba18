# The table of locks, and the latency under a steady load.

chapter-locks = Locks
locks-none = No lock has a conclusive result.
locks-one = { $lock } sold { $rate } orders/s.
locks-range = The locks sold from { $low } orders/s ({ $slowest }) to { $high } ({ $fastest }).
locks-close = { $lock } was not significantly faster than { $others }.
locks-latency-range = At { $rate } buyers/s, the locks' p99 ranged from { $low } ms ({ $best }) to { $high } ms ({ $worst }).
locks-outage-range = A killed process stopped the sale for about one lease: from { $low } s ({ $best }) to { $high } s ({ $worst }).
locks-question = How do the locks compare?
locks-passed = Every row passed its checks: none oversold, and no library granted its lock twice. No process was paused; flashlock verify tests such faults.
locks-outage = Outage (s)
locks-lease = Lease (s)
locks-checks = Checks
locks-backend = Backend
locks-saturated = When saturated
locks-no-recovery = no recovery
locks-violated = violated: { $invariants }
locks-requested-lease = { $seconds }, not its default
locks-requested-lease-note = An adapter that does not report its library's default lease uses one that the comparison requests.
locks-failed = { $lock } is inconclusive: { $reason }
locks-method = Every lock protects the same ordinary transaction: a read, a conditional update, two inserts and the commit. Each process has its own adapter, and up to { $owners } of its buyers wait inside the library. The others queue, and that time counts. Orders/s is the saturated rate, with its 95% interval.
locks-outage-note = The outage is the longest time without an order after a process is killed inside that transaction. It follows from the lease, which is a setting.
locks-differences = Which rates differ
locks-differences-note = A row is faster if a t-test that is paired by block says so, and it leads by at least 10%. The test needs five blocks, and an A/A run that passes.
locks-faster-than = Significantly faster than

steady-heading = Latency at { $rate } buyers/s
steady-note = The p50 and p99 are those of { $count } orders per row, whose buyers arrive at random at { $rate } per second. They are timed from the scheduled start, and a failed call counts as the slowest.
steady-intervals = The intervals come from the differences between the blocks.
steady-overloaded = overloaded
steady-overloaded-note = An overloaded row could not sustain that rate; --latency-rate sets a lower one.
steady-other-rate = The latencies are not compared, because the runs had different arrival rates. --latency-rate fixes that rate.
steady-failed = failed
steady-late = The load generator fell behind, which adds to these latencies: { $rows }.
