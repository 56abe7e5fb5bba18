### Messages that are looked up by id. A test keeps the English texts of strategies, invariants,
### metrics and fault scenarios equal to those in their definitions.

## Use cases, by strategy

use-case-db-conditional-update = most sales, because it is simple and needs no extra server
use-case-db-for-update = business rules that a single UPDATE cannot express
use-case-db-version = sales with low contention
use-case-db-advisory = locking across several tables without an extra server
use-case-redis-lua = the largest traffic spikes, and asynchronous booking
use-case-redis-watch = benchmarking against redis-lua
use-case-redis-set-nx = critical sections that call external systems
use-case-redlock = locks that must survive the failure of one Redis server
use-case-rslock = benchmarking against redlock
use-case-zookeeper = deployments that already run ZooKeeper
use-case-etcd = deployments that already run etcd
use-case-db-unique-insert = distributed locking without an extra server
use-case-no-lock = demonstrating why concurrency control is needed

## Durability classes

durability-fsync = fsync
durability-second = second
durability-memory = memory
durability-unknown = unknown

## Fields of plan.json and environment.json. Other fields appear under their own names.

field-blocks = blocks
field-database = database
field-fsync = fsync

## Column headings, by metric

metric-selling_rate_per_s = orders/s until sold out
metric-time_to_sell_out_s = s to sell out
metric-accepted_per_s = accepted/s
metric-answers_per_s_after = refusals/s after that
metric-fairness = fairness of waits
metric-look_p50_ms = product page: p50 ms
metric-offered_per_s = buyers/s
metric-booked_p50_ms = booked: p50 ms
metric-booked_p90_ms = p90 ms
metric-booked_p99_ms = p99 ms
metric-service_p50_ms = without its queue: p50 ms
metric-service_p99_ms = without its queue: p99 ms
metric-accepted_p50_ms = accepted: p50 ms
metric-refused_p50_ms = refused: p50 ms
metric-late_p99_ms = sent late: p99 ms
metric-cpu_us = CPU µs: all
metric-service_cpu_us = service
metric-database_cpu_us = database
metric-lock_server_cpu_us = lock server
metric-lock_server_commands = its commands
metric-log_bytes = bytes of log
metric-log_syncs = fsyncs
metric-refusal_cpu_us = CPU µs of a refusal
metric-busy = busy
metric-unknown = unknown
metric-unexpected = outside the contract
metric-buyers_cores = cores of the buyers

## Invariants

invariant-S1 = no more is sold than there was
invariant-S2 = stock and orders agree
invariant-S3 = one live order per user
invariant-S4 = an order that was confirmed is there
invariant-S5 = who was refused, or never asked, has none
invariant-S6 = one event for each change of an order
invariant-S7 = sold out means sold out
invariant-L3 = a later holder has a higher token
invariant-L4 = no write after one with a newer token
invariant-L7 = who asks for a lock is answered in time
invariant-A1 = every answer is in the contract

## Violations, by invariant. A `-special` message covers a special case and is tried first.

finding-S1 = { $sold } units were sold at once, of { $total }
finding-S1-special = { $sold } units were sold at once, of { $total }: { $writer } left { $after } where { $before } were left, as if { $buyers } had not bought
finding-S2 = { $available } of { $total } are left, and live orders have { $sold }
finding-S2-special = { $available } of { $total } are left, and live orders have { $sold }; the gate has { $gate } left, and { $reserved } that are not booked
finding-S3 = { $users } have several live orders
finding-S4 = { $users } were answered with an order that is not there, not theirs, or not what they asked for
finding-S5 = { $users } have an order all the same
finding-S6 = orders of { $users } have more or fewer
finding-S7 = { $count } got one though they came after a refusal, and { $available } are left
finding-S7-special = nothing was sold, and { $available } are left
finding-L3 = { $count } holders had no higher token than one before them
finding-L4 = { $count } writes had an older token than one before them
finding-L7 = { $count } had no answer by their deadline
finding-A1 = { $count } answers are not

