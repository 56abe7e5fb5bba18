#!/bin/sh
# Installs the drivers into the directory `packages`, unless that exists.
set -e
cd "$(dirname "$0")"
[ -d packages ] && exit
python3 -m pip install --quiet --target "packages.$$" --requirement requirements.txt
mv -T "packages.$$" packages 2>/dev/null || rm -r "packages.$$"
