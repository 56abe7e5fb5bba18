#!/usr/bin/env bash
# Publishes the reports of runs in the directory of this script, without their journals, and writes their
# figures into the built-in rates, the results page and the READMEs.
# Usage: publish.sh FLASHLOCK NAME=RUN...
#        publish.sh --check    only check that nothing but generated results has changed
set -euo pipefail

changes=$(git -C "$(dirname "$0")" status --porcelain -uno -- :/ ':/!docs/results*' ':/!README*' \
  ':/!src/analysis/run/published.json' ':/!src/service/domain/strategy/published.json')
if [ -n "$changes" ]; then
  printf 'A published result names its commit, so commit these changes first:\n%s\n' "$changes" >&2
  exit 1
fi
[ "$*" != --check ] || exit 0

if [ $# -lt 2 ]; then
  echo "usage: $0 FLASHLOCK NAME=RUN..." >&2
  exit 2
fi
if ! command -v jq >/dev/null; then
  echo 'jq is not installed: apt install jq' >&2
  exit 2
fi

flashlock=$(realpath -e "$1")
destination=$(realpath -e "$(dirname "$0")")
declare -A runs
for pair in "${@:2}"; do
  runs[${pair%%=*}]=$(realpath -e "${pair#*=}")
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# Usage: prepare NAME RUN
prepare() {
  # A report quotes its directory, so it is built under a name that is the same on every machine.
  local run=run/results/$1
  mkdir -p "$run" "$1"
  find "$2" -maxdepth 1 \( -name '*.jsonl' -o -name plan.json -o -name environment.json \) \
    -exec ln -s -t "$run" {} +

  if ! "$flashlock" report "$run" ||
    ! jq -e '(.validity.is_partial or .environment.skipped or .environment.outdated or .environment.mariadb.stands_in_for) | not' \
      "$run/report.json" >/dev/null; then
    echo "$2 failed, is partial or lacked a server, so nothing was published." >&2
    exit 1
  fi

  if jq -e '.environment.machine.commit // "" | test("dirty")' "$run/report.json" >/dev/null; then
    echo "$2 was measured with uncommitted changes, so nothing was published." >&2
    exit 1
  fi

  # The padding that aligns table columns is most of the file.
  sed -E '/^\|/ { s/ +/ /g; s/-{4,}/---/g; }' "$run/report.md" |
    awk -f "$destination/shorten.awk" >"$1/report.md"
  jq -c . "$run/report.json" >"$1/report.json"
  cp -r "$run"/{charts,report.csv,report.html} "$1"
}

for name in "${!runs[@]}"; do
  prepare "$name" "${runs[$name]}"
done

for name in "${!runs[@]}"; do
  rm -rf "${destination:?}/$name"
  cp -r "$name" "$destination"
done
bash "$destination/rates.sh"
python3 "$destination/tables.py"
