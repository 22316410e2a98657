#!/usr/bin/env bash
# Installs Helm and the control plane of Kubernetes into target/kubernetes, for `make test-chart`. Does nothing, quickly, if
# they are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh

packages=(etcd=3.4.16 kubernetes-helm=4.2.0 kubernetes-server=1.34.3)
folder=$PWD/target/kubernetes

[ "$(cat "$folder/installed" 2>/dev/null)" != "${packages[*]}" ] || exit 0
# The programs are linked statically, and the dependencies are those of a node.
if ! from_conda_forge "$folder" --no-deps "${packages[@]}"; then
    echo "Cannot install ${packages[*]} from conda-forge. Please install micromamba, mamba or conda, and try again." >&2
    exit 1
fi
echo "${packages[*]}" >"$folder/installed"
