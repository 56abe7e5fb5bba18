#!/bin/sh
# The path that release 850ab16 documented for scripts/deps.sh.
exec sh "$(dirname "$0")/../scripts/deps.sh" "$@"
