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
damaged-journals = Truncated or damaged journals: { $files }.
qualified = { $name } ({ $qualifier })
abbreviated = { $shown } and { $count } more
durability = Durability
fence-rejections = Writes rejected by fencing
not-significant = no significant difference
sold-out-heading = Trials sold out
void-trials = { $count } excluded after a server crash

## Row names. Each message adds one qualifier to $row.

row-batch = { $row }, batch { $size }
row-async = { $row }, async
row-repeat = { $row } (A/A)
row-ramp = { $row }, ramp
row-flow = { $row }, whole flow
row-fault = { $row }: { $fault }
row-unpaid = { $row }, order expiry

## Outcomes and verdicts

outcome-held = Passed: no invariant was violated, except as predicted in the control and in fault scenarios.
outcome-violated = Failed: a strategy violated an invariant under load, or a fault scenario had an unexpected result.
outcome-unknown = Inconclusive: a check lacked data, or a fault could not be confirmed.
outcome-not-valid = Invalid: the control did not oversell in every trial, so this load may not expose races.
verdict-ok = ok
verdict-safe = safe
verdict-oversold = oversold by { $units }
verdict-can-oversell = can oversell
verdict-not-applicable = n/a
verdict-not-tested = no fault tested
verdict-unproven = not proven
verdict-unknown = inconclusive
verdict-violated = violation
verdict-violated-count = violated ({ $count })

## Recommendation

summary-partial = Partial report: the run did not finish, so nothing is ranked
summary-partial-advice = These results cover only the finished trials. Repeat the run before you decide.
summary-recommendation = Recommended: { $row }
summary-no-recommendation = No recommendation
summary-none-faster = No safe and durable choice was significantly faster by 10% or more.
summary-fewest-servers = Every safe strategy that was significantly faster by 10% or more needs more servers.
summary-not-compared = Where this run could not compare throughput, the simpler strategy won.
summary-faster = Above { $limit } orders/s, use { $row }, which reached { $rate }.
summary-spikes = For spikes above { $limit } orders/s, use { $row } with async booking. It accepted { $rate } purchases/s, which are only as durable as Redis until they are booked.
summary-lock = If you need a lock outside the database, use { $row }.
summary-untested = { $row } was faster, but no fault in this run tested it.
summary-faults = Some scenarios are meant to oversell: a lock without fencing, a lossy failover, a seeded bug.
summary-problems = Failed or inconclusive: { $rows }.
summary-unbatched = Orders/s, unbatched
summary-batched = Orders/s, batched
summary-pause = Paused process
summary-servers = Needs
summary-chart = { $metric }, with 95% confidence intervals
summary-fencing = Without a fencing token, { $count } of { $total } locks oversold when the holder paused past its lease.
summary-control = Control: no-lock sold up to { $sold } of { $stock } units, so this load does expose races.
summary-control-capped = The load generator stops at twice the stock, which caps that number.
summary-weak-control = Control: no-lock oversold in only { $count } of { $total } trials.
summary-precision = Precision: the A/A ratio was { $ratio }. At that noise, a difference of { $percent }% is significant.
summary-biased = Precision: two identical configurations differed (A/A ratio { $ratio }), so no difference counts as significant. Repeat the run on a quiet machine.
summary-no-precision = Precision: the run has too few blocks to test differences in throughput.
summary-stall = Stalls are derived from the default settings, for a pause before the stock write. In the worst case, a pause in an open transaction such as a cancellation, every strategy { $stall }.
summary-skipped = Skipped, because not installed: { $servers }. To compare their strategies too, run: apt install { $packages }
summary-gate-not-recorded = Trials whose gate is not recorded, because an earlier release wrote them: { $count }. Their S2 checks only the database.
summary-client-bound = The load generator limited these results, so the service can do better: { $rows }.
summary-generator = The load generator was not saturated, but took up to { $cores } cores from the same machine.
summary-acceptance = Async purchases accepted per second: { $rates }. The table counts them once they are in the database.
summary-omitted = Rows omitted: { $count }. Use --verbose to see all results.
summary-path = Full report: { $path }
setup-processes = { $count } service processes
setup-clients = { $count } clients
setup-rate = { $rate } buyers/s
setup-cores = { $count } cores
setup-stand-in = { $database } standing in for MySQL
chart-recommended = recommended
chart-unsafe = unsafe
totals-safe = Safe scenarios
totals-violated = Violations
totals-unknown = Inconclusive
totals-seeded = Seeded bugs detected

