## Navigation and sign-in

page-activities = Activities
page-orders = Orders
page-refunds = Refunds
page-dead-letters = Dead letters
page-docs = API
other-language = 中文
skip-navigation = Skip to content
sign-in = Sign in
sign-in-hint = This service requires its operator token.
sign-out = Sign out
operator-token = Operator token
token-hint = The value of --operator-token, or the contents of the file flashlock.token. Only this tab keeps it.
token-wrong = The service did not accept this token.
token-not-operator = This token is valid, but it is not the operator's.

## States

loading = Loading…
connection-live = Connected
connection-lost = Disconnected
connection-error = Error
disconnected-title = The service is unreachable
disconnected-read = Check that it is running and that you are online.
disconnected-write = The request may or may not have taken effect.
retrying = Retrying automatically.
retrying-stale = Retrying automatically. The last update was at { $time }.
unexpected-error = An unexpected error occurred
not-found = Not found
not-found-hint = There is no such page or activity. An ended activity is deleted if a retention period is set.
list-end = There are no more entries.
alarm = Alarm
unknown = Unknown

## Common labels

retry = Try again
refresh = Refresh
read-at = As of { $time }
back = Back
first-page = First page
previous-page = Previous page
next-page = Next page
actions = Actions
activity = Activity
order = Order
sku = SKU
units = Units
stock = Stock
status = Status
change = Change
time = Time

## Activities

activities-hint = Each activity is one flash sale. This list updates every second.
all-phases = All
phase-empty = No activity is in this phase
phase-empty-hint = Choose another phase above.
comparison = Comparison
activities-empty = No activities yet
activities-empty-hint = Create one to start selling.
phase = Phase
phase-SCHEDULED = Scheduled
phase-OPEN = Open
phase-PAUSED = Paused
phase-ENDED = Ended
phase-CLOSED = Closed
available = Available
sold = Deducted
stock-left = { $left } of { $total }
order-rate = Orders/s
backlog = Backlog
rate-chart = Orders per second
minute-ago = 1 minute ago
now = now
tab-orders = Orders
tab-ledger = Ledger
tab-reconciliation = Reconciliation
tab-settings = Settings
pause = Pause
pause-done = Purchases are paused.
resume = Resume
resume-done = The pause has ended.
close = Close sale
close-hint = This ends the sale of { $name } permanently. Existing orders can still be paid.
close-done = The sale is closed.
change-stock = Change stock
change-stock-hint = The change takes effect immediately. Units that have been sold cannot be removed.
change-stock-done = The stock has changed.
stock-add = Add units
stock-remove = Remove units
stock-remove-async = To remove units, the sale must be paused or not yet open, and have no backlog.
place-order = Place order
place-order-hint = This creates a real order on behalf of a user.
place-order-done = Order placed: { $status }

## Creating an activity

create-title = New activity
create-hint = Only the stock and the times can change later.
create-schedule = Schedule and orders
create-advanced = Limits and batching
create-submit = Create activity
sku-add = Add SKU
sku-remove = Remove
strategy = Strategy
strategy-use-case = Choose it for
strategy-on-failure = On failure
strategies-unavailable = Unavailable with this configuration: { $count }

## Settings, by their JSON paths

opens-at = Opens
opens-at-hint = In your time zone. Empty means now.
closes-at = Closes
closes-at-hint = Empty means a day after opening.
pay-window-s = Payment window (s)
pay-window-s-hint = Unpaid orders close after this time.
units-per-user-max = Units per user
units-per-user-max-hint = The largest quantity of one order.
booking = Booking
booking-sync = Synchronous
booking-sync-hint = Buyers wait until their order is committed.
booking-async = Asynchronous
booking-async-hint = Orders queue in Redis, and are lost if it loses data.
deduct = Deduct stock
deduct-on-order = On order
deduct-on-order-hint = Unpaid orders hold their units.
deduct-on-payment = On payment
deduct-on-payment-hint = A payment that finds no stock must be refunded.
buckets = Buckets
buckets-hint = Stock rows per SKU. Empty means 16.
gate = Reserve in Redis first
gate-hint = A Lua script turns away excess buyers.
guard = Guard
guard-fence = flashlock's fencing
guard-fence-hint = A write needs the holder's claim on the stock row. A token alone is not enough.
guard-lease = Lease check
guard-lease-hint = A pause after the check can oversell.
guard-none = No guard
guard-none-hint = A holder that outlives its lease can oversell.
lock-scope = Lock scope
lock-scope-activity = One lock per activity
lock-scope-activity-hint = All buyers wait for the same lock.
lock-scope-sku = One lock per SKU
lock-scope-sku-hint = Different SKUs sell concurrently.
lock-ttl-ms = Lease (ms)
lock-ttl-ms-hint = How long a dead holder keeps the lock.
lock-wait-ms = Lock timeout (ms)
lock-wait-ms-hint = How long a purchase waits for the lock.
lock-watchdog = Watchdog
lock-watchdog-hint = Renews the lease, if the lock supports it.
batch-max = Batch size
batch-max-hint = The most purchases per transaction.
limits = Default limits
limits-hint = Limits each user's rate, and concurrency.
rate-limits-per-user-rate-per-s = Requests/s per user
rate-limits-per-user-rate-per-s-hint = Replaces the default rate limit.
rate-limits-per-user-burst = Burst per user
rate-limits-per-user-burst-hint = The size of a user's token bucket.
rate-limits-per-sku-rate-per-s = Requests/s per SKU
rate-limits-per-sku-rate-per-s-hint = Empty means unlimited.
rate-limits-per-sku-burst = Burst per SKU
rate-limits-per-sku-burst-hint = The size of a SKU's token bucket.
rate-limits-shared = Share limits in Redis
rate-limits-shared-hint = The rates hold for all processes together.

