#!/bin/sh
# Installs the servers that the lab runs (Redis, ZooKeeper with Java, PostgreSQL, MariaDB and etcd)
# and the tools that tests and benchmarks use. Explains how to install Cargo if it is missing.
#
#   scripts/deps.sh           install missing packages with apt, using sudo unless run as root
#   scripts/deps.sh --check   only list missing packages
#   scripts/deps.sh --servers leave out the tools, which a comparison does not need
#   scripts/deps.sh --tests   add what only the tests need, such as RabbitMQ and Galera
#   scripts/deps.sh --browser install only what the browser tests need
#   scripts/deps.sh --dist    install only what `make dist` needs
#   scripts/deps.sh --extra   install only EXTRA_PACKAGES
#   scripts/deps.sh --for COMMAND [ARGUMENT...]
#                             install only what this command of flashlock needs
#
# EXTRA_PACKAGES names further packages to install.
#
# Nothing is removed, and no server is upgraded. Whatever would need that is skipped. New services
# start neither now nor at boot.
#
# Exit status: 0 if everything is installed or the missing packages were listed or skipped, 1 if apt
# failed, 2 for an invalid argument. The script is idempotent, and fast if nothing is missing.
set -eu

scripts=$(dirname "$0")
mode=${1-}
needs='redis zookeeper postgres mariadb etcd curl'
case $mode in
'' | --check | --servers | --tests) ;;
--browser | --dist | --extra) needs= ;;
--for) needs=$(shift && sh "$scripts/needs.sh" "$@") || exit 2 ;;
*)
    echo "usage: $0 [--check | --servers | --tests | --browser | --dist | --extra | --for COMMAND...]" >&2
    exit 2
    ;;
esac

# The tests set this to a directory that stands in for the system.
root=${DPKG_ROOT-}

# mariadbd is in an sbin directory, which a regular user's PATH often omits.
PATH="$PATH:$root/usr/local/sbin:$root/usr/sbin:$root/sbin"

has() { command -v "$1" >/dev/null 2>&1; }

has_postgres() {
    has postgres && has initdb && return 0
    for dir in "$root"/usr/lib/postgresql/*/bin; do
        [ -x "$dir/postgres" ] && [ -x "$dir/initdb" ] && return 0
    done
    return 1
}

# These paths must match the class path in src/lab/server/zookeeper.rs.
has_zookeeper() { [ -e "$root"/usr/share/java/zookeeper.jar ] && [ -e "$root"/usr/share/java/slf4j-simple.jar ]; }

has_mariadb() { has mariadbd && has mariadb-install-db; }

# These places must match src/lab/server/mysql.rs.
has_mysql() {
    for program in mysqld "${TOPOLOGY_TOOLS:-$root/var/tmp/flashlock-topologies-$(id -u)}/bin/mysqld"; do
        "$program" --version 2>/dev/null | grep -qv MariaDB && return 0
    done
    return 1
}

# These names must match those in tests/browser/browser.mjs.
has_chromium() { has "${CHROMIUM:-chromium}" || has chromium-browser || has google-chrome; }

# Prints the missing packages for a name from needs.sh.
missing_for() {
    case $1 in
    curl) has curl || echo curl ;;
    etcd) has etcd || echo etcd-server ;;
    mariadb) has_mariadb || echo mariadb-server ;;
    mysql)
        has_mysql && return
        echo 'MySQL is not installed: "make mysql" installs it from conda-forge.' >&2
        ;;
    postgres) has_postgres || echo postgresql ;;
    rabbitmq) [ -x "$root"/usr/lib/rabbitmq/bin/rabbitmq-server ] || echo rabbitmq-server ;;
    redis) if has redis-server; then missing_for redis-cli; else echo redis-server; fi ;;
    redis-cli) has redis-cli || echo redis-tools ;;
    zookeeper)
        {
            has_zookeeper || echo libzookeeper-java libslf4j-java
            has java || echo default-jre-headless
        } | xargs -r
        ;;
    esac
}

missing_tools() {
    has jq || echo jq
    has wrk || echo wrk
    has promtool || echo prometheus
    has haproxy || echo haproxy
    has etcdctl || echo etcd-client
    has pgbouncer || echo pgbouncer
}

# Prints the missing Debian packages. Those on one line are installed or skipped together.
missing() {
    for package in ${EXTRA_PACKAGES-}; do echo "$package"; done
    for need in $needs; do missing_for "$need"; done
    case $mode in
    '' | --check) missing_tools ;;
    --tests)
        missing_tools
        missing_for rabbitmq
        [ -e "$root"/usr/lib/galera/libgalera_smm.so ] || echo galera-4
        has git || echo git
        has javac || echo default-jdk-headless
        has openssl || echo openssl
        has shellcheck || echo shellcheck
        has npm || echo nodejs npm
        python3 -m pip --version >/dev/null 2>&1 || echo python3-pip
        ;;
    --browser)
        has_chromium || echo chromium fonts-wqy-microhei
        has npm || echo nodejs npm
        has sqlite3 || echo sqlite3
        ;;
    --dist)
        has dpkg-shlibdeps || echo dpkg-dev
        has git || echo git
        has jq || echo jq
        ;;
    esac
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
        libzookeeper-java)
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

# Succeeds if the installed package $1 has a service, or holds the program of a server.
is_server() {
    case $1 in
    postgresql-[0-9]* | *-server | *-server-* | redis-tools | valkey-tools | libzookeeper-java) ;;
    *) dpkg-query --listfiles "$1" 2>/dev/null | grep -Eq '^/etc/init\.d/|/systemd/system/[^/]*\.service$' ;;
    esac
}

# Prints what installing the packages would do to the user's own, or nothing if it is harmless.
# Fails, with apt's explanation, if they cannot be installed.
harm_of() {
    if ! simulation=$(LC_ALL=C apt-get install --simulate --no-install-recommends --no-upgrade \
        -o APT::Get::AutomaticRemove=false "$@" 2>&1 </dev/null); then
        echo "$simulation" | grep -E '^E: |Depends: |Conflicts: |Breaks: '
        return 1
    fi
    removed=$(echo "$simulation" | awk '/^(Remv|Purg) / { print $2 }' | xargs)
    if [ -n "$removed" ]; then
        echo "remove $removed"
        return
    fi
    for upgraded in $(echo "$simulation" | awk '/^Inst [^ ]+ \[/ { print $2 }'); do
        if is_server "$upgraded"; then
            echo "upgrade $upgraded"
            return
        fi
    done
    # These packages adopt, convert or move the data that they find, which no simulation shows.
    for package; do
        case $package in
        mariadb-server) data=$(ls -d "$root"/var/lib/mysql 2>/dev/null) || continue ;;
        postgresql) data=$(ls -d "$root"/etc/postgresql/*/*/ 2>/dev/null) || continue ;;
        *) continue ;;
        esac
        echo "take over the database of $(echo "$data" | xargs)"
    done
}

