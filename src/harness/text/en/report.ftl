### Messages that the code names with the `text!` macro.

report-title = Flash-sale strategy comparison
chapter-summary = Summary
chapter-safety = Safety
chapter-timelines = Timelines
chapter-performance = Performance
chapter-decision = Decision table
chapter-method = Method and limitations

## Punctuation

separator-list = {", "}
separator-clauses = {"; "}
separator-sentences = {" "}

## Shared labels

client-bound = client-bound
labelled = { $label }: { $content }
result = Result
count-of-total = { $count } of { $total }
damaged-lines = Lines of the history that are damaged, and may hide a finding: { $count }.
damaged-journals = Truncated or damaged journals: { $files }.
qualified = { $name } ({ $qualifier })
abbreviated = { $shown } and { $count } more
durability = Durability
fence-rejections = Writes rejected by fencing
not-significant = no significant difference
sold-out-heading = Trials sold out
round-trips-heading = Round trips
void-trials = { $count } excluded after a server crash

## Row names. Each message adds one qualifier to $row.

row-batch = { $row }, batch { $size }
row-async = { $row }, async
row-repeat = { $row } (A/A)
row-ramp = { $row }, ramp
row-spike = { $row }, spike
row-flow = { $row }, whole flow
row-fault = { $row }: { $fault }
row-unpaid = { $row }, order expiry

## Outcomes and verdicts

outcome-held = Passed: no invariant was violated, except as predicted in the control and in fault scenarios.
outcome-violated = Failed: a strategy violated an invariant under load, or a fault scenario had an unexpected result.
outcome-unknown = Inconclusive: a check lacked data, a server did not start, or a fault could not be confirmed.
outcome-not-valid = Invalid: the control did not oversell in every trial, so this load may not expose races.
verdict-ok = ok
verdict-safe = safe
verdict-oversold = oversold by { $units }
verdict-can-oversell = can oversell
verdict-did-oversell = oversold
verdict-control = oversold, no pause
verdict-not-applicable = n/a
verdict-not-tested = no fault tested
verdict-unproven = not proven
verdict-unknown = inconclusive
verdict-violated = violation
verdict-violated-count = violated ({ $count })

## Recommendation

