#!/usr/bin/env bash
# Verifies each library and each known defect, and regenerates README.md and results.json from the stored runs.
# Usage, from the root of the repository: publish.sh FLASHLOCK RUNS [LIBRARY-OR-DEFECT…]
set -euo pipefail

if [ $# -lt 2 ] || ! command -v jq >/dev/null; then
  echo "usage: $0 FLASHLOCK RUNS [LIBRARY-OR-DEFECT…] (needs jq)" >&2
  exit 2
fi
flashlock=$(realpath -e "$1")
runs=$2
shift 2

here=$(dirname "$0")
adapters=examples/adapters
python=target/peers/bin/python
libraries=(
  redisson redisson-fenced spring-redis shedlock redis-py flashlock-redis
  redisson-sentinel redisson-cluster redsync pottery node-redlock flashlock-redlock
  kazoo curator flashlock-zookeeper etcd-go flashlock-etcd spring-jdbc flashlock-postgres flashlock-mysql
)
mapfile -t defects < <(jq -r '"known/" + .[].id' "$here/known-defects.json")
[ $# -gt 0 ] || set -- "${libraries[@]}" "${defects[@]}"

for library in "$@"; do
  case $library in
    known/*)
      [[ " ${defects[*]} " = *" $library "* ]] || { echo "$library is not one of ${defects[*]}" >&2 && exit 2; }
      bash "$here/track-record.sh" "$flashlock" "$runs/known" "${library#known/}"
      continue
      ;;
    redis-py) arguments=(redis -- "$python" "$adapters/redis_py_adapter.py") ;;
    pottery) arguments=(redlock -- "$python" "$adapters/pottery_adapter.py") ;;
    node-redlock) arguments=(redlock -- node "$adapters/redlock_adapter.mjs") ;;
    kazoo) arguments=(zookeeper -- "$python" "$adapters/kazoo_adapter.py") ;;
    redisson | redisson-fenced | spring-redis | shedlock) arguments=(redis -- "$("$adapters/build.sh" "$library")") ;;
    redisson-*) arguments=("redis-${library#redisson-}" -- "$("$adapters/build.sh" redisson)") ;;
    spring-jdbc) arguments=(mysql -- "$("$adapters/build.sh" "$library")") ;;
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
  section=$(jq -r 'select(.outcome == "violated").library.name | split(" ")[0]' "$report")
  if [ -n "$section" ] && ! grep -q "^## $section" "$here/defects.md"; then
    echo "Reproduce the defect of $library without flashlock, and confirm it in its source, in defects.md." >&2
    exit 1
  fi
  reports+=("$report")
done

records=()
for defect in "${defects[@]}"; do
  if ! jq -e '.affected | (.is_tried | not) or .reproduction != ""' "$runs/$defect.json" >/dev/null; then
    echo "$defect has no result, or its reproduction failed, so nothing was published." >&2
    exit 1
  fi
  records+=("$runs/$defect.json")
done

jq -cs 'del(.[].checks[] | select(.verdict == "pass").timeline)' "${reports[@]}" >"$here/results.json"
jq -cs . "${records[@]}" >"$here/track-record.json"
jq -r --rawfile labels src/harness/text/en/ids.ftl --slurpfile known "$here/track-record.json" -f "$here/table.jq" \
  "$here/results.json" >"$here/README.md"
