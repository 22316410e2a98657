#!/usr/bin/env bash
# Installs django-scim2, Ory Polis and better-auth's SCIM plugin into target/scim-servers. They stand apart from
# target/peers, because Polis needs other releases of the database drivers that are tested there. tests/peers/scim has
# the lists. Does nothing, quickly, if they are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=target/scim-servers lists=(tests/peers/scim/package-lock.json tests/peers/scim/requirements.txt)

# The copy of the lists is made last, so it shows that everything on them was installed.
if ! cat "${lists[@]}" | cmp --silent - "$folder/installed"; then
    echo "Preparing $folder: ${lists[*]}"
    rm -rf "$folder" && mkdir -p "$folder"
    cp tests/peers/scim/package.json "${lists[0]}" "$folder"
    npm ci --prefix "$folder" --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
    python3 -m venv --without-pip "$folder/python"
    target/peers/bin/python -m pip --python "$folder/python/bin/python" --disable-pip-version-check install --quiet \
        --no-compile --no-deps --only-binary :all: --root-user-action ignore --requirement "${lists[1]}"
    cat "${lists[@]}" >"$folder/installed"
fi