summary-partial = Partial report: the run did not finish, so nothing is ranked
summary-partial-advice = These results cover only the finished trials. Repeat the run before you decide.
summary-compare = How do the strategies compare?
summary-unfenced = without fencing
summary-lease = with a lease check
summary-fenced = with fencing
summary-columns = An unbatched order has a transaction of its own, and batched orders share one. Refusals are "sold out" responses. A lock's rates are those with fencing, if the run measured it. The other strategies check or lock the stock on the connection that writes, so they need no fencing.
summary-ordinary = An ordinary transaction sends one statement per round trip, as JDBC and GORM do. These designs meet the same load and checks, but no faults.
summary-no-rates = This run measured no throughput, so it cannot say which sale a design holds. The simplest safe one is { $row }.
summary-strategies = flashlock's strategy
summary-processor-bound = * This machine's processor limited the rate, so its ratio to the others will differ on yours.
summary-at = At { $condition }: { $statement }
summary-own-sale = Run your sale with "flashlock compare --requirements FILE". Test your code with "flashlock audit".
summary-p50 = p50 (ms)
summary-lower-bounds = More clients raise the batched rates.
summary-flattery = A single node flatters the results of { $servers }.
summary-not-run = Not run, because REST cannot show or cause them: the control, pauses and order expiry; { $invariants }.
summary-no-recommendation = No recommendation
summary-faults = Some scenarios are meant to oversell: a lock without fencing, a lossy failover, a seeded bug.
summary-problems = Failed or inconclusive: { $rows }.
summary-not-started = Fault scenarios that could not run: { $count }. The cause: { $cause }. To run only those again: flashlock faults --repeat { $dir }
summary-unbatched = Unbatched
summary-batched = Batched
summary-pause = Paused process
summary-servers = Needs
summary-chart = { $subject }: orders/s, with 95% intervals within this run
summary-fencing = Without fencing, { $count } of { $total } locks oversold when the holder paused past its lease, and then wrote a count from its old read.
summary-fencing-safe = With flashlock's fencing, { $count } of { $total } oversold.
summary-keep-condition = In your own code, keep "stock >= 1" in the UPDATE, even under a lock. That is why the ordinary transaction redis-lock is safe without fencing. Merely rejecting old fencing tokens still oversells; see docs/fencing.md.
summary-weak-control = The control oversold in only { $count } of { $total } trials.
summary-biased = Two identical configurations differed (A/A ratio { $ratio }), so no difference counts as significant. Repeat the run on a quiet machine.
summary-no-precision = The run has too few blocks to test differences in throughput.
summary-skipped = Skipped, because not installed: { $servers }. To compare their strategies too, run: apt install { $packages } --no-remove
summary-outdated = Skipped, because too old: { $servers }. Name a newer server with --server, or use the container; docs/install.md explains both.
summary-failed-server = Skipped { $server }, because { $error }
summary-inconclusive = Inconclusive: some results are missing, so only the other designs are ranked.
summary-tmpdir-in-memory = TMPDIR names a directory in memory, so the servers' commits were not durable, and faster than on a disk. Unset TMPDIR, or point it to a disk.
summary-no-disk = Neither /tmp nor /var/tmp is a writable disk, so the servers' commits were in memory, and not durable. Point TMPDIR to a disk.
summary-busy-machine = Warning: this machine was busy, so the rates may be too low and the advice wrong. Other processes took { $others }% of the processor, and steal time { $steal }%. Repeat the run on an idle machine.
summary-open-files = The limit of { $files } open files restricted the load to { $connections } concurrent requests. Raise the hard limit (ulimit -Hn) to measure more.
summary-gate-not-recorded = Trials whose gate is not recorded, because an earlier release wrote them: { $count }. Their S2 checks only the database.
summary-client-bound = The load generator limited these results, so the service can do better: { $rows }.
summary-omitted = Rows omitted: { $count }. Use --verbose to see all results.
summary-path = Full report: { $path }
setup-processes = { $count } service processes
setup-process = 1 service process
setup-target = services at { $urls }
setup-rtt = { $ms } ms added to each round trip
setup-hold = { $ms } ms of work under the lock
setup-skus = { $count } SKUs
setup-stock = { $count } units
setup-fsync = fsync { $ms } ms
setup-tls-on = database TLS on
setup-tls-off = database TLS off
setup-tls-unknown = database TLS unknown
setup-round-trip = measured round trip { $ms } ms
setup-commit = measured commit { $ms } ms
setup-replicated = replicated servers with a synchronous standby
condition-loopback = loopback
setup-clients = { $count } clients
setup-rate = { $rate } buyers/s
setup-cores = { $count } shared cores
setup-stand-in = { $database } standing in for MySQL
chart-unsafe = unsafe
chart-fence = "+ fence" marks a lock with flashlock's fencing.
chart-ordinary = Each statement takes one round trip, as with JDBC and GORM.
totals-safe = Safe scenarios
totals-violated = Violations
totals-unknown = Inconclusive
totals-seeded = Seeded bugs detected

## Ordinary transactions

ordinary-title = Ordinary transactions
ordinary-heading = Ordinary transaction
ordinary-safety = Safety under load
ordinary-flag = safe; may refuse a returned unit for { $seconds } s
front-none = Every buyer { $deduction }.
front-read = A read without a lock refuses losers, and a winner { $deduction }.
front-shared-read = The buyers who wait for a product share one read, and the winners { $deduction }.
front-flag = A sold-out flag in each process refuses losers, and a winner { $deduction }.
front-lua = A Lua script in Redis refuses losers, and a winner { $deduction }.
deduction-update-first = updates the stock if any is left, before inserting the order
deduction-update-last = inserts the order, before updating the stock if any is left
deduction-for-update = locks the stock with SELECT FOR UPDATE
deduction-version = updates the stock if its version is unchanged
deduction-batch = share one transaction, with one conditional update at its end
deduction-buckets = updates one of 16 stock rows
deduction-redis-lock = updates the stock under a Redis lock
deduction-insert-only = only inserts the order, so the database never checks the stock
ordinary-lua = The design "lua" deducts the stock in Redis alone. In redis-lua, lua-gate and lua-buckets, the database deducts it too, so they do not oversell if Redis loses data.
ordinary-batch-clients = The design batch had { $count } clients, to fill its batches.
ordinary-designs = What each ordinary transaction does
ordinary-method = Java method
ordinary-note = Orders per second with autocommit off, one statement per round trip and the server's default isolation level, as with JDBC, MyBatis or GORM. Each process has 16 connections. The round trips are those for which an order makes others wait. The methods are in { $file }.
ordinary-trusts-redis = oversells if Redis loses data
ordinary-java = See { $method } in { $file }.

