"""Measures the memory and the requests of `scim sync` at a destination with 10,000 and with 100,000 users.

usage: make scim-sync [PROGRAM=FILE] [USERS="N ..."]

It fails if a run takes more than 128 MiB, if the requests grow faster than the users, or if the sync finds other
differences than those that the destination has.
"""

import base64
import hashlib
import json
import os
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Iterable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

CLUSTER: str = os.environ["POSTRIDER_TEST_DATABASE_URL"]
MOST_MIB: int = 128
# The size of each group but the first, which has all users. One user of each was disabled at the destination.
TEAM: int = 100
USER, GROUP, ADDRESS, REMOTE_USER, REMOTE_GROUP = range(1, 6)
Resource = dict[str, Any]


def id_of(kind: int, number: int) -> str:
    return str(uuid.UUID(int=kind << 96 | number))


def user(number: int) -> Resource:
    """The attributes that Postrider sends."""
    name = f"user{number}"
    return {
        "externalId": id_of(USER, number),
        "userName": name,
        "displayName": name,
        "name": {"familyName": name, "givenName": name},
        "active": True,
        "emails": [{"primary": True, "type": "work", "value": f"{name}@rcpt.example"}],
    }


def group(number: int) -> Resource:
    return {"externalId": id_of(GROUP, number), "displayName": f"group{number}"}


def members(number: int, users: int) -> range:
    return range(users) if number == 0 else range((number - 1) * TEAM, number * TEAM)


