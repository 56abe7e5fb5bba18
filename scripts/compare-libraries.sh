#!/usr/bin/env bash
# Compares lock libraries and our own locks, each behind its adapter.
#
#   scripts/compare-libraries.sh FLASHLOCK [OPTION...]   build the adapters, and run `FLASHLOCK compare`
#   scripts/compare-libraries.sh --install [OPTION...]   only install the servers and compilers for that run
#
# The options are those of `flashlock compare`. LOCKS selects rows by label, as in LOCKS="redisson curator".
# Without it, the published rows run, five of which need --replicated.
#
# The adapters are built in target/peers, below the current directory. A library that cannot be built costs
# only its row, whose command then prints the reason.
set -euo pipefail

scripts=$(dirname "$0")
build_time_max_s=900
# This is the limit of `flashlock compare`, which would only report it after the builds.
rows_max=20
# This is the first release that can download the toolchain that go.mod names.
go_version_min=1.21
go_advice='Install a current Go from https://go.dev/dl.'

# Each row has a label, a backend, what builds its adapter, the adapter's name in build.sh, and its argument.
usual_rows() {
    cat <<ROWS
redisson              redis        maven  redisson
redisson-fair         redis        maven  redisson-fair
curator               zookeeper    maven  curator
spring-redis          redis        maven  spring-redis
spring-redis-pubsub   redis        maven  spring-redis-pubsub
spring-jdbc           $sql_backend maven  spring-jdbc
redsync               redis        go     redsync
redsync-5             redlock      go     redsync
etcd-go               etcd         go     etcd-go
flashlock-redis       redis        cargo
flashlock-redlock     redlock      cargo
flashlock-zookeeper   zookeeper    cargo
flashlock-etcd        etcd         cargo
flashlock-database    $sql_backend cargo
ROWS
}

# Each has the smallest change with which its library recovers from the failure of a node.
failover_rows() {
    cat <<ROWS
redisson-retries      redis        maven  redisson      retries
spring-redis-readfrom redis        maven  spring-redis  read-from
redsync-read-timeout  redis        go     redsync       read-timeout
redsync-5-fail-fast   redlock      go     redsync       fail-fast
etcd-go-keepalive     etcd         go     etcd-go       keepalive
ROWS
}

# Adds the rows that run only if LOCKS names them.
rows() {
    usual_rows
    failover_rows
    cat <<ROWS
redisson-fenced       redis        maven  redisson-fenced
curator-semaphore     zookeeper    maven  curator-semaphore
shedlock              redis        maven  shedlock
lock4j                redis        maven  lock4j
redis-py              redis        pip    redis-py
pottery               redis        pip    pottery
pottery-5             redlock      pip    pottery
kazoo                 zookeeper    pip    kazoo
node-redlock          redis        npm    node-redlock
node-redlock-5        redlock      npm    node-redlock
ROWS
}

fail() {
    echo "$*" >&2
    exit 2
}

has() { command -v "$1" >/dev/null; }

has_pip() { python3 -m pip --version >/dev/null 2>&1; }

# Prints the value of --database among the arguments.
database_of() {
    local database=postgres
    while [ $# -gt 0 ]; do
        case $1 in
            --database) database=${2-} ;;
            --database=*) database=${1#*=} ;;
        esac
        shift
    done
    echo "$database"
}

