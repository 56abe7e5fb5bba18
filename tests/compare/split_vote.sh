#!/bin/sh
# Runs an adapter, and keeps the sentinels of the first failover from electing a master, as a split vote does.
# Usage: split_vote.sh DIRECTORY COMMAND…
set -eu

directory=$1
shift
read -r hello
servers=$(echo "$hello" | grep -o 'redis://[0-9.:]*')

# The first servers are those of the measurements.
if mkdir "$directory/started" 2>/dev/null; then
    echo "$servers" >"$directory/first"
elif [ -s "$directory/first" ] && [ "$servers" != "$(cat "$directory/first")" ] && mkdir "$directory/split" 2>/dev/null; then
    for sentinel in $servers; do
        redis-cli -e -u "$sentinel" sentinel set flashlock quorum 3 >&2
    done
fi
{ echo "$hello"; exec cat; } | "$@"