## The reason for each fault scenario's expected result. A scenario uses the longest key that is a
## prefix of scenario-FAULT-GUARD-POINT-STRATEGY.

scenario-clock_step = it writes what it had read
scenario-clock_step-none-write-zookeeper = sessions end by the time that has passed, and not by the wall clock
scenario-clock_step-fence = another has claimed the stock
scenario-clock_step-fence-write-zookeeper = sessions end by the time that has passed, and not by the wall clock
scenario-clock_step-lease = its own clock is right, and the server's is not

scenario-clock_step_minority = four votes are left

scenario-clock_step_service = leases are measured by the time that has passed

scenario-db_restart = nothing was written
scenario-db_restart-none-write-redis-lua = its unit is held for it until it is booked
scenario-db_restart-none-write-redis-watch = its unit is held for it until it is booked

scenario-db_slow = it sells, and slowly

scenario-evict = its own clock is right, and the server forgot
scenario-evict-none = the database decides
scenario-evict-none-write-redis-set-nx = its own clock is right, and the server forgot
scenario-evict-none-write-redlock = four votes are left
scenario-evict-fence = another has claimed the stock
scenario-evict-fence-write-redlock = four votes are left

scenario-holder_kill = rivals wait for the end of its lease
scenario-holder_kill-fence-committed = its order is there, and answered to the same key
scenario-holder_kill-none = its order is there, and answered to the same key
scenario-holder_kill-none-write = rivals wait for the end of its lease
scenario-holder_kill-none-write-redis-lua = its unit is held for it until another books it
scenario-holder_kill-none-write-redis-watch = its unit is held for it until another books it
scenario-holder_kill-none-write-db-conditional-update = its rows are free with its connection
scenario-holder_kill-none-write-db-version = its rows are free with its connection
scenario-holder_kill-none-write-db-for-update = its rows are free with its connection
scenario-holder_kill-none-write-db-advisory = its rows are free with its connection

scenario-holder_pause = it writes what it had read
scenario-holder_pause-none-write-redis-lua = it takes from what is there
scenario-holder_pause-none-write-redis-watch = it takes from what is there
scenario-holder_pause-none-write-db-conditional-update = it takes from what is there
scenario-holder_pause-none-write-db-version = the row has another version
scenario-holder_pause-none-write-db-for-update = the row is locked
scenario-holder_pause-none-write-db-advisory = the database keeps the lock
scenario-holder_pause-none-read-db-for-update = the row is locked
scenario-holder_pause-none-read-db-version = the row has another version
scenario-holder_pause-none-commit = a COMMIT on its way cannot be taken back, and who waits for the row has read the stock before
scenario-holder_pause-none-commit-db-conditional-update = it takes from what is there
scenario-holder_pause-none-commit-redis-lua = it takes from what is there
scenario-holder_pause-none-commit-redis-watch = it takes from what is there
scenario-holder_pause-none-commit-db-version = who waits finds another version
scenario-holder_pause-none-commit-db-for-update = the row is locked
scenario-holder_pause-none-commit-db-advisory = the database keeps the lock
scenario-holder_pause-none-close = it gives a unit back to what it had read
scenario-holder_pause-lease = it looks at its clock before COMMIT, and rolls back
scenario-holder_pause-lease-read = it looks at its clock before it writes
scenario-holder_pause-lease-commit = a COMMIT on its way cannot be taken back, and who waits for the row has read the stock before
scenario-holder_pause-fence = another has claimed the stock
scenario-holder_pause-fence-read = another has claimed the stock since
scenario-holder_pause-fence-commit = who waits reads the stock after

scenario-long_pause = a rival has booked it, and its buyer has that one order

scenario-lock_blackhole = it writes what it had read
scenario-lock_blackhole-lease = it looks at its clock before COMMIT, and rolls back
scenario-lock_blackhole-fence = another has claimed the stock

