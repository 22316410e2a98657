#!/usr/bin/env bash
# Packs a built program into the files of a release, and writes their checksums: scripts/dist/dist.sh PROGRAM FOLDER
# [KIND...]. The kinds are python, node, archive, deb and image; the default is all. docs/install.md describes the
# files. A program for another processor gets no deb and no image, because those take this machine's architecture and
# libraries.
set -euo pipefail
program=$(realpath "$1")
mkdir -p "$2"
folder=$(realpath "$2")
shift 2
cd "$(dirname "$0")/../.."
. scripts/dist/processor.sh
processor=$(processor_of "$program")
kinds=(python node archive)
if is_native "$program"; then kinds+=(deb image); else scripts/install/dist-tools.sh "$processor" >&2; fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
copy_stripped "$program" "$work/postrider"
[ ! -e "$program.notices" ] || cp "$program.notices" "$work/postrider.notices"
program=$work/postrider

if ! run_program "$program" migrate --print-sql | cmp --silent - packaging/python/postrider/django/schema.sql; then
    echo "dist.sh: the program has another schema than the package for Python; build it again, or run make schema" >&2
    exit 1
fi

[ $# != 0 ] || set -- "${kinds[@]}"
for kind in "$@"; do
    case $kind in
    python | node)
        library=$(scripts/dist/build-packages.sh "$folder" "$kind")
        echo "$library"
        python3 scripts/dist/add_program.py "$library" "$program" "$(scripts/dist/needed-glibc.sh "$program")" "$processor"
        ;;
    archive | deb | image) scripts/dist/package.sh "$kind" "$program" "$folder" ;;
    *) echo "dist.sh: there is no kind $kind; name python, node, archive, deb or image" >&2 && exit 1 ;;
    esac
done >"$work/files"

cd "$folder"
mapfile -t files < <(sed 's|.*/||' "$work/files")
sha256sum "${files[@]}" >SHA256SUMS
stat --format '%10s  %n' "${files[@]}" SHA256SUMS
