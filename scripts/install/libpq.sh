#!/usr/bin/env bash
# Installs PostgreSQL's client library, which Diesel links in `make test-drivers`.
set -euo pipefail
# shellcheck source=scripts/install/apt.sh
. "$(dirname "$0")/apt.sh"

# The compiler prints a whole path only for a library that it finds.
[[ $(cc -print-file-name=libpq.so) == /* ]] || install libpq-dev || {
    echo "Diesel needs libpq, and this script cannot install it. Install the package libpq-dev." >&2
    exit 1
}
