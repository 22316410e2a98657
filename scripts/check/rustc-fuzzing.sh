#!/usr/bin/env bash
# As RUSTC_WRAPPER, it compiles the library's hooks for the fuzz targets. With RUSTFLAGS, Cargo would build every dependency again.
if [ "${CARGO_CRATE_NAME:-}" = postrider ]; then
    exec "$@" --cfg fuzzing
fi
exec "$@"
