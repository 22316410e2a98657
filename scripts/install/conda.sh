# Functions for the install scripts: programs from conda-forge that Debian does not have. Source this file.
# shellcheck shell=bash

# Installs packages into a new folder. Fails if the machine has none of conda's installers.
from_conda_forge() { # folder, packages and options
    local installer
    installer=$(command -v micromamba || command -v mamba || command -v conda) || return 1
    echo "Installing ${*:2} from conda-forge into $1" >&2
    rm -rf "$1"
    "$installer" create --quiet --yes --override-channels --channel conda-forge --prefix "$1" "${@:2}" >&2 </dev/null
}
