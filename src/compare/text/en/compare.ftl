starting-on-busy-machine = Warning: this machine is busy. Other work takes { $percent }% of the processor, which will lower the rates.

preview-title = These are the orders per second. The latency comes next, and then the outages and the safety.
preview-service = In flashlock's service
preview-own-code = In your own code
preview-unbatched = Unbatched
preview-batched = Batched

progress-locks-starting = Starting processes
progress-locks-sell-out = Locks, sell-out trials
progress-locks-throughput = Locks, throughput
progress-locks-pause = Locks, paused holders
progress-locks-failover = Locks, failovers
progress-locks-crash = Killed processes
progress-steady = Latency at { $rate }/s
progress-delayed = { $stage }, delayed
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
