#!/bin/sh
# Installs packages without starting their services, now or at boot. The lab starts its own servers.
# deps.sh runs this as root, so that the clean-up needs no second password.
# Usage: apt-install.sh PACKAGE...
set -eu
umask 022

root=${DPKG_ROOT-}
lock=$root/run/flashlock-install.lock
policy=$root/usr/sbin/policy-rc.d
no_cluster=$root/etc/postgresql-common/createcluster.d/flashlock.conf

# The policy holds only while the lock does, so it is harmless if this script is killed.
forbid_starts() {
    # Never overwrite an administrator's policy.
    [ ! -e "$policy" ] || return 0
    cat >"$policy" <<POLICY
#!/bin/sh
flock --shared --nonblock "$lock" true || exit 101
# As without a policy, refuse to start a disabled service, whose action is in parentheses.
case "\$*" in *'('*) exit 101 ;; esac
POLICY
    chmod 755 "$policy"
}

# A new cluster would claim a port, and would start at boot if the user has enabled postgresql.service.
forbid_cluster() {
    mkdir -p "${no_cluster%/*}"
    echo 'create_main_cluster = false' >"$no_cluster"
}

clean_up() {
    if grep -qsF "$lock" "$policy"; then
        rm "$policy"
    fi
    if [ -e "$no_cluster" ] && dpkg --audit | grep -q '^ postgresql-[0-9]'; then
        echo "To finish, run as root: apt-get install --fix-broken --no-remove && rm $no_cluster" >&2
    else
        rm -f "$no_cluster"
    fi
}

exec 9>"$lock"
if ! flock --wait 600 9; then
    echo "Another installation holds $lock." >&2
    exit 1
fi
trap clean_up EXIT
trap 'exit 1' HUP INT TERM
forbid_starts
case " $* " in *' postgresql '*) forbid_cluster ;; esac

# Ubuntu's needrestart would restart the user's services after apt.
# shellcheck disable=SC2016 # The shell that runs the hook expands it.
SCRIPTS=$(dirname "$(realpath "$0")") DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 \
    apt-get install --yes --quiet --no-install-recommends --no-upgrade --no-remove \
    -o Dpkg::Options::=--force-confold -o 'DPkg::Pre-Install-Pkgs::=sh "$SCRIPTS/disable-services.sh"' "$@"