## The spike

spike-title = The spike
spike-note = Each finalist runs one open-loop sale: { $load }. Buyers honour Retry-After. The sale ends after { $limit } s, and a buyer without a decision counts as a loser with that latency. The database counts the statements, including commits, rollbacks and background jobs. With lua-gate, losers never reach the database. With read-first, each sends a read and a rollback, after waiting for a connection behind the winners. With buckets, each sends five statements. flashlock's strategies share one read among concurrent losers. Without Redis, those who arrive before the last commit first queue behind the winners.
map-question = What should I build?
map-rule = Each cell names the simplest safe design that holds the sale: buyers arrive for { $arrivals } s, nobody gives up, and 99% of the winners and of the losers have their answer within { $limit } s.
map-losers-unknown = This run did not measure refusals under these conditions, so it could not judge the losers, and the map is optimistic. Run the comparison again.
map-units = Units
map-refuted = not { $row } ({ $wait })
map-gave-up = buyers gave up
map-batching = batching
map-queue = queue
map-marginal = borderline
map-beyond = beyond this run
map-unbatched-note = Each order has a transaction of its own, in as few requests as possible.
map-batching-note = Concurrent orders share a transaction.
map-queue-note = Redis accepts orders, and workers book them later, so they are only as durable as Redis.
map-service = This map is for flashlock's service (docs/guides/run-a-sale.md). Your own code reaches other limits, which --ordinary measures.
map-strategy = The strategy is { $row }.
map-service-reach = flashlock's service holds up to { $sales }.
map-service-sale = { $units } units at { $rate } buyers/s
map-ordinary = This map is for your own code, with one statement per round trip.
map-marginal-note = A design may hold, but not with the margin. Run that sale to find out.
map-beyond-note = The sale needs higher rates than this machine could measure.
map-none-note = Even the closest design reached its limit on this machine.
map-margin = A queueing model predicts the waits. As a margin, it counts on { $percent }% of each rate, deducts the processor time of arriving buyers, and adds { $seconds } s.
map-checked = It was right about { $count } of { $total } real sales, and a time in a cell is a measured p99.
checks-title = Real sales against the model
checks-note = The last winner waits for the backlog of orders, and the last loser for that of refusals too. These sales check that model at the map's boundaries. Each ran once, and its result replaces the prediction in the map.
checks-sale = Sale
checks-predicted = Predicted wait (s)
checks-cautious = With the margin (s)
checks-measured = Measured p99
checks-confirmed = as predicted
checks-better = held unexpectedly
checks-worse = failed unexpectedly

## Decision table

