#!/usr/bin/env bash
# Type-checks for another system, on Linux: scripts/check/system.sh TARGET [ARGUMENT...]. The arguments go to `cargo
# check`.
#
# Some dependencies have C or assembly, for which Linux has no compiler with that system's headers. A type check links
# nothing, so that code is left out. The check therefore cannot show that Postrider links or runs there.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$1
shift

# These settings replace the build script of aws-lc-sys. `flags` are those that the script would set, and
# aws-lc-rs requires `include`. Cargo knows the script by the crate's `links`, which contains the version.
version=$(sed -n '/^name = "aws-lc-sys"$/ { n; s/^version = "\(.*\)"$/\1/p; }' Cargo.lock)
script=target.$target.aws_lc_${version//./_}
flags="['universal', 'aws_lc_has_native_private_seed']"
settings=(--config "$script.rustc-cfg=$flags" --config "$script.include='unused'")

# The build scripts of other crates, such as psm and libmimalloc-sys, get compilers and an archiver that do no work.
export "CC_${target//-/_}=true"
export "CXX_${target//-/_}=true"
export "AR_${target//-/_}=$PWD/scripts/check/empty-archive.sh"

exec scripts/check/oldest-cargo.sh "${settings[@]}" check --locked --target "$target" "$@"
