#!/usr/bin/env bash
# Runs the steps of the Dockerfile's stage `compare`, and then short comparisons, as root with Docker's default
# capabilities. tests/dist.sh starts it outside the root, in its own mount and PID namespaces.
# Usage: container.sh ROOT
set -euo pipefail
source tests/dist/checks.sh

root=$1
capabilities=-all,+audit_write,+chown,+dac_override,+fowner,+fsetid,+kill,+mknod
capabilities+=,+net_bind_service,+net_raw,+setfcap,+setgid,+setpcap,+setuid,+sys_chroot
confine=(setpriv --bounding-set "$capabilities" --inh-caps -all chroot "$root" env -i)
environment=(HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin)
directory=/

build_stage() {
  local instruction rest
  # shellcheck disable=SC2162 # Without -r, read joins continued lines.
  while read instruction rest; do
    case "$instruction $rest" in
      RUN*) "${confine[@]}" --chdir "$directory" "${environment[@]}" sh -c "$rest" </dev/null >/dev/null ;;
      'COPY --from=build /flashlock '*) install flashlock "$root${rest##* }" ;;
      ENV*) environment+=("$rest") ;;
      WORKDIR*)
        directory=$rest
        mkdir -p "$root$directory"
        ;;
      ENTRYPOINT*) mapfile -t entrypoint < <(jq --raw-output '.[]' <<<"$rest") ;;
      FROM* | VOLUME* | CMD*) ;;
      *) fail "this test cannot run: $instruction $rest" ;;
    esac
  done < <(sed -n '/^#/d; /^$/d; /^FROM .* AS compare$/,/^FROM /p' Dockerfile)
}

compare() {
  unshare --net sh -c 'ip link set lo up && exec "$@"' sh \
    "${confine[@]}" --chdir "$directory" "${environment[@]}" "${entrypoint[@]}" compare "${short_run[@]}" "$@" ||
    fail "the comparison $*"
}

mount_root "$root"
echo "127.0.0.1 localhost $HOSTNAME" >"$root/etc/hosts"
build_stage
echo "ok: the steps of the stage"

compare --strategies db-conditional-update,redis-lua,zookeeper,etcd
expect_report "$root"/work/run/*-compare '.environment | .postgres and .redis and .zookeeper and .etcd'
compare --strategies db-conditional-update --database mariadb --out run/mariadb
expect_report "$root/work/run/mariadb" '.environment.mariadb'
