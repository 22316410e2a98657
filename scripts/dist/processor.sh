# Functions for the packing scripts: handle a program that may be built for another processor. Source this file.
# shellcheck shell=bash

# Prints the name that `uname -m` has for the program's processor.
processor_of() { # program
    case $(LC_ALL=C readelf --file-header "$1") in
    *AArch64*) echo aarch64 ;;
    *X86-64*) echo x86_64 ;;
    *) uname -m ;;
    esac
}

is_native() { [ "$(processor_of "$1")" = "$(uname -m)" ]; }

copy_stripped() { # program, copy
    if is_native "$1"; then strip -o "$2" "$1"; else "$(processor_of "$1")-linux-gnu-strip" -o "$2" "$1"; fi
}

run_program() { # program, arguments
    local processor
    processor=$(processor_of "$1")
    if is_native "$1"; then "$@"; else "qemu-$processor" -L "/usr/$processor-linux-gnu" "$@"; fi
}
