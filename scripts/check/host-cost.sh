#!/usr/bin/env bash
# Counts the functions of Postrider that two example hosts compile in their own crates, and fails above a limit. Each
# rebuild of a host compiles them again. Unlike a time, the count is the same on a busy machine.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=$(scripts/make/target-folder.sh)/host-cost
rm -rf "$folder" && mkdir -p "$folder"

check() { # example, limit
    # With the name of an earlier run, Cargo would take the example for fresh and write no file.
    local code=$folder/$1-$RANDOM.ll count
    # With this mangling, the name of a generic function has the types that it was compiled for.
    # shellcheck disable=SC2086 # The variables may have several words.
    ${CARGO:-cargo} rustc ${CARGO_FLAGS:-} --quiet --package postrider --example "$1" -- \
        -Ccodegen-units=1 -Csymbol-mangling-version=v0 --emit="llvm-ir=$code"
    count=$(grep -c '^define.*postrider' "$code")
    echo "$1 compiles $count functions that name Postrider; the limit is $2"
    if [ "$count" -gt "$2" ]; then
        echo "It probably awaits a large async fn. Find that in $code, and box it as src/model/boxed.rs describes." >&2
        exit 1
    fi
}

check reset_mail 500
check auth_service 1500
