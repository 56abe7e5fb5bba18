#!/usr/bin/env bash
# Installs an open-source shop in target/shops/NAME-VERSION, without starting it.
# Oscar and pretix need Python 3.11 or later, and Vendure needs Node.js 20 or later.
set -euo pipefail

usage() {
    echo "Usage: $0 oscar [4.2.1|4.1] | pretix [2026.8.0] | vendure [3.7.3]" >&2
    exit 2
}

pip_install() {
    python3 -m venv "$directory"
    "$directory/bin/pip" install --quiet --disable-pip-version-check \
        gunicorn==27.0.1 psycopg2-binary==2.9.13 "$@"
}

# Without install scripts, no dependency can report the installation.
npm_install() {
    mkdir -p "$directory"
    npm install --prefix "$directory" --save-exact --ignore-scripts --loglevel error \
        --no-audit --no-fund --no-update-notifier "$@"
}

[[ $# == 1 || $# == 2 ]] || usage
case $1 in
    oscar) version=${2:-4.2.1} ;;
    pretix) version=${2:-2026.8.0} ;;
    vendure) version=${2:-3.7.3} ;;
    *) usage ;;
esac
directory=$(cd "$(dirname "$0")/../.." && pwd)/target/shops/$1-$version

oscar=(django==5.2.20 django-oscar-api==3.3.0 sorl-thumbnail==12.11.0)
case $1-$version in
    oscar-4.2.1) pip_install "${oscar[@]}" django-oscar==4.2.1 ;;
    oscar-4.1) pip_install "${oscar[@]}" django-oscar==4.1 'django-treebeard<5' ;;
    pretix-2026.8.0) pip_install pretix==2026.8.0 ;;
    vendure-3.7.3) npm_install @vendure/core@3.7.3 pg@8.16.3 ;;
    *) usage ;;
esac
echo "Installed $1 $version in $directory"
