"""Follows the manual's quick starts to a mail in the inbox.

The reader has no cargo and no database. Servers get ports that the system chooses.

usage: try_quick_starts.py [FOLDER]

    The reader is not root, and installs the files of `make dist` in place of the git URLs. Without FOLDER,
    TEST_PROGRAM is packed. pip and npm take all other packages from the downloads of scripts/install/quick-starts.sh.

usage: try_quick_starts.py --from-git

    The reader has TEST_PROGRAM, and installs the last commit as printed. pip and npm need their registries.
"""

import contextlib
import json
import os
import pwd
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True
from stage import PROGRAM, ROOT, TOOLS, run  # noqa: E402

DOWNLOADS = ROOT / "target/quick-starts"
PATIENCE = 180
IS_FROM_GIT = sys.argv[1:] == ["--from-git"]
FILES = {
    '"git+$REPO#subdirectory=packaging/python"': '"$DIST"/postrider_client-*manylinux*.whl',
    '"git+$REPO"': '"$DIST"/postrider-*-linux-*.tgz',
}
# The reader's folder, the page, the heading, and the start of the mail's subject.
QUICK_STARTS = [
    ("django", "python.md", "Django", "Test email"),
    ("fastapi", "python.md", "FastAPI", "Welcome"),
    ("node", "node.md", "Quick start with better-auth", "Verify your e-mail address"),
]
# The command that starts a server, its address in the manual, and the line that has its real address.
SERVERS = [
    ("postrider dev", "127.0.0.1:8642", r"listening on http://([\d.:]+\d)"),
    ("uvicorn main:app", "127.0.0.1:8000", r"running on http://([\d.:]+\d)"),
]
# Otherwise Django asks a name server for the domain of a Message-ID.
WITHOUT_LOOKUP = 'from django.core.mail.utils import DNS_NAME\nDNS_NAME._fqdn = "shop.test"\n'
READER = pwd.getpwnam("nobody") if os.geteuid() == 0 and not IS_FROM_GIT else None
AS_READER = {"user": READER.pw_uid, "group": READER.pw_gid, "extra_groups": []} if READER else {}
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def give(path: Path) -> None:
    if READER:
        run("chown", "-R", "--no-dereference", f"{READER.pw_uid}:{READER.pw_gid}", path)


def within_reach(program: Path, home: Path) -> Path:
    """The program, or that in a copy of its installation if it is in a folder that is closed to the reader."""
    program = program.resolve()
    if subprocess.run(["test", "-x", program], cwd="/", **AS_READER).returncode == 0:
        return program
    copy = home / f"own-{program.name}"
    shutil.copytree(program.parents[1], copy, symlinks=True, ignore=shutil.ignore_patterns("site-packages", "include"))
    return copy / program.relative_to(program.parents[1])


def prepare(home: Path) -> dict[str, str]:
    """Fills the reader's home, and returns the reader's variables."""
    assert DOWNLOADS.exists(), f"{DOWNLOADS} is missing: run scripts/install/test-peers.sh"
    shutil.copytree(DOWNLOADS, home / "downloads")
    (home / "bin").mkdir()
    (home / "bin/python3").symlink_to(within_reach(ROOT / "target/python-peers/newest/bin/python", home))
    for name in ("sh", "env", "curl", "node", "npm", "npx", "sha256sum", "basename", "uname"):
        (home / "bin" / name).symlink_to(within_reach(Path(shutil.which(name)), home))
    postgres = within_reach(Path(run(ROOT / "scripts/find-postgres.sh"), "postgres"), home)
    variables = from_git(home) if IS_FROM_GIT else from_files(home)
    give(home)
    ports = {"POSTRIDER_LISTEN": "127.0.0.1:0", "POSTRIDER_NAME_SERVER": "127.0.0.1:9", "UVICORN_PORT": "0"}
    return variables | ports | {"PATH": f"{home}/bin:{postgres.parent}", "PIP_COMPILE": "0"}


def from_git(home: Path) -> dict[str, str]:
    run("git", "clone", "--quiet", "--bare", ROOT, home / "postrider.git")
    for name in ("git", "sed"):
        (home / "bin" / name).symlink_to(shutil.which(name))
    (home / "bin/postrider").symlink_to(Path(PROGRAM).resolve())
    own = {name: value for name, value in os.environ.items() if not name.startswith(("DATABASE_URL", "POSTRIDER_"))}
    releases = str(ROOT / "tests/peers/python/newest.txt")
    return own | {"REPO": (home / "postrider.git").as_uri(), "PIP_CONSTRAINT": releases, "npm_config_audit": "false"}


def from_files(home: Path) -> dict[str, str]:
    if sys.argv[1:]:
        shutil.copytree(sys.argv[1], home / "dist")
    else:
        run(ROOT / "scripts/dist/dist.sh", PROGRAM, home / "dist", "python", "node", **TOOLS)
    return {
        "HOME": str(home),
        "TMPDIR": str(home),
        "DIST": f"{home}/dist",
        "PIP_CONFIG_FILE": os.devnull,
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": f"{home}/downloads/wheels",
        "npm_config_offline": "true",
        "npm_config_audit": "false",
        "npm_config_update_notifier": "false",
        "npm_config_cache": f"{home}/downloads/npm",
        # The cache is kept by URL.
        "npm_config_registry": run("npm", "config", "get", "registry"),
    }


