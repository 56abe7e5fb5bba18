#!/usr/bin/env bash
# Verifies the current release of a library, and stores the report as RUNS/NAME.json. The names
# redis/LIBRARY and valkey/LIBRARY use the newest such server of conda-forge instead of the installed one.
# Usage, from the root of the repository: library.sh FLASHLOCK RUNS NAME
set -euo pipefail

flashlock=$1
runs=$2
name=$3
library=${name#*/}
adapters=examples/adapters
python=target/peers/bin/python

case $library in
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
esac
options=(--keep-going)
[ "$name" = "$library" ] || options=(--only checks,search --server "$(bash scripts/newest.sh "${name%/*}")")

rm -rf "${runs:?}/$name" "$runs/$name.json"
# A defect is a result. A run that fails leaves no report.
"$flashlock" verify "${options[@]}" --out "$runs/$name" --backend "${arguments[@]}" || [ -e "$runs/$name/report.json" ]
jq -c --arg id "$name" '{$id} + . |
  if $id | contains("/") then {id, library, backend, outcome, is_finished, defects, environment}
  else del(.checks[] | select(.verdict == "pass").timeline) end' "$runs/$name/report.json" >"$runs/$name.json"
