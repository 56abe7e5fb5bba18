## Summary

verify-title = Lock verification: { $name }
verify-setup = Library: { $name } { $version } on { $backend }, with a lease of { $lease } ms. Capabilities: { $capabilities }.
verify-has-nothing = none declared
verify-no-defect = No defect found
verify-defect = The library has a defect
verify-defect-or-adapter = The library or its adapter has a defect
verify-stopped = The run stopped at this defect. --keep-going runs the remaining checks and faults.
verify-result = Result
verify-not-declared = Not tested, because the adapter does not declare the capabilities that they need: { $checks }.
verify-sales-with = { $guard }: { $counts }.
verify-sales-safe = { $count } of { $total } sales under faults were safe
verify-sales-lease = { $count } met a limit of leases
verify-sales-server = { $count } met a limit of the server
verify-sales-untested = { $count } could not be tested
verify-inconclusive = Inconclusive: no defect was proven, but some results are undecided
verify-reason = { $check }: { $finding }
verify-unfinished = The run stopped before it had finished.
verify-partial = This run covers only: { $only }.
verify-lock-alone = Lock alone
verify-fence-library = Fenced (library's tokens)
verify-fence-database = Fenced (database's tokens)
verify-limits = A limit is not a defect: a correct lock also oversells if its lease ends, or its server loses it, before the holder's write. A fence rejects that write.
verify-stall-crash = Stall after the holder crashes: { $ms } ms.
verify-stall-reply = Longest stall after a lost reply: { $ms } ms.
verify-throughput = Acquisitions per second: { $alone } with one client, and { $contended } with eight on one lock. The longest wait was { $wait } ms.
verify-pipe = The pipe to the adapter adds { $us } µs per request, and an acquisition takes two requests.

## Chapters

verify-findings = Findings
verify-sales = Sales under faults
verify-passed-checks = Passed checks
verify-settings = Settings
verify-fact = { $field }: { $value }
verify-method = Checks drive three adapter processes directly. Fault scenarios run a sale under the library's lock, in which one rival tries to buy during the fault. Faults of servers and clocks use a lease of { $lease } ms. Each rate comes from one second of load, and contended holds sleep for 1 to 2 ms. A run without defects does not prove that the library is correct.

## Checks

verify-load = Mutual exclusion under load
verify-contention = Acquiring a held lock
verify-crash = Expiry after a crash
verify-renewal = Renewal
verify-stale-holder = Resuming after expiry
verify-stale-release = Releasing after expiry
verify-lost-reply = Lost reply to each command
verify-interleaving = Pause at each command
verify-failed-request = Failure of each command
verify-late-reply = Late reply to each command
verify-retake = Resuming after another owner has come and gone
verify-long-wait = Waiting for longer than a lease
verify-waiters = Waiters that fail
verify-clock = Wrong clocks
verify-quorum = Disjoint minorities
verify-reentry = Re-entrancy
verify-extend = Extending the lease
verify-cancel = Cancellation at each command
verify-try-once = Acquiring without a wait
verify-same-process = { $check }, within one process
verify-position = command { $command } of { $operation }
verify-lost-reply-at = Lost reply to { $position }
verify-pause-before = Pause before { $position }
verify-pause-after = Pause after { $position }
verify-dropped-at = Loss of { $position }
verify-error-at = Error from { $position }
verify-late-reply-at = Late reply to { $position }
verify-cancel-at = Cancellation during { $position }
verify-waiter-timeout = A waiter times out
verify-waiter-cancel = A waiter is cancelled
verify-waiter-pause = A waiter pauses
verify-waiter-kill = A waiter is killed
verify-extend-held = Extending a held lock
verify-extend-taken = Extending a lock that another owner holds
verify-extend-released = Extending a lock that another owner has held

## Verdicts

verify-is-defect = defect
verify-blocks = a stuck holder blocks others
verify-unaware = is_held misses the loss
verify-fragile = one failed renewal loses the lock
verify-exits = a failed request ends the process
verify-needs-clocks = needs synchronized clocks
verify-untested = not tested
verify-lease-limit = oversold { $units }: limit of leases
verify-server-limit = oversold { $units }: limit of the server
verify-unexplained = oversold { $units }: unexpected
verify-why-pass = The lock behaved correctly.
verify-why-blocks = The lock outlasts its lease while its holder's process exists, so a stuck holder blocks others.
verify-why-unaware = is_held still returned true after another owner had acquired the lock.
verify-why-fragile = One failed renewal lost the lock. The library tried again too late, or reported the loss.
verify-why-exits = The process exited when a request failed. Its lock then expires, as after any crash.
verify-why-clocks = A wrong clock broke mutual exclusion. The adapter declares that the library needs synchronized clocks.
verify-why-untested = This was not tested, because { $reason }.
verify-last-error = The last error of the library was: { $error }
verify-why-unexplained = The sale oversold by { $units }, which no limit explains.
verify-why-unconfirmed = The fault could not be confirmed, or the sale did not finish.
verify-why-unknown = The check is inconclusive, because { $reason }.
verify-why-release = The library released another owner's lock: C acquired it during that owner's lease.
verify-why-extension = The library extended another owner's lock: it outlasted its lease while that owner was paused.
verify-why-overlap = Two owners had valid leases at the same time on a healthy server.
verify-why-no-expiry = The lock never expires: it stayed taken long after its lease, although nobody held it.
verify-why-renewal-stopped = Renewal stopped: a responsive holder lost its lock on a healthy server.
verify-why-not-released = The release reported success, but the lock stayed taken.
verify-why-retaken = The library silently took a lost lock back: A claims to hold it, although B held it in between.
verify-why-expired-grant = After a long wait, the library granted a lock that had already expired.
verify-why-quorum = The quorum is too small: two owners that reached disjoint minorities both got the lock.
verify-why-inner-release = The inner release of a re-entrant lock freed the outer hold.
verify-why-false-extension = extend reported success, although the lock had been lost or was not extended.
verify-why-fails = The library or its adapter keeps failing on a healthy server.
verify-why-wrong-lease = The library or its adapter sets the wrong lease: { $actual } s, expected { $expected } s.

## Timeline events

verify-observer = Process C
verify-acquired = Acquires; valid until at least { $until }
verify-refused = Is refused
verify-releasing = Calls release
verify-failed = Error: { $error }
verify-sent = Sends { $command }
verify-request-held = Request is held: { $command }
verify-reply-held = Reply is held: { $command }
verify-disconnected = Loses the reply and the connection
verify-paused = Pauses
verify-resumed = Resumes
verify-killed = Is killed
verify-is-held = is_held returns { $held }
verify-loss-reported = Has reported the loss
verify-key-extended = Key outlives its expiry: { $key }
verify-key-persistent = Key has no expiry: { $key }
verify-other-lock = Another lock: { $action }
verify-waiting = Starts to wait
verify-cancelled = Cancels the acquire
verify-extended = extend returns { $extended }
verify-request-dropped = Loses the request and the connection
verify-request-rejected = Receives an error instead
verify-reply-delivered = Receives the reply
verify-clock-set = Clock is set to { $offset } s
verify-partitioned = Reaches only servers { $servers }
verify-recovered = The fault is over
verify-lease-measured = Its lease lasts { $lease } s
