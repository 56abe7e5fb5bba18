# The report of `flashlock audit`.

audit-title = Audit of { $name }
audit-setup = flashlock audit: { $name } { $place }. { $ran } of { $planned } trials ran in { $seconds } s.
audit-on-database = on { $database }, 2 processes
audit-on-target = as a running deployment (URLs: { $count })
audit-no-defect = ✓ No defect found
audit-inconclusive = ? Inconclusive
audit-more-findings = Further findings in the full report: { $count }
audit-replay = Repeat the first finding: { $command }
audit-experiments = Experiments

## Experiments

audit-rush = Rush
audit-interleaving = Interleaving
audit-critical-section = Critical section
audit-double-click = Double click
audit-second-order = Second order of a user
audit-double-cancel = Double cancellation
audit-double-pay = Double payment
audit-cancel-pay = Cancellation against payment
audit-cancel-buy = Cancellation against purchase
audit-lost-reply = Lost reply
audit-failed-request = Failed command
audit-kill = Killed process
audit-lease = Expired lease

## Verdicts

audit-verdict-line = { $symbol } { $verdict }: { $experiments }
audit-verdict-pass = Passed
audit-verdict-partial = Not found at the positions that were tried
audit-verdict-not-found = Not found in { $tries } tries
audit-verdict-defect = Defect
audit-verdict-limit = Limit of leases
audit-verdict-warning = Warning
audit-verdict-doubt = Inconclusive ({ $reason })
audit-verdict-unconfirmed = Seen only once
audit-verdict-not-run = Not run
audit-verdict-unreached = Untested, because buyer A reached no position
audit-needs-proxies = Not possible with --target
audit-needs-promise = Needs one_order_per_user, and a key or several steps
audit-needs-lease = No Redis lease was seen
audit-needs-steps = Unknown, because the file has no steps or books for it
audit-needs-positions = The purchase has no position to hold
audit-column-tested = Tested
audit-column-untested = Not reached
audit-column-inconclusive = Inconclusive
audit-column-left-out = Left out
audit-untested = Trials that are untested, because buyer A never reached their position: { $count }.
audit-left-out = The limit of { $seconds } s left out these less likely trials: { $counts }. Raise it with --time-max-s.
audit-unfinished = The run did not finish, so trials are missing.
audit-ignores-redis = The shop sent no command to the Redis server that it was given.

## Findings

audit-finding = { $symptom } ({ $experiment }, { $occurrences } of { $runs } runs)
audit-in-purchase = { $experiment } in a purchase
audit-in-cancellation = { $experiment } in a cancellation
audit-in-payment = { $experiment } in a payment
audit-defect = ✗ { $finding }
audit-limit = ! Limit of leases. { $finding }
audit-warning = ! Warning. { $finding }
audit-unconfirmed = ? Not repeated. { $finding }
audit-oversold = Oversold: { $sold } sold from a stock of { $stock }
audit-missing-order = Lost order: a confirmed order is not in the books
audit-books-disagree = Stock does not match orders: { $sold } sold and { $left } left from a stock of { $stock }
audit-stranded = False sold-out: nobody could buy { $count } of { $stock } units
audit-missing-payment = Lost payment: a confirmed payment is not in the books
audit-duplicate-order = Duplicate order: one buyer has two
audit-duplicate-payment = Duplicate payment: one order has two
audit-deadlock = Deadlock in the database
audit-server-error = Server error without any fault: { $response }
audit-crash = A process of the shop exited
audit-sold-late = Late buyers then bought { $count } more.
audit-window = The window opens after “{ $after }” and lasts until “{ $until }” (positions seen: { $count }).
audit-window-from-start = The window lasts from the start until “{ $until }” (positions seen: { $count }).
audit-also-in = Also seen in: { $experiments }.

## Remedies

audit-remedy-conditional-update = The stock is checked and written in separate steps, without a lock that all processes share. Put the check into the write (UPDATE … SET stock = stock - 1 WHERE stock >= 1), and create the order only if that changed a row.
audit-remedy-row-count = An UPDATE changed no row, and the purchase went on. Check its row count, and roll back if that is 0.
audit-remedy-commit-first = The lock is released before the transaction commits. Commit inside the lock; with Spring, take the lock outside the @Transactional method.
audit-remedy-script = Redis is read and changed in separate commands. Check and deduct in one Lua script, or act on the result of DECR.
audit-remedy-last-request = The stock is checked in an earlier request than the one that takes it. Check it again in that one, with a conditional UPDATE or under a row lock.
audit-remedy-transition = Two requests both changed one order. Make each change conditional (UPDATE … WHERE state = 'pending'), and restock or record a payment only if that changed a row.
audit-remedy-relative = A restock and a deduction overwrite each other. Change the count relatively (stock = stock + 1), or take the same lock for both.
audit-remedy-unique-key = Add a unique key on the user or on the idempotency key, and answer its violation with the existing record.
audit-remedy-reconcile = A unit was taken without an order. Return it once the order has certainly failed, and reconcile the counter with the orders periodically.
audit-remedy-unknown-outcome = A failure left the stock and the orders out of step. Write both in one transaction, treat an error of COMMIT as an unknown outcome, and make a retry idempotent.
audit-remedy-fence = No lease prevents this. Let the database reject the late write, with a conditional UPDATE or a fencing token.
audit-remedy-lock-order = Lock rows in one fixed order, such as by id, and retry a transaction that the database has aborted.
audit-remedy-error = Look for the error in shop-A.log and shop-B.log in the run directory. A lost race should end in a refusal, and a failed command should not end the process.

## Timelines

audit-lane-a = Process A
audit-line = { $lane }  { $event }
audit-succeeded = success
audit-refused = refused
audit-failed = failed
audit-timed-out = timed out
audit-event-held = is held
audit-event-released = continues
audit-event-blocked = waits
audit-event-lease = loses its lease
audit-event-reply-lost = loses the reply to the next command
audit-event-request-failed = receives an error instead of running the next command
audit-event-killed = is killed before the next command
audit-event-exited = exits

## Speed

audit-blocks = A purchase blocks others from “{ $start }” to “{ $end }”. Round trips meanwhile: { $count }.
audit-first-request = the first request
audit-ceiling = At 1 ms, one product sells at most about { $rate } orders/s (an estimate).
audit-section-retries = A purchase starts again when another has come between, so under load the rate is far lower.
audit-section-incomplete = Some positions were not tried, so the section may be longer.
audit-section-unknown = The critical section is unknown: A did not block B, but some positions were not tried or not reached.
audit-no-critical-section = A did not block B at any position. If the stock is split into buckets, it may still block other buyers.

## Method

audit-method = Two processes of the shop ran behind proxies. Buyer A was held before one SQL or Redis command, or between two requests, while buyer B used the other process. Late buyers then took what remained, and the books were compared with the stock and the responses. A finding was seen at least twice at one position. A pass covers two buyers and one hold or fault at the positions that were tried; it does not cover failovers, other products or servers without a proxy. The ceiling counts only round trips, so the servers' own time makes the real rate lower.
audit-method-target = The buyers sent their requests simultaneously to a running deployment, and late buyers then took what remained. Nothing was held, so a race shows only if the requests happen to meet. A pass means that nothing was found in that many tries.