# Drops the harmful lines of $wanted. If $1 is "final", it also drops those that apt cannot install,
# and checks each together with the earlier ones. Before that, apt's lists may be stale or empty.
select_harmless() {
    selected=
    earlier=
    while read -r line; do
        # shellcheck disable=SC2086 # These are lists of packages.
        if harm=$(harm_of $earlier $line); then
            if [ -n "$harm" ]; then
                echo "Skipping $line, because installing it would $harm." >&2
                continue
            fi
        elif [ "$1" = final ]; then
            printf 'Skipping %s, which apt cannot install:\n%s\n' "$line" "$harm" >&2
            status=1
            continue
        fi
        [ "$1" != final ] || earlier="$earlier $line"
        selected=$(printf '%s\n' ${selected:+"$selected"} "$line")
    done <<LINES
$wanted
LINES
    wanted=$selected
}

packages() { echo "$wanted" | xargs; }

check_toolchain
status=0
wanted=$(missing)
[ -n "$wanted" ] || exit 0
echo "missing: $(packages)" >&2
[ "$mode" != --check ] || exit 0
if ! has apt-get; then
    print_manual_steps "$(packages)"
    exit 0
fi

# A conflict that is already known should not cost a password at every run.
select_harmless preliminary
[ -n "$wanted" ] || exit 0
if [ "$(id -u)" -ne 0 ] && ! has sudo; then
    echo "sudo is not available; run this as root:" >&2
    echo "    ${EXTRA_PACKAGES:+EXTRA_PACKAGES=\"$EXTRA_PACKAGES\" }sh $0 $*" >&2
    exit 0
fi

echo "Installing with apt, as root: $(packages)" >&2
as_root true || exit 1
as_root apt-get update -q || echo 'Continuing with the package lists that apt has.' >&2
select_harmless final
[ -n "$wanted" ] || exit "$status"

# shellcheck disable=SC2046 # This is a list of packages.
if ! as_root sh "$scripts/apt-install.sh" $(packages); then
    echo "apt could not install: $(packages)" >&2
    exit 1
fi
EXTRA_PACKAGES=
if left=$(missing 2>/dev/null | grep -Fx "$wanted"); then
    print_manual_steps "$left"
fi
exit "$status"
