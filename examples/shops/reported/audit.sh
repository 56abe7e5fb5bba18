#!/usr/bin/env bash
# Audits one class of shop.py. Usage: audit.sh CLASS [OPTION OF flashlock audit…]
set -euo pipefail
export DESIGN=${1:?name a class of shop.py}
file=$(dirname "$0")/shop.toml

if [[ $DESIGN = *AtPayment ]]; then
    sed -e '/^stock_taken/s/order/payment/' -e "s/('pending', /(/" "$file" >"${file%/*}/$DESIGN.toml"
    file=${file%/*}/$DESIGN.toml
fi
exec "${FLASHLOCK_BIN:-flashlock}" audit "$file" "${@:2}"