decision-note = A lock's rate is that with fencing, if the run measured it. The command "flashlock faults" tries the causes of overselling that were not run. It also tries a database failover, which stops every strategy alike, and oversells if the standby is asynchronous.
decision-question = How do they compare as they are deployed?
decision-condition = The conditions: { $facts }.
decision-other-condition = Only the rates are those at { $condition }: the faults were not run under that condition, but without it.
decision-outage = Outage
decision-process = holder killed
decision-process-frozen = holder frozen
decision-node = node killed
decision-node-frozen = node frozen
decision-oversells = Oversells
decision-not-run = not run
decision-load = load alone
decision-no-cause = no (faults run: { $count })
decision-no-lease = needs none
decision-database-only = database only
decision-sentinels = 3 × Redis + Sentinel
decision-cluster = 3 × { $server }
decision-guidance = Use cases
decision-guidance-note = These are general guidance, and the summary's stalls are derived from the service's defaults.
decision-worst-stall = Those pauses come before the write. If a process freezes between a write and its COMMIT, every design { $stall }. Your own code needs the settings in docs/timeouts.md.
decision-throughput = Orders/s
decision-servers = Servers to operate
decision-use-case = Suitable for
decision-mechanism = How it works
outage-gap = { $seconds } s
outage-failed = { $percent }% failed
outage-note = An outage is the longest gap between new orders in one sale to { $rate } buyers/s. A killed process closes its connections, and a frozen one goes silent, as a lost machine does. A holder's outage is one lease, or the database's idle timeout, so it compares settings and not designs. ✓ means a gap below a second and no failed buyer. Every invariant held unless a cell says otherwise. "Failed" is the share of buyers whose first request failed, in the { $killed } s after a kill or the { $frozen } s after a freeze.
outage-timeouts = These timeouts differ from their defaults, with which the outages are longer.
outage-timeouts-postgres = PostgreSQL has idle_in_transaction_session_timeout 12 s, lock_timeout 3 s and statement_timeout 5 s (default: none).
outage-timeouts-mysql = MySQL has wait_timeout 12 s (default: 8 hours), innodb_lock_wait_timeout 3 s (50 s), lock_wait_timeout 3 s (a year) and max_execution_time 5 s (none). It waits an hour for its replica (10 s).
outage-timeouts-mariadb = MariaDB has idle_transaction_timeout 12 s (default: none), innodb_lock_wait_timeout 3 s (50 s), lock_wait_timeout 3 s (a day) and max_statement_time 5 s (none). It waits an hour for its replica (10 s).
outage-timeouts-sentinel = Sentinel has down-after-milliseconds 5 s (default: 30 s) and failover-timeout 3 s (180 s, with which a split vote costs six minutes), and Redis has repl-diskless-sync-delay 0 s (5 s).
outage-timeouts-tick = ZooKeeper has tickTime 0.5 s (as shipped: 2 s).
outage-timeouts-leases = Our leases last 10 s (Redisson's default: 30 s), and our ZooKeeper sessions 4 s (Curator's: 60 s, which the server limits to 40 s).
outage-not-run = flashlock compare --replicated measures the outages of the classic strategies.
outage-title = Orders through an outage: { $event }
outage-chart-note = A flat line is an outage, and the steep part after it is the buyers who waited or retried. The lines of strategies that keep selling coincide.
outage-x-axis = Seconds; the node fails at { $seconds }
stall-none = no stall
stall-bounded = stalls { $seconds } s
stall-unbounded = stalls until resumed

## Safety

violations-title = Violations
violations-note = Each entry describes the worst trial. The control is expected here, and predicted violations under faults are left out. The command below prints the events.
violations-invariant = Invariant
violations-evidence = Evidence
invariants-title = Results by invariant
invariants-note = The worst verdict of any trial. An invariant does not apply (n/a) if nothing in the trial could have violated it.
fault-at-point = { $fault } { $point }
fault-journal-note = The journal notes: "{ $note }".
faults-title = All fault scenarios
faults-note = Each scenario interrupts one request with a fault while other clients keep buying. "+ fence" adds flashlock's fencing to a lock, and a dash marks a combination that was not run. In the HTML report, a result opens its timeline.
faults-predictions = { $count } of { $total } fault scenarios went as predicted.
faults-details-note = Except in a steady sale, scenarios use short faults and their own lease settings, so their times do not predict stalls in production.
faults-predicted = Predicted
faults-explanation = Explanation
faults-throughput = Orders/s during the fault
faults-recovery = Time to next order (ms)
faults-lost-acceptances = accepted orders lost: { $count }
faults-slow-recovery = but slow to recover
faults-wrong-result = not as predicted
consequence-safe = Nothing was oversold, and all invariants held.
consequence-unknown = The fault was not confirmed, or a check lacked data.
consequence-violated = Nothing was oversold, but another invariant was violated.
consequence-oversold = As a result, sales exceeded the stock by { $units }.
timeline-time = Time (ms)
timeline-victim = Process A (interrupted)
timeline-rival = Process B
timeline-acquire = Locks
timeline-acquire-token = Locks, token #{ $token }
timeline-expiry = Lease expires
timeline-fault-start = Fault begins
timeline-fault-end = Fault ends
timeline-read = Reads stock { $stock }
timeline-write = Writes stock { $before } → { $after }
timeline-accepted = ✗ Stale write accepted: { $before } → { $after }
timeline-rejected = ✓ Stale write rejected
timeline-legend = Bars are leases as their holders see them. Time is not to scale.
timeline-inferred = Steps without a time are inferred. Tokens are numbered by rank.

