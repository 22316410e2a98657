#!/usr/bin/env bash
# Runs actionlint with these arguments. If the machine has none, it is installed from conda-forge into target/ first.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh

version=1.7.12
own=$PWD/target/actionlint
PATH=$PATH:$own/bin
if ! command -v actionlint >/dev/null && ! from_conda_forge "$own" "actionlint=$version"; then
    echo "Cannot install actionlint from conda-forge. Please install actionlint, or micromamba, mamba or conda." >&2
    exit 1
fi
exec actionlint "$@"
