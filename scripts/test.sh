#!/usr/bin/env bash
# Runs `make test` or `make test-extended`, which together run each test that is not ignored once.
# Usage: test.sh core|extended
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=scripts/steps.sh
. scripts/steps.sh

# The modules of tests/all.rs that belong to `make test-extended`. All others belong to `make test`.
EXTENDED=(
    # The tools for other people's code, and the stored runs of earlier releases.
    audit verify service::upgrade::runs
    # The examples and their guides.
    service::{frozen,recipes,spring_shop} compare::libraries
    # The incidents, and the options of a comparison.
    compare::lab compare::run::{conditions,incident,locks,machine,ordinary,replicated,spike,stages,target}
    # The long fault and failover trials.
    compare::run::faults::alone service::soak
    service::topology::{clusters,rabbitmq,redis_replicas,standby,timelines,unreplicated}
)

# The `alone` tests of these extended modules mostly wait for timeouts. They need the processor promptly but
# briefly, so they run beside the concurrent tests, with a higher priority.
WAITING='compare::run::locks::|service::frozen::|service::recipes::|verify::(defects|search)::'

tier=${1-}
[[ $tier = core || $tier = extended ]] || { echo "usage: $0 core|extended" >&2 && exit 2; }
# Cargo would set this, and the shop files of the tests use it.
export CARGO_MANIFEST_DIR=$PWD
export TEST_TIMES=$PWD/target/test-times-$tier.txt

# Usage: make_each TARGET...
make_each() {
    for target; do step "make $target" make "$target"; done
}

# These targets get only the processor time that the tests leave.
make_each_when_idle() {
    chrt --idle --pid 0 "$BASHPID"
    CARGO_BUILD_JOBS=1 make_each "$@"
}

find_test_program() {
    "${CARGO:-cargo}" test --locked --test all --no-run 2>&1 | sed -n 's/^ *Executable .* (\(.*\))$/\1/p'
}

list_tests_of_tier() {
    local pattern
    pattern="^($(IFS='|' && echo "${EXTENDED[*]}"))::"
    "$program" --list | sed -n 's/: test$//p' |
        if [[ $tier = extended ]]; then grep -E "$pattern"; else grep -vE "$pattern"; fi
}

# Cargo is not involved, because the idle build has its lock.
# Usage: run_tests THREADS GREP_ARGUMENT...
run_tests() {
    local names
    names=$(list_tests_of_tier | grep "${@:2}")
    # shellcheck disable=SC2086 # This is a list of names.
    .ci/test-runner "$program" --test-threads "$1" --exact $names
}

run_tests_at_low_priority() {
    renice --priority 10 --pid "$BASHPID" >/dev/null
    run_tests "$@"
}

test_core() {
    .ci/phase concurrent-tests
    make_each_when_idle build check-library &
    local idle_build=$!
    step 'the concurrent tests' run_tests "$RUST_TEST_THREADS" -v ::alone::

    .ci/phase tests-alone
    step 'the tests that run alone' run_tests 1 ::alone::

    .ci/phase other-tests
    step 'the browser tests' node --test-reporter=spec tests/browser/all.mjs &
    wait $idle_build
    make_each test-units
    wait
}

test_extended() {
    .ci/phase concurrent-tests
    make_each_when_idle lint-java lint-go &
    step 'the tests that mostly wait' run_tests 1 -P "^(?=$WAITING).*::alone::" &
    step 'the concurrent tests' run_tests_at_low_priority "$RUST_TEST_THREADS" -v ::alone::
    wait $!

    .ci/phase tests-alone
    step 'the tests that run alone' run_tests 1 -P "^(?!$WAITING).*::alone::"

    .ci/phase other-tests
    make_each test-installer &
    make_each test-batcher
    wait
}

mkdir -p target
: >target/test-phases.txt
: >"$TEST_TIMES"

.ci/phase build
if [[ $tier = core ]]; then
    make_each test-deps browser openapi-linters lint-python lint-js lint-shell &
else
    make_each test-deps shop-drivers &
fi
make_each build-tests
wait
program=$(find_test_program || true)

"test_$tier"

.ci/phase
echo "$(wc -l <"$TEST_TIMES") Rust tests ran. The slowest of ${TEST_TIMES#"$PWD"/}, in seconds:"
sort -rn "$TEST_TIMES" | sed -n 1,10p
exit_if_any_failed