class Reader:
    """Types blocks of the manual into terminals in one folder."""

    def __init__(self, folder: Path, variables: dict[str, str]) -> None:
        self.options = {"cwd": folder, "env": variables, "stdin": subprocess.DEVNULL, **AS_READER}
        self.folder, self.addresses = folder, {}
        self.logs: dict[str, Path] = {}

    def completed(self, block: str) -> subprocess.CompletedProcess[str]:
        for printed, real in self.addresses.items():
            block = block.replace(printed, real)
        return subprocess.run(["/bin/sh", "-ec", block], capture_output=True, text=True, **self.options)

    def types(self, block: str) -> None:
        done = self.completed(block)
        assert done.returncode == 0, f"{block}{done.stdout}{done.stderr}"

    def compares(self, transcript: str) -> None:
        """Each command begins with `$ `, and the lines below it are its output."""
        for step in re.split(r"^\$ ", transcript, flags=re.MULTILINE)[1:]:
            command, _, shown = step.partition("\n")
            done = self.completed(command)
            assert done.stdout.strip() == shown.strip(), f"{step}{done.stdout}{done.stderr}"

    def reads_in_dev(self, lines: str) -> None:
        deadline = time.monotonic() + PATIENCE
        while lines not in self.logs["127.0.0.1:8642"].read_text():
            assert time.monotonic() < deadline, f"dev does not say: {lines}"
            time.sleep(0.05)

    @contextlib.contextmanager
    def serves(self, block: str, printed: str, listens: str) -> Iterator[None]:
        with tempfile.NamedTemporaryFile() as log:
            streams = {"stdout": log, "stderr": log, "start_new_session": True}
            with subprocess.Popen(["/bin/sh", "-ec", block], **streams, **self.options) as shell:
                try:
                    deadline = time.monotonic() + PATIENCE
                    while not (found := re.search(listens, Path(log.name).read_text())):
                        assert shell.poll() is None and time.monotonic() < deadline, block
                        time.sleep(0.05)
                    self.addresses[printed], self.logs[printed] = found[1], Path(log.name)
                    yield
                except Exception as error:
                    error.add_note(Path(log.name).read_text())
                    raise
                finally:
                    end(shell)

    def saves(self, name: str, block: str) -> None:
        with open(self.folder / name, "a") as file:
            file.write(block + WITHOUT_LOOKUP * name.endswith("settings.py"))
        give(self.folder / name)

    def finds_mail(self, subject: str) -> None:
        deadline, inbox = time.monotonic() + PATIENCE, f"http://{self.addresses['127.0.0.1:8642']}/inbox/messages"
        while not (messages := json.load(DIRECT.open(inbox))):
            assert time.monotonic() < deadline, "the inbox stays empty"
            time.sleep(0.05)
        [mail] = messages
        assert (mail["kind"], mail["to"]) == ("mail", "ada@example.com") and mail["subject"].startswith(subject), mail


def end(shell: subprocess.Popen[bytes]) -> None:
    """Ends the shell's processes. The private PostgreSQL ends with `dev`."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(shell.pid, signal.SIGTERM)
    shell.wait(PATIENCE)


def follow(page: str, heading: str, subject: str, reader: Reader) -> None:
    section = (ROOT / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n##")[0]
    assert "The mail appears at <http://127.0.0.1:8642/>" in section, page
    for url, file in {} if IS_FROM_GIT else FILES.items():
        section = section.replace(url, file)
    with contextlib.ExitStack() as terminals:
        for words, language, block in re.findall(r"(.*?)^```(\w+)\n(.*?)^```", section, re.MULTILINE | re.DOTALL):
            server = next((server for server in SERVERS if block.rstrip().endswith(server[0])), None)
            if language == "console":
                reader.compares(block)
            elif language == "text":
                reader.reads_in_dev(block)
            elif language != "sh":
                reader.saves(re.findall(r"`([\w/]+\.(?:py|mjs))`", words)[-1], block)
            elif server:
                terminals.enter_context(reader.serves(block, *server[1:]))
            else:
                reader.types(block)
        reader.finds_mail(subject)


def without_the_program(reader: Reader) -> None:
    """The plain tarball installs, and its command says what is missing or runs the program on the PATH."""
    reader.types('npm install --prefix . "$DIST"/postrider-*[0-9].[0-9].tgz && node -e \'import("postrider")\'')
    done = reader.completed("npx postrider --version")
    assert done.returncode == 1 and "no program for linux" in done.stderr, done
    done = reader.completed('PATH="$PATH:$HOME/django/.venv/bin" npx postrider no-such-command')
    assert done.returncode == 2 and "unrecognized subcommand" in done.stderr, done


# The path of PostgreSQL's socket must be short.
with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as scratch:
    home = Path(scratch)
    home.chmod(0o755)
    variables = prepare(home)

    def reader_in(name: str) -> Reader:
        (home / name).mkdir(exist_ok=True)
        give(home / name)
        return Reader(home / name, variables)

    if not IS_FROM_GIT:
        reader_in("dist").types("sha256sum --check SHA256SUMS && ! command -v cargo && ! command -v postrider")
    # The lock file stands for the registry's choice of releases.
    shutil.copytree(home / "downloads/project", home / "node")
    for folder, page, heading, subject in QUICK_STARTS:
        started = time.monotonic()
        follow(page, heading, subject, reader_in(folder))
        print(f"ok: {page}, {heading}, in {time.monotonic() - started:.0f} s", flush=True)
    if not IS_FROM_GIT:
        without_the_program(reader_in("plain"))
