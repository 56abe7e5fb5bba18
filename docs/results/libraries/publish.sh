#!/usr/bin/env bash
# Verifies each library, and regenerates README.md and results.json from the stored runs.
# Usage, from the root of the repository: publish.sh FLASHLOCK RUNS [LIBRARY…]
set -euo pipefail

if [ $# -lt 2 ] || ! command -v jq >/dev/null; then
  echo "usage: $0 FLASHLOCK RUNS [LIBRARY…] (needs jq)" >&2
  exit 2
fi
flashlock=$(realpath -e "$1")
runs=$2
shift 2

here=$(dirname "$0")
adapters=examples/adapters
python=target/peers/bin/python
libraries=(
  redis-py flashlock-redis pottery node-redlock flashlock-redlock
  kazoo curator flashlock-zookeeper flashlock-etcd flashlock-postgres
)

for library in "${@:-${libraries[@]}}"; do
  case $library in
    redis-py) arguments=(redis -- "$python" "$adapters/redis_py_adapter.py") ;;
    pottery) arguments=(redlock -- "$python" "$adapters/pottery_adapter.py") ;;
    node-redlock) arguments=(redlock -- node "$adapters/redlock_adapter.mjs") ;;
    kazoo) arguments=(zookeeper -- "$python" "$adapters/kazoo_adapter.py") ;;
    # The processes are short-lived, so the optimizing compiler would only cost time.
    curator) arguments=(zookeeper -- java -XX:TieredStopAtLevel=1 "@$adapters/curator.args" CuratorAdapter) ;;
    flashlock-*) arguments=("${library#flashlock-}" -- "$flashlock" adapter) ;;
    *) echo "$library is not one of ${libraries[*]}" >&2 && exit 2 ;;
  esac
  rm -rf "${runs:?}/$library"
  # A defect is a result. A run that fails leaves no report, which is detected below.
  "$flashlock" verify --out "$runs/$library" --backend "${arguments[@]}" || true
done

reports=()
for library in "${libraries[@]}"; do
  report=$runs/$library/report.json
  if [ ! -e "$report" ]; then
    echo "$library has no report, so nothing was published. Run it again by name." >&2
    exit 1
  fi
  if jq -e '.outcome == "violated"' "$report" >/dev/null && ! grep -qix "### $library" docs/verify.md; then
    echo "Confirm the defect of $library against its source, under '### $library' in docs/verify.md." >&2
    exit 1
  fi
  reports+=("$report")
done

jq -cs 'del(.[].checks[] | select(.verdict == "pass").timeline)' "${reports[@]}" >"$here/results.json"
jq -r --rawfile labels src/harness/text/en/ids.ftl -f "$here/table.jq" "$here/results.json" >"$here/README.md"
