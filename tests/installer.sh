#!/usr/bin/env bash
# Tests the installer with apt's simulation, on stand-in packages in a throwaway root.
# It needs neither root nor a network, and installs nothing.
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir "$work/bin" "$work/repository"
: >"$work/output"

fail() {
  echo "FAILED: $test: $*" >&2
  cat "$work/output" >&2
  exit 1
}

# Usage: stanza NAME VERSION [FIELD...]
stanza() {
  printf '%s\n' "Package: $1" "Version: $2" 'Architecture: all' 'Maintainer: nobody' 'Description: stand-in' "${@:3}" ''
}

# Usage: offer NAME [FIELD...]
offer() { stanza "$1" 2 "Filename: $1.deb" 'Size: 1' "${@:2}" >>"$work/repository/Packages"; }

# The user's packages are older than those on offer. Usage: user_has NAME [FIELD...]
user_has() { stanza "$1" 1 'Status: install ok installed' "${@:2}" >>"$root/var/lib/dpkg/status"; }

# Usage: write_program PATH SCRIPT
write_program() { printf '#!/bin/sh\n%s\n' "$2" | install -D /dev/stdin "$1"; }

create_repository() {
  local name
  for name in curl libzookeeper-java libslf4j-java default-jre-headless redis-tools libpq5 postgresql-common daemon python3; do
    offer $name
  done
  offer etcd-server 'Depends: daemon (>= 2)'
  offer redis-server 'Depends: redis-tools (= 2)'
  offer postgresql 'Depends: postgresql-common, libpq5 (>= 2)'
  offer mariadb-server 'Depends: mariadb-client-core' 'Conflicts: virtual-mysql-server, mysql-server-core-8.0'
  offer mariadb-client-core 'Conflicts: virtual-mysql-client-core, mysql-client-8.0'
  offer flashlock "$(sed -n '/^Recommends:/,/^Suggests:/p' scripts/dist.sh)"
}

# The installer's PATH has no servers, an apt that only simulates, and a sudo that grants nothing.
create_programs() {
  local name
  for name in awk cat chmod cut dirname dpkg dpkg-deb dpkg-query echo find flock grep ln ls make mkdir realpath rm sed sh sort tar tr \
    true xargs; do
    ln -s "$(type -P $name)" "$work/bin"
  done
  write_program "$work/bin/id" 'echo 1000'
  write_program "$work/bin/sudo" 'echo "sudo $*"; exec "$@"'
  write_program "$work/bin/apt-get" "[ \$1 = update ] || set -- --simulate \"\$@\"; exec $(type -P apt-get) \"\$@\""
  printf '%s\n' "Dir \"$root\";" "Dir::State::status \"$root/var/lib/dpkg/status\";" \
    "APT::Sandbox::User \"$(id -un)\";" >"$work/apt.conf"
}

new_root() {
  rm -rf "$root"
  mkdir -p "$root"/{etc/apt/{apt.conf,preferences}.d,run,usr/sbin,var/{cache/apt,lib/{apt/lists,dpkg/info}}}
  : >"$root/var/lib/dpkg/status"
  echo "deb [trusted=yes] copy:$work/repository ./" >"$root/etc/apt/sources.list"
}

# Usage: expect STATUS COMMAND...
expect() {
  local status=0
  env -i PATH="$work/bin" APT_CONFIG="$work/apt.conf" DPKG_ROOT="$root" "${@:2}" >"$work/output" 2>&1 || status=$?
  [ $status = "$1" ] || fail "${*:2} exited with $status instead of $1"
}

printed() { grep -Eq "$1" "$work/output" || fail "no line matches $1"; }

never_printed() { ! grep -Eq "$1" "$work/output" || fail "a line matches $1"; }

ubuntu_mysql() {
  user_has mysql-server-8.0 'Provides: virtual-mysql-server' 'Depends: mysql-server-core-8.0, mysql-client-8.0'
  user_has mysql-server-core-8.0
  user_has mysql-client-8.0 'Depends: mysql-client-core-8.0'
  mysql_client
}
mysql_client() { user_has mysql-client-core-8.0 'Provides: virtual-mysql-client-core'; }
oracle_mysql() { user_has mysql-community-server 'Provides: virtual-mysql-server'; }
percona() { user_has percona-server-common 'Conflicts: mariadb-server'; }
valkey() { user_has valkey-redis-compat 'Conflicts: redis-server'; }
pgdg() {
  user_has postgresql-common
  user_has postgresql-16 'Depends: postgresql-common'
}

# Each is a function above, and the package that must not be installed there.
conflicts=({ubuntu_mysql,mysql_client,oracle_mysql,percona}:mariadb-server valkey:redis-server)

test_a_conflict_skips_only_its_server() {
  for conflict in "${conflicts[@]}"; do
    new_root
    "${conflict%:*}"
    expect 0 sh scripts/deps.sh --servers
    printed "^Skipping ${conflict#*:}, .* remove "
    printed '^Inst etcd-server '
    never_printed "^Remv|^Inst ${conflict#*:} "
  done
}

test_the_package_recommends_no_rival_of_an_installed_server() {
  for conflict in "${conflicts[@]}" pgdg:postgresql; do
    new_root
    expect 0 apt-get update
    expect 0 apt-get install --install-recommends flashlock
    printed "^Inst ${conflict#*:} "
    "${conflict%:*}"
    expect 0 apt-get install --install-recommends flashlock
    never_printed "^Remv|^Inst ${conflict#*:} "
  done
}

