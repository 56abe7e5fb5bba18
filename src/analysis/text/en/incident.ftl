incident-title = flashlock incidents
incident-chapter = Failures and fixes
incident-headline = Reproduced and fixed: { $count } of { $total }
incident-symptom = Symptom
incident-before = Before
incident-after = After
incident-invariants = All invariants

incident-not-reproduced-note = The symptom stayed below { $threshold } without the fix, so this run says nothing about the fix. Try more --clients.
incident-inconclusive-note = A journal is missing or incomplete, a process died, the stock did not sell out in time, or the fault was not confirmed. Run it again on an idle machine.
incident-fix-failed-note = With the fix, the symptom still reached { $threshold }, or an invariant was violated.

incident-load = Load: { $facts }.
incident-duration = { $seconds } seconds
incident-stock = { $units } units
incident-work = { $ms } ms of work per order
incident-lease = a lease of { $ms } ms
