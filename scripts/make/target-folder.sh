#!/usr/bin/env bash
# Prints the folder that Cargo builds into, which a user's settings may move.
set -euo pipefail
folder=$("${CARGO:-cargo}" metadata --format-version 1 --no-deps | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')
echo "${folder#"$PWD"/}"
