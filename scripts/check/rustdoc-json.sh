#!/usr/bin/env bash
# Replaces rustdoc in `cargo test --doc`, which reuses the dependencies that `make test` built. It does not run a
# crate's examples, but writes the crate's interface as JSON to $POSTRIDER_API_FOLDER. The format is unstable, and
# RUSTC_BOOTSTRAP makes a stable rustdoc write it. A warning, such as one about a broken link, fails the run.
set -euo pipefail
arguments=()
while [ $# != 0 ]; do
    case $1 in
        --test) ;;
        --test-run-directory) shift ;;
        *) arguments+=("$1") ;;
    esac
    shift
done
RUSTC_BOOTSTRAP=1 exec rustdoc "${arguments[@]}" -Z unstable-options --output-format json -D warnings \
    --document-hidden-items \
    --out-dir "$POSTRIDER_API_FOLDER"
