#!/usr/bin/env bash
# Installs the queues that `make bench` compares Postrider with, in target/bench-peers: the Node.js ones from npm, and
# the Rust ones by building benches/peers/rust. The first build takes minutes; later runs are quick.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

folder=target/bench-peers
if ! command -v npm >/dev/null; then
    install nodejs npm || true
    if ! command -v npm >/dev/null; then
        echo "Please install Node.js with npm: apt-get install nodejs npm" >&2
        exit 1
    fi
fi
mkdir -p "$folder"
wanted=$(cat benches/peers/package.json)
if [ "$(cat "$folder/installed" 2>/dev/null)" != "$wanted" ]; then
    echo "Preparing $folder"
    cp benches/peers/package.json "$folder/"
    (cd "$folder" && npm install --silent --no-audit --no-fund --no-package-lock)
    echo "$wanted" >"$folder/installed"
fi
# Node.js finds the imported packages only from this folder.
cp benches/peers/*.mjs "$folder/"

# sqlx's macros would check the peers' SQL against the database in DATABASE_URL.
env -u DATABASE_URL "${CARGO:-cargo}" build --release --locked --manifest-path benches/peers/rust/Cargo.toml \
    --target-dir "$folder/rust"