# Prints the rows that LOCKS selects, in their own order. The arguments are the options of the run.
select_rows() {
    local labels label wanted
    labels=$(rows | cut -d ' ' -f 1 | xargs)
    read -rd '' -a wanted <<<"${LOCKS-}" || true
    if [ ${#wanted[@]} = 0 ]; then
        usual_rows
        [[ " $* " != *' --replicated '* ]] || failover_rows
        return
    fi
    for label in "${wanted[@]}"; do
        rows | cut -d ' ' -f 1 | grep -Fx -e "$label" >/dev/null ||
            fail "LOCKS has the unknown label \"$label\". Choose from these, separated by spaces: $labels"
    done
    rows | awk -v wanted=" ${wanted[*]} " 'index(wanted, " " $1 " ")'
}

is_built_by() { awk -v tool="$1" '$3 == tool { found = 1 } END { exit !found }' <<<"$selected"; }

# Succeeds if $1 is a version of Go that cannot build the adapters.
is_old_go() { [ -n "$1" ] && ! printf '%s\n' "$go_version_min" "$1" | sort --check=quiet --version-sort; }

# Prints the Debian packages of the compilers and package managers that the selected rows lack.
missing_compilers() {
    local offered
    if is_built_by maven; then
        has javac || echo default-jdk-headless
        has mvn || echo maven
    fi
    if is_built_by pip; then
        has_pip || echo python3-pip
    fi
    if is_built_by npm; then
        has npm || echo npm
    fi
    if is_built_by go && ! has go; then
        offered=$(LC_ALL=C apt-cache policy golang-go 2>/dev/null | sed -n 's/.*Candidate: [0-9]*:\([0-9.]*\).*/\1/p') || true
        if is_old_go "$offered"; then
            echo "The Go libraries will not be measured, because apt's Go $offered is too old for them. $go_advice" >&2
        else
            echo golang-go
        fi
    fi
}

install() {
    local backends
    [ "$database" != mysql ] || bash "$scripts/mysql.sh"
    # needs.sh takes a backend for a strategy, and finds MySQL or MariaDB by --database.
    backends=$(awk '$2 != "mysql" { printf ",%s", $2 }' <<<"$selected")
    EXTRA_PACKAGES="${EXTRA_PACKAGES-} $(missing_compilers)" \
        sh "$scripts/deps.sh" --for compare --strategies "none$backends" "$@" ||
        echo 'Continuing with the servers and compilers that are installed.' >&2
}

# Prints why the tool $1 cannot build an adapter, or nothing.
obstacle_for() {
    local version
    case $1 in
        maven)
            has mvn || echo 'Maven is not installed.'
            has javac || echo 'A JDK is not installed.'
            ;;
        pip) has_pip || echo 'Python 3 with pip is not installed.' ;;
        npm) has npm || echo 'Node.js with npm is not installed.' ;;
        go)
            if has go; then
                version=$(go version | sed -n 's/^go version go\([0-9.]*\).*/\1/p') || true
                ! is_old_go "$version" || echo "Go $version is too old for this adapter. $go_advice"
            else
                echo "Go is not installed. $go_advice"
            fi
            ;;
    esac
}

# Prints the end of a build's output, without colours and without the advice that follows every error of Maven.
last_lines() {
    sed -E -e 's/\x1b\[[0-9;]*m//g' -e '/^(\[ERROR\])? *$/d' \
        -e '/^\[ERROR\] (To see the full|Re-run Maven|For more information|\[Help [0-9]+\])/d' "$1" | tail -n 5
}

# Builds an adapter, or prints why that failed.
# Usage: build TOOL ADAPTER
build() {
    local log=target/peers/$2.log status=0
    ! obstacle_for "$1" | grep . || return 0

    echo "Building the adapter $2" >&2
    timeout --foreground "$build_time_max_s" "$scripts/../examples/adapters/build.sh" "$2" </dev/null >"$log" 2>&1 ||
        status=$?
    case $status in
        0) ;;
        124) echo "The build did not finish within $build_time_max_s s." ;;
        *)
            echo "The build failed with status $status:"
            last_lines "$log"
            ;;
    esac
}

# Builds each selected adapter once, and leaves its file target/peers/ADAPTER.failure empty on success.
build_adapters() {
    local tool adapter
    awk '$4 && !seen[$4]++ { print $3, $4 }' <<<"$selected" | while read -r tool adapter; do
        mkdir -p target/peers
        build "$tool" "$adapter" >"target/peers/$adapter.failure"
        sed "s/^/$adapter: /" "target/peers/$adapter.failure" >&2
    done
}

# Prints the program $1 as one word of a command. Results store commands, so its path is relative if possible.
program_word() {
    local path=$1
    if [[ $path = */* ]]; then
        path=$(realpath --no-symlinks --relative-base=. -- "$path")
        [[ $path = */* ]] || path=./$path
    fi
    if [[ $path = *[^[:alnum:]_./-]* ]]; then
        path="'${path//\'/\'\\\'\'}'"
    fi
    echo "$path"
}

# Usage: compare FLASHLOCK [OPTION...]
compare() {
    local locks=() label backend tool adapter argument command
    has "$1" || fail "$1 is not an executable file."
    build_adapters
    while read -r label backend tool adapter argument; do
        if [ "$tool" = cargo ]; then
            command="$(program_word "$1") adapter"
        elif [ -s "target/peers/$adapter.failure" ]; then
            command="sh -c 'cat target/peers/$adapter.failure >&2; exit 1'"
        else
            command="target/peers/$adapter.compare${argument:+ $argument}"
        fi
        locks+=(--lock "$label" "$backend" "$command")
    done <<<"$selected"
    exec "$1" compare "${locks[@]}" "${@:2}"
}

database=$(database_of "${@:2}")
case $database in
    mysql | mariadb) sql_backend=mysql ;;
    *) sql_backend=postgres ;;
esac
selected=$(select_rows "${@:2}")
count=$(wc -l <<<"$selected")
[ "$count" -le $rows_max ] || fail "LOCKS names $count rows, but a run has at most $rows_max."

case ${1-} in
    --install) install "${@:2}" ;;
    '' | -*) fail "usage: $0 FLASHLOCK|--install [OPTION...]" ;;
    *) compare "$@" ;;
esac
