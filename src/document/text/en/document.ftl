accepted-absent = Accepted, but not found in this run: { $names }.

column-result = Result
chapter-findings = Findings

chapter-summary = Summary
chapter-method = Method and limitations

separator-list = {", "}
separator-clauses = {"; "}
separator-sentences = {" "}

damaged-lines = Lines of the history that are damaged, and may hide a finding: { $count }.

qualified = { $name } ({ $qualifier })

abbreviated = { $shown } and { $count } more

outcome-held = Passed: no invariant was violated, except as predicted in the control and in fault scenarios.
outcome-violated = Failed: a strategy violated an invariant under load, or a fault scenario had an unexpected result.
outcome-unknown = Inconclusive: some results are missing, or could not be checked.
outcome-not-valid = Invalid: the control did not oversell in every trial, so this load may not expose races.

summary-locks = Distributed lock
summary-omitted = Rows omitted: { $count }. Use --verbose to see all results.
summary-path = Full report: { $path }
appendix = report.html also has these tables, and report.json has their data: { $titles }.

citation = To cite: flashlock, { $version }. Machine: { $machine }. Command: { $command }
citation-cores = { $count } cores
citation-no-version = version not recorded
citation-unknown = not recorded

setup-version = version { $version }

chart-unsafe = unsafe
chart-no-lock = No distributed lock
chart-p99 = p99 (ms)

decision-throughput = Orders/s

timeline-time = Time (ms)
timeline-victim = Process A (interrupted)
timeline-rival = Process B
timeline-acquire = Locks
timeline-acquire-token = Locks, token #{ $token }
timeline-release = Releases the lock
timeline-expiry = Lease expires
timeline-fault-start = Fault begins
timeline-fault-end = Fault ends
timeline-read = Reads stock { $stock }
timeline-write = Writes stock { $before } → { $after }
timeline-accepted = ✗ Stale write accepted: { $before } → { $after }
timeline-rejected = ✓ Stale write rejected
timeline-legend = Bars are leases as their holders see them. Time is not to scale.
timeline-inferred = Steps without a time are inferred. Tokens are numbered by rank.

progress-line = { $stage }: { $done } of { $steps } in { $seconds } s, { $state }
progress-running = running
progress-time-left = about { $seconds } s left
progress-done = done
progress-time-limit = time limit reached
