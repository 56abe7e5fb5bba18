#!/usr/bin/env bash
# Runs `make compare` in a Debian 13 root, as an ordinary user with sudo, with /tmp in memory and the usual
# ports taken. tests/dist.sh starts it outside the root, in its own mount and PID namespaces.
# Usage: debian-13.sh ROOT
set -euo pipefail
source tests/dist/checks.sh

root=$1
home=$root/home/reader
connections=$root/var/log/connections

in_root() { env -i PATH=/usr/sbin:/usr/bin chroot "$root" "$@"; }

prepare() {
  mount_root "$root"
  mount -t tmpfs -o nosuid,nodev tmpfs "$root/tmp"
  in_root useradd --create-home --shell /bin/bash reader
  printf '%s\n' 'Defaults !fqdn' 'reader ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/reader"
  echo "127.0.0.1 localhost $HOSTNAME" >"$root/etc/hosts"
  cp -r Makefile scripts "$home"
  install -D flashlock "$home/target/release/flashlock"
  in_root chown -R reader: /home/reader

  # mmdebstrap forbids services with this policy, which a real system lacks.
  mv "$root/usr/sbin/policy-rc.d" "$root/root"
  trap 'mv "$root/root/policy-rc.d" "$root/usr/sbin"' EXIT
}

boot_links() {
  in_root find /etc -type l \( -path '/etc/systemd/system/*' -o -path '/etc/rc?.d/S*' \) | sort
}

# The installer runs on its own first, because the comparisons have no network. Usage: install_for ARGUMENT...
install_for() {
  local before
  before=$(boot_links)
  in_root runuser --login reader --command "sh scripts/deps.sh --for compare $*" >"$root/var/log/installer" ||
    fail "$(tail "$root/var/log/installer")"
  diff <(echo "$before") <(boot_links) || fail 'the installer changed what starts at boot'
  [ -z "$(in_root pg_lsclusters --no-header)" ] || fail 'the installer created a PostgreSQL cluster'
  [ ! -e "$root/usr/sbin/policy-rc.d" ] || fail 'the installer left its policy behind'
  echo "ok: the installer, for compare $*"
}

# The listener has its own network namespace, which the comparisons join.
take_ports() {
  unshare --net perl tests/dist/take-ports.pl 8080 5432 6379 3306 2181 2379 >"$connections" &
  listener=$!
  timeout 30 sh -c "until [ -s '$connections' ]; do sleep 0.1; done" || fail 'the listener did not start'
  nsenter --target $listener --net ip link set lo up
}

# Usage: compare NAME ARGUMENT...
compare() {
  local status=0
  nsenter --target $listener --net env -i PATH=/usr/sbin:/usr/bin chroot "$root" \
    runuser --login reader --command "make compare CARGO=true ARGS='--out run/$*'" || status=$?
  kill -0 $listener || fail 'the listener has exited'
  [ "$(<"$connections")" = listening ] || fail "the user's ports received: $(sed 1d "$connections" | sort | uniq -c)"
  [ $status = 0 ] || fail "the comparison $*"
}

prepare
take_ports

install_for
[ ! -e "$root/usr/bin/mariadb" ] || fail 'a default comparison installed MariaDB'
compare default "${COMPARE_ARGS-}"
[ -n "${COMPARE_ARGS-}" ] || expect_report "$home/run/default" \
  '.environment | .postgres and .redis and .redlock and .zookeeper and .etcd' \
  '[.results[].strategy] | unique | length >= 8' \
  '.conclusion | .name and .update_and_lock' \
  '[.ordinary, .faults, .latency, .crashes] | all(length > 0)'

# MySQL runs first, to show that it does not need MariaDB's client.
on_sql=("${short_run[@]}" --strategies 'db-conditional-update,redis-set-nx' --ordinary 'update-first,version')
compare mysql --database mysql --server /opt/mysql/bin/mysqld "${on_sql[@]}"
expect_report "$home/run/mysql" '.environment.mariadb.product == "mysql"'

install_for --database mariadb
compare mariadb --database mariadb "${on_sql[@]}"
expect_report "$home/run/mariadb" '.environment.mariadb.version | contains("MariaDB")'
