## Runs

run-none = Nothing has run yet
run-none-hint = Every run uses real servers on this machine.
run-running = Running…
run-finished = The run has finished.
run-failed = The run failed.
run-busy = A run is already in progress. Try again when it has finished.

## Race

page-race = Race
race-hint = Each strategy sells the same stock through two service processes. no-lock shows what they prevent.
race-strategies = Strategies on { $database }
race-stock = Units per lane
race-caveat = This is not a benchmark.
race-caveat-hint = The lanes run concurrently and share this machine. To measure throughput, run flashlock compare.
race-select = Select 1 to { $max } strategies.
race-start = Start race
race-waiting = Opening the sales…
race-orders = Orders
race-left = Stock count
race-lost = Lost updates
race-selling = Selling
race-exact = Sold exactly its stock
race-inflated = Stock count too high by { $units }
race-unsold = Stopped before selling out
race-inconclusive = Inconclusive
race-chart = Sales over time
race-method = Purchases are not batched. A lane stops when it sells out, at twice its stock, or after a minute.

## Break it

page-break = Break it
mode-break = Faults
mode-break-hint = Process A is interrupted during a purchase, while process B keeps selling.
mode-incidents = Incidents
mode-incidents-hint = Reproduce a well-known failure, then run the same load with its fix.
fault-lock = Lock
fault-fault = Fault
fault-guards = Guards to compare
fault-no-scenario = This fault has no scenario for it.
fault-select = Select at least one guard.
fault-start = Inject fault
fault-waiting = Starting fresh servers and injecting the fault. This usually takes less than half a minute.
fault-unavailable = Faults and incidents need PostgreSQL
fault-unavailable-hint = Run "apt install postgresql redis-server" and restart the demo. The race works without them.
incident-missing = Unavailable: apt install { $packages }
incident-start = Run incident
incident-waiting = Running the failure and then its fix. This can take a minute.
incident-metric = Metric
