#!/usr/bin/env bash
# Tests the production topologies of docs/deployment.md, including those that `make test` skips.
#
#   compose/topologies.sh             install the missing servers, then run the tests
#   compose/topologies.sh --install   only install the servers
#   compose/topologies.sh --released  only build the last release, and print the path of its binary
#
# Debian packages neither MySQL, Compose v2 nor k6, so they come from conda-forge. They are installed
# in TOPOLOGY_TOOLS, which the user `nobody` must be able to read if the tests run as root. Kafka comes
# from Maven, and the example clients need Maven and Go.
#
# The rolling upgrade starts from the commit that the Makefile names as RELEASED. Its binary is built
# from the Git history and kept in TOPOLOGY_TOOLS, unless FLASHLOCK_RELEASED_BIN names one.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=${TOPOLOGY_TOOLS:-/var/tmp/flashlock-topologies-$(id -u)}
released=${RELEASED:-$(sed -n 's/^RELEASED ?= //p' Makefile)}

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

create_tools_directory() {
    mkdir -p "$tools"
    [ -O "$tools" ] || fail "$tools belongs to another user; set TOPOLOGY_TOOLS"
    mkdir -p "$tools/bin" "$tools/as-mariadb"
}

install_conda_packages() {
    TOPOLOGY_TOOLS=$tools bash compose/mysql.sh
    local conda program
    for program in docker-compose k6; do
        [ ! -x "$tools/bin/$program" ] || continue
        conda=$(command -v micromamba || command -v mamba || command -v conda) ||
            fail "installing $program needs micromamba, mamba or conda"
        "$conda" create --yes --quiet --prefix "$tools/$program" --override-channels -c conda-forge \
            "$program"
        ln -sf "$tools/$program/bin/$program" "$tools/bin"
    done
}

install_kafka() {
    export KAFKA_LIBS=$tools/kafka
    command -v mvn >/dev/null || fail "installing Kafka needs Maven"
    mvn --quiet --batch-mode --file compose/kafka "-DoutputDirectory=$KAFKA_LIBS" dependency:copy-dependencies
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

install_servers() {
    install_debian_packages
    install_conda_packages
    install_kafka
    install_mysql_as_mariadb
}

# Usage: build_released COMMIT BINARY
# The build has its own target directory. In a shared one, Cargo could take the working tree's binary
# for a current build of the older sources. An interrupted build continues where it stopped.
build_released() {
    local source=$2.build
    echo "Building release $released in $source" >&2
    mkdir -p "$source"
    git archive "$1" | tar -x -C "$source"
    (cd "$source" && RUSTC_WORKSPACE_WRAPPER= CARGO_INCREMENTAL=0 "${CARGO:-cargo}" build --locked --target-dir target)
    mv "$source/target/debug/flashlock" "$2"
    rm -rf "$source"
}

# Exports FLASHLOCK_RELEASED_BIN as an absolute path.
provide_released_binary() {
    local binary=${FLASHLOCK_RELEASED_BIN:-} commit
    if [ -z "$binary" ]; then
        commit=$(git rev-parse --quiet --verify "$released^{commit}") ||
            fail "release $released is not in the Git history; fetch it, or set FLASHLOCK_RELEASED_BIN"
        binary=$tools/flashlock-$commit
        [ -x "$binary" ] || build_released "$commit" "$binary"
    fi
    [ -f "$binary" ] && [ -x "$binary" ] || fail "$binary is not an executable file"
    FLASHLOCK_RELEASED_BIN=$(realpath "$binary")
    export FLASHLOCK_RELEASED_BIN
}

run_tests() {
    RUST_TEST_THREADS=${RUST_TEST_THREADS:-4} "${CARGO:-cargo}" test --locked --test all -- "$@"
}

create_tools_directory
case $* in
    '')
        install_servers
        provide_released_binary
        ;;
    --install)
        install_servers
        exit
        ;;
    --released)
        provide_released_binary
        echo "$FLASHLOCK_RELEASED_BIN"
        exit
        ;;
    *) fail "usage: $0 [--install | --released]" ;;
esac

PATH=$tools/bin:$PATH run_tests --include-ignored service::topology::

echo "Running comparisons under fixed conditions, on running services, and with k6."
PATH=$tools/bin:$PATH RUST_TEST_THREADS=1 run_tests --ignored compare::run::{conditions,target}::

echo "Running the fault scenarios. They have deadlines, so the tests run one at a time."
RUST_TEST_THREADS=1 run_tests --ignored --skip _on_postgres compare::run::{faults,incident}::

echo "Running the service and lock tests with MySQL in place of MariaDB."
# These are the modules that use MariaDB, except those that need its own dumps or SQL modes
# (upgrade, legacy and server_defaults). MySQL never ends the transaction of a frozen process.
PATH=$tools/as-mariadb:$PATH run_tests locks::mariadb --skip a_frozen_process_does_not_block \
    service::{batching,books,change,delivery,design,event,fault,input,isolation,life}:: \
    service::{migration,operations,overview,queue,sale,tls,topology::credentials,topology::doctor}::
