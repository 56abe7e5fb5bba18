# shellcheck shell=bash
# Lets a test script continue after a failed step, and list the failures at its end.

TEST_FAILURES=$(mktemp)
export TEST_FAILURES
trap 'rm -f "$TEST_FAILURES"' EXIT

# Usage: step TITLE COMMAND...
step() {
    echo "== $1"
    # Bash would ignore `set -e` in the command if it were part of a condition.
    set +e
    (
        set -e
        "${@:2}"
    )
    # shellcheck disable=SC2181
    [ $? = 0 ] || echo "$1" >>"$TEST_FAILURES"
    set -e
}

exit_if_any_failed() {
    [ -s "$TEST_FAILURES" ] || return 0
    sed 's/^/FAILED: /' "$TEST_FAILURES" >&2
    exit 1
}