## Performance

throughput-title = Throughput
throughput-note = Geometric means with 95% confidence intervals within this run, under closed-loop load. A buyer is overtaken if told "sold out" although someone who arrived over 5 ms later got a unit.
base-note = These results are those without a value for { $parameter }.
network-title = Throughput against round-trip time
network-note = Orders per second with latency added between the service and every server. Unbatched, the time per order is a fixed part plus round trips × RTT. The lines are fitted to the delay closest to 1 ms and to 3 ms, or else to loopback, and any other delay tests them. A strategy whose limit changes with the delay gets no estimate, and its points are only connected.
network-x-axis = Added round-trip time (ms)
network-error = Model error at { $condition }
network-no-estimate = no estimate ({ $error })
saturation-title = Saturation
saturation-note = The highest rate as the clients are multiplied by four, until that adds less than 10%. It counts orders per second, or acceptances with async booking. "≥" marks a rate that was still rising.
saturation-cell = { $rate } ({ $clients } clients)
sales-title = Units sold over time
throughput-x-axis = Seconds since the first request
throughput-y-axis = Units sold
ranking-note = Ratios are to { $reference }. Their intervals come from a t-test on the logarithms, paired by block, and are widened for the number of configurations (Bonferroni). A tie is neither significantly 10% faster nor slower, with an interval within a factor of 1.5.
ranking-ratio = Throughput ratio
ranking-biased = A/A check not passed
ranking-not-sold-out = did not always sell out
ranking-different-durability = different durability
ranking-too-few-blocks = too few blocks
ranking-faster = faster
ranking-slower = slower
ranking-tied = tied
ranking-undecided = undecided
latency-title = Latency
latency-note = Open-loop load. Latency runs from a request's scheduled start until its order is in the database, or until the 202 of async booking. A percentile is shown only if 100 samples lie above it.
latency-client-bound = Where a send delay is shown, the load generator caused much of the p99.
capacity-note = Each finalist runs at { $percent }% of its capacity: the highest arrival rate, in steps of 20%, at which p99 stays within 250 ms and the queue does not grow.
capacity-heading = Capacity (orders/s)
flow-title = Whole flow
flow-note = Sell-out trials with rate limits on, in which every buyer pays and a webhook receives each event. Delivery time runs from the event to its receipt.
sweep-title = Parameter sweep
sweep-note = Orders per second at each value of { $parameter }, with all other settings unchanged.
sweep-y-axis = Orders/s
cost-title = CPU and I/O per order
cost-note = Resources per order, with 95% confidence intervals within this run. Response counts are totals over all sell-out trials.
buyers-title = What a winner and a loser cost
buyers-note = The rates depend on this machine, and their margins of error hold only within this run. To size your database, multiply the statements and processor time by your winners and losers per second. The database counts both, including commits, rollbacks and background jobs. More service processes do not raise a rate that a shared database or lock limits.
buyers-winner-cpu = Database CPU per winner (µs)
slope-note = Round trips are shown only if orders take turns, and at least three blocks measured both delays. The standard profile does that for slow designs too.
capacity-refuted = refuted by this trial
limitations-intervals = A confidence interval holds within this run. Another run, even on the same machine, often falls outside it.

## Method