## Decision table

decision-note = Consistency, throughput and CPU time are measured. Stalls are derived from the service's defaults, and use cases are general guidance. Locks appear with their guard, which protects against a holder whose lease has expired.
decision-throughput = Orders/s
decision-consistency = Consistency
decision-reliability = Reliability: pause before write
decision-servers = Servers to operate
decision-cpu = CPU per order (µs)
decision-use-case = Suitable for
stalls-title = Worst stalls and the settings that bound them
stalls-note = How long a paused service process blocks other buyers. These bounds are derived from the service's defaults, not measured. MySQL has no idle transaction timeout, so its row locks last until the connection closes.
stalls-before-write = Pause before the write
stalls-worst = Pause in an open transaction (worst case)
stall-none = no stall
stall-bounded = stalls { $seconds } s
stall-unbounded = stalls until the process resumes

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
faults-note = Each scenario interrupts one request with a fault while other clients keep buying. "+ fence" adds a fencing token to a lock, and a dash marks a combination that was not run. In the HTML report, a result opens its timeline.
faults-predictions = { $count } of { $total } fault scenarios went as predicted.
faults-details-note = Scenarios use short faults and their own lease settings, so these times do not predict stalls in production.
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
throughput-note = Geometric means with 95% confidence intervals, under closed-loop load. A buyer is overtaken if told "sold out" although someone who arrived over 5 ms later got a unit.
sales-title = Units sold over time
sales-note = One sell-out trial of each strategy, at the smallest batch size.
throughput-x-axis = Seconds since the first request
throughput-y-axis = Units sold
ranking-title = Significance of the differences
ranking-note = Throughput relative to { $reference }, with 95% confidence intervals. The result is that of a t-test on the logarithms, paired by block, with a Bonferroni correction for the number of configurations.
ranking-ratio = Throughput ratio
ranking-repeat = A/A run
ranking-biased = A/A check not passed
ranking-not-sold-out = did not always sell out
ranking-different-durability = different durability
ranking-too-few-blocks = too few blocks
ranking-faster = faster
ranking-slower = slower
latency-title = Latency
latency-note = Open-loop load of { $rate } buyers/s. Latency runs from a request's scheduled start to its order confirmation. A percentile is shown only if 100 samples lie above it.
latency-client-bound = The load generator sent requests late, which inflates some results.
capacity-title = Capacity and latency
capacity-note = Capacity is the highest arrival rate at which p99 latency stays within 250 ms and the queue does not grow, found in steps of 20%. The other columns give p50 / p90 / p99 in ms at fractions of that rate; if p99 has too few samples, a lower percentile is labelled. The chart shows 70% of capacity.
capacity-heading = Capacity (orders/s)
capacity-x-axis = Percentile
capacity-y-axis = Latency (ms)
flow-title = Whole flow
flow-note = Sell-out trials with rate limits on, in which every buyer pays and a webhook receives each event. Delivery time runs from the event to its receipt.
sweep-title = Parameter sweep
sweep-note = Orders per second at each value of { $parameter }, with all other settings unchanged.
sweep-y-axis = Orders/s
cost-title = CPU and I/O per order
cost-note = Resources per order, with 95% confidence intervals. Response counts are totals over all sell-out trials.
controls-title = Controls
controls-note = The control has no lock. It must oversell, to show that the load exposes races.

## Method

