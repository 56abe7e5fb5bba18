### Messages that are looked up by id. A test keeps the English texts of invariants,
### metrics and fault scenarios equal to those in their definitions.

## Durability classes

durability-fsync = fsync
durability-second = may lose 1 s
durability-memory = memory only
durability-unknown = unknown

## Fields of plan.json and environment.json. Other fields appear under their own names.

field-blocks = blocks
field-database = database
field-fsync = fsync

## Column headings, by metric

metric-selling_rate_per_s = Orders/s
metric-longest_gap_ms = Longest gap between orders (ms)
metric-failed_buyers_percent = First requests that failed (%)
metric-time_to_sell_out_s = Time to sell out (s)
metric-accepted_per_s = Accepted/s
metric-answers_per_s_after = Sold-out responses/s
metric-refusals_per_s = Refusals/s
metric-refusal_cores = Cores while refusing
metric-statements_per_winner = Statements per winner
metric-statements_per_loser = Statements per loser
metric-loser_database_cpu_us = Database CPU per loser (µs)
metric-fairness = Jain's index of waits
metric-overtaken_buyers = Overtaken buyers per sale
metric-look_p50_ms = Product page p50 (ms)
metric-offered_per_s = Buyers/s
metric-booked_p50_ms = Order p50 (ms)
metric-booked_p90_ms = Order p90 (ms)
metric-booked_p99_ms = Order p99 (ms)
metric-service_p50_ms = Service time p50 (ms)
metric-service_p99_ms = Service time p99 (ms)
metric-accepted_p50_ms = Acceptance p50 (ms)
metric-refused_p50_ms = Rejection p50 (ms)
metric-late_p50_ms = Send delay p50 (ms)
metric-late_p99_ms = Send delay p99 (ms)
metric-steady_p50_ms = p50 (ms)
metric-steady_p99_ms = p99 (ms)
metric-steady_buyers = Buyers
metric-steady_failed_buyers = Buyers with a failed call
metric-steady_served_percent = Served by the last arrival (%)
metric-outage_ms = Outage after a crash (ms)
metric-confirmed_faults = Confirmed faults
metric-second_holders = Grants of a held lock
metric-stale_tokens = Tokens that did not increase
metric-outage_min_ms = Shortest outage (ms)
metric-outage_max_ms = Longest outage (ms)
metric-not_resumed = Sales that did not resume
metric-served_without_recovery_percent = Buyers served without recovery (%)
metric-last_failure_ms = Time to the last failed buyer (ms)
metric-failed_calls = Calls that gave up
metric-longest_wait_ms = Longest wait (ms)
metric-paid_per_s = Paid orders/s
metric-delivery_p50_ms = Event delivery p50 (ms)
metric-delivery_p90_ms = Event delivery p90 (ms)
metric-cpu_us = Total CPU (µs)
metric-service_cpu_us = Service CPU (µs)
metric-database_cpu_us = Database CPU (µs)
metric-lock_server_cpu_us = Lock server CPU (µs)
metric-lock_server_commands = Lock server commands
metric-log_bytes = WAL bytes
metric-log_syncs = WAL syncs
metric-refusal_cpu_us = CPU per rejection (µs)
metric-busy = Busy responses
metric-unknown = Unknown outcomes
metric-unexpected = Invalid responses
metric-buyers_cores = Load generator cores
metric-paid_units = Units paid for
metric-unpaid_units = Units held by non-payers
metric-refunded_buyers = Buyers who paid and got nothing
metric-accepted_p99_ms = Acceptance p99 (ms)
metric-units_sold = Units sold
metric-winner_p50_ms = Winners p50 (ms)
metric-winner_p99_ms = Winners p99 (ms)
metric-loser_p50_ms = Losers p50 (ms)
metric-loser_p99_ms = Losers p99 (ms)
metric-undecided_buyers = Buyers who gave up
metric-retried_share = Share of 503s
metric-statements_per_buyer = SQL statements per buyer

## Invariants

invariant-S1 = No overselling
invariant-S2 = Stock matches orders
invariant-S3 = One live order per user
invariant-S4 = No lost orders
invariant-S5 = No phantom orders
invariant-S6 = One event per order transition
invariant-S7 = No false sold-out responses
invariant-L1 = One holder at a time
invariant-L3 = Fencing tokens increase
invariant-L4 = No writes with stale tokens
invariant-L7 = Lock requests meet their deadline
invariant-A1 = Responses follow the API contract

## The reason for each fault scenario's expected result. A scenario uses the longest key that is a
## prefix of scenario-FAULT-GUARD-POINT-STRATEGY.

