#!/usr/bin/env bash
# Runs the reproduction and a default verify on both versions of an entry of known-defects.json, and
# stores the results as RUNS/ID.json.
# Usage, from the root of the repository: track-record.sh FLASHLOCK RUNS ID
set -euo pipefail

flashlock=$1
runs=$2
id=$3
here=$(dirname "$0")

field() {
  jq -r --arg id "$id" ".[] | select(.id == \$id) | $1 // empty" "$here/known-defects.json"
}

# Runs the reproduction on new servers, without proxies. It prints its own verdict.
reproduce() {
  local servers variable
  case $(field .backend) in
    red*) servers=redlock variable=FLASHLOCK_REDLOCK_URLS ;;
    zookeeper) servers=zookeeper variable=FLASHLOCK_ZOOKEEPER_URL ;;
    postgres) servers=postgres variable=FLASHLOCK_DATABASE_URL ;;
    etcd) servers=etcd variable=FLASHLOCK_ETCD_URLS ;;
  esac
  timeout 300 "$flashlock" lab --only $servers -- \
    bash -c 'exec "$0" "$1" "${!2}" $3' "$1.reproduce" "$(field .reproduction)" $variable "$2" || true
}

# Usage: try_version affected|fixed
try_version() {
  local out=$runs/$id/$1 version argument program status=0
  version=$(field ".$1 | select(.is_installed | not).version")
  argument=$(field ".$1.argument")
  program=$(examples/adapters/build.sh "$(field .adapter)" $version) || status=$?
  if [ $status = 3 ]; then
    echo '{"is_tried": false}' >"$out.json"
    return
  fi
  [ $status = 0 ]

  # The directory holds a server if the defect is in one.
  local -x PATH=$PWD/$program.d:$PATH
  reproduce "$program" "$argument" >"$out.log" 2>&1
  "$flashlock" verify --out "$out" --backend "$(field .backend)" -- "$program" $argument || true

  jq --arg reproduction "$(grep -Ei '^(not )?reproduced: ' "$out.log")" \
    '{is_tried: true, $reproduction, outcome, is_finished, defects, machine: .environment.machine}' \
    "$out/report.json" >"$out.json"
}

rm -rf "${runs:?}/$id" "$runs/$id.json"
mkdir -p "$runs/$id"
try_version affected
echo null >"$runs/$id/fixed.json"
[ -z "$(field .fixed)" ] || try_version fixed
jq -s --arg id "$id" '{$id, affected: .[0], fixed: .[1]}' "$runs/$id"/{affected,fixed}.json >"$runs/$id.json"
