#!/usr/bin/env bash
# Installs glibc 2.28 from conda-forge into target/old-glibc, so that `make test-dist` can run the program on it.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh
folder=$PWD/target/old-glibc
[ "$(uname -m)" = x86_64 ] && package=sysroot_linux-64 || package=sysroot_linux-$(uname -m)

compgen -G "$folder/*/sysroot/lib64/libc-2.28.so" >/dev/null || from_conda_forge "$folder" "$package=2.28" || {
    echo "Cannot install $package=2.28 from conda-forge. Please install micromamba, mamba or conda." >&2
    exit 1
}
