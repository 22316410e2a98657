#!/usr/bin/env bash
# Compiles the optimised program for glibc 2.28 and newer, and prints its path. Zig is the C compiler and linker, because
# it has the symbols of each old glibc. PROGRAM.notices gets the licences of the crates in it.
# With the argument aarch64, it compiles for that processor in place of this machine's.
set -euo pipefail
cd "$(dirname "$0")/../.."
glibc=2.28 most_bytes=35000000
tools=$PWD/target/dist-tools
processor=${1:-$(uname -m)}
target=$processor-unknown-linux-gnu
program=$PWD/target/dist-build/$target/dist/postrider

fail() { echo "build-program.sh: $1" >&2; exit 1; }

[ "$(uname -s)" = Linux ] || fail "the files of a release are built on Linux; elsewhere, run cargo install --path ."
case $processor in
aarch64 | "$(uname -m)") ;;
*) fail "cannot build for the processor $processor; name aarch64, or none for this machine's" ;;
esac
if [ ! -d "$(rustc --print target-libdir --target "$target")" ]; then
    toolchain=$(scripts/install/oldest-rust.sh) || fail "Rust has no standard library for $processor; run rustup target add $target"
    echo "Your Rust has no standard library for $processor, so this build takes $toolchain" >&2
    export PATH=$toolchain/bin:$PATH
fi
scripts/install/dist-tools.sh program >&2
export PATH=$tools/bin:$PATH CARGO_INCREMENTAL=0 CARGO_ZIGBUILD_CACHE_DIR=$tools/cache ZIG_GLOBAL_CACHE_DIR=$tools/cache/zig
# A release seeds its randomness as aws-lc does by default, whatever .cargo/config.toml says.
export AWS_LC_SYS_NO_JITTER_ENTROPY=0
# Messages of panics name source files, which would show the builder's home folder.
export RUSTFLAGS="--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=cargo"
cargo-zigbuild zigbuild --locked --profile dist --bin postrider --target "$target.$glibc" --target-dir target/dist-build >&2
python3 scripts/dist/notices.py "$target" >"$program.notices"

needed=$(scripts/dist/needed-glibc.sh "$program") bytes=$(stat -c %s "$program")
[ "$needed" = "$glibc" ] || fail "the program needs glibc $needed; find the symbol with objdump -T $program"
[ "$bytes" -le "$most_bytes" ] || fail "the program has $bytes bytes, more than $most_bytes; look for a new dependency"
echo "$program"
