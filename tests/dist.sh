#!/usr/bin/env bash
# Tests the output of `make dist` in a minimal Debian root, which mmdebstrap creates and deletes.
# It needs root or user namespaces, Debian's packages and PyPI.
# Usage: dist.sh DIRECTORY
set -euo pipefail

dist=$(realpath -e "$1")
here=$(dirname "$(realpath "$0")")
suite=$(. /etc/os-release && echo "$VERSION_CODENAME")

# The host's certificates are copied, because its package mirrors may need them.
mmdebstrap --variant apt --format null \
  --customize-hook 'mkdir "$1/dist"' \
  --customize-hook "sync-in '$dist' /dist" \
  --customize-hook "copy-in '$here/dist/inside.sh' /etc/ssl/certs/ca-certificates.crt /dist" \
  --customize-hook 'chroot "$1" env -i PATH=/usr/sbin:/usr/bin bash /dist/inside.sh' \
  "$suite"
