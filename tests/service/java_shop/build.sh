#!/usr/bin/env bash
# Compiles and lints the tests of the Java shop, which must have been built.
set -euo pipefail
cd "$(dirname "$0")/../../.."
shop=target/shops/java
javac --release 25 -Xlint:all,-path,-classfile -Werror -proc:none -cp "$shop/classes:$shop/lib/*" -d "$shop/tests" \
    tests/service/java_shop/*.java
