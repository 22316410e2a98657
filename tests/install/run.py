"""Installs Postrider as a stranger would, outside the checkout: from its packages, and from a git URL.

Each time, the installed program and a new crate must deliver a logout token, and the README's example an e-mail.
`make test-install` runs this. It builds without optimization, and keeps the dependencies in target/install.

With `--readme`, it tries only the README's example, on the working tree. CARGO_TARGET_DIR can then name another folder.
"""

import argparse
import base64
import contextlib
import http.server
import itertools
import json
import os
import queue
import re
import shutil
import socket
import socketserver
import ssl
import subprocess
import tarfile
import tempfile
import threading
import time
import tomllib
import urllib.parse
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / "target" / "install"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
ISSUER = "https://idp.example"
LOOPBACK = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"]


def run(*command, **options):
    subprocess.run([str(word) for word in command], check=True, **options)


class Receiver:
    """An application that takes logout tokens over HTTPS."""

    def __init__(self, folder):
        self.roots, key = folder / "receiver.pem", folder / "receiver.key"
        request = "req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=receiver"
        extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        run("openssl", *request.split(), *extensions.split(), "-keyout", key, "-out", self.roots, capture_output=True)
        self.tokens = tokens = queue.Queue()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                form = urllib.parse.parse_qs(self.rfile.read(int(self.headers["content-length"])).decode())
                self.send_response(200)
                self.send_header("content-length", "0")
                self.end_headers()
                tokens.put(form["logout_token"][0])

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.roots, key)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.uri = f"https://127.0.0.1:{server.server_port}/logout"

    def expect_logout(self, sender):
        payload = self.tokens.get(timeout=60).split(".")[1]
        claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
        assert (claims["iss"], claims["aud"]) == (ISSUER, "shop"), claims
        print(f"ok: {sender} delivered the logout token {claims['jti']}", flush=True)


@contextlib.contextmanager
def relay(mails: queue.Queue[bytes]) -> Iterator[str]:
    """Yields the URL of an SMTP relay that accepts every mail."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.wfile.write(b"220 relay\r\n")
            for command in self.rfile:
                if command == b"DATA\r\n":
                    self.wfile.write(b"354 go on\r\n")
                    mails.put(b"".join(itertools.takewhile(lambda line: line != b".\r\n", self.rfile)))
                self.wfile.write(b"221 bye\r\n" if command == b"QUIT\r\n" else b"250 ok\r\n")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"smtp+plain://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def new_database(name):
    cluster = os.environ["POSTRIDER_TEST_DATABASE_URL"]
    run("psql", cluster, "--quiet", "--command", f"create database {name}")
    return cluster.replace("/postgres?", f"/{name}?")


def examples(language: str, page: str) -> list[str]:
    return re.findall(rf"^```{language}\S*\n(.*?)^```", (ROOT / page).read_text(), re.M | re.S)


def example(language, page="docs/embedding.md"):
    """The page's first block of code in this language."""
    return examples(language, page)[0]


def try_program(way, folder, receiver, install):
    run("cargo", "install", "--quiet", "--debug", "--root", folder, *install, cwd=folder)
    delivers(way, folder, receiver, [folder / "bin" / "postrider"])


def delivers(way, folder, receiver, program):
    options = {"cwd": folder, "env": os.environ | {"DATABASE_URL": new_database(f"program_{way}")}}
    run(*program, "--version", **options)
    run(*program, "migrate", **options)
    run(*program, "keys", "generate", "signing.pem", **options)
    run(*program, "clients", "add", "shop", "--logout-uri", receiver.uri, *LOOPBACK, **options)
    settings = ["--issuer", ISSUER, "--signing-key", "signing.pem", "--listen", "127.0.0.1:0", *LOOPBACK]
    with subprocess.Popen([*program, "serve", *settings], **options) as serve:
        try:
            log_out = "select postrider.log_out('ada', session => 's1')"
            run("psql", options["env"]["DATABASE_URL"], "--output", os.devnull, "--command", log_out)
            receiver.expect_logout(f"the program from {way}")
        finally:
            serve.terminate()


def new_crate(crate: Path, page: str, source: str, patch: str) -> Path:
    """Makes a crate of the page's first program, with no other dependencies than those that the page lists."""
    run("cargo", "new", "--quiet", "--vcs", "none", crate)
    manifest = (crate / "Cargo.toml").read_text().replace("[dependencies]\n", "")
    (crate / "Cargo.toml").write_text(manifest + example("toml", page).replace('git = "…"', source) + patch)
    (crate / "src" / "main.rs").write_text(example("rust", page))
    return crate


