#!/usr/bin/env bash
# Extracts what `flashlock advise` needs from the published reports, into the file that is built in.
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