scenario-clock_step = The holder overwrites the stock from a stale read.
scenario-clock_step-none-write-zookeeper = Sessions expire by a monotonic clock.
scenario-clock_step-fence = Fencing rejects the write, because a newer holder exists.
scenario-clock_step-fence-write-zookeeper = Sessions expire by a monotonic clock.
scenario-clock_step-lease = The server expires the lease early, unknown to the holder.

scenario-clock_step_minority = Four of five nodes still hold the lock.

scenario-clock_step_service = The service times leases with a monotonic clock.

scenario-db_failover = Confirmed orders are lost and their units are sold again, with any strategy.
scenario-db_failover_paused = The sale pauses, and is resumed with the lost purchases sent again.
scenario-db_failover_sync = No order is confirmed before the standby has it.
scenario-db_restart = The interrupted transaction rolls back.
scenario-db_restart-none-write-redis-lua = Redis keeps the reservation until the order is written.
scenario-db_restart-none-write-redis-watch = Redis keeps the reservation until the order is written.

scenario-db_slow = Sales continue at a lower rate.

scenario-evict = The server loses the lock while the lease still looks valid.
scenario-evict-none = The database's conditional update protects the stock.
scenario-evict-none-write-redis-set-nx = The server loses the lock while the lease still looks valid.
scenario-evict-none-write-redlock = Four of five nodes still hold the lock.
scenario-evict-fence = Fencing rejects the write, because a newer holder exists.
scenario-evict-fence-write-redlock = Four of five nodes still hold the lock.

scenario-holder_kill = Other buyers wait until the lease expires.
scenario-holder_kill-fence-committed = A retry with the same key returns the committed order.
scenario-holder_kill-none = A retry with the same key returns the committed order.
scenario-holder_kill-none-write = Other buyers wait until the lease expires.
scenario-holder_kill-none-write-redis-lua = Another process turns the reservation into an order.
scenario-holder_kill-none-write-redis-watch = Another process turns the reservation into an order.
scenario-holder_kill-none-write-db-conditional-update = The database releases the locks of a closed connection.
scenario-holder_kill-none-write-db-version = The database releases the locks of a closed connection.
scenario-holder_kill-none-write-db-for-update = The database releases the locks of a closed connection.
scenario-holder_kill-none-write-db-advisory = The database releases the locks of a closed connection.
scenario-holder_kill-none-write-db-version-gate = Another process turns the reservation into an order.
scenario-holder_kill-none-paid-db-conditional-update-deduct-on-payment = A retry of the payment deducts nothing more.
scenario-holder_kill-none-write-db-buckets = The database releases the locks of a closed connection.

scenario-holder_pause = The holder overwrites the stock from a stale read.
scenario-process_pause = The database serializes the stock writes, and no lease can expire.
scenario-holder_pause-none-write-redis-lua = The conditional update decrements the current stock.
scenario-holder_pause-none-write-redis-watch = The conditional update decrements the current stock.
scenario-holder_pause-none-write-db-conditional-update = The conditional update decrements the current stock.
scenario-holder_pause-none-write-db-version = The version check rejects the stale write.
scenario-holder_pause-none-write-db-for-update = The row lock blocks other buyers until the transaction ends.
scenario-holder_pause-none-write-db-advisory = The advisory lock blocks other buyers during the pause.
scenario-holder_pause-none-read-db-for-update = The row lock blocks other buyers until the transaction ends.
scenario-holder_pause-none-read-db-version = The version check rejects the stale write.
scenario-holder_pause-none-commit = The next holder reads the stock before the late COMMIT.
scenario-holder_pause-none-commit-db-conditional-update = The conditional update decrements the current stock.
scenario-holder_pause-none-commit-redis-lua = The conditional update decrements the current stock.
scenario-holder_pause-none-commit-redis-watch = The conditional update decrements the current stock.
scenario-holder_pause-none-commit-db-version = The blocked writer fails its version check and retries.
scenario-holder_pause-none-commit-db-for-update = The row lock blocks other buyers until the transaction ends.
scenario-holder_pause-none-commit-db-advisory = The advisory lock blocks other buyers during the pause.
scenario-holder_pause-none-close = The cancellation overwrites the stock from a stale read.
scenario-holder_pause-lease = The holder checks its lease before COMMIT and rolls back.
scenario-holder_pause-lease-read = The holder checks its lease and does not write.
scenario-holder_pause-lease-commit = The next holder reads the stock before the late COMMIT.
scenario-holder_pause-fence = Fencing rejects the write, because a newer holder exists.
scenario-holder_pause-fence-read = Fencing rejects the write, because a newer holder exists.
scenario-holder_pause-fence-commit = The late COMMIT precedes the next holder's read, or fencing rejects it.
scenario-holder_pause-none-write-db-buckets = The conditional update decrements the current stock.
scenario-holder_pause-none-write-db-version-gate = The version check rejects the stale write.
scenario-holder_pause-none-pay-db-conditional-update-deduct-on-payment = Others pay for the last units, so the late payment is due a refund.

