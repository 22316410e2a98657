#!/usr/bin/env bash
# Packs a built program as an archive, a Debian package or an OCI image: scripts/dist/package.sh archive|deb|image
# PROGRAM FOLDER. Prints the path of the file. Needs only tools from Debian's packages.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/install/apt.sh
. scripts/dist/processor.sh

kind=$1 program=$(realpath "$2") folder=$3
if [ "$kind" != archive ] && ! is_native "$program"; then
    echo "package.sh: the $kind cannot be built for another processor; build it on $(processor_of "$program")" >&2
    exit 1
fi
mkdir -p "$folder"
folder=$(realpath "$folder")
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)
architecture=$(dpkg --print-architecture)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$root/usr/bin"
copy_stripped "$program" "$root/usr/bin/postrider"
chmod 755 "$work" "$root" "$root/usr/bin/postrider"

licences() {
    cat LICENSE-MIT LICENSE-APACHE
    [ ! -e "$program.notices" ] || cat "$program.notices"
}

archive() {
    local file
    file=$folder/postrider-$version-linux-$(processor_of "$program").tar.gz
    licences >"$root/usr/bin/LICENSES"
    tar --owner=0 --group=0 -C "$root/usr/bin" -czf "$file" postrider LICENSES
    echo "$file"
}

deb() {
    local share=$root/usr/share libc
    mkdir -p "$share"/{man/man1,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d,doc/postrider}
    "$program" man --out "$share/man/man1" >/dev/null
    gzip -9n "$share"/man/man1/*
    "$program" completions bash >"$share/bash-completion/completions/postrider"
    "$program" completions zsh >"$share/zsh/vendor-completions/_postrider"
    "$program" completions fish >"$share/fish/vendor_completions.d/postrider.fish"
    cat CHANGELOG.md CHANGELOG-older.md | gzip -9n >"$share/doc/postrider/changelog.gz"
    licences >"$share/doc/postrider/copyright"

    mkdir -p "$root/usr/lib/systemd/system"
    sed 's|/usr/local/bin/|/usr/bin/|; 1d' packaging/postrider.service >"$root/usr/lib/systemd/system/postrider.service"
    command install -D -m 644 packaging/environment "$root/etc/postrider/environment"
    command install -d -m 700 "$root/etc/postrider/credentials"

    libc=$(scripts/dist/needed-glibc.sh "$program")
    command install -D -m 755 -t "$root/DEBIAN" packaging/debian/postinst packaging/debian/prerm
    echo /etc/postrider/environment >"$root/DEBIAN/conffiles"
    sed "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@LIBC@/$libc/" packaging/debian/control >"$root/DEBIAN/control"
    chmod -R go-w "$root"
    dpkg-deb --root-owner-group -Zgzip --build "$root" "$folder/postrider_${version}_$architecture.deb" >/dev/null
    echo "$folder/postrider_${version}_$architecture.deb"
}

# The program, the libraries that it is linked with, and root certificates: no shell and no package manager.
image() {
    command -v umoci >/dev/null || install umoci >&2 || { echo "Please install umoci: apt-get install umoci" >&2; exit 1; }
    local packages=$work/packages layout=$work/layout bundle=$work/bundle package file
    mkdir "$packages"
    download() { (cd "$packages" && apt-get download -qq -o APT::Sandbox::User=root libc6 libgcc-s1 ca-certificates >&2); }
    download || { apt_get update -qq && download; }
    for package in "$packages"/*.deb; do dpkg -x "$package" "$root"; done
    # Since Debian 13 the libraries are only below /usr, and another package has the links that the loader's path needs.
    for file in lib lib64; do
        [ -e "$root/$file" ] || [ ! -d "$root/usr/$file" ] || ln -s "usr/$file" "$root/$file"
    done
    mkdir -p "$root/etc/ssl/certs" "$root/tmp"
    chmod 1777 "$root/tmp"
    cat "$root"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
    rm -rf "$root"/usr/share/{doc,lintian,locale,man,ca-certificates} "$root"/usr/lib/*/gconv "$root/usr/sbin"
    mkdir -p "$root/usr/share/doc/postrider" && licences >"$root/usr/share/doc/postrider/copyright"
    echo 'nobody:x:65534:65534:nobody:/:/usr/sbin/nologin' >"$root/etc/passwd"

    umoci init --layout "$layout"
    umoci new --image "$layout:latest"
    umoci unpack --rootless --image "$layout:latest" "$bundle"
    cp -a "$root/." "$bundle/rootfs/"
    umoci repack --image "$layout:latest" "$bundle"
    # Health and metrics are for the pod's own network, because they have no login. For the admin page: docs/platforms.md.
    umoci config --image "$layout:latest" --config.entrypoint /usr/bin/postrider --config.cmd serve --config.user 65534:65534 \
        --config.env POSTRIDER_LISTEN=0.0.0.0:8642 --config.env POSTRIDER_ADMIN_PAGE=off --config.exposedports 8642/tcp \
        --config.stopsignal SIGTERM
    file=$folder/postrider_${version}_$architecture.oci.tar
    tar -C "$layout" -cf "$file" .
    echo "$file"
}

"$kind"
