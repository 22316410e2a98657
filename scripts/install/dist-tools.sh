#!/usr/bin/env bash
# Installs into target/dist-tools what one part of `make dist` needs, and nothing else:
# scripts/install/dist-tools.sh program|aarch64|python|node. Does nothing, quickly, if it is there.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/apt.sh
folder=target/dist-tools

need() { # program, packages
    command -v "$1" >/dev/null || install "${@:2}" || { echo "Please install $1: apt-get install ${*:2}" >&2; exit 1; }
}

from_pypi() { # packages
    need python3 python3
    if [ ! -x "$folder/bin/pip" ] && ! python3 -m venv "$folder" >/dev/null 2>&1; then
        install python3-venv || { echo "Please install venv: apt-get install python3-venv" >&2; exit 1; }
        python3 -m venv "$folder"
    fi
    "$folder/bin/python" -m pip --disable-pip-version-check install --quiet "$@"
}

case $1 in
program)
    # Cargo's build scripts are linked for this machine.
    need cc gcc libc6-dev
    from_pypi cargo-zigbuild==0.24.1 ziglang==0.17.1
    ;;
aarch64)
    need qemu-aarch64 qemu-user
    need aarch64-linux-gnu-strip binutils-aarch64-linux-gnu
    need /usr/aarch64-linux-gnu/lib/ld-linux-aarch64.so.1 libc6-arm64-cross libgcc-s1-arm64-cross
    ;;
python) from_pypi flit_core==4.2.0 ;;
node)
    need npm nodejs npm
    wanted=$(node -p 'const { devDependencies } = require("./packaging/node/package.json");
        Object.entries(devDependencies).map((pair) => pair.join("@")).join(" ")')
    if [ "$(cat "$folder/node_modules/installed" 2>/dev/null)" != "$wanted" ]; then
        mkdir -p "$folder"
        # shellcheck disable=SC2086 # one word for each package
        npm install --prefix "$folder" --no-save --ignore-scripts --no-audit --no-fund --loglevel=error $wanted >/dev/null
        echo "$wanted" >"$folder/node_modules/installed"
    fi
    ;;
*) echo "scripts/install/dist-tools.sh: there is no part $1; name program, aarch64, python or node" >&2 && exit 1 ;;
esac