validity-title = Method
validity-note = A block runs each configuration once, in random order. The first strategy runs twice (an A/A run) to check the method: if the two differ, no difference counts as significant. Among the safe designs that hold a sale, the one with the fewest extra servers is chosen, and then the simplest.
method-slices = Sell-out trials check safety and fairness. Throughput and CPU time come from slices: short bursts of purchases on warm services, each timed until its last order is in the database.
method-selection = Every configuration gets five blocks, unless it is far behind, and some get more.
method-faults = In a fault scenario, a proxy holds one request at a chosen step while the fault is injected. The scenario counts only if an independent observation confirms the fault.
method-own-sale = Each candidate runs the sale on empty tables and warm services, with the default rate limits. The best two run it again if noise could decide between them. Among those that hold the sale and meet the requirements, the one with the fewest extra servers is chosen, and then the simplest.
limitations-local = The load generator and the service share one machine, by default with all servers, so ratios carry over to production better than absolute rates.
limitations-remote = The run saw the deployment through its REST API alone, along with any other traffic that it had.
validity-control-result = { $count } of { $total }, with up to { $sold } of { $stock } units sold. The load stops at twice the stock.
validity-generator = Most cores that the load generator used
limitations-title = Limitations
limitations-note = "Safe" means that no invariant was violated under the load and faults of this run; it is not a proof. Closed-loop trials report no latency, because coordinated omission would hide stalls.
validity-control = Control trials that oversold
validity-a-a-ratio = A/A throughput ratio
validity-blocks = Blocks completed
validity-client-bound = Limited by the load generator
validity-disturbed = Affected by a server crash
validity-none = none
environment-title = Environment
environment-note = The run's options, and the settings that the machine and the servers reported.
reproduce-title = Commands to reproduce this report
reproduce-run = Repeat the run
reproduce-report = Rebuild the report
reproduce-check = Show the events behind a violation
reproduce-advise = Get advice for your requirements

## Comparison with a baseline

baseline-title = Comparison with the baseline
baseline-note = Each metric relative to the baseline, with an interval that is widened for the number of comparisons. A change counts if it exceeds a factor of 1.1 and differs significantly from the drift of the machine: the median change, up to that factor.
baseline-median = The median throughput ratio was { $ratio }.
baseline-shifted = Either shared code or the machine has changed; record the baseline again to tell which.
baseline-no-slices = Only one run has throughput slices, so this compares the sell-out trials, which may be too few to rely on. Record a new baseline.
baseline-metric = Metric
baseline-ratio = Ratio
baseline-improved = improved
baseline-worse = worse
baseline-drift = within drift

## Advice

