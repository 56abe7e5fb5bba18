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
  redisson redisson-fenced redis-py flashlock-redis redsync pottery node-redlock flashlock-redlock
  kazoo curator flashlock-zookeeper etcd-go flashlock-etcd flashlock-postgres
)

for library in "${@:-${libraries[@]}}"; do
  case $library in
    redis-py) arguments=(redis -- "$python" "$adapters/redis_py_adapter.py") ;;
    pottery) arguments=(redlock -- "$python" "$adapters/pottery_adapter.py") ;;
    node-redlock) arguments=(redlock -- node "$adapters/redlock_adapter.mjs") ;;
    kazoo) arguments=(zookeeper -- "$python" "$adapters/kazoo_adapter.py") ;;
    redisson | redisson-fenced) arguments=(redis -- "$("$adapters/build.sh" "$library")") ;;
    redsync) arguments=(redlock -- "$("$adapters/build.sh" "$library")") ;;
    curator) arguments=(zookeeper -- "$("$adapters/build.sh" "$library")") ;;
    etcd-go) arguments=(etcd -- "$("$adapters/build.sh" "$library")") ;;
    flashlock-*) arguments=("${library#flashlock-}" -- "$flashlock" adapter) ;;
    *) echo "$library is not one of ${libraries[*]}" >&2 && exit 2 ;;
  esac
  rm -rf "${runs:?}/$library"
  # A defect is a result. A run that fails leaves no report, which is detected below.
  "$flashlock" verify --keep-going --out "$runs/$library" --backend "${arguments[@]}" || true
done

reports=()
for library in "${libraries[@]}"; do
  report=$runs/$library/report.json
  if [ ! -e "$report" ]; then
    echo "$library has no report, so nothing was published. Run it again by name." >&2
    exit 1
  fi
  if jq -e '.outcome == "violated"' "$report" >/dev/null && ! grep -qix "## $library" "$here/defects.md"; then
    echo "Reproduce the defect of $library without flashlock, and confirm it in its source, in defects.md." >&2
    exit 1
  fi
  reports+=("$report")
done

jq -cs 'del(.[].checks[] | select(.verdict == "pass").timeline)' "${reports[@]}" >"$here/results.json"
jq -r --rawfile labels src/harness/text/en/ids.ftl -f "$here/table.jq" "$here/results.json" >"$here/README.md"
