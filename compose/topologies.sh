#!/bin/sh
# The path that release 850ab16 documented for scripts/topologies.sh.
exec bash "$(dirname "$0")/../scripts/topologies.sh" "$@"
