# Functions for the install scripts: install packages with apt-get, as root or by sudo without a password. Source this
# file.
# shellcheck shell=bash

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi; }
may_install() {
    command -v apt-get >/dev/null && { [ "$(id -u)" = 0 ] || sudo -n true 2>/dev/null; }
}

# Runs apt-get as root. While another process has one of apt's locks, as the automatic updates of a new machine do, it
# tries again for up to ten minutes. apt's own option for this does not cover the lock of the lists.
apt_get() { # arguments
    local errors deadline=$((SECONDS + 600)) has_said=
    until errors=$(as_root env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get "$@" </dev/null 2>&1 >/dev/null); do
        if [[ $errors != *"Could not get lock"* ]] || [ "$SECONDS" -ge "$deadline" ]; then
            echo "$errors" >&2
            return 1
        fi
        [ -n "$has_said" ] || echo "Waiting for another process that uses apt" >&2
        has_said=yes
        sleep 2
    done
}

apt_updated=
# Never removes a package: one that conflicts with an installed package is not installed.
install() { # packages
    may_install || return 1
    echo "Installing with apt-get: $*"
    if [ -z "$apt_updated" ]; then
        apt_get update -qq || echo "apt-get update failed; going on with the lists at hand" >&2
        apt_updated=yes
    fi
    apt_get install -y -qq --no-remove --no-install-recommends "$@"
}

# Installs packages that would start their services at once and at every boot, without starting them. Debian's
# maintainer scripts start no service that policy-rc.d forbids, with systemd or without. A policy that the machine
# already has is left as it is. Afterwards the services are disabled for the boot, which only changes links.
install_without_services() ( # services, as one word, packages
    services=$1
    shift
    policy=/usr/sbin/policy-rc.d
    if may_install && [ ! -e "$policy" ]; then
        trap 'as_root rm -f "$policy"' EXIT
        printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
        as_root chmod 755 "$policy"
    fi
    install "$@" || exit 1
    for service in $services; do
        if command -v systemctl >/dev/null; then as_root systemctl --quiet disable "$service" 2>/dev/null || true; fi
        if command -v update-rc.d >/dev/null; then as_root update-rc.d "$service" disable 2>/dev/null || true; fi
    done
)
