#!/usr/bin/env bash
# Installs the generators of clients for the HTTP API into target/api-clients. They stand apart from target/peers, because
# openapi-typescript needs an older TypeScript. tests/clients has the lists. Does nothing, quickly, if they are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=target/api-clients lists=(tests/clients/package-lock.json tests/clients/requirements.txt)

# The copy of the lists is made last, so it shows that everything on them was installed.
if ! cat "${lists[@]}" | cmp --silent - "$folder/installed"; then
    echo "Preparing $folder: ${lists[*]}"
    rm -rf "$folder" && mkdir -p "$folder"
    cp tests/clients/package.json "${lists[0]}" "$folder"
    npm ci --prefix "$folder" --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
    python3 -m venv --without-pip "$folder/python"
    target/peers/bin/python -m pip --python "$folder/python/bin/python" --disable-pip-version-check install --quiet \
        --no-compile --no-deps --only-binary :all: --root-user-action ignore --requirement "${lists[1]}"
    cat "${lists[@]}" >"$folder/installed"
fi
