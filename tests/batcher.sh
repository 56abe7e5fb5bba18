#!/usr/bin/env bash
# Lints and tests Batcher.java with nothing but a JDK.
set -euo pipefail
cd "$(dirname "$0")/.."
classes=target/batcher

rm -rf "$classes"
# Many shops still run Java 8, which newer compilers warn about under `options`.
javac --release 8 -Xlint:all,-options -Werror -d "$classes" examples/batcher/Batcher.java
javac -Xlint:all -Werror -cp "$classes" -d "$classes" tests/batcher/BatcherTest.java
java -cp "$classes" BatcherTest
