#!/usr/bin/env bash
# Tests the output of `make dist` in minimal Debian roots, which mmdebstrap creates and deletes.
# It needs root or user namespaces, Debian's packages, PyPI and conda-forge.
# Usage: dist.sh DIRECTORY [PART...]
#
#   package    installs the Debian package, and runs the examples of the manual
#   debian-13  runs `make compare` as an ordinary user, with /tmp in memory and the usual ports taken
#   container  runs the Dockerfile's stage `compare` with Docker's default capabilities
#
# The last two test FLASHLOCK_BIN instead, if it is set, and leave their runs in target/test-dist.
# COMPARE_ARGS shortens the default comparison of debian-13, which then need not give a full answer.
#
# shellcheck disable=SC2016 # mmdebstrap passes the root to each hook as $1.
set -euo pipefail

dist=$(realpath -m "${1:?usage: $0 DIRECTORY [package | debian-13 | container]...}")
shift
[ $# != 0 ] || set -- package debian-13 container
flashlock=${FLASHLOCK_BIN:+$(realpath -e "$FLASHLOCK_BIN")}
cd "$(dirname "$0")/.."
source tests/dist/checks.sh

# The roots must be on a disk, and the users of a user namespace must be able to read their input.
export TMPDIR=${TMPDIR:-/var/tmp}
input=$(mktemp -d)
trap 'rm -rf "$input"' EXIT

bootstrap() {
  mmdebstrap --variant apt --format null --dpkgopt force-unsafe-io "$@"
}

test_package() {
  # The host's certificates are copied, because its package mirrors may need them.
  bootstrap --customize-hook 'mkdir "$1/dist"' \
    --customize-hook "sync-in '$dist' /dist" \
    --customize-hook 'copy-in tests/dist/inside.sh /etc/ssl/certs/ca-certificates.crt /dist' \
    --customize-hook 'chroot "$1" env -i PATH=/usr/sbin:/usr/bin bash /dist/inside.sh' \
    "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)"
}

# Runs tests/dist/PART.sh on a new root, and fetches the directory RUNS from it even after a failure.
# The part's mounts and processes end with its namespaces. Usage: run_part PART RUNS MMDEBSTRAP_ARGUMENT...
run_part() {
  local out=target/test-dist/$1
  rm -rf "$out"
  mkdir -p "$out"
  cp -r --parents Dockerfile Makefile scripts tests/dist "$input"
  if [ -n "$flashlock" ]; then
    cp "$flashlock" "$input/flashlock"
  else
    tar -xf "$dist"/*.tar.gz -C "$input" --strip-components 2 --wildcards '*/bin/flashlock'
  fi
  chmod -R a+rX "$input"

  bootstrap --customize-hook "cd '$input' && unshare --pid --kill-child --mount-proc bash tests/dist/$1.sh \"\$1\"
      status=\$?; mkdir -p \"\$1$2\"; echo \$status >\"\$1$2/status\"" \
    --customize-hook "sync-out $2 $out" "${@:3}"
  [ "$(<"$out/status")" = 0 ] || fail "$1; its runs are in $out"
  echo "ok: $1"
}

test_debian_13() {
  local mysql=${TOPOLOGY_TOOLS:-/var/tmp/flashlock-topologies-$(id -u)}/mysql
  bash scripts/mysql.sh
  run_part debian-13 /home/reader/run --include make,sudo,systemd,cron \
    --essential-hook 'mkdir -p "$1/opt"' --essential-hook "copy-in '$mysql' /opt" trixie
}

test_container() {
  run_part container /work/run "$(sed -n 's/^FROM debian:\(.*\)-slim AS compare$/\1/p' Dockerfile)"
}

for part; do
  echo "== $part"
  case $part in
    package) test_package ;;
    debian-13) test_debian_13 ;;
    container) test_container ;;
    *) fail "expected package, debian-13 or container, not $part" ;;
  esac
done