## Orders

orders-hint = Find orders in all activities, by their user or their ID.
order-id = Order ID
find-order = Find order
orders-empty = No orders
orders-empty-hint = Only orders that are committed to the database are listed.
search = Search
search-empty = Enter a user ID or an order ID
search-empty-hint = A user ID must match exactly, including its case. An order ID may be short, as in the tables.
user = User
user-id = User ID
items = Items
created-at = Created
status-ACCEPTED = Queued
status-PENDING_PAYMENT = Awaiting payment
status-PAID = Paid
status-CLOSED = Closed
status-REJECTED = Rejected
reason-user = Cancelled
reason-timeout = Not paid in time
reason-refund = Refunded
reason-sold-out = Sold out
pay = Record payment
pay-hint = This records that { $user } has paid. Only a refund can undo it.
provider = Provider
transaction = Transaction ID
payment-APPLIED = The order is paid.
payment-REFUND_DUE = The order was not payable, so a refund is due.
payment-REFUNDED = This transaction has already been refunded.
cancel = Cancel order
cancel-hint = This closes the order of { $user } permanently.
cancel-done = The order is cancelled.
refund = Refund
refund-hint = This closes the order of { $user } permanently, and lists its payment under Refunds.
refund-done = The order is closed, and its refund is due.
restock = Return the units to the stock
restock-hint = Otherwise, they are written off.

## Ledger and reconciliation

ledger-initial = Initial stock
ledger-deduction = Deduction
ledger-release = Release
ledger-adjustment = Adjustment
ledger-correction = Correction
reason-added = Units added
reason-removed = Units removed
reason-stock = Database count repaired
reason-gate = Redis count repaired
reconciliation-hint = The units in orders and the available units should add up to the total.
total = Total
held = In orders
in-redis = In Redis
balanced = Balanced
unbalanced = Off by { $units }
oversold = Oversold by { $units }
oversold-hint = The orders hold more units than were on sale. The Reconciliation tab compares them with the stock count.
gate-error = Redis could not be read
corrections = Recent changes to the counts
reconcile = Reconcile now
reconcile-hint = This overwrites any stock count that does not match the orders. It changes no order.
reconcile-done = Reconciliation has finished.

## Refunds and dead letters

refunds-hint = flashlock moves no money. Refund each payment at its provider, then mark it here.
refunds-empty = No refunds are due
refunds-empty-hint = Refunded orders and late or duplicate payments appear here.
paid-at = Paid
finish-refund = Mark as refunded
finish-refund-hint = Confirm that { $provider } has refunded { $transaction }. It will leave this list permanently.
finish-refund-done = The refund is recorded.
dead-letters-hint = The receiver rejected these events until their retries ran out.
dead-letters-empty = No dead letters
dead-letters-empty-hint = No event has exhausted its retries.
event = Event
last-error = Last error
replay = Replay
replay-hint = This sends the event to the receiver again.
replay-done = The event is queued.
replay-all = Replay all
replay-all-hint = This sends every dead letter to the receiver again, including those on other pages. Fix the receiver first.
replay-all-done = Events queued: { $count }
discard = Discard
discard-hint = This deletes the event permanently. The later events of its order are then sent without it.
discard-done = The event is discarded.

## API documentation

docs-title = REST API
docs-hint = The routes are grouped by the token that they need. Requests from this page are real.
docs-filter = Filter
docs-no-match = No route matches the filter.
docs-token = Bearer token
docs-token-hint = Leave it empty to use the token that you signed in with, if any.
docs-fields = Request fields
docs-responses = Responses
docs-required = required
docs-range = { $minimum } to { $maximum }
docs-default = default { $value }
docs-try = Try it
docs-body = Request body
docs-send = Send request
docs-response = Response
docs-headers = Headers
