#!/usr/bin/env bash
# Verifies the named libraries and known defects, or all of them, and regenerates README.md. A result
# in RUNS replaces the published one, and the others stay. With --stored, nothing is run.
# Usage, from the root of the repository: publish.sh FLASHLOCK RUNS [--stored | NAME…]
set -euo pipefail

if [ $# -lt 2 ] || ! command -v jq >/dev/null; then
  echo "usage: $0 FLASHLOCK RUNS [--stored | NAME…] (needs jq)" >&2
  exit 2
fi
flashlock=$(realpath -e "$1")
runs=$2
shift 2

here=$(dirname "$0")
on_redis=(
  redisson redisson-fenced spring-redis shedlock redis-py flashlock-redis
  redisson-sentinel redisson-cluster redsync pottery node-redlock flashlock-redlock
)
libraries=(
  "${on_redis[@]}" kazoo curator flashlock-zookeeper etcd-go flashlock-etcd spring-jdbc flashlock-postgres flashlock-mysql
  "${on_redis[@]/#/redis/}" "${on_redis[@]/#/valkey/}"
)
mapfile -t defects < <(jq -r '"known/" + .[].id' "$here/known-defects.json")
names=("${libraries[@]}" "${defects[@]}")
[ $# -gt 0 ] || set -- "${names[@]}"
[ "$*" != --stored ] || set --

fail() {
  echo "$*" >&2
  exit 1
}

for name in "$@"; do
  [[ " ${names[*]} " = *" $name "* ]] || { echo "$name is not one of ${names[*]}" >&2 && exit 2; }
done
for name in "$@"; do
  case $name in
    known/*) bash "$here/track-record.sh" "$flashlock" "$runs/known" "${name#known/}" ;;
    *) bash "$here/library.sh" "$flashlock" "$runs" "$name" ;;
  esac || fail "$name has no result, so nothing was published. Run it again by name."
done

# Prints the newest result of each name, one per line.
newest() {
  for name in "${@:2}"; do
    if [ -e "$runs/$name.json" ]; then
      jq -c . "$runs/$name.json"
    else
      jq -c --arg id "${name#known/}" '.[] | select(.id == $id)' "$here/$1"
    fi
  done
}
reports=$(newest results.json "${libraries[@]}")
records=$(newest track-record.json "${defects[@]}")

for section in $(jq -r 'select(.outcome == "violated").library.name | split(" ")[0]' <<<"$reports"); do
  grep -q "^## $section" "$here/defects.md" ||
    fail "Reproduce the defect of $section without flashlock, and confirm it in its source, in defects.md."
done
failed=$(jq -r 'select(.affected | .is_tried and .reproduction == "").id' <<<"$records")
[ -z "$failed" ] || fail "Nothing was published, because these reproductions printed no verdict:" $failed

page=$(jq -rs --rawfile labels src/analysis/text/en/ids.ftl --slurpfile known "$here/known-defects.json" \
  --slurpfile records <(jq -s . <<<"$records") -f "$here/table.jq" <<<"$reports")
jq -cs . <<<"$reports" >"$here/results.json"
jq -cs . <<<"$records" >"$here/track-record.json"
echo "$page" >"$here/README.md"
