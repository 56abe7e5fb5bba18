incident-title = flashlock incidents
incident-chapter = Failures and fixes
incident-headline = Reproduced and fixed: { $count } of { $total }
incident-symptom = Symptom
incident-before = Before
incident-after = After
incident-invariants = All invariants

incident-fixed = reproduced and fixed
incident-not-reproduced = did not reproduce
incident-fix-failed = the fix failed
incident-not-reproduced-note = The symptom stayed below { $threshold } without the fix, so this run says nothing about the fix. Try more --clients.
incident-inconclusive-note = A journal is missing or incomplete, a process died, the stock did not sell out in time, or the fault was not confirmed. Run it again on an idle machine.
incident-fix-failed-note = With the fix, the symptom still reached { $threshold }, or an invariant was violated.

incident-load = Load: { $facts }.
incident-duration = { $seconds } seconds
incident-stock = { $units } units
incident-work = { $ms } ms of work per order
incident-lease = a lease of { $ms } ms

incident-oversold = Units oversold
incident-page = Unrelated page p50 (ms)
incident-attempts = Attempts per order
incident-timeouts = Requests that timed out
incident-refusals = Requests told to retry
incident-orders = Orders
incident-unconfirmed = Orders unknown to their buyers
incident-rate = Orders/s

incident-decrement-failure = Each request reads the stock with GET and then takes a unit with DECRBY. Concurrent requests all see the last unit, and the database trusts them.
incident-decrement-fix = The fix is one Lua script that checks and decrements atomically.
incident-aof-failure = A Lua script in Redis is the only stock check. Redis restarts without the last second of its append-only file, and sells those units again.
incident-aof-fix = The fix is redis-lua: the database checks the stock too, and Redis is reconciled from it.
incident-lease-failure = The work under a Redis lock outlasts its lease. The next holder reads the stock before the last one has written it, and one update is lost.
incident-lease-fix = The fix is a watchdog that renews the lease, and flashlock's fencing in case it cannot. In your own code, keep the condition in the UPDATE.
incident-pool-failure = Requests that wait for SELECT … FOR UPDATE hold every connection of the pool. Clients time out and retry, and the page of another activity stalls.
incident-pool-fix = The fix keeps the row lock, but admits only what it can serve, and limits an activity to half of the pool.
incident-livelock-failure = Each request reads a version and writes only if it is unchanged. Every order makes all other attempts in flight fail, and their clients retry.
incident-livelock-fix = The fix is db-conditional-update, whose write does not depend on an earlier read.
