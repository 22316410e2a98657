#!/usr/bin/env bash
# Installs Docker Compose from conda-forge into target/compose, so that `make test-dockerfile` can check the compose file.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh
folder=$PWD/target/compose

[ -x "$folder/bin/docker-compose" ] || from_conda_forge "$folder" "docker-compose>=2" || {
    echo "Cannot install docker-compose from conda-forge. Please install micromamba, mamba or conda." >&2
    exit 1
}
