#!/bin/sh
# A hook of apt, which reads the paths of the packages that are about to be unpacked, and records
# their new services as disabled. A package's scripts keep that state, as they do in an upgrade.
#
# Disabling them afterwards would miss an installation that is killed, or that the user finishes later.
set -eu

root=${DPKG_ROOT-}

# deb-systemd-helper takes a unit for disabled if a link in its record is absent, and then corrects the record.
disable_unit() {
    records=$root/var/lib/systemd/deb-systemd-helper-enabled
    mkdir -p "$records" "$root/etc/systemd/system"
    echo "$root/etc/systemd/system/multi-user.target.wants/$1" >"$records/$1.dsh-also"
    # A package that was removed without being purged leaves its links behind.
    find "$root/etc/systemd/system" \( -lname "/lib/systemd/system/$1" -o -lname "/usr/lib/systemd/system/$1" \) -delete
}

# update-rc.d keeps the links that exist.
disable_init_script() {
    for level in 0 1 2 3 4 5 6; do
        mkdir -p "$root/etc/rc$level.d"
        rm -f "$root/etc/rc$level.d/"[SK][0-9][0-9]"$1"
        ln -s "../init.d/$1" "$root/etc/rc$level.d/K01$1"
    done
}

# Succeeds if the file $1 belongs to a package that was removed without being purged.
is_left_over() {
    owner=$(dpkg-query --search "$1" 2>/dev/null) &&
        dpkg-query --status "${owner%%: *}" | grep -q '^Status: .* config-files$'
}

while read -r archive; do
    dpkg-deb --fsys-tarfile "$archive" | tar --list |
        grep -E '^\./(etc/init\.d|(usr/)?lib/systemd/system)/[^/]+$' | cut -c 2- |
        while read -r file; do
            if [ -e "$root$file" ] && ! is_left_over "$file"; then
                continue
            fi
            case $file in
            /etc/init.d/*) disable_init_script "${file##*/}" ;;
            *) disable_unit "${file##*/}" ;;
            esac
        done
done
