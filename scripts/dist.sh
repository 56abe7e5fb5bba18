#!/usr/bin/env bash
# Packs a built binary as a tarball and as a Debian package, which hold the same files.
# Usage, from the root of the repository: dist.sh FLASHLOCK OUT
set -euo pipefail
umask 022

flashlock=${1:?usage: $0 FLASHLOCK OUT}
out=${2:?usage: $0 FLASHLOCK OUT}
cargo=${CARGO:-cargo}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$work/package/usr

# Releases are commits, so the time of the commit orders two packages of one version.
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH
crate_version=$("$flashlock" --version | cut -d ' ' -f 2)
version=$crate_version+git$(date --utc --date "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M).$(git rev-parse --short=7 HEAD)
architecture=$(dpkg --print-architecture)

# Prints the name, version, directory, license and authors of each crate in the binary, separated by tabs.
linked_crates() {
  "$cargo" tree --locked --edges normal,no-proc-macro --prefix none --format '{p}' | cut -d ' ' -f 1,2 >"$work/crates"
  "$cargo" metadata --locked --format-version 1 --filter-platform "$(rustc --print host-tuple)" |
    jq -r --rawfile linked "$work/crates" '
      ($linked | split("\n")) as $linked
      | .packages[] | select(.source and ("\(.name) v\(.version)" | IN($linked[])))
      | [.name, .version, (.manifest_path | rtrimstr("/Cargo.toml")), .license, (.authors | join(", "))] | @tsv'
}

# Copies each crate's license files to the directory $1, including those of the C code that it bundles.
copy_licenses() {
  linked_crates >"$work/crates.tsv"
  mkdir "$1"
  cut -f 1,2,4,5 "$work/crates.tsv" >"$1/crates.tsv"
  while IFS=$'\t' read -r name crate_version directory _; do
    (cd "$directory" && find . -type f -iregex '.*/\(licen[cs]e\|unlicense\|copying\|copyright\|notice\)[^/]*' ! -name '*.rs') |
      while read -r file; do
        install -D -m 644 "$directory/$file" "$1/$name-$crate_version/$file"
      done
  done <"$work/crates.tsv"
  install -m 644 "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" "$1/rust-std.html"
}

# Usage: write_completions SHELL PATH_UNDER_SHARE
write_completions() {
  "$flashlock" completions "$1" | install -D -m 644 /dev/stdin "$prefix/share/$2"
}

stage() {
  install -D --strip "$flashlock" "$prefix/bin/flashlock"
  write_completions bash bash-completion/completions/flashlock
  write_completions zsh zsh/vendor-completions/_flashlock
  write_completions fish fish/vendor_completions.d/flashlock.fish

  # Minimal images delete most of /usr/share/doc, so the examples and the manual are not there.
  mkdir -p "$prefix/share/flashlock" "$prefix/share/doc/flashlock"
  git archive HEAD README.md README.zh.md CHANGELOG.md compose docs examples ':!compose/*.sh' |
    tar --extract --no-same-owner --no-same-permissions --directory "$prefix/share/flashlock"
  copy_licenses "$prefix/share/flashlock/licenses"
  {
    echo 'flashlock is available under the MIT license or the Apache License 2.0, at your option.'
    echo 'The libraries in its binary are listed in share/flashlock/licenses, with their license files.'
    echo 'For a library that publishes no such file, crates.tsv there names the authors and the license.'
    echo
    cat LICENSE-MIT LICENSE-APACHE
  } >"$prefix/share/doc/flashlock/copyright"
}

# apt removes packages to satisfy a recommendation, so the alternatives name what a user may have instead.
# MariaDB conflicts with every MySQL, and even with MySQL's client.
write_control() {
  local libraries
  # dpkg-shlibdeps expects both.
  install -D /dev/null "$work/debian/control"
  mkdir "$work/package/DEBIAN"
  libraries=$(cd "$work" && dpkg-shlibdeps -O "$prefix/bin/flashlock")
  cat >"$work/package/DEBIAN/control" <<EOF
Package: flashlock
Version: $version
Architecture: $architecture
Maintainer: The flashlock maintainers
Section: devel
Priority: optional
Installed-Size: $(du -sk "$prefix" | cut -f 1)
Depends: ${libraries#shlibs:Depends=}, ca-certificates, curl
Recommends: postgresql | postgresql-common,
 mariadb-server | virtual-mysql-server | virtual-mysql-server-core | virtual-mysql-client | virtual-mysql-client-core
 | mysql-common | percona-server-common | percona-xtradb-cluster-common,
 redis-server | redis-sentinel | redis-stack-server | valkey-server | valkey-redis-compat,
 etcd-server | etcd, libzookeeper-java, libslf4j-java, default-jre-headless | java11-runtime-headless, python3
Suggests: python3-pip
Description: flash-sale service, and tests of distributed locks on real servers
 flashlock compares distributed locks and their alternatives, tests shops for
 overselling and lock libraries for defects, and runs flash sales.
 .
 The tests start their own instances of the recommended servers.
EOF
}

stage
tarball=flashlock-$version-linux-$architecture
mkdir "$work/out"
tar --create --gzip --sort name --owner 0 --group 0 --numeric-owner --mtime "@$SOURCE_DATE_EPOCH" \
  --file "$work/out/$tarball.tar.gz" --directory "$work/package" --transform "s/^usr/$tarball/" usr
write_control
dpkg-deb --root-owner-group --build "$work/package" "$work/out" >/dev/null
(cd "$work/out" && sha256sum -- *.tar.gz *.deb >SHA256SUMS)

mkdir -p "$out"
rm -f "$out"/flashlock[-_]*.{tar.gz,deb}
mv "$work/out"/* "$out"
du -h "$out"/*
