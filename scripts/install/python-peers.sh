#!/usr/bin/env bash
# Installs two environments for the tests of the Python package into target/python-peers: the newest releases of Python,
# the drivers and the frameworks, and the oldest that docs/python.md names. tests/peers/python has the lists. A Python
# that the machine lacks comes from conda-forge. Does nothing, quickly, if both are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/conda.sh

prepare() { # name, release of Python
    local list=tests/peers/python/$1.txt folder=$PWD/target/python-peers/$1 python
    # The copy of the list is made last, so it shows that everything on it was installed.
    if cmp --silent "$list" "$folder/installed.txt" && [[ $("$folder/bin/python" -V) == "Python $2."* ]]; then
        return
    fi
    echo "Preparing $folder: $list"
    rm -rf "$folder"
    for python in "python$2" python3 ""; do
        [[ $("$python" -V 2>/dev/null) != "Python $2."* ]] || break
    done
    if [ -n "$python" ]; then
        "$python" -m venv --without-pip "$folder"
        python=target/peers/bin/python
    elif from_conda_forge "$folder" "python=$2"; then
        python=$folder/bin/python
    else
        echo "Python $2 is not installed. Install it as python$2, or install micromamba, which can fetch it." >&2
        exit 1
    fi
    # Each list is complete, so pip has nothing to resolve.
    "$python" -m pip --python "$folder/bin/python" --disable-pip-version-check install --quiet --no-compile --no-deps \
        --only-binary :all: --root-user-action ignore --requirement "$list"
    cp "$list" "$folder/installed.txt"
}

prepare newest 3.14
prepare oldest 3.11
