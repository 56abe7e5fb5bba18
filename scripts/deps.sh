#!/bin/sh
# Installs the servers that the lab runs (Redis, ZooKeeper with Java, PostgreSQL, MariaDB and etcd)
# and the tools that tests and benchmarks use. Explains how to install Cargo if it is missing.
#
#   scripts/deps.sh           install missing packages with apt, using sudo unless run as root
#   scripts/deps.sh --check   only list missing packages
#   scripts/deps.sh --servers leave out the tools, which a comparison does not need
#   scripts/deps.sh --tests   add what only `make test` needs, such as RabbitMQ and Galera
#   scripts/deps.sh --browser install only what the browser tests need
#   scripts/deps.sh --dist    install only what `make dist` needs
#
# EXTRA_PACKAGES names further packages to install.
#
# Exit status: 0 if everything is installed or the missing packages were listed, 1 if apt failed,
# 2 for an invalid argument. The script is idempotent, and fast if nothing is missing.
set -eu

check_only=no
servers_only=no
browser_only=no
dist_only=no
for_tests=no
case "${1-}" in
'') ;;
--check) check_only=yes ;;
--servers) servers_only=yes ;;
--tests) for_tests=yes ;;
--browser) browser_only=yes ;;
--dist) dist_only=yes ;;
*)
    echo "usage: $0 [--check | --servers | --tests | --browser | --dist]" >&2
    exit 2
    ;;
esac

# mariadbd is in an sbin directory, which a regular user's PATH often omits.
PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"

has() { command -v "$1" >/dev/null 2>&1; }

has_postgres() {
    has postgres && has initdb && return 0
    for dir in /usr/lib/postgresql/*/bin; do
        [ -x "$dir/postgres" ] && [ -x "$dir/initdb" ] && return 0
    done
    return 1
}

# These paths must match the class path in src/harness/server/zookeeper.rs.
has_zookeeper() { [ -e /usr/share/java/zookeeper.jar ] && [ -e /usr/share/java/slf4j-simple.jar ]; }

has_mariadb() { has mariadbd && has mariadb-install-db; }

# These names must match those in tests/browser/browser.mjs.
has_chromium() { has "${CHROMIUM:-chromium}" || has chromium-browser || has google-chrome; }

# Prints the names of the missing Debian packages.
missing() {
    for package in ${EXTRA_PACKAGES-}; do echo "$package"; done
    if [ "$dist_only" = yes ]; then
        has dpkg-shlibdeps || echo dpkg-dev
        has git || echo git
        has jq || echo jq
        return 0
    fi
    if [ "$browser_only" = yes ]; then
        has_chromium || echo chromium fonts-wqy-microhei
        has npm || echo nodejs npm
        has sqlite3 || echo sqlite3
        return 0
    fi
    has redis-server || echo redis-server
    has java || echo default-jre-headless
    has_zookeeper || echo zookeeper libslf4j-java
    has_postgres || echo postgresql
    has_mariadb || echo mariadb-server
    has etcd || echo etcd-server
    has curl || echo curl
    [ "$servers_only" = no ] || return 0
    has jq || echo jq
    has wrk || echo wrk
    has promtool || echo prometheus
    has haproxy || echo haproxy
    has etcdctl || echo etcd-client
    has pgbouncer || echo pgbouncer
    [ "$for_tests" = yes ] || return 0
    [ -x /usr/lib/rabbitmq/bin/rabbitmq-server ] || echo rabbitmq-server
    [ -e /usr/lib/galera/libgalera_smm.so ] || echo galera-4
    has git || echo git
    has openssl || echo openssl
    has npm || echo nodejs npm
    python3 -m pip --version >/dev/null 2>&1 || echo python3-pip
}

check_toolchain() {
    if ! has cargo && [ ! -x "${CARGO_HOME:-${HOME-}/.cargo}/bin/cargo" ]; then
        echo "cargo is missing: see https://rustup.rs, or run" >&2
        echo "    curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh" >&2
    elif ! has cc; then
        echo "a C compiler is missing (SQLite is built from source):" \
            "install gcc, or build-essential" >&2
    fi
}

print_manual_steps() {
    echo "The lab can only run servers that are installed. Install these manually:" >&2
    for package in $1; do
        case "$package" in
        redis-server) echo "    Redis 7 or newer: the program redis-server in PATH" >&2 ;;
        default-jre-headless) echo "    a Java runtime, 11 or newer: java in PATH" >&2 ;;
        zookeeper)
            echo "    ZooKeeper 3.6 or newer: zookeeper.jar, its dependencies" \
                "and slf4j-simple.jar in /usr/share/java" >&2
            ;;
        postgresql) echo "    PostgreSQL 13 or newer: postgres and initdb in PATH" >&2 ;;
        mariadb-server)
            echo "    MariaDB 10.6 or newer: mariadbd and mariadb-install-db in PATH" >&2
            ;;
        etcd-server) echo "    etcd 3.4 or newer: the program etcd in PATH" >&2 ;;
        *) echo "    $package" >&2 ;;
        esac
    done
}

as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    else
        sudo "$@"
    fi
}

# Prevent apt from starting the installed services. The lab starts its own servers, and additional
# ones would distort measurements.
policy=/usr/sbin/policy-rc.d
policy_is_ours=no

allow_services() {
    if [ "$policy_is_ours" = yes ]; then
        policy_is_ours=no
        as_root rm -f "$policy"
    fi
}

forbid_services() {
    # Never overwrite an administrator's existing policy.
    [ -e "$policy" ] && return 0
    policy_is_ours=yes
    printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
    as_root chmod 755 "$policy"
}

check_toolchain
packages=$(missing | tr '\n' ' ')
packages=${packages% }
if [ -z "$packages" ]; then
    exit 0
fi
echo "missing: $packages" >&2
if [ "$check_only" = yes ]; then
    exit 0
fi
if ! has apt-get; then
    print_manual_steps "$packages"
    exit 0
fi
if [ "$(id -u)" -ne 0 ] && ! has sudo; then
    echo "sudo is not available; run this as root:" >&2
    echo "    apt-get update && apt-get install --no-install-recommends $packages" >&2
    exit 0
fi

trap allow_services EXIT
trap 'exit 1' HUP INT TERM
forbid_services
# $packages is split into words on purpose. env is needed because sudo clears the environment.
# shellcheck disable=SC2086
if ! as_root apt-get update -q ||
    ! as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get install -y -q --no-install-recommends $packages; then
    echo "apt could not install: $packages" >&2
    exit 1
fi
EXTRA_PACKAGES=
left=$(missing | tr '\n' ' ')
if [ -n "${left% }" ]; then
    print_manual_steps "$left"
fi
