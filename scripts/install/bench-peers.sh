#!/usr/bin/env bash
# scripts/install/bench-peers.sh [CASE,... [PEERS]]: installs what these cases of `make bench` need, or all of it
# without cases: both peers in target/bench-peers, Valgrind, and a Python environment in target/bench-python.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/apt.sh

folder=target/bench-peers chosen=${1:-} peers=${2:-both}

is_any_chosen() { [[ -z $chosen || ,$chosen, =~ ,($1), ]]; }
is_peer_chosen() { [[ $peers == both || $peers == "$1" ]]; }

with_both_peers='many_slow|many_fast|one_endpoint|live|ten_silent'

if is_any_chosen 'login|instructions' || { is_peer_chosen node && is_any_chosen "$with_both_peers|one_key"; }; then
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

if is_peer_chosen rust && is_any_chosen "$with_both_peers"; then
    cargo build --release --locked --manifest-path benches/peers/rust/Cargo.toml --target-dir "$folder/rust"
fi

if is_any_chosen instructions; then
    if ! command -v valgrind >/dev/null && ! install valgrind; then
        echo "Please install Valgrind: apt-get install valgrind" >&2
        exit 1
    fi
    # Postrider's package for Python needs cryptography.
    packages=(cryptography==51.0.1 psycopg==3.3.10 psycopg-binary==3.3.10)
    folder=target/bench-python
    make_environment() { rm -rf "$folder" && python3 -m venv "$folder" 2>/dev/null; }
    if [ "$(cat "$folder/installed" 2>/dev/null)" != "${packages[*]}" ]; then
        echo "Preparing $folder"
        if ! make_environment && ! { install python3-venv && make_environment; }; then
            echo "Please install Python 3 with venv: apt-get install python3-venv" >&2
            exit 1
        fi
        "$folder/bin/python" -m pip --disable-pip-version-check install --quiet --no-compile "${packages[@]}"
        echo "${packages[*]}" >"$folder/installed"
    fi
fi
