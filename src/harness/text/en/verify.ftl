## Summary

verify-title = Lock verification: { $name }
verify-setup = Library: { $name } { $version } on { $backend }, with a lease of { $lease } ms. Capabilities: { $capabilities }.
verify-has-renewal = renewal
verify-has-tokens = fencing tokens
verify-has-notification = loss notification
verify-has-nothing = none declared
verify-no-defect = No defect found
verify-defect = The library has a defect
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
verify-same-process = { $check }, within one process
verify-position = command { $command } of { $operation }
verify-lost-reply-at = Lost reply to { $position }
verify-pause-before = Pause before { $position }
verify-pause-after = Pause after { $position }

## Verdicts

verify-is-defect = defect
verify-blocks = a stuck holder blocks others
verify-unaware = is_held misses the loss
verify-lease-limit = oversold { $units }: limit of leases
verify-server-limit = oversold { $units }: limit of the server
verify-unexplained = oversold { $units }: unexpected
verify-why-pass = The lock behaved correctly.
verify-why-blocks = The lock outlasts its lease while its holder's process exists, so a stuck holder blocks others.
verify-why-unaware = is_held still returned true after another owner had acquired the lock.
verify-why-unknown = The check is inconclusive, because { $reason }.
verify-why-release = The library released another owner's lock: C acquired it during that owner's lease.
verify-why-extension = The library extended another owner's lock: it outlasted its lease while that owner was paused.
verify-why-overlap = Two owners had valid leases at the same time on a healthy server.
verify-why-no-expiry = The lock never expires: it stayed taken long after its lease, although nobody held it.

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
