#!/usr/bin/env bash
# Fails if `make test` would compile a crate again that `make demo` has compiled, because tests enable more of its features.
# It also fails if `make demo` would compile a crate once for macros and once for the program.
set -euo pipefail
cd "$(dirname "$0")/../.."

crates() { "${CARGO:-cargo}" tree --workspace --edges "$1" --prefix none --format '{p} {f}' | sed 's/ (\*)$//' | sort -u; }

of_demo=$(crates normal,build)
of_tests=$(crates normal,build,dev)
changed=$(comm -23 <(echo "$of_demo") <(echo "$of_tests"))
if [ -n "$changed" ]; then
    printf '%s\n' "Tests enable more features of these crates." \
        "Add the features to [dependencies] and [build-dependencies] of tests/support/Cargo.toml:" "$changed" >&2
    exit 1
fi

twice=$(grep -Fwf <(cut -d ' ' -f 1,2 <<<"$of_demo" | uniq -d) <<<"$of_demo" || true)
if [ -n "$twice" ]; then
    printf '%s\n' "Macros and the program enable different features of these crates." \
        "Add the features to [dependencies] and [build-dependencies] of tests/support/Cargo.toml:" "$twice" >&2
    exit 1
fi
