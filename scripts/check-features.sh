#!/usr/bin/env bash
# Fails if `make test` would compile a crate again that `make demo` has compiled, because tests enable more of its features.
set -euo pipefail
cd "$(dirname "$0")/.."

crates() { "${CARGO:-cargo}" tree --workspace --edges "$1" --prefix none --format '{p} {f}' | sed 's/ (\*)$//' | sort -u; }

of_demo=$(crates normal,build) of_tests=$(crates normal,build,dev)
changed=$(comm -23 <(echo "$of_demo") <(echo "$of_tests"))
if [ -n "$changed" ]; then
    printf '%s\n' "Tests enable more features of these crates. Add the features to tests/support/Cargo.toml:" "$changed" >&2
    exit 1
fi