scenario-long_pause = Another process writes the order, and it is not duplicated.
scenario-strategy_change = The write is rejected, because its period has ended.

scenario-lock_blackhole = The holder overwrites the stock from a stale read.
scenario-lock_blackhole-lease = The holder checks its lease before COMMIT and rolls back.
scenario-lock_blackhole-fence = Fencing rejects the write, because a newer holder exists.

scenario-long_work = The watchdog renews the lease.
scenario-long_work-none-write-rslock = The lease expires, because rslock does not renew it.
scenario-long_work-fence-write-rslock = The lease expires, and fencing rejects the stale write.
scenario-long_work-fence-other_sku-redis-set-nx-sku-locks = The other SKU has its own lock and fence, and keeps selling.

scenario-long_work_unrenewed = The holder overwrites the stock from a stale read.
scenario-long_work_unrenewed-lease = The holder checks its lease before COMMIT and rolls back.
scenario-long_work_unrenewed-fence = Fencing rejects the write, because a newer holder exists.

scenario-node_hang = The other four nodes grant the lock.
scenario-node_hang-fence-look-redis-set-nx = No client can acquire the lock.
scenario-node_hang-none = Purchases fall back to the database.
scenario-node_hang-none-look = The other four nodes grant the lock.
scenario-node_hang-none-write-db-conditional-update-shared-limits = Each process falls back to its own token buckets.

scenario-release_before_commit = The holder overwrites the stock from a stale read.
scenario-release_before_commit-lease = The lease check passes, although the lock was released.
scenario-release_before_commit-fence = Fencing rejects the write, because a newer holder exists.

scenario-read_before_lock = The current holder writes a value read before locking.
scenario-read_before_lock-lease = The lease is valid, but the value was read before locking.

scenario-constant_token = Fencing rejects the write, because a newer holder exists.

scenario-leaked_reservation = The gate keeps a reservation that belongs to no order.

scenario-queue_consumer_kill = Another consumer reclaims the entries and books them.
scenario-queue_ack_lost = The next consumer finds the orders and only acknowledges them.
scenario-queue_duplicate = The primary key lets only one consumer book each order.
scenario-queue_aof_tail = Accepted orders in the tail are lost, and their units are sold again.
scenario-queue_failover = Unreplicated accepted orders are lost, and their units are sold again.
scenario-queue_failover_wait = Unreplicated purchases receive 503, so no accepted order is lost.
scenario-redis_down = Purchases fall back to the database until Redis returns.
scenario-redis_down-none-write-db-conditional-update-shared-limits = Each process falls back to its own token buckets.

scenario-redis_empty = The database's conditional update protects the stock.
scenario-redis_empty-none-write-redis-set-nx = The holder overwrites the stock from a stale read.
scenario-redis_empty-lease = The server loses the lock while the lease still looks valid.
scenario-redis_empty-fence = Fencing rejects the write, because a newer holder exists.
scenario-redis_empty-none-write-db-version-gate = The version check protects the stock, and Redis is reconciled.

scenario-redis_failover = The lock was replicated before the failover.

scenario-redis_failover_stale = The holder overwrites the stock from a stale read.
scenario-redis_failover_stale-none-write-redis-lua = The database protects the stock, and Redis is reconciled.
scenario-redis_failover_stale-lease = The replica lacks the lock while the lease looks valid.
scenario-redis_failover_stale-fence = Fencing rejects the write, because a newer holder exists.

scenario-redis_kill_aof_tail = Four of five nodes still hold the lock.
scenario-redis_kill_aof_tail-none = The database protects the stock, and Redis is reconciled.
scenario-redis_kill_aof_tail-none-write-redis-set-nx = The holder overwrites the stock from a stale read.
scenario-redis_kill_aof_tail-none-write-redlock = Four of five nodes still hold the lock.
scenario-redis_kill_aof_tail-lease = The server loses the lock while the lease still looks valid.
scenario-redis_kill_aof_tail-fence = Fencing rejects the write, because a newer holder exists.
scenario-redis_kill_aof_tail-fence-write-redlock = Four of five nodes still hold the lock.

