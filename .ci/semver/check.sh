#!/usr/bin/env bash
# Checks the public Rust API of the working tree against a released commit. Nothing may break, and new public
# paths outside `lock` must be listed in new-paths.txt.
# Usage: check.sh COMMIT
#
# `cargo-semver-checks` does not compare types, so `.ci/semver/signatures.jq` does. Moving or renaming an
# item passes if `pub use` keeps its released path. Types are compared as written: replacing a type with an
# alias or a generic parameter counts as a change. Lifetimes, bounds of named type parameters, the types in
# trait implementations and the dependencies between Cargo features are not compared.
set -euo pipefail
cd "$(dirname "$0")/../.."

TOOL_VERSION=0.51.0
LOCK_FEATURES=lock-redis,lock-zookeeper,lock-etcd,lock-database

release=$1
cargo=${CARGO:-cargo}
work=$(realpath -m "${SEMVER_DIR:-target/semver}")
tool_root=$work/tool-$TOOL_VERSION
tool=$tool_root/bin/cargo-semver-checks
status=0

install_tool() {
  # An optimized build would take longer than it ever saves, and the tool's own debug profile optimizes its dependencies.
  CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 "$cargo" install "cargo-semver-checks@$TOOL_VERSION" \
    --locked --debug --config 'profile.dev.package."*".opt-level=0' --root "$tool_root" --target-dir "$work/tool-build"
  rm -rf "$work/tool-build"
}

# Usage: document SOURCE_DIRECTORY OUTPUT CARGO_ARGUMENTS...
# The tool can run rustdoc itself, but it then ignores Cargo.lock and builds the dependencies once per side.
document() {
  RUSTC_BOOTSTRAP=1 "$cargo" rustdoc --quiet --lib --locked --manifest-path "$1/Cargo.toml" \
    --target-dir "$work/build" "${@:3}" -- \
    -Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow
  mv "$work/build/doc/flashlock.json" "$2"
}

check_lints() {
  # Without --release-type, a version bump would switch lints off.
  "$tool" semver-checks --release-type minor --color never \
    --baseline-rustdoc "$work/released.json" --current-rustdoc "$work/current.json" || status=1
}

check_signatures() {
  local changes
  changes=$(jq -rs -L .ci/semver -f .ci/semver/signatures.jq "$work/released.json" "$work/current.json")
  if [ -n "$changes" ]; then
    printf 'FAILED: changed signatures\n%s\n' "$changes"
    status=1
  fi
}

check_new_paths() {
  local differences
  differences=$(jq -rs -L .ci/semver --rawfile list .ci/semver/new-paths.txt -f .ci/semver/new-paths.jq \
    "$work/released.json" "$work/current.json")
  if [ -n "$differences" ]; then
    printf 'FAILED: the public paths outside `lock` differ from .ci/semver/new-paths.txt\n%s\n' "$differences"
    echo 'Make each new item `pub(crate)`, or list it if it must be supported from now on.'
    status=1
  fi
}

# Usage: check TITLE CARGO_ARGUMENTS...
check() {
  echo "Comparing $1 with $release"
  document "$work/released" "$work/released.json" "${@:2}"
  document . "$work/current.json" "${@:2}"
  check_lints
  check_signatures
}

if ! command -v jq >/dev/null; then
  echo 'jq is not installed: apt install jq' >&2
  exit 2
fi
[ -x "$tool" ] || install_tool

rm -rf "$work/released"
mkdir -p "$work/released"
git archive "$release" | tar -x -C "$work/released"

# The first check finds items that have moved behind the `service` feature.
check 'the lock library' --no-default-features --features $LOCK_FEATURES
check 'the whole crate'
check_new_paths

if [ $status = 0 ]; then
  echo "The public API is compatible with $release."
fi
exit $status
