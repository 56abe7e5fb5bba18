#!/bin/sh
# Installs the drivers into the directory `packages`, unless that exists.
set -e
cd "$(dirname "$0")"
[ -d packages ] && exit
if ! python3 -m pip --version >/dev/null 2>&1; then
  echo 'This shop needs Python with pip: apt install python3-pip' >&2
  exit 1
fi
python3 -m pip install --quiet --target "packages.$$" --requirement requirements.txt
mv -T "packages.$$" packages 2>/dev/null || rm -r "packages.$$"