scenario-long_work = its lease is renewed
scenario-long_work-none-write-rslock = it renews no lease
scenario-long_work-fence-write-rslock = it renews no lease, and another has claimed the stock

scenario-long_work_unrenewed = it writes what it had read
scenario-long_work_unrenewed-lease = it looks at its clock before COMMIT, and rolls back
scenario-long_work_unrenewed-fence = another has claimed the stock

scenario-node_hang = four others grant the lock
scenario-node_hang-fence-look-redis-set-nx = no client gets a lock
scenario-node_hang-none = the database sells alone
scenario-node_hang-none-look = four others grant the lock

scenario-release_before_commit = it writes what it had read
scenario-release_before_commit-lease = its lease has not ended
scenario-release_before_commit-fence = another has claimed the stock

scenario-read_before_lock = it writes what it had read, and it is the youngest holder
scenario-read_before_lock-lease = it writes what it had read, and its lease has not ended

scenario-constant_token = another has claimed the stock

scenario-redis_down = the database sells alone, and the gate is healed after that

scenario-redis_empty = the database decides
scenario-redis_empty-none-write-redis-set-nx = it writes what it had read
scenario-redis_empty-lease = its own clock is right, and the server forgot
scenario-redis_empty-fence = another has claimed the stock

scenario-redis_failover = the replica has its lock

scenario-redis_failover_stale = it writes what it had read
scenario-redis_failover_stale-none-write-redis-lua = the database decides, and the gate is healed
scenario-redis_failover_stale-lease = its own clock is right, and the replica does not know of it
scenario-redis_failover_stale-fence = another has claimed the stock

scenario-redis_kill_aof_tail = four votes are left
scenario-redis_kill_aof_tail-none = the database decides, and the gate is healed
scenario-redis_kill_aof_tail-none-write-redis-set-nx = it writes what it had read
scenario-redis_kill_aof_tail-none-write-redlock = four votes are left
scenario-redis_kill_aof_tail-lease = its own clock is right, and the server forgot
scenario-redis_kill_aof_tail-fence = another has claimed the stock
scenario-redis_kill_aof_tail-fence-write-redlock = four votes are left

scenario-redlock_amnesia = another has a majority, too
scenario-redlock_amnesia-lease = its own clock is right, and a majority forgot
scenario-redlock_amnesia-fence = another has claimed the stock

scenario-redlock_minority = three of five are a majority
scenario-redlock_minority-fence-look = three of five grant the lock

scenario-redlock_majority = no client gets a majority until they are back

scenario-renewal_fail_once = the next renewal is in time

scenario-reply_drop = its order is there, and answered to the same key
scenario-reply_drop-fence-grant = what may have been granted is given back, and asked for again
scenario-reply_drop-fence-grant-zookeeper = its node is found by its name
scenario-reply_drop-fence-grant_of_three = what may have been granted is given back, and asked for again
scenario-reply_drop-fence-release = it is released again, or ends with its lease
scenario-reply_drop-none-grant = what may have been granted is given back, and asked for again
scenario-reply_drop-none-grant_of_three = what may have been granted is given back, and asked for again
scenario-reply_drop-none-release = it is released again, or ends with its lease
scenario-reply_drop-none-admit = it is bought through the database, or by who finds it held

scenario-script_flush = the lock is there, and its scripts are loaded again
scenario-script_flush-none-write-redis-lua = the gate is healed, and its script loaded again
scenario-script_flush-none-write-redis-watch = the gate is healed, and its script loaded again

scenario-zk_leader_kill = sessions outlive their leader; the fence answers for one that does not
scenario-zk_leader_kill-lease = sessions outlive their leader

scenario-zk_node_deleted = it writes what it had read
scenario-zk_node_deleted-lease = it notices with its next renewal, a second later
scenario-zk_node_deleted-fence = another has claimed the stock
