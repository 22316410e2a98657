#!/usr/bin/env bash
# The archiver of system.sh. For Windows, the crate cc copies the archive afterwards, so the file must exist.
set -euo pipefail
for argument in "$@"; do
    case $argument in
    -out:*) : >"${argument#-out:}" ;;
    esac
done