validity-title = Method
validity-note = A block runs each configuration once, in random order. The first strategy runs twice (an A/A run) to check the method: if the two differ, no difference counts. Safe configurations are ranked by fewest extra servers, then by significant differences in throughput of at least 10%; ties go to the simplest.
method-slices = Sell-out trials check safety and fairness. Throughput and CPU time come from slices: short bursts of purchases on warm services, each timed until its last order is in the database.
method-faults = In a fault scenario, a proxy holds one request at a chosen step while the fault is injected. The scenario counts only if an independent observation confirms the fault.
limitations-title = Limitations
limitations-note = The load generator and the service share one machine, by default with all servers, so ratios carry over to production better than absolute rates. "Safe" means that no invariant was violated under the load and faults of this run; it is not a proof. Closed-loop trials report no latency, because coordinated omission would hide stalls.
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
baseline-note = Each metric relative to the baseline. A change counts if it exceeds a factor of 1.1 and differs significantly from the drift of the machine: the median change, up to that factor.
baseline-median = The median throughput ratio was { $ratio }.
baseline-shifted = Either shared code or the machine has changed; record the baseline again to tell which.
baseline-no-slices = Only one run has throughput slices, so this compares the sell-out trials, which may be too few to rely on. Record a new baseline.
baseline-metric = Metric
baseline-ratio = Ratio
baseline-improved = improved
baseline-worse = worse

## Advice

advice-ranked = Meets the requirements, best first:
advice-ruled-out = Ruled out:
advice-variations = First choice under other requirements:
advice-nothing = none
reason-survived = It did not oversell in these scenarios: { $faults }.
reason-no-fault = This run tested it under load only. Run "flashlock faults" before you rely on it.
reason-throughput = It handled { $rate } orders/s.
reason-client-bound = The load generator limited this measurement.
reason-cpu = It used { $cpu } µs of CPU per order.
reason-overtaken = Buyers per sale who lost their unit to a later one: { $count }.
reason-booking-bound = Booking is a bottleneck at your peak. All processes write the same stock, so more of them are unlikely to help.
reason-sell-out = By extrapolation, selling out takes { $seconds } s.
reason-scale-out = Sold-out responses are a bottleneck: { $processes } processes served { $rate } per second. By linear extrapolation, your peak needs about { $needed } processes.
reason-no-bottleneck = Your peak is within what { $processes } processes handled in this run.
reason-unknown-durability = Its durability is unknown; check your servers' settings.
reason-no-extra-server = It needs no extra server.
reason-extra-servers = It also needs { $servers }.
reason-zones-not-measured = Cross-zone latency was not measured; run with --vary rtt_ms=0.5,1,2.
reason-tied = Its throughput does not differ significantly from that of { $rows }.
objection-partial = The run did not finish, so nothing is ranked.
objection-not-valid = The run is invalid, so nothing is ranked.
objection-violated = It violated an invariant in "{ $row }": { $finding }.
objection-known-oversell = It is known to oversell in { $scenario }.
objection-unfenced = Without fencing, it can oversell if a holder pauses just before COMMIT.
objection-untested = No fault in this run tested it with an expired lease.
objection-unproven = Its safety checks were inconclusive.
objection-not-sold-out = It did not sell out in every trial.
objection-not-measured = Its throughput was not measured.
objection-too-slow = At { $rate } orders/s, the last buyer would wait { $wait } s.
objection-unbatched = The service batches orders by default; measure that with --batch-max 1,64.
objection-durability = A power failure can lose acknowledged orders (durability: { $class }).
objection-unfair = It does not queue buyers in order of arrival.
objection-unfair-measured = It does not serve buyers in order of arrival: { $count } per sale lost their unit to a later one.
objection-no-failover = No scenario in this run shows that it keeps selling while one of its servers is down.
variation-less-stock = with a tenth of the stock
variation-more-stock = with ten times the stock
variation-tolerate-loss = if the last second of orders may be lost
variation-all-servers = if you already operated every server
variation-no-fairness = if order of arrival did not matter
variation-no-failover = if sales may stop while a server is down
variation-single-zone = in a single zone

## The check command

check-count = Journals checked: { $journals } ({ $events } events).
check-ok = Passed: this journal satisfies every invariant that applies to it.
check-unknown = Inconclusive: this journal lacks the data for some checks.
check-violated = Failed: this journal violates { $invariants }.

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
