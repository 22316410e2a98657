#!/usr/bin/env bash
# Prints the folder of the oldest Rust that Cargo.toml allows. That Rust is installed from conda-forge into target/ first,
# with its standard libraries for the other systems that the release steps build for.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh

version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
toolchain=$PWD/target/rust-$version
# `rust-version` promises the first release of a series, but conda would choose the last.
[[ $version == *.*.* ]] || version=$version.0

packages=("rust=$version")
is_complete=yes
for target in aarch64-apple-darwin aarch64-unknown-linux-gnu x86_64-pc-windows-msvc; do
    packages+=("rust-std-$target=$version")
    [ -x "$toolchain/bin/cargo" ] && [ -d "$toolchain/lib/rustlib/$target" ] || is_complete=
done
if [ -z "$is_complete" ] && ! from_conda_forge "$toolchain" "${packages[@]}"; then
    echo "Cannot install Rust $version from conda-forge. That needs micromamba, mamba or conda, and a network." >&2
    exit 1
fi
echo "$toolchain"
