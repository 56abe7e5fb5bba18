#!/usr/bin/env bash
# Extracts what `flashlock advise` and `GET /v1/strategies` need from the published reports, into the
# two files that are built in.
set -euo pipefail
cd "$(dirname "$0")"

jq -cs '
  def only($names): with_entries(select(.key | IN($names[])));
  def row:
    .trial.load_percent as $load
    | only(["name", "trial", "figures", "checks", "trials", "oversold_in", "sold_out_in", "void", "slices", "landed", "cell"])
    | del(.[] | nulls)
    | .trial |= del(.seed, .block, .arrivals, (.skus | select(. == 1)), (.[] | select(IN(null, false, 0, "sync", "postgres"))))
    | .checks |= map_values(select(.verdict | IN("ok", "not_tried") | not) | .lines = [])
    | .figures |= (only(
        ["selling_rate_per_s", "accepted_per_s", "refusals_per_s", "answers_per_s_after", "round_trip_ms", "overtaken_buyers", "recovery_ms", "longest_gap_ms"]
        + if $load > 100 then ["time_to_sell_out_s", "units_sold", "winner_p99_ms", "loser_p99_ms", "undecided_buyers", "late_p99_ms"] else [] end
      ) | map_values({value: (.value * 100 | round / 100)}));
  # A lock without fencing is never recommended.
  def is_unfenced: .guard == "none" and (.strategy | IN("redis-set-nx", "redlock", "rslock", "zookeeper", "etcd", "db-unique-insert"));
  def rows(condition): map(select(condition and (.trial | .is_twin or is_unfenced | not)) | row);

  map({
    plan, environment, validity: {},
    results: (.results | rows(true)),
    curves: (.curves | rows(true)),
    faults: (.faults | rows(true)),
    # One expiry trial shows that the run is complete. The slices are those at 3 ms.
    loads: (
      (.loads | rows(.trial.pay_window_s)[:1] + rows(.trial | .varied and (.rate or .load_percent | not)))
      + (.ordinary + .spike + .map_checks | rows(true))
    )
  } | .environment.matrix.scenarios = (.faults | length | tostring))' {compare,mysql,replicated,replicated-mysql}/report.json | sed 's/},{"/},\n{"/g' >../../src/analysis/run/published.json

# Only the replicated run has outages, and it has the rate of every strategy but the control.
jq -S --arg report docs/results/replicated/report.md '
  def rounded($scale): . * $scale | round / $scale;
  def as_printed: rounded(if . >= 100 then 1 elif . >= 10 then 10 else 100 end);
  def without_nulls: del(.[] | nulls);

  . as $run
  | [.results[] | select(.trial.batch_max == 1 and .trial.booking == "sync" and .figures.selling_rate_per_s)]
  # The guard "fence", which is the default, sorts before the others.
  | group_by(.trial.strategy) | map(min_by(.trial.guard))
  | map(
    . as $row
    | first(($run.latency[] | select(.name == $row.name + ", steady")), null) as $steady
    | first($run.results[] | select(.trial.batch_max > 1 and (.trial | [.strategy, .guard, .booking]) == ($row.trial | [.strategy, .guard, .booking]))) as $batched
    | def outage($fault): first(
        ($run.faults[]
          | select(.landed[1] and (.cell.name | startswith("\($fault).\($row.trial.strategy).\($row.trial.guard).")))
          | .figures.longest_gap_ms.value / 1000 | rounded(10)),
        null
      );
    {
      key: .trial.strategy,
      value: {
        batched: {
          orders_per_s: ($batched.figures.selling_rate_per_s.value | as_printed),
          batch_max: $batched.trial.batch_max
        },
        orders_per_s: (.figures.selling_rate_per_s.value | as_printed),
        p99_ms: ($steady.figures.steady_p99_ms.value | if . then as_printed else null end),
        process_outage_s: outage("process_loss"),
        node_outage_s: outage("node_loss"),
        conditions: {
          database: .trial.database,
          replicated: $run.plan.replicated,
          round_trip_ms: .trial.rtt_ms,
          batch_max: .trial.batch_max,
          p99_buyers_per_s: $steady.trial.rate,
          cores: ($run.environment.machine.cores | tonumber),
          processor: $run.environment.machine.cpu,
          version: $run.environment.machine.harness_version,
          date: $run.environment.machine.date,
          report: $report
        } | without_nulls
      } | without_nulls
    }
  ) | from_entries' replicated/report.json >../../src/service/domain/strategy/published.json
