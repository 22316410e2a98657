#!/usr/bin/env bash
# Builds the libraries for applications, without the program: scripts/dist/build-packages.sh FOLDER [python] [node].
# Prints the path of each file. It needs no Rust. It installs flit and TypeScript, unless POSTRIDER_DIST_TOOLS names a
# folder that has them.
set -euo pipefail
mkdir -p "$1"
folder=$(realpath "$1")
shift
cd "$(dirname "$0")/../.."
tools=${POSTRIDER_DIST_TOOLS:-$PWD/target/dist-tools}
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() { echo "build-packages.sh: $1" >&2; exit 1; }
prepare() {
    [ -n "${POSTRIDER_DIST_TOOLS:-}" ] || scripts/install/dist-tools.sh "$1" >&2
    tar -c -C packaging --exclude node_modules "$1" | tar -x -C "$work"
}

build_python() {
    grep -qx "version = \"$version\"" packaging/python/pyproject.toml || fail "set pyproject.toml to version $version"
    # Django runs a migration once, so an existing database gets this release's schema only from a new one.
    local migrations=packaging/python/postrider/django/migrations name=release_${version//./_}.py
    compgen -G "$migrations/*_$name" >/dev/null ||
        fail "add $migrations/NNNN_$name: a copy of the last one that depends on it"
    prepare python
    "$tools/bin/python" -m flit_core.wheel --outdir "$folder" "$work/python" >/dev/null
    echo "$folder/postrider_client-$version-py3-none-any.whl"
}

build_node() {
    for manifest in package.json packaging/node/package.json; do
        grep -q "\"version\": \"$version\"" "$manifest" || fail "set $manifest to version $version"
    done
    prepare node
    ln -s "$tools/node_modules" "$work/node/node_modules"
    (
        cd "$work/node"
        export npm_config_offline=true npm_config_loglevel=error npm_config_cache=$work/cache
        node build.mjs
        npm pkg delete devDependencies
        npm pack --pack-destination "$folder" >/dev/null
    )
    echo "$folder/postrider-$version.tgz"
}

[ $# != 0 ] || set -- python node
for kind in "$@"; do
    case $kind in
    python) build_python ;;
    node) build_node ;;
    *) fail "there is no package $kind; name python or node" ;;
    esac
done
