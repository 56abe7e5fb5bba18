#!/usr/bin/env bash
# Installs the newest Redis or Valkey of conda-forge, and prints the path to give to `--server`.
# Usage: redis.sh redis|valkey
#
# It is installed in TOPOLOGY_TOOLS, which the user `nobody` must be able to read if the lab runs as root.
set -euo pipefail

tools=${TOPOLOGY_TOOLS:-/var/tmp/flashlock-topologies-$(id -u)}

fail() {
    echo "$*" >&2
    exit 2
}

[[ ${1:-} =~ ^(redis|valkey)$ ]] || fail "usage: $0 redis|valkey"
server=$tools/$1/bin/$1-server
mkdir -p "$tools"
[ -O "$tools" ] || fail "$tools belongs to another user; set TOPOLOGY_TOOLS"
if [ ! -x "$server" ]; then
    conda=$(command -v micromamba || command -v mamba || command -v conda) ||
        fail "installing $1 needs micromamba, mamba or conda"
    "$conda" create --yes --quiet --prefix "$tools/$1" --override-channels -c conda-forge "$1-server" >&2
fi
echo "$server"
