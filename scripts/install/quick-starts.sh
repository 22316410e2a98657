#!/usr/bin/env bash
# Downloads into target/quick-starts what the manual's quick starts install, so that their test can run `pip install`
# and `npm install` without a registry. The releases are those of tests/peers. It needs scripts/install/python-peers.sh.
# Does nothing, quickly, if all are there.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=$PWD/target/quick-starts
wheels=tests/peers/python/newest.txt lock=tests/peers/package-lock.json
modules=(better-auth pg)

wanted=$({ cat "$wheels" "$lock" && echo "${modules[*]}" && npm config get registry; } | sha256sum)
[ "$(cat "$folder/installed" 2>/dev/null)" != "$wanted" ] || exit 0
echo "Preparing $folder"
rm -rf "$folder" && mkdir -p "$folder/project"

target/peers/bin/python -m pip --python target/python-peers/newest/bin/python --disable-pip-version-check download --quiet \
    --no-deps --only-binary :all: --dest "$folder/wheels" --requirement "$wheels"

# npm drops from the lock file what these modules do not need, and fills its cache with the rest.
cp "$lock" "$folder/project"
node -p 'const { dependencies } = require("./tests/peers/package.json");
    JSON.stringify({ dependencies: Object.fromEntries(process.argv.slice(1).map((name) => [name, dependencies[name]])) })' \
    "${modules[@]}" >"$folder/project/package.json"
npm install --prefix "$folder/project" --cache "$folder/npm" --save-exact --ignore-scripts --no-audit --no-fund \
    --no-update-notifier --loglevel=error "${modules[@]}" >/dev/null
rm -rf "$folder/project/node_modules"
echo "$wanted" >"$folder/installed"
