"""The command `postrider` of a wheel without the program: runs the one on the PATH, or says how to get it."""

import os
import platform
import shutil
import sys

# A file on the PATH may lead back here, as pyenv's shims do. This variable lists those that were tried.
_TRIED = "_POSTRIDER_TRIED"


def main() -> None:
    tried = [*os.environ.get(_TRIED, "").split(os.pathsep), os.path.realpath(sys.argv[0])]
    # The program does not run on Windows, so a command of that name is another launcher.
    for folder in os.get_exec_path() if os.name == "posix" else []:
        program = shutil.which("postrider", path=folder)
        if program and (real := os.path.realpath(program)) not in tried:
            try:
                os.execve(program, [program, *sys.argv[1:]], os.environ | {_TRIED: os.pathsep.join([*tried, real])})
            except OSError as error:
                sys.exit(f"error: cannot run {program}: {error.strerror}")
    sys.exit(
        f"error: this package has no program for {sys.platform}-{platform.machine()}. "
        "Get it with `cargo install --locked --git URL postrider`, where URL is Postrider's repository, "
        "or without Rust as its docs/install.md says."
    )
