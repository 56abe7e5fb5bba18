#!/usr/bin/env bash
# Installs the last commit from a package and from a Git URL, as a user without a checkout would, and
# runs a short comparison with each binary. Each build starts from an empty target directory.
# Usage: install.sh [OPTION OF cargo install…]
set -euo pipefail

cargo=${CARGO:-cargo}
checkout=$(realpath "$(dirname "$0")/..")
commit=$(git -C "$checkout" rev-parse HEAD)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Cargo reads its configuration from the working directory, and that of the checkout replaces protoc.
cd "$work"

fail() {
    echo "$*" >&2
    exit 1
}

# Usage: install NAME OPTION…
install() {
    local started=$SECONDS
    "$cargo" install --locked --root "$1" --target-dir "$1-target" "${@:2}" flashlock
    rm -r "$1-target"
    echo "The installation from $1 took $((SECONDS - started)) s."
}

# Usage: compare NAME
compare() {
    local version
    version=$("$1/bin/flashlock" --version)
    [[ $version = *"${commit:0:7}"* ]] || fail "\"$version\" does not name the commit $commit"

    "$1/bin/flashlock" compare --strategies db-conditional-update,redis-set-nx --blocks 1 --rtt-ms 0 --out "$1-run"
    [ -s "$1-run/report.html" ] || fail "the binary from $1 wrote no report"
}

git clone --quiet "$checkout" clone
"$cargo" package --workspace --locked --no-verify --manifest-path clone/Cargo.toml --target-dir clone/target
# The packages of the members stand in for those on a registry.
patches=()
for package in clone/target/package/*.crate; do
    name=$(basename "${package%-*}")
    mkdir -p "source/$name"
    # A registry's users do not get the package's Cargo configuration.
    tar --extract --file "$package" --directory "source/$name" --strip-components 1 --exclude .cargo
    [ "$name" = flashlock ] || patches+=(--config "patch.crates-io.$name.path='$work/source/$name'")
done
install package --path source/flashlock "${patches[@]}" "$@"
rm -rf clone source
compare package

install git --git "file://$checkout" --rev "$commit" "$@"
compare git
echo 'Both installations work outside the checkout.'