test_a_known_conflict_needs_no_password() {
  ubuntu_mysql
  expect 0 apt-get update
  expect 0 EXTRA_PACKAGES=mariadb-server sh scripts/deps.sh --extra
  never_printed '^sudo'
}

test_a_library_is_upgraded_but_no_server() {
  user_has libpq5
  user_has redis-tools
  user_has daemon
  echo /lib/systemd/system/daemon.service >"$root/var/lib/dpkg/info/daemon.list"
  expect 0 sh scripts/deps.sh --servers
  printed '^Inst libpq5 '
  never_printed '^Inst (redis|daemon|etcd)'
}

test_existing_data_is_not_taken_over() {
  mkdir -p "$root"/{var/lib/mysql,etc/postgresql/13/main}
  expect 0 sh scripts/deps.sh --servers
  printed '^Inst redis-server '
  never_printed '^Inst (mariadb|postgresql)'
}

test_an_unavailable_package_does_not_stop_the_others() {
  expect 1 EXTRA_PACKAGES=unavailable sh scripts/deps.sh --servers
  printed '^Inst postgresql '
}

test_a_check_or_an_invalid_argument_installs_nothing() {
  expect 0 sh scripts/deps.sh --check
  printed '^missing: .*mariadb-server.*haproxy'
  never_printed '^sudo'
  expect 2 sh scripts/deps.sh --everything
  expect 2 sh scripts/deps.sh --for
}

test_a_comparison_names_its_packages_before_sudo() {
  expect 0 make servers-for-compare ARGS='--strategies redlock'
  sed -i '/^sudo/,$d' "$work/output"
  printed '^Installing .*: curl postgresql redis-server$'
}

test_mariadb_is_not_installed_for_a_missing_mysql() {
  expect 0 sh scripts/deps.sh --for compare --database mysql
  printed 'make mysql'
  never_printed mariadb
}

test_a_run_needs_only_its_servers() {
  printf '%s\n' '# database = "sqlite"' 'servers = [' "  'MariaDB', # redis" '  "etcd",' ']' 'stock = 5' >"$work/sale.toml"
  while IFS=: read -r arguments needs; do
    # shellcheck disable=SC2086 # This is a list of arguments.
    expect 0 sh scripts/needs.sh $arguments
    [ "$(xargs <"$work/output")" = "${needs# }" ] || fail "$arguments should need$needs"
  done <<CASES
compare: curl etcd postgres redis zookeeper
compare --database sqlite --help:
compare --target URL:
compare --servers config: curl
compare --database=sqlite --strategies db-version: curl
compare --database mariadb --strategies rslock,db-version --strategies=etcd: curl etcd mariadb redis
compare --strategies db-version --ordinary buckets,lua-gate: curl postgres redis
compare --server /opt/valkey-server --server=/opt/postgres --server /opt/etcd: curl redis-cli zookeeper
compare --requirements examples/sale.toml: curl mysql redis
compare --requirements $work/sale.toml: curl etcd mariadb redis
compare --requirements $work/absent.toml:
faults --profile full: curl etcd postgres redis zookeeper
faults holder_pause.etcd.fence --out run/a: curl etcd postgres redis
demo: curl etcd postgres redis zookeeper
lab: curl postgres redis
lab --only redis-cluster,rabbitmq -- ls --help: curl rabbitmq redis
CASES
}

test_a_failed_installation_removes_only_its_own_policy() {
  expect 100 sh scripts/apt-install.sh postgresql unavailable
  [ -z "$(find "$root"/{usr/sbin,etc/postgresql-common} -type f)" ] || fail 'a file is left'
  write_program "$root/usr/sbin/policy-rc.d" 'exit 104'
  expect 100 sh scripts/apt-install.sh unavailable
  expect 104 "$root/usr/sbin/policy-rc.d"
}

test_a_new_service_is_disabled_before_it_is_unpacked() {
  local wants=$root/etc/systemd/system/multi-user.target.wants
  local was_enabled=(DPKG_MAINTSCRIPT_PACKAGE=server "$(type -P deb-systemd-helper)" was-enabled)
  for file in "$work"/package/{etc/init.d/{new,own},lib/systemd/system/{new,own}.service} \
    "$root"/{etc/init.d/own,lib/systemd/system/own.service}; do
    write_program "$file" ''
  done
  stanza server 2 | install -D /dev/stdin "$work/package/DEBIAN/control"
  dpkg-deb --root-owner-group --build "$work/package" "$work/server.deb" >/dev/null
  # The links of the new service are left over from an earlier installation.
  mkdir -p "$wants" "$root/etc/rc2.d"
  for name in new own; do
    ln -s /lib/systemd/system/$name.service "$wants"
    ln -s ../init.d/$name "$root/etc/rc2.d/S01$name"
  done

  expect 0 sh scripts/disable-services.sh <<<"$work/server.deb"
  expect 1 "${was_enabled[@]}" new.service
  expect 0 "${was_enabled[@]}" own.service
  expect 0 ls -m "$root/etc/rc2.d" "$wants"
  printed '^K01new, S01own$'
  printed '^own.service$'
}

create_repository
create_programs
for test in $(compgen -A function test_); do
  new_root
  "$test"
  echo "ok: ${test#test_}"
done
