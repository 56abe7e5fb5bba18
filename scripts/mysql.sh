#!/usr/bin/env bash
# Installs MySQL from conda-forge, because Debian does not package it. `--database mysql` finds it.
#
# It is installed in TOPOLOGY_TOOLS, which other users must be able to read if the lab runs as
# root. The default must match src/lab/server/mysql.rs.
set -euo pipefail

tools=${TOPOLOGY_TOOLS:-/var/tmp/flashlock-topologies-$(id -u)}

fail() {
    echo "$*" >&2
    exit 2
}

mkdir -p "$tools/bin"
[ -O "$tools" ] || fail "$tools belongs to another user; set TOPOLOGY_TOOLS"
if [ ! -x "$tools/bin/mysqld" ]; then
    conda=$(command -v micromamba || command -v mamba || command -v conda) ||
        fail "installing MySQL needs micromamba, mamba or conda"
    "$conda" create --yes --quiet --prefix "$tools/mysql" --override-channels -c conda-forge \
        mysql-server=8.4 mysql-client=8.4
    ln -sf "$tools/mysql/bin/mysqld" "$tools/bin"
fi
"$tools/bin/mysqld" --version
