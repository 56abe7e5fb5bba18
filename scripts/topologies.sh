#!/usr/bin/env bash
# Runs the ignored tests, which need Maven, Go, conda-forge or the last release.
#
#   scripts/topologies.sh             install what is missing, and run the tests
#   scripts/topologies.sh FILTER...   install what is missing, and run the matching tests one at a time
#   scripts/topologies.sh --install   only install the servers
#   scripts/topologies.sh --released  only build the last release, and print the path of its binary
#
# Every step runs even if an earlier one failed, and the failed steps are listed at the end.
#
# Debian packages neither MySQL, Compose v2 nor k6, so they come from conda-forge. They are installed
# in TOPOLOGY_TOOLS, which other users must be able to read if the tests run as root. Kafka comes
# from Maven, and the example clients need Maven and Go.
#
# The rolling upgrade starts from the commit that the Makefile names as RELEASED. Its binary is built
# from the Git history and kept in TOPOLOGY_TOOLS, unless FLASHLOCK_RELEASED_BIN names one.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/steps.sh
. scripts/steps.sh

tools=${TOPOLOGY_TOOLS:-/var/tmp/flashlock-topologies-$(id -u)}
released=${RELEASED:-$(sed -n 's/^RELEASED ?= //p' Makefile)}

export PATH=$tools/bin:$PATH
export KAFKA_LIBS=$tools/kafka
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-4}

fail() {
    echo "$*" >&2
    exit 2
}

create_tools_directory() {
    mkdir -p "$tools"
    [ -O "$tools" ] || fail "$tools belongs to another user; set TOPOLOGY_TOOLS"
    mkdir -p "$tools/bin"
}

# Usage: install_from_conda PROGRAM
install_from_conda() {
    local conda
    [ ! -x "$tools/bin/$1" ] || return 0
    conda=$(command -v micromamba || command -v mamba || command -v conda) ||
        fail "installing $1 needs micromamba, mamba or conda"
    "$conda" create --yes --quiet --prefix "$tools/$1" --override-channels -c conda-forge "$1"
    ln -sf "$tools/$1/bin/$1" "$tools/bin"
}

install_kafka() {
    command -v mvn >/dev/null || fail "installing Kafka needs Maven"
    mvn --quiet --batch-mode --file scripts/kafka "-DoutputDirectory=$KAFKA_LIBS" dependency:copy-dependencies
}

install_servers() {
    step "Install Debian's servers" sh scripts/deps.sh --tests
    step 'Install MySQL' bash scripts/mysql.sh
    step 'Install Compose' install_from_conda docker-compose
    step 'Install k6' install_from_conda k6
    step 'Install Kafka' install_kafka
}

# Usage: build_released COMMIT BINARY
# The build has its own target directory. In a shared one, Cargo could take the working tree's binary
# for a current build of the older sources. An interrupted build continues where it stopped.
build_released() {
    local source=$2.build
    echo "Building release $released in $source" >&2
    mkdir -p "$source"
    git archive "$1" | tar -x -C "$source"
    (cd "$source" && RUSTC_WORKSPACE_WRAPPER='' CARGO_INCREMENTAL=0 "${CARGO:-cargo}" build --locked --target-dir target)
    mv "$source/target/debug/flashlock" "$2"
    rm -rf "$source"
}

# Builds the binary that FLASHLOCK_RELEASED_BIN names, unless it exists or the caller chose it.
provide_released_binary() {
    [ ! -x "$FLASHLOCK_RELEASED_BIN" ] || return 0
    [ "$FLASHLOCK_RELEASED_BIN" = "$built_binary" ] || fail "$FLASHLOCK_RELEASED_BIN is not an executable file"
    [ -n "$commit" ] || fail "release $released is not in the Git history; fetch it, or set FLASHLOCK_RELEASED_BIN"
    build_released "$commit" "$built_binary"
}

run_ignored_tests() {
    "${CARGO:-cargo}" test --locked --test all -- --ignored "$@"
}

create_tools_directory
commit=$(git rev-parse --quiet --verify "$released^{commit}") || commit=
built_binary=$(realpath "$tools")/flashlock-$commit
FLASHLOCK_RELEASED_BIN=$(realpath -m "${FLASHLOCK_RELEASED_BIN:-$built_binary}")
export FLASHLOCK_RELEASED_BIN

case $* in
    '')
        install_servers
        step "Build release $released" provide_released_binary
        step 'Run the tests' run_ignored_tests --skip ::alone::
        step 'Run the tests that need the whole machine' run_ignored_tests --test-threads 1 ::alone::
        ;;
    --install) install_servers ;;
    --released)
        provide_released_binary
        echo "$FLASHLOCK_RELEASED_BIN"
        ;;
    -*) fail "usage: $0 [FILTER... | --install | --released]" ;;
    *)
        install_servers
        step "Build release $released" provide_released_binary
        step 'Run the tests' run_ignored_tests --test-threads 1 "$@"
        ;;
esac

exit_if_any_failed