scenario-redlock_amnesia = A second client also obtains a majority.
scenario-redlock_amnesia-lease = A majority loses the lock while the lease looks valid.
scenario-redlock_amnesia-fence = Fencing rejects the write, because a newer holder exists.

scenario-redlock_minority = The remaining three nodes form a majority.
scenario-redlock_minority-fence-look = The remaining three nodes grant the lock.

scenario-redlock_majority = No client obtains a majority until the nodes return.

scenario-renewal_fail_once = The next renewal succeeds before the lease expires.

scenario-reply_drop = A retry with the same key returns the committed order.
scenario-reply_drop-fence-grant = The client releases the uncertain grant and retries.
scenario-reply_drop-fence-grant-zookeeper = The client finds its znode again by name.
scenario-reply_drop-fence-grant_of_three = The client releases the uncertain grant and retries.
scenario-reply_drop-fence-release = The release is retried, or the lease expires.
scenario-reply_drop-none-grant = The client releases the uncertain grant and retries.
scenario-reply_drop-none-grant_of_three = The client releases the uncertain grant and retries.
scenario-reply_drop-none-release = The release is retried, or the lease expires.
scenario-reply_drop-none-admit = The database fallback or reconciliation writes the order.
scenario-reply_drop-none-paid-db-conditional-update-deduct-on-payment = A retry of the payment deducts nothing more.

scenario-script_flush = The lock survives, and the scripts are reloaded.
scenario-script_flush-none-write-redis-lua = The script is reloaded, and Redis is reconciled.
scenario-script_flush-none-write-redis-watch = The script is reloaded, and Redis is reconciled.

scenario-zk_leader_kill = Sessions survive the election; fencing covers any that expire.
scenario-zk_leader_kill-lease = Sessions survive the leader election.
scenario-process_loss = The lock is free when its lease ends (lock.ttl_ms, 10 s).
scenario-process_loss-fence-write-zookeeper = The lock is free at the first tick after its session ends (sessionTimeout, 4 s).
scenario-process_loss-fence-write-etcd = The lock is free when the rest of its process's lease ends (lock.ttl_ms, 10 s).
scenario-process_loss-none = The database frees the row when the connection closes, without a timeout.
scenario-node_loss = The sentinels detect the failure (down-after-milliseconds, 5 s) and promote a replica. A split vote adds twice their failover-timeout of 3 s.
scenario-node_loss-fence-write-redlock = The other four nodes are a majority.
scenario-node_loss-fence-write-zookeeper = The followers see their connections close, and elect a leader (finalizeWait, 0.2 s).
scenario-node_loss-fence-write-etcd = The followers wait for one to two election timeouts (--election-timeout, 1 s).
scenario-node_loss-none = The database sells alone until the sentinels have promoted a replica.
scenario-process_freeze = { scenario-process_loss }
scenario-process_freeze-fence-write-zookeeper = { scenario-process_loss-fence-write-zookeeper }
scenario-process_freeze-fence-write-etcd = { scenario-process_loss-fence-write-etcd }
scenario-process_freeze-none = The database frees the row when it ends the silent session (idle timeout, 12 s).
scenario-node_freeze = { scenario-node_loss }
scenario-node_freeze-fence-write-redlock = { scenario-node_loss-fence-write-redlock }
scenario-node_freeze-fence-write-zookeeper = The followers wait for five ticks (tickTime, 2 s), and then elect a leader.
scenario-node_freeze-fence-write-etcd = { scenario-node_loss-fence-write-etcd }
scenario-node_freeze-none = { scenario-node_loss-none }

scenario-zk_node_deleted = The holder overwrites the stock from a stale read.
scenario-zk_node_deleted-lease = The holder notices the loss only at its next renewal.
scenario-zk_node_deleted-fence = Fencing rejects the write, because a newer holder exists.

scenario-zk_leader_partition = The majority expires the lock, and the isolated holder still writes.
scenario-zk_leader_partition-lease = The isolated holder cannot renew its lease, and rolls back.
scenario-zk_leader_partition-fence = Fencing rejects the write, because a newer holder exists.

scenario-etcd_leader_partition = The majority expires the lock, and the isolated holder still writes.
scenario-etcd_leader_partition-lease = The isolated holder cannot renew its lease, and rolls back.
scenario-etcd_leader_partition-fence = Fencing rejects the write, because a newer holder exists.

## Servers

server-postgres = PostgreSQL
server-mariadb = MariaDB
server-mysql = MySQL
server-sqlite = SQLite
server-redis = Redis
server-redlock = 5 × Redis
server-zookeeper = ZooKeeper
server-etcd = etcd

## Faults

