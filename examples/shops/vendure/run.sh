#!/usr/bin/env bash
# Usage: run.sh setup | run.sh start PORT
# Runs Vendure on the PostgreSQL database that PGHOST, PGPORT, PGUSER and PGDATABASE name.
set -euo pipefail
cd "$(dirname "$0")"

export NODE_PATH=../../../target/shops/vendure-3.7.3/node_modules
[[ -d $NODE_PATH/@vendure/core ]] || { echo "Run examples/shops/install.sh vendure first." >&2; exit 1; }

export NODE_ENV=production VENDURE_DISABLE_TELEMETRY=true

case ${1:-} in
    setup) exec node seed.js ;;
    start) PORT=$2 exec node server.js ;;
    *) echo "Usage: $0 setup | start PORT" >&2; exit 2 ;;
esac
