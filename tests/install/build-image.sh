#!/usr/bin/env bash
# Builds the Dockerfile with buildah, as the image `postrider` in target/containers. It needs root or sudo, but no container
# engine and no image registry: debootstrap and this machine's Rust stand in for the two public base images.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/apt.sh
folder=$PWD/target/containers
release=$(sed -n 's/^ARG DEBIAN_IMAGE=debian:\([a-z]*\).*/\1/p' Dockerfile)
debian=debian-stand-in:$release
rust=rust-stand-in:$(rustc --version | cut -d' ' -f2)-$release

fail() { echo "build-image.sh: $1" >&2; exit 1; }
buildah() { as_root env BUILDAH_ISOLATION=chroot buildah --root "$folder/storage" --runroot "$folder/run" "$@"; }
exists() { buildah inspect --type image "$1" >/dev/null 2>&1; }

build_debian() {
    local container root=$folder/debian
    as_root rm -rf --one-file-system "$root"
    as_root debootstrap --variant=minbase "$release" "$root" >"$folder/debootstrap.log" ||
        fail "debootstrap failed; see $folder/debootstrap.log"
    as_root rm -rf "$root"/var/{cache/apt,lib/apt/lists} "$root"/usr/share/{doc,info,locale,man}
    container=$(buildah from scratch)
    buildah copy --quiet "$container" "$root" /
    buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin "$container"
    buildah commit --quiet --rm "$container" "$debian"
    as_root rm -rf --one-file-system "$root"
}

build_rust() {
    local container sysroot
    sysroot=$(rustc --print sysroot)
    container=$(buildah from --pull-never "$debian")
    buildah run --env DEBIAN_FRONTEND=noninteractive "$container" sh -c \
        'apt-get update -qq && apt-get install -y -qq --no-install-recommends ca-certificates gcc libc6-dev' >/dev/null
    buildah copy --quiet "$container" "$sysroot/bin" /usr/local/bin
    buildah copy --quiet "$container" "$sysroot/lib" /usr/local/lib
    # Behind a proxy, Cargo needs this machine's roots. The finished image gets only Debian's.
    buildah copy --quiet "$container" /etc/ssl/certs/ca-certificates.crt /etc/cargo-roots.pem
    buildah config --env CARGO_HTTP_CAINFO=/etc/cargo-roots.pem --env "MALLOC_CONF=${MALLOC_CONF:-}" "$container"
    buildah commit --quiet --rm "$container" "$rust"
}

grep -qx "ARG RUST_IMAGE=rust:.*-$release" Dockerfile || fail "the Dockerfile's two images must both be of Debian $release"
as_root true || fail "debootstrap needs root; run this as root, or with sudo that asks for no password"
tools=(buildah debootstrap debian-archive-keyring)
dpkg --status "${tools[@]}" >/dev/null 2>&1 || install "${tools[@]}" || fail "please run apt-get install ${tools[*]}"
mkdir -p "$folder"
exists "$debian" || build_debian
exists "$rust" || build_rust
# With --layers, a second run compiles only if the source has changed.
buildah build --layers --pull-never --build-arg "RUST_IMAGE=$rust" --build-arg "DEBIAN_IMAGE=$debian" --tag postrider .
buildah images