advice-ranked = Meets the requirements, best first:
advice-ruled-out = Ruled out:
advice-variations = First choice under other requirements:
advice-nothing = none
advice-setup = Measured with: { $facts }
advice-built-in = These are the published rates of the flashlock project's machine, not of yours. To use your own, run "flashlock compare" and pass its directory as --run.
advice-choice = Recommended: { $row }
advice-none-shown = No design is shown to hold this sale
advice-sale = The sale: { $sale }.
sustained-sale = You gave no number of buyers, so that is five per unit. If the rate lasts for { $seconds } s, { $buyers } buyers come. { $result }
sustained-holds = This design holds that sale too, with a longest wait of { $wait } s.
sustained-misses = This design is not shown to hold that sale: the longest wait would be { $wait } s, without any margin.
advice-default-sale = The requirements describe no sale, so this assumes { $sale }.
advice-no-requirements = Nothing was required: every field has its default. docs/sizing.md lists the fields.
advice-wait = Wait (s)
fit-holds = holds
fit-slow = may exceed 1 s
fit-was-slow = over 1 s
fit-fails = too slow
fit-ruled-out = ruled out
fit-losers-unknown = losers not judged
fit-unmeasured = not shown
reason-rates = It books { $rate }, and refuses { $refusals } buyers/s.
reason-wait = The model predicts a longest wait of { $wait } s, or { $cautious } s with its margin.
reason-harder-sale = It held a real sale that was at least as hard: { $row }.
reason-marginal = That is too close to call; flashlock compare --requirements measures it.
reason-losers-unknown = This run did not measure its refusals under these conditions, so it could not judge the losers.
reason-winners-limit = The winners are the limit, and more processes would write the same stock.
reason-batch-limit = The extra statements are the limit, because a batch runs them one after another. Send each once per batch instead.
reason-losers-limit = The losers are the limit, and more processes would share the server that refuses them.
reason-flag-limit = The losers are the limit. Each process refuses them from memory, so more machines would help.
reason-flag = For up to { $seconds } s after a cancellation, the flag can refuse the returned unit, or a retry of its new buyer, or replay the cancelled order.
advice-rate = Speed
assumption-default = This assumes transactions like flashlock's, in as few requests as possible. For JDBC, MyBatis or GORM, add: transactions = "ordinary"
assumption-ordinary = This assumes one statement per round trip: the update, two inserts and { $count } more per order (extra_statements), which update-last and batch run before they lock the stock.
assumption-no-batch = This run did not measure the design batch, which usually holds larger sales.
advice-objection = Ruled out: { $rows }. { $objections }
advice-alternatives = First choice { $variations }.
advice-more = --verbose lists every configuration with its reasons.
rate-limit = { $rate } orders/s
rate-lower-bound = at least { $rate } orders/s
rate-estimate = { $rate } orders/s (estimate for { $ms } ms)
rate-other-delay = { $rate } orders/s (at { $ms } ms; no estimate)
reason-not-shown = This run does not show that it is fast enough, nor that it is too slow.
reason-not-measured = This run did not measure { $conditions }. To do so: flashlock compare --requirements FILE
reason-not-replicated = Your servers span several zones, but this run had no replication. A commit that waits for a standby is slower: measure it with --replicated.
objection-stopped = It sold only { $units } units in { $seconds } s.
objection-p99 = Its p99 was { $p99 } ms, and yours is { $limit } ms.
objection-batched = It books several orders per transaction.
variation-batching = if orders may share a transaction
variation-no-batching = with one order per transaction
reason-survived = It did not oversell in these scenarios: { $faults }.
reason-no-fault = This run tested it under load only. Run "flashlock faults" before you rely on it.
reason-throughput = It books { $rate }.
reason-client-bound = The load generator limited this measurement.
reason-processor-bound = This machine's processor limited it.
reason-audit = It ran under load only; "flashlock audit" tests your own code under faults.
reason-cpu = It used { $cpu } µs of CPU per order.
reason-overtaken = Buyers per sale who lost their unit to a later one: { $count }.
reason-unknown-durability = Its durability is unknown; check your servers' settings.
reason-no-extra-server = It needs no extra server.
reason-extra-servers = It also needs { $servers }.
objection-partial = The run did not finish, so nothing is ranked.
objection-not-valid = The run is invalid, so nothing is ranked.
objection-violated = It violated an invariant in "{ $row }": { $finding }.
objection-known-oversell = It is known to oversell in { $scenario }.
objection-unfenced = Without fencing, it can oversell if a holder pauses just before COMMIT.
objection-untested = No fault in this run tested it with an expired lease.
objection-unproven = Its safety checks were inconclusive.
objection-not-measured = This run has no rate from which to predict that sale.
objection-queue = The last buyer would wait { $wait } s, which exceeds your p99 of { $limit } ms.
objection-default-wait = The last buyer would wait { $wait } s. Without p99_ms, advise allows { $seconds } s.
objection-trusts-redis = It oversells if Redis loses data.
objection-unbatched = The service batches orders by default; measure that with --batch-max 1,64.
objection-durability = A power failure can lose acknowledged orders (durability: { $class }).
objection-unfair = It does not queue buyers in order of arrival.
objection-no-failover = No scenario in this run shows that it keeps selling while one of its servers is down. Use a run with --replicated, or add one with --faults.
objection-outage = It sold nothing for { $seconds } s when a node failed, and your buyers may wait { $limit } s.
variation-less-stock = with a tenth of the stock
variation-sustained = if the rate lasts for { $seconds } s
variation-more-stock = with ten times the stock
variation-tolerate-loss = if the last second of orders may be lost
variation-all-servers = if you already operated every server
variation-no-fairness = if order of arrival did not matter
variation-no-failover = if sales may stop while a server is down
variation-single-zone = in a single zone

## The reader's own sale

