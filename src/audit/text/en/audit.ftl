# The report of `flashlock audit`.

audit-title = Audit of { $name }
audit-setup = flashlock audit: { $name } { $place }. { $ran } of { $planned } trials ran in { $seconds } s.
audit-on-database = on { $database }, { $count } processes
audit-on-target = as a running deployment (URLs: { $count })
audit-no-defect = ✓ No defect found
audit-with-reservations = ! { $reservations }
audit-with-warning = No defect, but a warning. { $symptom }.
audit-only-accepted = No defect apart from the accepted findings.
audit-coverage = Partial pass: only { $tested } of { $planned } trials were tested.
audit-inconclusive = ? Inconclusive
audit-more-findings = Further findings in the full report: { $count }
audit-finding-names = Findings, by the names that --accept takes: { $names }.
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
audit-redelivery = Second delivery
audit-restart = Restart with a queued order
audit-sequence = Plain sequence
audit-lease = Expired lease

## Verdicts

audit-verdict-line = { $symbol } { $verdict }: { $experiments }
audit-verdict-pass = Passed
audit-verdict-partial = Partly tested, without a finding
audit-tested-trials = { $tested } of { $planned }
audit-tested-flows = { $tested } of { $planned } flows
audit-verdict-not-found = Not found in { $tries } tries
audit-verdict-defect = Defect
audit-verdict-limit = Limit of leases
audit-verdict-warning = Warning
audit-verdict-doubt = Inconclusive ({ $reason })
audit-verdict-unconfirmed = Seen only once
audit-verdict-not-run = Not run
audit-verdict-cut-short = Stopped before all writes were tested
audit-verdict-unreached = Untested, because A reached no position or B took no part
audit-needs-proxies = Not possible with --target
audit-needs-promise = Needs one_order_per_user, and a key or several steps; no other limit per user is tested
audit-needs-lease = No Redis lease was seen
audit-needs-queue = No queue was seen that allows it
audit-needs-steps = Unknown, because the file has no steps or books for it
audit-needs-positions = The purchase has no position to hold
audit-needs-acknowledgement = The consumer acknowledges late or never
audit-not-covered = This run does not cover the following.
audit-background = – A background job that no trial held or failed: { $command }
audit-negative-counter = – A counter below zero, which refused purchases can explain: left fell to { $left }
audit-more-gaps = – Further ones in report.json: { $count }
audit-has-unjudged = No defect was found, but a trial could not be judged.
audit-unjudged = A trial of “{ $experiment }” is unjudged, because { $reason }.
audit-unjudged-books = It ended with { $sold } sold and { $left } left from a stock of { $stock }.
audit-unjudged-sold = It ended with { $sold } sold from a stock of { $stock }.
audit-unjudged-symptom = That would otherwise count as { $name }.
audit-unbalanced = These units do not add up. An action that triggers the same work would test it.
audit-column-tested = Tested
audit-column-untested = Not reached
audit-column-inconclusive = Inconclusive
audit-column-left-out = Left out
audit-untested = Trials that are untested, because A never reached their position, or the shop turned B away for its session or a rate limit (429): { $count }.
audit-untested-writes = Trials at writes to the books that --strict requires, and that have no result: { $count }.
audit-untested-messages = The shop's queue has no proxy, so its messages were not tested. Its consumers' commands were.
audit-throttled = The audit waited { $seconds } s after responses with status 429. Raise the shop's rate limit to test more.
audit-slow-table = Resets are slow, and the largest table is { $name }, with { $rows } rows. Load fewer, or use reset = "none".
audit-left-out = The limit of { $seconds } s left out { $count } of the trials.
audit-left-out-writes = Trials at writes to the books that the time limit left untested: { $count }.
audit-whole-plan = The whole plan would take about { $seconds } s, so set --time-max-s above that.
audit-raise-limit = Raise it with --time-max-s.
audit-untested-queues = Some of the shop's messages are untested.
audit-silent-queues = These consumers are untested, because they never received a message, as behind a delay queue: { $queues }. Add an action that publishes one.
audit-scheduled-messages = A consumer keeps messages of { $queues } unacknowledged, as Celery does until a task's countdown ends, so their later work is untested. An action can run the task immediately.
audit-kept-messages = A consumer keeps messages of { $queues } unacknowledged after handling them, so the shop had to restart between trials. Acknowledge sooner to test more.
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
audit-accepted = ! Accepted. { $finding }
audit-unconfirmed = ? Not repeated. { $finding }
audit-follows-faults = ? Not repeated after a restart, so an earlier trial's fault may be the cause. { $finding }
audit-oversold = Oversold: { $sold } sold from a stock of { $stock }
audit-missing-order = Lost order: a confirmed order is not in the books
audit-books-disagree = Stock does not match orders: { $sold } sold and { $left } left from a stock of { $stock }
audit-stranded = False sold-out: nobody could buy { $count } of { $stock } units
audit-missing-payment = Lost payment: a confirmed payment is not in the books
audit-duplicate-order = Duplicate order: one buyer has two
audit-duplicate-payment = Duplicate payment: one order has two
audit-paid-and-cancelled = One order was both paid and cancelled, although in sequence each refuses the other
audit-failed-step = A step that otherwise works fails with { $left } units left
audit-false-refusal = False refusal: a buyer was refused as if sold out, with { $left } units left
audit-stuck-consumer = Stuck consumer: it keeps repeating “{ $command }”
audit-deadlock = Deadlock in the database
audit-server-error = Server error without any fault: { $response }
audit-crash = A process of the shop exited
audit-crash-after = A process of the shop exited after the fault at “{ $command }”
audit-no-answer = No answer: a purchase neither succeeded nor was refused, and ended with { $response }
audit-no-recovery = The shop did not recover from the fault at “{ $command }”, and was restarted: { $problem }
audit-quantity = Each buyer of the race ordered { $count } units.
audit-sold-late = Late buyers then bought { $count } more.
audit-long-hold = A was held until B stopped waiting for its lock.
audit-window = The window opens after “{ $after }” and lasts until “{ $until }” (positions seen: { $count }).
audit-window-from-start = The window lasts from the start until “{ $until }” (positions seen: { $count }).
audit-also-in = Also seen in: { $experiments }.

