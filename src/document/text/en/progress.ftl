# The progress of a run, on standard error.

progress-line = { $stage }: { $done } of { $steps } in { $seconds } s, { $state }
progress-running = running
progress-time-left = about { $seconds } s left
progress-done = done
progress-time-limit = time limit reached
progress-stopped = stopped
progress-defect = Found the defect { $name }.
progress-suspended = The run was suspended, so this trial is repeated.
progress-journals-deleted = Deleted the journals, and kept the reports.
progress-journals-kept = Kept the journals, because they explain this outcome.

progress-delayed = { $stage }, delayed
progress-walking = Taking random steps (--seed { $seed })
progress-trials = Trials
progress-lock-checks = Lock checks
progress-faults = Fault scenarios
progress-own-sale = Your sale
progress-spike = Spike
progress-refusals = Refusal blocks
progress-repeating = Repeating the best two
progress-flow = Whole flow
progress-starting = Starting
progress-pauses = Process pauses
progress-sell-out = Sell-out trials
progress-saturation = Saturation
progress-latency = Latency
progress-throughput = Throughput blocks
