map-no-margin = without margin
map-no-margin-note = This design held that sale in this run, but not with the margin that a recommendation needs. Test your own code at that load before you rely on it.

advice-needs-map = this is a quick run, which measures no refusals, so it cannot predict a sale. Leave out --run to use the published rates, or run this command and pass its directory: { $command }

against-file = { $path } is a file, but --against and --fail-if read the journals of a run. Name the run's directory instead.
against-only-reports = { $path } has reports but no journals, which --against and --fail-if read. Record the run again without --reports-only, and keep its .jsonl files.
against-no-journals = { $path } has no journals. Name the directory that flashlock compare wrote with --out.
against-this-run = this run
against-baseline = the baseline
against-partial = the runs are not comparable: { $run } is partial, because it stopped before its last stage. Run it again to its end.
against-invalid = the runs are not comparable: { $run } is invalid, because its control did not oversell in every trial. Run it again with more clients (--crowd).
against-inconclusive = the runs are not comparable: { $run } is inconclusive. { $causes }
against-differences = the runs are not comparable: they differ in { $names }
against-skipped-latency = The latency of { $rows } is not compared, because one of the runs found the throughput too low for its steady load. Lower --latency-rate in both to compare it.