## Remedies

audit-remedy-conditional-update = The stock is checked and written in separate steps, without a lock that all processes share. Put the check into the write (UPDATE … SET stock = stock - n WHERE stock >= n), and create the order only if that changed a row.
audit-remedy-row-count = An UPDATE changed no row, and the purchase went on. Check its row count, and roll back if that is 0.
audit-remedy-commit-first = The lock is released before the transaction commits. Commit inside the lock; with Spring, take the lock outside the @Transactional method.
audit-remedy-script = Redis is read and changed in separate commands. Check and deduct in one Lua script, or act on the result of DECR.
audit-remedy-last-request = The stock is checked in an earlier request than the one that takes it. Check it again in that one, with a conditional UPDATE or under a row lock.
audit-remedy-transition = Two requests both changed one order. Make each change conditional (UPDATE … WHERE state = 'pending'), and restock or record a payment only if that changed a row.
audit-remedy-relative = A restock and a deduction overwrite each other. Change the count relatively (stock = stock + 1), or take the same lock for both.
audit-remedy-unique-key = Add a unique key on the user or on the idempotency key, and answer its violation with the existing record.
audit-remedy-reconcile = A fault left a unit out of the stock, without a live order. Return it once the order has certainly failed or ended, and reconcile the counter with the orders periodically.
audit-remedy-unknown-outcome = A failure left the stock and the orders out of step. Write both in one transaction, treat an error of COMMIT as an unknown outcome, and make a retry idempotent.
audit-remedy-fence = No lease prevents this. Let the database reject the late write, with a conditional UPDATE or a version check.
audit-remedy-lock-order = Lock rows in one fixed order, such as by id, and retry a transaction that the database has aborted.
audit-remedy-check-lock = A request did not get the lock, and went on without it. Check the result of tryLock, and refuse the request if it is false.
audit-remedy-retry-conflict = A conditional UPDATE met a concurrent change, and that was reported as sold out. Retry it, or make the stock its only condition (stock >= 1).
audit-remedy-deduplicate-first = Both requests of one user took a unit, and only one became an order. Check the user and deduct in one script or transaction, or return the duplicate's unit.
audit-remedy-acknowledge-after-commit = The message left its queue before the order was stored. Acknowledge it only after the commit, and requeue it after an error. With a Redis list, use BLMOVE and LREM.
audit-remedy-idempotent-consumer = A message was delivered twice, and both deliveries changed the books. Insert its id under a unique key in the same transaction, and acknowledge a duplicate without doing more.
audit-remedy-idempotent-command = Redis ran a command whose reply was lost, and the client sent it again. Switch off the client's retries for it, or use a script that records the order's id and treats a repeat as the same success.
audit-remedy-mark-with-order = The order was lost: its consumer set a key in Redis before storing it, and the second delivery found that key and skipped the message. Record the message's id under a unique key in the order's own transaction.
audit-remedy-read-pending = The message was neither acknowledged nor delivered again. Requeue it after an error, and read pending messages after a start (XREADGROUP from 0, or XAUTOCLAIM).
audit-remedy-dead-letter = The consumer retries a message that cannot succeed. Treat a duplicate key as success, and move any other message to a dead-letter queue after a few tries.
audit-remedy-confirm-publish = The order was confirmed although its message never reached the queue. Wait for the publisher confirm, and keep each reservation in an outbox until then.
audit-remedy-keep-queued-units = A starting process overwrote the counter in Redis while an order was queued. Set it only if it is missing (SET NX), because the database's stock still includes queued orders.
audit-remedy-consume-cart = One cart was checked out twice. Close the cart in the order's transaction (UPDATE cart … WHERE state = 'open') and check the row count, or put a unique key on the order's cart id.
audit-remedy-sum-lines = Each line is checked against the stock alone. Add up the units of each product first, or deduct each with a conditional UPDATE.
audit-remedy-check-quantity = The last step took more units than were left. Every step that adds units to a live order must deduct them conditionally (WHERE stock >= quantity), and refuse otherwise.
audit-remedy-take-stock = A step added units to a live order without taking them all from the stock. Deduct the same units in that transaction, and refuse the step if they are not there.
audit-remedy-take-once = A step took more units from the stock than it added to orders. Record what each order has taken, and deduct only the difference.
audit-remedy-return-stock = A step removed units from an order without returning them all. Restock every line's quantity in that transaction. If the units are meant to be gone, give the action restocks = false.
audit-remedy-return-only-taken = A step returned units that the order had never taken, or had already returned. Record what each order has taken, and return only that.
audit-remedy-undo-refused-step = A step that did not succeed still changed the books. Check before you write, or undo every line that it has already written.
audit-remedy-clear-sold-out = The units returned to the counter, but buyers are still refused. When stock returns, also update whatever else says “sold out”, such as a flag or a cached count.
audit-remedy-unknown = The timeline shows none of the usual causes, so no remedy is suggested.
audit-remedy-error = Look for the error in the shop's logs in the run directory. A lost race should end in a refusal. After a failed command, a process should keep running and reconnect.

