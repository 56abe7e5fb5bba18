#!/bin/sh
# Prints what a command of flashlock needs, one name per line: curl, etcd, mariadb, mysql, postgres,
# rabbitmq, redis, redis-cli or zookeeper. Invalid arguments are left for the command to report.
# Usage: needs.sh COMMAND [ARGUMENT...]
#
# The program cannot answer this itself, because sudo should prompt before the build, not ten minutes later.
set -euf

command=${1:?usage: $0 COMMAND [ARGUMENT...]}
shift
database=
strategies=
ordinary=
only=
scenarios=
requirements=
programs=
starts_servers=yes

# Usage: contains TEXT WORD
contains() { echo "$1" | grep -qw -e "$2"; }

# Usage: read_option NAME VALUE
read_option() {
    list=$(echo "$2" | tr , ' ')
    case $1 in
    --database) database=$2 ;;
    --strategies) strategies="$strategies $list" ;;
    --ordinary) ordinary="$ordinary $list" ;;
    --only) only="$only $list" ;;
    --requirements) requirements=$2 ;;
    --server) programs="$programs ${2##*/}" ;;
    --servers) [ "$2" = lab ] || starts_servers=no ;;
    # A repeated run uses the servers that the first one found.
    --repeat) starts_servers=no ;;
    --target) exit 0 ;;
    esac
}

# Prints the words of the value of the key $1 in the requirements. An array may span lines.
requirement() {
    sed 's/#.*//' "$requirements" | tr -c '[:alnum:]_=\n' ' ' |
        awk -F = -v key="$1" 'NF > 1 { is_wanted = $1 ~ "^ *" key " *$" } is_wanted { print tolower($NF) }' | xargs
}

# This must match `candidates` in src/analysis/requirements.rs.
read_requirements() {
    [ -f "$requirements" ] || exit 0
    operated=$(requirement servers)
    : "${database:=$(requirement database)}"
    : "${database:=$(echo "$operated" | grep -Eo 'postgres|mariadb|mysql|sqlite' || true)}"
    if [ "$(requirement transactions)" = ordinary ]; then
        : "${strategies:=db-conditional-update}"
        if contains "$operated" redis; then
            : "${ordinary:=lua-gate}"
        fi
    fi
    for lock in redis zookeeper etcd; do
        if contains "$operated" $lock; then
            : "${strategies:=redis-lua $lock}"
        fi
    done
    : "${strategies:=redis-lua}"
}

# Prints the server behind each strategy, ordinary transaction, database or topology, unless --server names it.
servers_of() {
    for name; do
        case $name in
        all) (servers_of redis zookeeper etcd) ;;
        *redis* | redlock | rslock | lua*)
            if contains "$programs" 'redis-server\|valkey-server'; then echo redis-cli; else echo redis; fi
            ;;
        postgres*) contains "$programs" postgres || echo postgres ;;
        mariadb) contains "$programs" mariadbd || echo mariadb ;;
        mysql) contains "$programs" mysqld || echo mysql ;;
        etcd) contains "$programs" etcd || echo etcd ;;
        zookeeper | rabbitmq) echo "$name" ;;
        esac
    done
}

# A scenario is FAULT or FAULT.STRATEGY, with further parts.
strategies_of_scenarios() {
    for scenario in ${scenarios:-all}; do
        echo "$scenario.all" | cut -d . -f 2
    done
}

while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) exit 0 ;;
    --) break ;;
    --*=*) read_option "${1%%=*}" "${1#*=}" ;;
    --database | --strategies | --ordinary | --only | --requirements | --server | --servers | --repeat | --target | \
        --out | --profile | --lang)
        [ $# -gt 1 ] || exit 0
        read_option "$1" "$2"
        shift
        ;;
    -*) ;;
    *) scenarios="$scenarios $1" ;;
    esac
    shift
done
[ -z "$requirements" ] || read_requirements

case $command in
compare | demo) names="${database:-postgres} ${strategies:-all} $ordinary" ;;
# Some scenarios put Redis in front of any strategy.
faults) names="${database:-postgres} redis ${strategies:-$(strategies_of_scenarios)}" ;;
incident) names='postgres redis' ;;
lab) names=${only:-postgres redis} ;;
*)
    echo "$0: expected compare, faults, demo, incident or lab, not $command" >&2
    exit 2
    ;;
esac

echo curl
# shellcheck disable=SC2086 # This is a list of names.
[ $starts_servers = no ] || servers_of $names | sort -u
