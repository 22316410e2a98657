#!/usr/bin/env bash
# Runs the Cargo of the oldest Rust that Cargo.toml allows, with these arguments. It builds into target/oldest-rust.
set -euo pipefail
cd "$(dirname "$0")/../.."
toolchain=$(scripts/install/oldest-rust.sh)

# Cargo.toml optimises some crates for the tests. No test runs these builds.
unoptimized=()
while read -r crate; do
    unoptimized+=(--config "profile.dev.package.$crate.opt-level=0")
done < <(sed -n 's/^\([a-z0-9_-]*\)\.opt-level = .*/\1/p' Cargo.toml)

export RUSTC=$toolchain/bin/rustc
# A wrapper such as Clippy would compile with the Rust that it belongs to.
export RUSTC_WORKSPACE_WRAPPER=
export CARGO_TARGET_DIR=$PWD/target/oldest-rust
"$RUSTC" --version >&2
exec "$toolchain/bin/cargo" "${unoptimized[@]}" "$@"
