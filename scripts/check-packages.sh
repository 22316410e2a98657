#!/usr/bin/env bash
# Checks format, lints and types of the packages for Python and Node.js. It also lints their tests. Those in
# TypeScript are type-checked when they run, against the installed tarball.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/target/peers tests=$PWD/tests/interop/packages

ruff=(--quiet --no-cache --config packaging/python/pyproject.toml packaging/python "$tests" tests/install)
"$tools/bin/ruff" format --check "${ruff[@]}"
"$tools/bin/ruff" check --per-file-ignores '**/tests/install/*:ANN' "${ruff[@]}"
"$tools/bin/mypy" --strict --no-error-summary --cache-dir target/mypy packaging/python/postrider

cd packaging/node
"$tools/node_modules/.bin/biome" ci --error-on-warnings . "$tests"
"$tools/node_modules/.bin/tsc" --typeRoots "$tools/node_modules/@types" --noEmit
