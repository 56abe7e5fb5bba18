#!/usr/bin/env bash
# Usage: run.sh setup | run.sh start PORT
# Runs pretix on the PostgreSQL database that PGHOST, PGPORT, PGUSER and PGDATABASE name.
set -euo pipefail
cd "$(dirname "$0")"

home=$(cd ../../.. && pwd)/target/shops/pretix-2026.8.0
[[ -x $home/bin/gunicorn ]] || { echo "Run examples/shops/install.sh pretix first." >&2; exit 1; }

export PYTHONDONTWRITEBYTECODE=1
export PRETIX_CONFIG_FILE=/dev/null PRETIX_PRETIX_DATADIR=$home/data PRETIX_PRETIX_LOGLEVEL=WARNING
export PRETIX_PRETIX_URL=http://127.0.0.1 PRETIX_PRETIX_ECB_RATES=off PRETIX_DJANGO_SECRET=example
export PRETIX_DATABASE_BACKEND=postgresql PRETIX_DATABASE_NAME=$PGDATABASE

case ${1:-} in
    setup)
        "$home/bin/python" -m pretix migrate
        DJANGO_SETTINGS_MODULE=pretix.settings "$home/bin/python" seed.py
        ;;
    start)
        exec "$home/bin/gunicorn" pretix.wsgi --bind "127.0.0.1:$2" --threads 16 --preload --no-control-socket
        ;;
    *) echo "Usage: $0 setup | start PORT" >&2; exit 2 ;;
esac
