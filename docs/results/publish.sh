#!/usr/bin/env bash
# Publishes the reports of a comparison and of a fault run, without their journals.
# Usage: publish.sh FLASHLOCK COMPARE_RUN FAULTS_RUN [DESTINATION]
set -euo pipefail

if [ $# -lt 3 ]; then
  echo "usage: $0 FLASHLOCK COMPARE_RUN FAULTS_RUN [DESTINATION]" >&2
  exit 2
fi
if ! command -v jq >/dev/null; then
  echo 'jq is not installed: apt install jq' >&2
  exit 2
fi

flashlock=$(realpath -e "$1")
compare_run=$(realpath -e "$2")
faults_run=$(realpath -e "$3")
destination=$(realpath -e "${4:-$(dirname "$0")}")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# Usage: prepare NAME RUN JSON_FILE
prepare() {
  # A report quotes its directory, so it is built under a name that is the same on every machine.
  local run=run/results/$1
  mkdir -p "$run" "$1"
  find "$2" -maxdepth 1 \( -name '*.jsonl' -o -name plan.json -o -name environment.json \) \
    -exec ln -s -t "$run" {} +

  if ! "$flashlock" report "$run" ||
    ! jq -e '(.validity.is_partial or .environment.skipped) | not' "$run/report.json" >/dev/null; then
    echo "$2 failed, is partial or skipped a server, so nothing was published." >&2
    exit 1
  fi

  # The padding that aligns table columns is most of the file.
  sed -E '/^\|/ { s/ +/ /g; s/-{4,}/---/g; }' "$run/report.md" >"$1/report.md"
  jq -c . "$run/$3" >"$1/$3"
  cp -r "$run/charts" "$1"
}

prepare compare "$compare_run" report.json
prepare faults "$faults_run" faults.json

# README.zh.md shows the bar charts in Chinese.
"$flashlock" report run/results/compare --lang zh >/dev/null
for chart in throughput batched; do
  if [ -e "compare/charts/$chart.svg" ]; then
    cp "run/results/compare/charts/$chart.svg" "compare/charts/$chart.zh.svg"
  fi
done

rm -rf "$destination/compare" "$destination/faults"
cp -r compare faults "$destination"
