#!/usr/bin/env bash
# Usage: run.sh setup | run.sh start PORT
# Runs Oscar on the PostgreSQL database that PGHOST, PGPORT, PGUSER and PGDATABASE name.
# OSCAR_VERSION selects the installation: 4.2.1 (the default) or 4.1.
set -euo pipefail
cd "$(dirname "$0")"

version=${OSCAR_VERSION:-4.2.1}
home=$(cd ../../.. && pwd)/target/shops/oscar-$version
[[ -x $home/bin/gunicorn ]] || { echo "Run examples/shops/install.sh oscar $version first." >&2; exit 1; }

export PYTHONDONTWRITEBYTECODE=1 DJANGO_SETTINGS_MODULE=settings

case ${1:-} in
    setup)
        "$home/bin/python" -m django migrate
        "$home/bin/python" seed.py
        ;;
    start)
        exec "$home/bin/gunicorn" 'django.core.wsgi:get_wsgi_application()' \
            --bind "127.0.0.1:$2" --threads 16 --preload --no-control-socket
        ;;
    *) echo "Usage: $0 setup | start PORT" >&2; exit 2 ;;
esac
