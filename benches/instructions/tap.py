"""A proxy on 127.0.0.1 that keeps the prepared statements which its clients run, byte for byte."""

import socket
import threading
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from queue import SimpleQueue

from protocol import BIND, DATA_ROW, PARSE, QUERY, READY, STARTUP, SYNC, Message, read_message, statement_name


@dataclass(frozen=True)
class Statement:
    # The startup message, and each query with which the connection had changed its settings.
    setup: list[Message]
    parse: Message
    # The messages from Bind to Sync.
    execution: list[Message]
    rows: bytes

    def was_given(self, value: bytes) -> bool:
        return any(value in message.body for message in self.execution)


@dataclass
class Conversation:
    """The state of one connection. A request is what the client sends for one ReadyForQuery."""

    statements: list[Statement]
    unanswered: SimpleQueue[list[Message]] = field(default_factory=SimpleQueue)
    setup: list[Message] = field(default_factory=list)
    prepared: dict[bytes, Message] = field(default_factory=dict)

    def forward_requests(self, client: socket.socket, server: socket.socket) -> None:
        with suppress(OSError), client.makefile("rb") as stream:
            request = [read_message(stream, is_startup=True)]
            while True:
                if request[-1].kind in (STARTUP, QUERY, SYNC):
                    self.unanswered.put(request)
                    server.sendall(b"".join(map(bytes, request)))
                    request = []
                request.append(read_message(stream))
        with suppress(OSError):
            server.shutdown(socket.SHUT_RDWR)

    def forward_responses(self, client: socket.socket, server: socket.socket) -> None:
        with suppress(OSError), client, server, server.makefile("rb") as stream:
            rows = b""
            while True:
                message = read_message(stream)
                if message.kind == DATA_ROW:
                    rows += message.body
                elif message.kind == READY:
                    self.keep(self.unanswered.get(), rows)
                    rows = b""
                client.sendall(bytes(message))

    def keep(self, request: list[Message], rows: bytes) -> None:
        for position, message in enumerate(request):
            if message.kind == STARTUP or (message.kind == QUERY and message.body.lstrip().startswith(b"set ")):
                self.setup.append(message)
            elif message.kind == PARSE:
                self.prepared[statement_name(message)] = message
            elif message.kind == BIND:
                parse = self.prepared[statement_name(message)]
                self.statements.append(Statement(list(self.setup), parse, request[position:], rows))


class Tap:
    """It runs until the process ends. Clients must not ask for TLS."""

    def __init__(self, server_socket: Path) -> None:
        # In the order of their responses.
        self.statements: list[Statement] = []
        self._server_socket = server_socket
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            client, _ = self._listener.accept()
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            server = socket.socket(socket.AF_UNIX)
            server.connect(str(self._server_socket))

            conversation = Conversation(self.statements)
            for forward in (conversation.forward_requests, conversation.forward_responses):
                threading.Thread(target=forward, args=[client, server], daemon=True).start()
