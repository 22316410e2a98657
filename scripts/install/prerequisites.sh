#!/usr/bin/env bash
# Installs what is missing to build and try Postrider, apart from Rust: a C compiler, make, and the binaries of a
# PostgreSQL server of 14 or newer. It uses apt-get if it may (as root, or by sudo without a password). It never starts
# or sets up a server, and does nothing, quickly, if nothing is missing.
set -euo pipefail
scripts=$(dirname "$0")/..
# shellcheck source=scripts/install/apt.sh
. "$scripts/install/apt.sh"

have_compiler() { command -v cc >/dev/null || command -v gcc >/dev/null || command -v clang >/dev/null; }
have_make() { command -v make >/dev/null; }
have_postgres() { "$scripts/find-postgres.sh" >/dev/null; }

# By default the package creates a cluster and starts it. A temporary file in the folder that its configuration includes
# prevents that. An existing configuration is not changed.
install_postgres() (
    common=/etc/postgresql-common
    extra=$common/createcluster.d/postrider-no-main-cluster.conf
    as_root mkdir -p "$common/createcluster.d"
    trap 'as_root rm -f "$extra"' EXIT
    echo 'create_main_cluster = false' | as_root tee "$extra" >/dev/null
    install postgresql
)

if ! have_compiler || ! have_make; then
    missing=()
    have_compiler || missing+=(gcc libc6-dev)
    have_make || missing+=(make)
    if ! install "${missing[@]}"; then
        echo "Please install: ${missing[*]}" >&2
        exit 1
    fi
fi

if ! have_postgres; then
    if [ -n "${POSTRIDER_PG_BIN:-}" ]; then
        exit 1 # find-postgres.sh has printed the reason.
    fi
    if may_install && install_postgres && have_postgres; then
        :
    elif "$scripts/get-postgres.sh" && have_postgres; then
        :
    else
        echo "No PostgreSQL server (14 or newer) was found or could be installed: apt-get install postgresql" >&2
        exit 1
    fi
    echo "PostgreSQL: $("$scripts/find-postgres.sh")"
fi