class Destination(ThreadingHTTPServer):
    """Computes each page when it is asked for."""

    def __init__(self, users: int, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Answering)
        self.users, self.requests, self.has_former_ids = users, 0, False
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=destination"
        extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE -keyout key -out roots"
        subprocess.run([*request.split(), *extensions.split()], cwd=folder, check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "roots", folder / "key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def shown(self, endpoint: str, number: int) -> Resource:
        if endpoint == "Users":
            resource = user(number) | {"id": id_of(REMOTE_USER, number), "active": number % TEAM != 0}
        else:
            resource = group(number) | {"id": id_of(REMOTE_GROUP, number)}
        return resource | ({"externalId": f"00u{number:017}"} if self.has_former_ids else {})

    def answer(self, target: str) -> str:
        self.requests += 1
        url = urlsplit(target)
        endpoint, _, remote_id = url.path.removeprefix("/v2/").partition("/")
        if remote_id:
            number = uuid.UUID(remote_id).int & 0xFFFFFFFF
            listed = ",".join(f'{{"value":"{id_of(REMOTE_USER, one)}"}}' for one in members(number, self.users))
            return f'{json.dumps(self.shown(endpoint, number))[:-1]},"members":[{listed}]}}'
        query = parse_qs(url.query)
        first, count = int(query.get("startIndex", ["1"])[0]) - 1, int(query["count"][0])
        total = self.users if endpoint == "Users" else self.users // TEAM + 1
        page = [self.shown(endpoint, number) for number in range(first, min(first + count, total))]
        return json.dumps({"totalResults": total, "startIndex": first + 1, "Resources": page})


class Answering(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Destination

    def do_GET(self) -> None:
        body = self.server.answer(self.path).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%s" % (len(body), body))


def psql(url: str, statement: str, rows: Iterable[Iterable[str]] = ()) -> None:
    with subprocess.Popen(["psql", "-qX", "-c", statement, url], stdin=subprocess.PIPE, text=True) as process:
        assert process.stdin
        process.stdin.writelines("\t".join(row) + "\n" for row in rows)
    if process.returncode:
        raise SystemExit(f"psql has failed at: {statement}")


def digests(resource: Resource) -> str:
    """The content of a link, as a delivery writes it."""

    def digest(value: object) -> str:
        text = json.dumps(value, separators=(",", ":"), sort_keys=True)
        return base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode().rstrip("=")

    return json.dumps({name: digest(value) for name, value in resource.items()})


def fill(url: str, destination: str, users: int) -> None:
    def copy(table: str, rows: Iterable[Iterable[str]]) -> None:
        psql(url, f"copy postrider_identity.{table} from stdin", rows)

    def links() -> Iterator[list[str]]:
        for n in range(users):
            yield [destination, id_of(USER, n), "user", id_of(REMOTE_USER, n), digests(user(n)), "{}"]
        for n in groups:
            there = ",".join(id_of(REMOTE_USER, one) for one in members(n, users))
            yield [destination, id_of(GROUP, n), "group", id_of(REMOTE_GROUP, n), digests(group(n)), f"{{{there}}}"]

    groups = range(users // TEAM + 1)
    copy("accounts (id, handle)", ((id_of(USER, n), f"user{n}") for n in range(users)))
    addresses = ((id_of(ADDRESS, n), id_of(USER, n), f"user{n}@rcpt.example", "now", "t") for n in range(users))
    copy("email_addresses (id, account_id, address, verified_at, is_primary)", addresses)
    copy("groups (id, name)", ((id_of(GROUP, n), f"group{n}") for n in groups))
    memberships = ((id_of(GROUP, n), id_of(USER, one)) for n in groups for one in members(n, users))
    copy("group_members (group_id, account_id)", memberships)
    copy("scim_links (destination_id, subject, kind, remote_id, content, members)", links())
    psql(url, "analyze")


def measure(program: str, users: int, folder: Path, name_server: int) -> Iterator[tuple[str, int, float, float]]:
    """Yields the name, the requests, the MiB and the seconds of each case."""
    name, parts, server = f"scim_sync_{users}", urlsplit(CLUSTER), Destination(users, folder)
    url = f"{parts.scheme}://{parts.netloc}/{name}?{parts.query}"
    environment = {"DATABASE_URL": url, "POSTRIDER_SECRET_APP": "Bearer bench", "POSTRIDER_OPERATOR": "bench"}
    # The URL has an address, so nothing asks the name server.
    environment |= {"POSTRIDER_EXTRA_ROOTS": str(folder / "roots"), "POSTRIDER_NAME_SERVER": f"127.0.0.1:{name_server}"}
    here = ["--allow-network-for-tests-and-demos", "127.0.0.1/32"]

    def sync(case: str, expected: str, *flags: str) -> tuple[str, int, float, float]:
        server.requests, began = 0, time.monotonic()
        with (folder / "output").open("w") as output:
            process = subprocess.Popen([program, "scim", "sync", *flags, *here], env=environment, stdout=output)
            _, status, usage = os.wait4(process.pid, 0)
        summary = subprocess.check_output(["tail", "-n1", folder / "output"], text=True)
        if status or expected not in summary:
            raise SystemExit(f"{case}: expected '{expected}', and got: {summary}")
        return case, server.requests, usage.ru_maxrss / 1024, time.monotonic() - began

    psql(CLUSTER, f"create database {name}")
    try:
        subprocess.run([program, "migrate"], env=environment, check=True, capture_output=True)
        base = f"https://127.0.0.1:{server.server_port}/v2"
        add = [program, "scim", "add", "--name", "app", "--url", base, "--authorization", "env:APP", *here]
        destination = subprocess.run(add, env=environment, check=True, capture_output=True, text=True).stdout.strip()
        fill(url, destination, users)
        yield sync("--read", f"unmanaged: 0; changes to send: {users // TEAM};", "--read")
        psql(url, "truncate postrider_identity.scim_links")
        server.has_former_ids = True
        everything = f"unmanaged: 0; differences: {users + users // TEAM + 1};"
        yield sync("--take-over --dry-run", everything, destination, "--take-over", "--dry-run")
    finally:
        server.shutdown()
        psql(CLUSTER, f"drop database {name} with (force)")


def main() -> None:
    program, sizes = os.path.abspath(sys.argv[1]), [int(size) for size in sys.argv[2:]] or [10_000, 100_000]
    first: dict[str, int] = {}
    is_missed = False
    print("| flags | users | requests | memory | time |\n| --- | --- | --- | --- | --- |")
    for users in sizes:
        with tempfile.TemporaryDirectory() as folder, socket.socket(type=socket.SOCK_DGRAM) as names:
            names.bind(("127.0.0.1", 0))
            for case, requests, mib, seconds in measure(program, users, Path(folder), names.getsockname()[1]):
                print(f"| `{case}` | {users:,} | {requests:,} | {mib:.0f} MiB | {seconds:.0f} s |", flush=True)
                is_missed |= mib > MOST_MIB or requests * sizes[0] > first.setdefault(case, requests) * users
    sys.exit("a goal is missed" if is_missed else 0)


if __name__ == "__main__":
    main()
