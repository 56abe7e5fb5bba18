#!/bin/sh
# Installs the drivers into the directory `packages`, unless it has them.
set -e
cd "$(dirname "$(realpath "$0")")"
# Several audits may start at the same time.
exec 9<requirements.txt
flock 9
cmp -s requirements.txt packages/requirements.txt && exit
if ! python3 -m pip --version >/dev/null 2>&1; then
  echo 'This shop needs Python with pip: apt install python3-pip' >&2
  exit 1
fi
rm -rf packages
python3 -m pip install --quiet --target packages --requirement requirements.txt
cp requirements.txt packages
