live-check-setup = Activity { $activity }, with { $orders } orders:
live-check-violated = VIOLATED: { $findings }
live-check-changing = Inconclusive: the sale is still changing. Wait until its load has ended, and check it again.
live-check-not-run = Not run, because they need the buyers' responses or the servers themselves: { $invariants }.
