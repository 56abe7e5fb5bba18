# What the parts of tests/dist.sh share.
# shellcheck shell=bash

# shellcheck disable=SC2034 # The parts use it.
short_run=(--blocks 1 --stock 20 --batch-max 1 --guards fence --booking sync)

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# Makes the root $1 a mount point, as a real one is, with the /proc of this PID namespace.
mount_root() {
  mount --rbind "$1" "$1"
  mount -t proc proc "$1/proc"
  mount -t tmpfs -o size=64m tmpfs "$1/dev/shm"
}

# Usage: expect_report RUN JQ_CONDITION...
expect_report() {
  local condition
  local is_on_disk='.environment | (.postgres // .mariadb)["an answer survives"] == "fsync"'
  [ -s "$1/report.html" ] || fail "$1 has no report.html"
  for condition in '.outcome == "held"' "$is_on_disk" "${@:2}"; do
    jq --exit-status "$condition" "$1/report.json" >/dev/null || fail "$1/report.json does not meet: $condition"
  done
}
