#!/usr/bin/env bash
# build-commit.sh COMMIT: builds the program of a commit in target/commits, without optimisation, and prints its path.
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=$(git rev-parse --quiet --verify --short "${1:-}^{commit}") || {
    echo "build-commit.sh: this clone has no commit '${1:-}'; check the name, or run git fetch --unshallow" >&2
    exit 2
}
folder=$PWD/target/commits/$commit
mkdir -p "$folder"
git archive "$commit" | tar -x -C "$folder"
"${CARGO:-cargo}" build --locked --bin postrider --manifest-path "$folder/Cargo.toml" --target-dir "$folder/target" >&2
echo "$folder/target/debug/postrider"
