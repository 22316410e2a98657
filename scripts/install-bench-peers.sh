#!/usr/bin/env bash
# install-bench-peers.sh [CASE,...]: installs the queues that these cases of `make bench` compare Postrider with, in
# target/bench-peers; without cases, all. The Node.js ones come from npm. The Rust ones are built from benches/peers/rust,
# which takes some ten minutes the first time.
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/apt.sh

folder=target/bench-peers chosen=${1:-}

is_any_chosen() { [[ -z $chosen || ,$chosen, =~ ,($1), ]]; }

if is_any_chosen 'login|served|live|ten_silent|peers'; then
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
fi

if is_any_chosen 'peers|http_peer'; then
    # sqlx's macros would check the peers' SQL against the database in DATABASE_URL.
    env -u DATABASE_URL "${CARGO:-cargo}" build --release --locked --manifest-path benches/peers/rust/Cargo.toml \
        --target-dir "$folder/rust"
fi