own-sale-load = { $units } units, { $buyers } buyers in { $seconds } s
own-sale-unbatched = one order per transaction
own-sale-ordinary = ordinary transactions
own-sale-batched = with batching
own-sale-choice = Use { $row }
own-sale-sold-out = It sold out in { $seconds } s.
own-sale-met-p99 = It met your p99 of { $limit } ms.
own-sale-slow = But its p99 was { $seconds } s; set p99_ms to rule that out.
own-sale-gave-up = { $count } of the buyers gave up.
own-sale-none = No candidate meets all requirements
own-sale-none-holds = No design holds this sale
own-sale-prompt = Its p99 was { $seconds } s.
own-sale-repeated = These were too close to call, so their figures are means of { $count } sales: { $rows }.
own-sale-closest = The closest is { $row }. { $objections }
own-sale-fast-but = { $row } was fast enough, but is ruled out. { $objections }
own-sale-overloaded = This machine could not generate your load, so there is no recommendation
own-sale-not-judged = Not judged, because this machine sent their buyers up to { $delay } ms late: { $rows }. Use a larger machine, or drive your deployment with k6.
own-sale-time = Sold out in
own-sale-unsold = sold only { $units }
own-sale-winners = Winners
own-sale-losers = Losers
own-sale-percentiles = p50 / p99 (ms)
own-sale-risks = What can still go wrong with { $row }: { $risks }.
own-sale-measured = Measured on this machine: { $facts }. Estimated: the stalls, from the default settings.
own-sale-repeat = Repeat: { $command }
own-sale-title = The sale in detail
own-sale-note = Buyers arrive at random and do not wait for each other. They retry a 503 with the same key for { $patience } s, and one who gives up counts as a loser with that latency. A winner waits until the order is in the database. A candidate is stopped after { $limit } s.
risk-standby = promoting an asynchronous standby loses confirmed orders, and sells their units again
risk-ordinary = if a process pauses in an open transaction, the sale stalls until your own timeouts end it
risk-queue = if Redis loses data, so do orders that were accepted but not booked
risk-gate = after a Redis fault, buyers may be told "sold out" too early until the gate is reconciled
risk-transaction = if a process pauses in an open transaction, the sale { $stall }
risk-holder = if the lock's holder pauses, it { $stall }

## The check command

check-count = Journals checked: { $journals } ({ $events } events).
check-ok = Passed: this journal satisfies every invariant that applies to it.
check-unknown = Inconclusive: this journal lacks the data for some checks.
check-violated = Failed: this journal violates { $invariants }.
live-check-setup = Activity { $activity }, with { $orders } orders:
live-check-violated = VIOLATED: { $findings }
live-check-changing = Inconclusive: the sale is still changing. Wait until its load has ended, and check it again.
live-check-not-run = Not run, because they need the buyers' responses or the servers themselves: { $invariants }.

## Violations of invariants

finding-incomplete = the journal is truncated or damaged
finding-unbalanced = the units that a slice deducted differ from the orders that it acknowledged
finding-missing-gate = the journal lacks the final state of the gate
finding-missing-writes = the journal lacks the stock writes
finding-missing-lock-events = the journal lacks the lock events
finding-gate-not-recorded = gate not recorded
finding-oversold = { $sold } units were sold from a stock of { $total }
finding-lost-update = { $writer } changed the stock from { $before } to { $after }, overwriting the purchases of { $buyers }
finding-stock = { $available } of { $total } units are available, and live orders hold { $sold }
finding-gate = Redis has { $available } units available and { $reserved } reservations without an order
finding-duplicate-orders = users with several live orders: { $users }
finding-lost-orders = users whose confirmed order is missing or incorrect: { $users }
finding-phantom-orders = users with an order that was rejected or never requested: { $users }
finding-events = users whose orders have missing or duplicate events: { $users }
finding-nothing-sold = nothing was sold, and { $available } units are available
finding-false-sold-out = after a sold-out response, { $count } purchases succeeded and { $available } units remained
finding-token-order = lock grants whose fencing token did not increase: { $count }
finding-stale-writes = writes accepted with a stale fencing token: { $count }
finding-deadlines = lock requests that missed their deadline: { $count }
finding-responses = responses that violate the API contract: { $count }
