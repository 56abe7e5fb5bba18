#!/usr/bin/env bash
# Tests the production topologies of docs/deployment.md, including those that `make test` skips.
#
#   compose/topologies.sh            install the missing servers, then run the tests
#   compose/topologies.sh --install  only install
#
# Debian packages neither MySQL nor Compose v2, so they come from conda-forge. They are installed in
# TOPOLOGY_TOOLS, which the user `nobody` must be able to read if the tests run as root.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=${TOPOLOGY_TOOLS:-/var/tmp/flashlock-topologies-$(id -u)}

fail() {
    echo "$*" >&2
    exit 2
}

install_debian_packages() {
    local packages=
    [ -x /usr/lib/rabbitmq/bin/rabbitmq-server ] || packages+=" rabbitmq-server"
    [ -e /usr/lib/galera/libgalera_smm.so ] || packages+=" galera-4"
    EXTRA_PACKAGES=$packages sh compose/deps.sh
}

install_conda_packages() {
    mkdir -p "$tools/bin" "$tools/as-mariadb"
    [ -O "$tools" ] || fail "$tools belongs to another user; set TOPOLOGY_TOOLS"
    if [ ! -x "$tools/conda/bin/mysqld" ] || [ ! -x "$tools/conda/bin/docker-compose" ]; then
        local conda
        conda=$(command -v micromamba || command -v mamba || command -v conda) ||
            fail "installing MySQL needs micromamba, mamba or conda"
        "$conda" create --yes --quiet --prefix "$tools/conda" --override-channels -c conda-forge \
            mysql-server=8.4 docker-compose
    fi
    ln -sf "$tools"/conda/bin/{mysqld,docker-compose} "$tools/bin"
}

# With this directory first in PATH, the lab starts MySQL wherever a test asks for MariaDB.
install_mysql_as_mariadb() {
    printf '#!/bin/sh\n' >"$tools/as-mariadb/mariadb-install-db"
    {
        printf '#!/bin/bash\nPATH=%q:$PATH\n' "$tools/bin"
        cat src/harness/server/conf/mysql.sh
    } >"$tools/as-mariadb/mariadbd"
    chmod 755 "$tools"/as-mariadb/*
}

run_tests() {
    RUST_TEST_THREADS=${RUST_TEST_THREADS:-4} "${CARGO:-cargo}" test --locked --test all -- "$@"
}

[ $# = 0 ] || [ "$*" = --install ] || fail "usage: $0 [--install]"
install_debian_packages
install_conda_packages
install_mysql_as_mariadb
[ $# = 0 ] || exit 0

PATH=$tools/bin:$PATH run_tests --include-ignored service::topology::

echo "Running the service and lock tests with MySQL in place of MariaDB."
# These are the modules that use MariaDB, except those that need its own dumps or SQL modes
# (upgrade, legacy and server_defaults). MySQL never ends the transaction of a frozen process.
PATH=$tools/as-mariadb:$PATH run_tests locks::mariadb --skip a_frozen_process_does_not_block \
    service::{batching,books,change,delivery,design,event,fault,input,isolation,life}:: \
    service::{migration,operations,overview,queue,sale,tls,topology::credentials,topology::doctor}::
