"""The HTTPS server of all receivers. It accepts everything, and keeps no change."""

import json
import socket
import uuid
from pathlib import Path

from scim_sync import REMOTE_USER, Answering, Destination, id_of


class Peers(Destination):
    """The SCIM destination of `make scim-sync`, which also takes messages and has the issuer's keys."""

    def __init__(self, users: int, folder: Path) -> None:
        super().__init__(users, folder)
        self.RequestHandlerClass = Accepting
        self.socket.listen(socket.SOMAXCONN)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.jwks = ""

    def answer(self, target: str) -> str:
        if target == "/jwks":
            return self.jwks
        if target.endswith("/ServiceProviderConfig"):
            return json.dumps({"patch": {"supported": True}, "filter": {"supported": True}})
        if "filter=" in target:
            return json.dumps({"totalResults": 0, "Resources": []})
        return super().answer(target)

    def handle_error(self, request: object, client_address: object) -> None:
        """`serve` drops its connections when it stops."""


class Accepting(Answering):
    def do_POST(self) -> None:
        body = self._read_body()
        if not self.path.startswith("/v2/"):
            return self._respond(202)
        # A random number keeps the new id apart from those of the generated resources.
        self._respond(201, json.dumps(json.loads(body) | {"id": id_of(REMOTE_USER, uuid.uuid4().int >> 32)}).encode())

    def do_PATCH(self) -> None:
        self._read_body()
        self._respond(204)

    def _read_body(self) -> bytes:
        return self.rfile.read(int(self.headers["content-length"]))

    def _respond(self, status: int, body: bytes = b"") -> None:
        self.wfile.write(b"HTTP/1.1 %d OK\r\ncontent-length: %d\r\n\r\n%s" % (status, len(body), body))
