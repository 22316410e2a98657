#!/usr/bin/env bash
# Prints the oldest glibc that a package may promise for a program: scripts/dist/needed-glibc.sh PROGRAM. It is the
# newest version among the program's symbols, and at least 2.28, because no older one is tested.
set -euo pipefail
{ echo GLIBC_2.28 && readelf --version-info "$1"; } | grep -oE 'GLIBC_2\.[0-9]+' | sort -V | tail -1 | cut -d_ -f2