def try_library(way, folder, receiver, source, patch=""):
    try_readme(way, folder, source, patch)
    guide = new_crate(folder / "guide", "docs/embedding.md", source, patch)
    (guide / "src" / "bin").mkdir()
    shutil.copy(ROOT / "tests" / "install" / "host.rs", guide / "src" / "bin")
    run("cargo", "build", "--quiet", cwd=guide)
    variables = os.environ | {"DATABASE_URL": new_database(f"host_{way}"), "LOGOUT_URI": receiver.uri}
    variables |= {"POSTRIDER_ISSUER": ISSUER, "POSTRIDER_SIGNING_KEYS": "signing.pem"}
    with subprocess.Popen([TARGET / "debug" / "host"], cwd=folder, env=variables, stdin=subprocess.PIPE) as process:
        receiver.expect_logout(f"the library from {way}")
    assert process.returncode == 0


def try_readme(way: str, folder: Path, source: str, patch: str = "") -> None:
    crate = new_crate(folder / "shop", "README.md", source, patch)
    # The README's other examples get the same dependencies. Nothing calls them.
    others = "".join(examples("rust", "README.md")[1:])
    (crate / "src" / "lib.rs").write_text(f"#![allow(dead_code)]\n{others}")
    run("cargo", "build", "--quiet", cwd=crate)
    sends_a_reset(way, [Path(os.environ["CARGO_TARGET_DIR"], "debug", "shop")])


def sends_a_reset(way: str, program: list[Path]) -> None:
    mails: queue.Queue[bytes] = queue.Queue()
    with relay(mails) as url:
        variables = {
            "DATABASE_URL": new_database(f"readme_{way}"),
            "POSTRIDER_SEAL_KEY": os.urandom(32).hex(),
            "POSTRIDER_SMTP_URLS": url,
            "POSTRIDER_MAIL_FROM": "no-reply@shop.example",
        }
        [commands] = [block for block in examples("sh", "README.md") if "cargo run" in block]
        assert set(re.findall(r"\b([A-Z_]+)=", commands)) == set(variables), f"other variables in:\n{commands}"
        printed = subprocess.run(program, env=os.environ | variables, stdout=subprocess.PIPE, timeout=60, check=True)
        assert b"The relay has accepted the mail." in printed.stdout, printed.stdout
        assert b"Subject: Reset your password" in mails.get_nowait()
    print(f"ok: the README's example from {way} delivered a reset", flush=True)


def from_packages(folder, receiver):
    run("cargo", "package", "--quiet", "--locked", cwd=ROOT)
    for crate in ("postrider", "postrider-actors"):
        with tarfile.open(TARGET / "package" / f"{crate}-{VERSION}.crate") as package:
            package.extractall(folder, filter="data")
        print(f"ok: packaged {crate} {VERSION}", flush=True)
    main, actors = folder / f"postrider-{VERSION}", folder / f"postrider-actors-{VERSION}"
    # No registry has these packages, so the one finds the other by a patch.
    patch = f'postrider-actors.path = "{actors}"'
    try_program("packages", folder, receiver, ["--path", main, "--config", f"patch.crates-io.{patch}"])
    try_library("packages", folder, receiver, f'path = "{main}"', f"\n[patch.crates-io]\n{patch}\n")


def from_git(folder, receiver):
    run("git", "clone", "--quiet", "--bare", ROOT, folder / "postrider.git")
    url = (folder / "postrider.git").as_uri()
    try_program("git", folder, receiver, ["--locked", "--git", url, "postrider"])
    try_library("git", folder, receiver, f'git = "{url}"')


@contextlib.contextmanager
def stage():
    """Yields an empty folder, and a receiver that the program trusts."""
    with tempfile.TemporaryDirectory() as scratch, socket.socket(type=socket.SOCK_DGRAM) as name_server:
        # No URL has a host name, so nothing asks this server.
        name_server.bind(("127.0.0.1", 0))
        receiver = Receiver(Path(scratch))
        os.environ |= {
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{name_server.getsockname()[1]}",
            "POSTRIDER_EXTRA_ROOTS": str(receiver.roots),
        }
        yield Path(scratch), receiver


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--readme", action="store_true")
    is_readme_only = parser.parse_args().readme
    started = time.monotonic()
    target = Path(os.environ.get("CARGO_TARGET_DIR") or TARGET).resolve() if is_readme_only else TARGET
    os.environ |= {"CARGO_TARGET_DIR": str(target), "CARGO_INCREMENTAL": "0", "CARGO_PROFILE_DEV_DEBUG": "false"}
    with stage() as (scratch, receiver):
        if is_readme_only:
            try_readme("checkout", scratch, f'path = "{ROOT}"')
            return
        for way in (from_packages, from_git):
            folder = scratch / way.__name__
            folder.mkdir()
            # `cargo install --git` takes the build of an earlier commit for current. Dependencies stay.
            run("cargo", "clean", "--quiet", "--package", "postrider", "--package", "postrider-actors", cwd=ROOT)
            way(folder, receiver)
    print(f"All six delivered, in {time.monotonic() - started:.0f} s.")


if __name__ == "__main__":
    main()
