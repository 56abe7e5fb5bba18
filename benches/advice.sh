#!/usr/bin/env bash
# Scores `flashlock advise` against real sales, and prints a Markdown table.
# Usage: advice.sh FLASHLOCK POSTGRES_RUN MYSQL_RUN OUT
#
# The runs are standard comparisons from this machine. Advice is wrong if it ticks a design whose p99 then exceeds
# twice the limit, or if it ticks none although one holds within half the limit. Each sale therefore runs the
# ticked ordinary transactions, or the closest three if there are none, or the service's usual candidates.
set -euo pipefail

flashlock=${1:?usage: $0 FLASHLOCK POSTGRES_RUN MYSQL_RUN OUT}
declare -A runs=([postgres]=$2 [mysql]=$3)
out=$4

# The database, the transactions, the units, the buyers per second for 5 s, and the limit in milliseconds.
SALES=(
  'postgres ordinary 50 2500 1000'
  'postgres ordinary 150 5000 2000'
  'postgres ordinary 600 1500 2000'
  'postgres ordinary 3000 700 1000'
  'postgres flashlock 5000 2500 1000'
  'postgres flashlock 200 10000 2000'
  'mysql ordinary 400 500 1000'
  'mysql ordinary 100 3000 1000'
  'mysql ordinary 60 8000 1000'
  'mysql ordinary 1000 2000 2000'
  'mysql flashlock 4000 2000 1000'
  'mysql flashlock 700 5000 1500'
)

# Prints the value of --ordinary for the advice in the file $1.
designs() {
  jq -r '[.ranked[] | select(.holds)] as $ticked
    | if $ticked != [] then $ticked else
        .ranked + .ruled_out | map(select(.name != "ordinary lua"))
        | sort_by(.assessment | [.winners_wait_s, .losers_wait_s] | max)[:3]
      end
    | map(.name | ltrimstr("ordinary ")) | join(",")' "$1"
}

# Usage: score ADVICE REPORT LIMIT_MS
score() {
  jq -rs --argjson limit "$3" '
    def seconds: if . == null then "–" elif isinfinite then "gave up" else "\(. / 10 | round / 100) s" end;
    [.[0].ranked[] | select(.holds).name] as $ticked
    | [.[1].results[] | select(.strategy != "no-lock" and .booking == "sync") | {name, p99: (.figures
        | if .undecided_buyers.value > 0 then infinite else [.winner_p99_ms.value, .loser_p99_ms.value] | max end)}]
    | map(select(.name | IN($ticked[])).p99) as $tried | (map(.p99) | min) as $best
    | (if $ticked == [] then $best > $limit / 2 else ($tried | max) <= 2 * $limit end) as $is_right
    | [($ticked[0] // "none" | ltrimstr("ordinary ")), "\($tried | length) of \($ticked | length)",
       ($tried | max | seconds), ($best | seconds), if $is_right then "right" else "wrong" end]
    | join(" | ")' "$1" "$2"
}

mkdir -p "$out"
echo '| Database | Transactions | Units | Buyers/s | Limit (ms) | First choice | Ticks run | Worst ticked p99 | Best p99 | Advice |'
echo '|---|---|--:|--:|--:|---|---|--:|--:|---|'
for sale in "${SALES[@]}"; do
  read -r database transactions units rate limit_ms <<<"$sale"
  name=$out/${sale// /-}
  printf '%s\n' "database = '$database'" "transactions = '$transactions'" "stock = $units" "buyers = $((5 * rate))" \
    "peak_rate_per_s = $rate" "p99_ms = $limit_ms" 'rtt_ms = 1' "servers = ['redis']" >"$name.toml"
  "$flashlock" advise --run "${runs[$database]}/report.json" --requirements "$name.toml" --json >"$name.json"

  options=()
  [ "$transactions" != ordinary ] || options=(--ordinary "$(designs "$name.json")")
  "$flashlock" compare --requirements "$name.toml" "${options[@]}" --reports-only --out "$name" >"$name.log" 2>&1 ||
    echo "The comparison did not pass: see $name.log" >&2
  echo "| ${sale// / | } | $(score "$name.json" "$name/report.json" "$limit_ms") |"
done
