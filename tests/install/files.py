"""Checks the files of `make dist`: each has the same program, it delivers on glibc 2.28, and pip picks the right wheel.

usage: files.py FOLDER
"""

import hashlib
import io
import json
import platform
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

from run import ROOT, VERSION, delivers, run, stage

DIST = Path(sys.argv[1]).resolve()


def only(pattern, folder=DIST):
    [file] = folder.glob(pattern)
    return file


def member(archive, ending):
    with tarfile.open(fileobj=io.BytesIO(archive)) as opened:
        [found] = [entry for entry in opened if entry.name.endswith(ending)]
        return opened.extractfile(found).read()


def layer_of_image():
    image = only("*.oci.tar").read_bytes()

    def blob(reference):
        return member(image, reference["digest"].replace(":", "/"))

    [manifest] = json.loads(member(image, "index.json"))["manifests"]
    [layer] = json.loads(blob(manifest))["layers"]
    return blob(layer)


def programs_and_notices():
    """Yields the program and the licences in each file that has them."""
    archive, tarball = only("*.tar.gz").read_bytes(), only("*-linux-*.tgz").read_bytes()
    yield member(archive, "postrider"), member(archive, "LICENSES")
    yield member(tarball, "/postrider"), member(tarball, "THIRD-PARTY-NOTICES")
    with zipfile.ZipFile(only("*manylinux_2_28_*.whl")) as wheel:
        name = f"postrider_client-{VERSION}"
        paths = f"{name}.data/scripts/postrider", f"{name}.dist-info/licenses/THIRD-PARTY-NOTICES"
        yield tuple(map(wheel.read, paths))
    for root in (subprocess.check_output(["dpkg-deb", "--fsys-tarfile", only("*.deb")]), layer_of_image()):
        yield member(root, "usr/bin/postrider"), member(root, "doc/postrider/copyright")


def pip_brings_the_program(system, folder):
    choice = ["--no-index", "--find-links", DIST, "--no-deps", "--only-binary", ":all:", "--platform", system]
    pip = [ROOT / "target/peers/bin/python", "-m", "pip", "install", "--quiet", "--root-user-action", "ignore"]
    run(*pip, *choice, "--target", folder / system, "postrider-client")
    assert (folder / system / "postrider/django/schema.sql").exists(), system
    command = folder / system / "bin/postrider"
    # A wheel without the program must have no command, because pip would overwrite an installed program.
    assert not command.exists() or command.read_bytes().startswith(b"\x7fELF"), system
    return command.exists()


def main():
    run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=DIST)
    assert len((DIST / "SHA256SUMS").read_text().splitlines()) == len(list(DIST.iterdir())) - 1
    programs, notices = zip(*programs_and_notices(), strict=True)
    assert len({hashlib.sha256(program).digest() for program in programs}) == 1
    assert all(b"aws-lc-sys" in text and b"tokio" in text for text in notices)
    assert b"libc6 (>= 2.28)" in subprocess.check_output(["dpkg-deb", "--field", only("*.deb"), "Depends"])
    assert f"{Path.home()}/.cargo".encode() not in programs[0]
    print(f"ok: {len(programs)} files have the same program of {len(programs[0])} bytes", flush=True)

    with stage() as (folder, receiver):
        processor = platform.machine()
        assert pip_brings_the_program(f"manylinux_2_28_{processor}", folder)
        for system in ("macosx_14_0_arm64", "win_amd64", f"musllinux_1_2_{processor}", f"manylinux2014_{processor}"):
            assert not pip_brings_the_program(system, folder), system
        print("ok: pip installs the library everywhere, and the program only where it runs", flush=True)

        run("tar", "-xf", only("*.tar.gz"), cwd=folder)
        libraries = only("*/sysroot/lib64", ROOT / "target/old-glibc")
        loader = [libraries / "ld-2.28.so", "--inhibit-cache", "--library-path", libraries]
        loaded = subprocess.check_output([*loader, "--list", folder / "postrider"], text=True)
        assert all(str(libraries) in line for line in loaded.splitlines() if "=>" in line), loaded
        delivers("dist", folder, receiver, [*loader, folder / "postrider"])


if __name__ == "__main__":
    main()
