### Messages that the code names with the `text!` macro.

report-title = Ways to sell, compared

## Punctuation

separator-list = {", "}
separator-clauses = {"; "}
separator-sentences = {" "}

## Shared labels

client-bound = client-bound
count-of-total = { $count } of { $total }
damaged-journals = Truncated or damaged journals: { $files }.
qualified = { $name } ({ $qualifier })
abbreviated = { $shown } and { $count } more
durability = an answer survives
fence-rejections = refused by the fence
not-significant = not told apart
sold-out-heading = sold out
void-trials = { $count } lost a server

## Row names. Each message adds one qualifier to $row.

row-batch = { $row }, batch { $size }
row-async = { $row }, async
row-repeat = { $row } (again)
row-ramp = { $row }, stairs
row-fault = { $row }, { $fault }
row-unpaid = { $row }, unpaid

## Outcomes and verdicts

outcome-held = Passed: no invariant was violated, except as predicted in the control and in fault scenarios.
outcome-violated = Failed: a strategy violated an invariant under load, or a fault scenario had an unexpected result.
outcome-unknown = Inconclusive: a check lacked data, or a fault could not be confirmed.
outcome-not-valid = Invalid: the control did not oversell in every trial, so this load may not expose races.
verdict-ok = ok
verdict-not-tested = not tried
verdict-unproven = not proven
verdict-unknown = unknown
verdict-violated = violated
verdict-violated-count = violated({ $count })

## Recommendation

summary-title = What should I choose?
summary-partial = Partial report: the run did not finish, so nothing is ranked
summary-quick-profile = A quick run: take standard before a decision.
summary-recommendation = Take { $row }: { $reasons }.
summary-under-load = in a crowd
summary-under-faults = under faults
summary-throughput = orders/s
summary-latency = p50 / p99 ms at 70 %
summary-cpu = CPU µs per order
summary-fairness = fairness
summary-recovery = s to recover
summary-servers = to operate as well
summary-safe = holds
summary-survived = holds in { $count } of { $total }
summary-oversold = oversells { $units }

## Decision table

decision-title = As the textbooks compare them
decision-note = All but the last column is from this run.
decision-throughput = concurrency: orders/s
decision-consistency = consistency
decision-reliability = reliability: faults survived
decision-complexity = complexity: commands beside the database
decision-use-case = where it fits
decision-safe-under-faults = holds, also under faults
decision-safe-under-load = holds in a crowd

## Safety

violations-title = What was violated?
violations-note = In the trial where it was worst. `flashlock check { $dir }` shows the events.
invariants-title = Which promises?
invariants-note = { $definitions }.
invariants-definition = { $id }: { $statement }
fault-at-point = { $fault } at its { $point }
fault-explanation = { $response }: { $reason }
faults-title = What if something breaks?
faults-note = { $count } of { $total } as expected. A buyer stops at a point of its purchase, and something breaks. Rivals buy, wait or are kept out; then it is put right. violated(n): n units too many were sold. `flashlock faults NAME` plays a cell again.
faults-verdict = verdict
faults-explanation = what the server said to the buyer, and why
faults-throughput = orders/s meanwhile
faults-recovery = ms until the next order
faults-as-expected = as expected
faults-slow-recovery = UNEXPECTED: too long without a sale
faults-wrong-result = UNEXPECTED: not { $expected }
faults-undecided = unknown: the fault did not land
timelines-title = Faults over time
timelines-legend = Each cell over time: the fault in grey, who has the lock as bars, orders as ticks

## Performance

throughput-title = How fast is it?
throughput-note = Geometric means over blocks, with 95 % intervals. A row that did not always sell out has no figure.
throughput-x-axis = seconds since the first click
throughput-y-axis = units sold, in one block
ranking-title = Which sells faster?
ranking-note = Selling rate as a multiple of { $reference }'s in the same block. A difference has to be larger than what that may differ from itself.
ranking-ratio = times as fast
ranking-repeat = itself
ranking-not-sold-out = did not always sell out
ranking-different-durability = another durability
ranking-too-few-blocks = too few blocks
ranking-faster = faster
ranking-slower = slower
latency-title = How long do buyers wait?
latency-note = { $rate } buyers came each second, whatever the answers. From when a buyer was due until the answer that tells of the order. With 100 samples beyond a quantile, or not at all.
latency-client-bound = CLIENT-BOUND: buyers were sent late.
capacity-note = Capacity is the highest rate at which 99 of 100 buyers wait 250 ms at most and the queue does not grow. Beside it p50 / p90 / p99 in ms at a share of that, from when a buyer was due. With too few samples for p99, the highest quantile that has enough. The chart is at 70 %.
capacity-heading = orders/s at most
capacity-x-axis = percent of buyers
capacity-y-axis = ms waited at most
sweep-title = What changes it?
sweep-note = Orders a second until it is sold out, over { $parameter }. All else is the same.
sweep-y-axis = orders/s until sold out
cost-title = What does an order cost?
cost-note = Work for each order until it is sold out, and answers that decide nothing. Geometric means over blocks with 95 % intervals.
controls-title = Controls
controls-note = They have no lock. If they oversell, this load finds what is unsafe.

## Method

validity-title = Can this run carry a decision?
validity-note = A decision needs a control that oversold, and a first strategy that is about as fast in both of its sales.
validity-control = sales without a lock that oversold
validity-a-a-ratio = the first strategy: second sale / first sale
validity-blocks = blocks
validity-client-bound = limited by the buyers themselves
validity-disturbed = lost a server
validity-none = none
environment-title = Where did it run?
environment-note = As it was asked for, and as machine and servers said themselves.
reproduce-title = How do I repeat it?
reproduce-run = the same run
reproduce-report = this report
reproduce-check = the events behind a verdict
reproduce-advise = a choice for other requirements

## Comparison with a baseline

baseline-title = How does it compare with the baseline?
baseline-note = Each figure as a multiple of the baseline's. A difference has to be larger than what a strategy differs from itself in either run.
baseline-metric = figure
baseline-ratio = times
baseline-improved = improved
baseline-worse = worse

## Advice

advice-ranked = Meets the requirements, best first:
advice-ruled-out = Ruled out:
advice-variations = First choice under other requirements:
advice-nothing = none
reason-survived = It did not oversell in these scenarios: { $faults }.
reason-throughput = It handled { $rate } orders/s.
reason-client-bound = The load generator limited this measurement.
reason-cpu = It used { $cpu } µs of CPU per order.
reason-unknown-durability = Its durability is unknown; check your servers' settings.
reason-no-extra-server = It needs no extra server.
reason-extra-servers = It also needs { $servers }.
reason-zones-not-measured = Cross-zone latency was not measured; run with --vary rtt_ms=0.5,1,2.
reason-tied = Its throughput does not differ significantly from that of { $rows }.
objection-partial = The run did not finish, so nothing is ranked.
objection-not-valid = The run is invalid, so nothing is ranked.
objection-violated = It violated an invariant in "{ $row }": { $finding }.
objection-known-oversell = It is known to oversell in { $scenario }.
objection-untested = No fault in this run tested it with an expired lease.
objection-unproven = Its safety checks were inconclusive.
objection-not-sold-out = It did not sell out in every trial.
objection-not-measured = Its throughput was not measured.
objection-too-slow = At { $rate } orders/s, the last buyer would wait { $wait } s.
objection-durability = A power failure can lose acknowledged orders (durability: { $class }).
objection-unfair = It does not serve buyers in order of arrival.
objection-unfair-measured = It does not serve buyers in order of arrival (Jain's index: { $index }).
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
