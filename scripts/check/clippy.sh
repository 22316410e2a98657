#!/usr/bin/env bash
# As RUSTC_WORKSPACE_WRAPPER, it lints each of our crates while a build compiles it. `cargo clippy` would go through all
# dependencies once more.
exec clippy-driver "$@" -D warnings