## Timelines

audit-lane-a = Process A
audit-line = { $lane }  { $event }
audit-in-process = [{ $process }] { $event }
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
audit-event-restarted = starts again
audit-event-requeued = has its message returned to the queue
audit-event-tables-locked = continues until its first write, which the audit blocks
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

audit-method = Two copies of the shop ran behind proxies. Buyer A, or the consumer of its order, was held before one command or message, or between two requests. It then met a fault, or buyer B used the other copy. Late buyers then took what remained, and the books were compared with the stock and the responses. A confirmed finding was seen at least twice at one position. A pass covers two buyers and one hold or fault at the positions that were tried; it does not cover failovers, races for other products or servers without a proxy. The ceiling counts only round trips, so the servers' own time makes the real rate lower.
audit-method-target = The buyers sent their requests simultaneously to a running deployment, and late buyers then took what remained. Nothing was held, so a race shows only if the requests happen to meet. A pass means that nothing was found in that many tries.

## Walks

audit-walk = Random walk
audit-second-tab = Second tab
audit-actions = Races of actions
audit-needs-cart = Needs one_order_per_cart
audit-conflicting-actions = Two actions both succeeded, with a result that neither gives in sequence
audit-broken-invariant = Broken invariant: { $names }
audit-duplicate-cart = Duplicate order: one cart has made two
audit-in-sequence = { $count }-step sequence without a race
audit-against = “{ $held }” against “{ $rival }”
audit-step = { $number }. { $action } → { $books }
audit-step-races = concurrently with the next
audit-step-start = The stock starts at { $stock }.
audit-step-start-of = The stock of { $product } starts at { $stock }.
audit-sold = { $count } sold
audit-held = { $count } held
audit-left = { $count } left
audit-product = product { $id }
audit-units-of = { $count } × { $product }
audit-move-purchase = Buyer { $buyer } orders { $lines }
audit-move-continue = Buyer { $buyer } goes on with the purchase
audit-move-resend = The last request of buyer { $buyer }'s “{ $name }” is sent again
audit-move-second-tab = Buyer { $buyer } checks the same cart out again
audit-move-sell-out = New buyers take what they can
audit-move-on-order = “{ $name }” for buyer { $buyer }
audit-move-on-stock = “{ $name }”
audit-move-pause = { $action }, and stops before request { $step }
audit-cause = Step { $step } (“{ $name }”) changed the units left by { $actual } instead of { $expected }.
audit-not-shortest = Shrinking did not finish, so a shorter sequence may exist.
audit-rows = Rows of “{ $name }” ({ $count }): { $rows }.
audit-walked = The walk took { $steps } steps (--seed { $seed }). Successes: { $counts }.
audit-unraced = Actions that were tested only in sequence: { $names }.
audit-broken-before = “{ $name }” already returned rows when a walk began, so only new rows counted.
audit-action-failed = “{ $name }” is untested, because it never succeeded. Its last try: { $response }
audit-action-one-process = The races that hold “{ $name }” are untested, because the operator's login works in only one process. Log in as the action's first step. The other process responded: { $response }
audit-action-untried = “{ $name }” is untested, because it never ran. It may lack time or a captured value, or need more than HTTP with --target.
audit-action-succeeded = “{ $name }” succeeded in { $count } of { $tries } tries.
audit-untested-actions = No defect was found, but these actions are untested: { $names }.
audit-last-commands = Commands of the last request
audit-raced-commands = Timeline of the race
audit-column-step = Step
audit-column-request = Request
audit-column-sold = Sold
audit-column-held = Held
audit-column-left = Left
audit-column-total = Total
audit-column-tried = Tried
audit-column-succeeded = Succeeded
audit-column-changed = Changed the books
audit-column-raced = Races
audit-method-walk = Up to four buyers and the operator took steps, one request at a time, and the books were checked after each. A walk that failed was shrunk and repeated, and later walks left one of its actions out.
audit-raced-as-actions = Left to the double click and the races of actions, because the stock is taken at payment

## The progress of a run, on standard error

progress-stopped = stopped
progress-walking = Taking random steps (--seed { $seed })
progress-trials = Trials
