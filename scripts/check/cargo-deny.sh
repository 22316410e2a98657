#!/usr/bin/env bash
# Runs cargo-deny with these arguments. If the machine has none, it is installed into target/ first: from conda-forge
# where that is possible, because compiling it takes minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh

version=0.19.0
own=$PWD/target/cargo-deny
PATH=$PATH:$own/bin
if ! command -v cargo-deny >/dev/null && ! from_conda_forge "$own" "cargo-deny=$version"; then
    cargo install --quiet --locked --debug --root "$own" "cargo-deny@$version"
fi
exec cargo-deny "$@"
