#!/usr/bin/env bash
# Checks format, lints and types of the packages for Python and Node.js. It also lints their tests. Those in
# TypeScript are type-checked when they run, against the installed tarball.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$PWD/target/peers tests=$PWD/tests/channels/interop/packages

ruff=(--quiet --no-cache --config packaging/python/pyproject.toml packaging/python "$tests" tests/install)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check --per-file-ignores '**/tests/install/*:ANN' "${ruff[@]}"
"$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy packaging/python/postrider

"$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy --follow-imports silent --allow-untyped-calls \
    tests/install/{aarch64,container,libraries,released_packages}.py

# The scripts that list the packages' public names for `make api`.
interfaces=$PWD/scripts/interfaces
"$tools/bin/ruff" format --check --quiet --no-cache --config packaging/python/pyproject.toml "$interfaces"
"$tools/bin/ruff" check --quiet --no-cache --config packaging/python/pyproject.toml "$interfaces"
"$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy "$interfaces"
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path packaging/node "$interfaces"
"$tools/node_modules/.bin/tsc" --typeRoots "$tools/node_modules/@types" --types node --noEmit --strict --skipLibCheck \
    --module nodenext --allowJs --checkJs "$interfaces"/*.mjs

# Single scripts.
checks=(benches/*.py scripts/manual/book-files.py scripts/check/{imports,oldest,queue-wall,statements}.py)
"$tools/bin/ruff" check --quiet --no-cache --config packaging/python/pyproject.toml "${checks[@]}"
"$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy --scripts-are-modules "${checks[@]}"

# The tests of the admin page in a browser.
ruff=(--quiet --no-cache --config packaging/python/pyproject.toml --config "src = ['tests/peers/admin']" tests/peers/admin)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check --ignore ANN "${ruff[@]}"

# The scripts that run the mail providers' SDKs.
ruff=(--quiet --no-cache --config packaging/python/pyproject.toml tests/peers/mail_sdks)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check --ignore ANN "${ruff[@]}"
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path packaging/node tests/peers/mail_sdks

# The scripts that start the SCIM servers.
ruff=(--quiet --no-cache --config packaging/python/pyproject.toml --config "src = ['tests/peers/scim']" tests/peers/scim)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check --ignore ANN "${ruff[@]}"
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path packaging/node tests/peers/scim/*.cjs

# The issuer and the relay that judge fetched tokens.
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path packaging/node tests/peers/token_issuer.cjs

# The scripts that compose and judge the shapes of mail.
ruff=(--quiet --no-cache --config packaging/python/pyproject.toml tests/peers/mail_shapes)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check "${ruff[@]}"
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path packaging/node tests/peers/mail_shapes

# The test of the Helm chart, the benchmark of capacity, the packing and the mutants. Each folder imports its own files.
for folder in tests/chart benches/capacity scripts/dist scripts/mutants; do
    ruff=(--quiet --no-cache --config packaging/python/pyproject.toml --config "src = ['$folder']" "$folder")
    "$tools/bin/ruff" format --check "${ruff[@]}"
    "$tools/bin/ruff" check "${ruff[@]}"
    "$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy "$folder"
done

# The rolling upgrade, which also imports from two of these folders.
folder=tests/rolling_upgrade
ruff=(--quiet --no-cache --config packaging/python/pyproject.toml)
ruff+=(--config "src = ['$folder', 'tests/chart', 'benches/capacity']" "$folder")
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check "${ruff[@]}"
MYPYPATH=tests/chart:benches/capacity "$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy "$folder"

# The benchmarks that import the relay, from the benchmark of capacity, and the package for Python.
for folder in benches/counts benches/history benches/instructions benches/small_machine; do
    ruff=(--quiet --no-cache --config packaging/python/pyproject.toml --config "src = ['$folder']" "$folder")
    "$tools/bin/ruff" format --check "${ruff[@]}"
    "$tools/bin/ruff" check "${ruff[@]}"
    MYPYPATH=benches:benches/capacity:packaging/python \
        "$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy "$folder"
done

# The portals with generated clients. The test that generates the clients also checks the types.
ruff=(--quiet --no-cache --config packaging/python/pyproject.toml tests/clients)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check "${ruff[@]}"
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path packaging/node tests/clients/portal.ts

# An installation from git uses the compiled files as they are committed.
fresh=$(mktemp -d)
trap 'rm -rf "$fresh"' EXIT
cp -r packaging/node/{src,build.mjs,*.json} "$fresh"
ln -s "$tools/node_modules" "$fresh/node_modules"
node "$fresh/build.mjs"
if ! diff --recursive --brief "$fresh/dist" packaging/node/dist; then
    echo "packaging/node/dist is stale; run node packaging/node/build.mjs, and commit the result" >&2
    exit 1
fi

cd packaging/node
"$tools/node_modules/.bin/biome" ci --error-on-warnings src ./*.json build.mjs ../../package.json "$tests"
"$tools/node_modules/.bin/biome" ci --error-on-warnings --config-path . ../../tests/install/app
"$tools/node_modules/.bin/tsc" --typeRoots "$tools/node_modules/@types" --types node --noEmit --strict --skipLibCheck \
    --ignoreConfig --module nodenext --allowJs --checkJs build.mjs
"$tools/node_modules/.bin/tsc" --typeRoots "$tools/node_modules/@types" --noEmit