fault-clock_step = Lock server clock jumps
fault-clock_step_minority = One node's clock jumps
fault-clock_step_service = Service clock jumps
fault-constant_token = Seeded bug (constant token), paused
fault-db_failover = Asynchronous standby is promoted
fault-db_failover_paused = Asynchronous standby is promoted, and the sale pauses
fault-db_failover_sync = Synchronous standby is promoted
fault-db_restart = Database restarts
fault-db_slow = Database slows down
fault-etcd_leader_partition = etcd leader is isolated with the holder
fault-evict = Redis evicts keys
fault-holder_kill = Process is killed
fault-holder_pause = Process pauses
fault-process_pause = Process pauses
fault-lock_blackhole = Lock server is unreachable
fault-long_pause = Process outlasts its reservation
fault-strategy_change = Strategy changes during a pause
fault-long_work = Slow work
fault-long_work_unrenewed = Slow work without renewal
fault-node_hang = Redis node hangs
fault-queue_ack_lost = Consumer is killed after COMMIT
fault-queue_aof_tail = Queue loses its AOF tail
fault-queue_consumer_kill = Consumer is killed
fault-queue_duplicate = Two consumers get the same entries
fault-queue_failover = Queue fails over to a stale replica
fault-queue_failover_wait = Queue fails over with WAIT
fault-read_before_lock = Seeded bug (read before lock), delayed
fault-redis_down = Redis goes down
fault-redis_empty = Redis loses all keys
fault-redis_failover = Redis fails over
fault-redis_failover_stale = Redis fails over to a stale replica
fault-redis_kill_aof_tail = Redis loses its AOF tail
fault-redlock_amnesia = 3 of 5 nodes lose their data
fault-redlock_majority = 3 of 5 nodes crash
fault-redlock_minority = 2 of 5 nodes crash
fault-release_before_commit = Seeded bug (early release), delayed
fault-renewal_fail_once = One renewal fails
fault-reply_drop = Response is lost
fault-script_flush = Redis loses its scripts
fault-leaked_reservation = Seeded bug (leaked reservation), paused
fault-zk_leader_kill = ZooKeeper leader crashes
fault-process_loss = Steady sale loses a process
fault-node_loss = Steady sale loses a node
fault-process_freeze = A process freezes in a steady sale
fault-node_freeze = A node freezes in a steady sale
fault-zk_leader_partition = ZooKeeper leader is isolated with the holder
fault-zk_node_deleted = Lock znode is deleted

## Injection points

point-admit = during the reservation
point-backlog = during a backlog
point-cluster_backlog = during a backlog on Redis Cluster
point-book = before the order insert
point-close = during a cancellation
point-row = before a cancellation's COMMIT
point-commit = before COMMIT
point-committed = after COMMIT
point-grant = during the lock grant
point-grant_of_three = during three nodes' grants
point-lag = after an outage
point-look = during the pre-check
point-read = after the read
point-release = during the release
point-write = before the write
point-load = under load
point-other_sku = on another SKU
point-pay = during a payment
point-paid = after a payment's COMMIT

## Causes of overselling

cause-stall = stalled holder
cause-partition = partition
cause-lost-key = lost key
cause-redis_failover_stale = failover
cause-clock_step = clock jump

## How each strategy protects the stock

mechanism-db-conditional-update = One UPDATE subtracts the units only if enough are left.
mechanism-db-for-update = SELECT FOR UPDATE locks the stock row while the service checks and writes it.
mechanism-db-version = The service writes the stock only if its version is unchanged, and otherwise retries.
mechanism-db-advisory = Orders take turns on a named lock of the database, which ends with its connection.
mechanism-db-buckets = The stock is spread over several rows, and an order updates one that is not locked.
mechanism-redis-lua = A Lua script reserves the units in Redis, and a conditional UPDATE then deducts them in the database.
mechanism-redis-watch = WATCH and MULTI reserve the units in Redis, and a conditional UPDATE then deducts them in the database.
mechanism-redis-set-nx = Orders take turns on a key in one Redis, which SET NX creates and a watchdog renews.
mechanism-redlock = Orders take turns on a key that a majority of independent Redis servers must grant.
mechanism-rslock = Orders take turns on the RedLock of the rslock crate, which polls while it waits.
mechanism-zookeeper = Orders queue as ephemeral nodes in ZooKeeper, and the first holds the lock.
mechanism-etcd = Orders queue as leased keys in etcd, and the oldest holds the lock.
mechanism-db-unique-insert = Orders take turns on a row with a unique key and a lease, in a table of locks.
mechanism-no-lock = The service reads and writes the stock without any protection.
