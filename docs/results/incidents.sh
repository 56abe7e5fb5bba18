#!/usr/bin/env bash
# Replaces the results in docs/results/incidents.md with those of a run.
# Usage: incidents.sh FLASHLOCK INCIDENTS_RUN [PAGE]
set -euo pipefail

if [ $# -lt 2 ]; then
  echo "usage: $0 FLASHLOCK INCIDENTS_RUN [PAGE]" >&2
  exit 2
fi
page=${3:-$(dirname "$0")/incidents.md}

# Status 5 means that a failure did not reproduce, which is a result too.
if ! { "$1" report "$2" >/dev/null || [ $? = 5 ]; }; then
  echo "$2 is inconclusive or a fix failed, so nothing was published." >&2
  exit 1
fi

# This drops the report's headings, the commands that name its directory, and its table padding.
results=$(sed -E '/^##? /d; /^```sh/,/^```$/d; /^\|/ { s/ +/ /g; s/-{4,}/---/g; }' "$2/report.md" | cat -s)
before=$(sed '/^<!-- begin results/q' "$page")
after=$(sed -n '/^<!-- end results/,$p' "$page")
printf '%s\n%s\n\n%s\n' "$before" "$results" "$after" >"$page"
