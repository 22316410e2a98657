"""An HTTPS server on 127.0.0.1 that takes 100 ms to accept each request.

One thread plays all endpoints. If it falls behind, the replicas open more connections, and their handshakes slow it
further. So a connection must be cheap. This rules out asyncio, which fills a buffer of 256 KiB for each one.
"""

import os
import re
import resource
import selectors
import socket
import ssl
import subprocess
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from name_server import DOMAIN

ANSWER_SECONDS = 0.1
# An idle receiver also wakes up, so that it notices a wait for a core.
MAX_SLEEP_SECONDS = 0.05
# A shorter read could leave bytes in OpenSSL, where the selector does not see them.
MAX_TLS_RECORD_BYTES = 16384
HEAD = re.compile(rb"content-length: *(\d+).*?\r\n\r\n", re.IGNORECASE | re.DOTALL)


def raise_priority() -> None:
    """Lets this thread run before the measured processes, if the user has that right."""
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, -15)


class Receiver:
    def __init__(self, folder: Path, on_request: Callable[[bytes], None] = lambda _: None) -> None:
        self.roots, key = folder / "receiver.pem", folder / "receiver.key"
        self.answer_seconds = ANSWER_SECONDS
        self.requests = 0
        self.connections = 0
        # The longest delay of a response or another timer, in seconds.
        self.max_lag = 0.0
        self._on_request = on_request
        self._due_responses: deque[tuple[float, ssl.SSLSocket]] = deque()

        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=receiver"
        extensions = f"-addext subjectAltName=IP:127.0.0.1,DNS:*.{DOMAIN} -addext basicConstraints=CA:FALSE"
        command = [*request.split(), *extensions.split(), "-keyout", str(key), "-out", str(self.roots)]
        subprocess.run(command, check=True, capture_output=True)
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(self.roots, key)
        # Each connection pays for a whole handshake, as at a server that resumes no sessions.
        self._tls.num_tickets = 0

        # Four replicas open more connections than the usual limit of 1,024 files allows.
        _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=4096)
        self._listener.setblocking(False)
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._listener, selectors.EVENT_READ)
        self.port: int = self._listener.getsockname()[1]
        self.url = f"https://127.0.0.1:{self.port}"
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        raise_priority()
        while True:
            wake_at = time.monotonic() + MAX_SLEEP_SECONDS
            if self._due_responses:
                due_at, _ = self._due_responses[0]
                wake_at = min(wake_at, due_at)
            for ready, _events in self._selector.select(wake_at - time.monotonic()):
                if isinstance(ready.fileobj, ssl.SSLSocket):
                    self._read(ready.fileobj, ready.data)
                else:
                    self._accept()
                # A response frees a connection, so it must not wait for a whole burst of handshakes.
                self._respond()
            self._respond()
            self.max_lag = max(self.max_lag, time.monotonic() - wake_at)

    def _accept(self) -> None:
        with suppress(BlockingIOError, ConnectionError):
            while True:
                plain, _ = self._listener.accept()
                self.connections += 1
                plain.setblocking(False)
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                # The client may have left already.
                with suppress(OSError):
                    connection = self._tls.wrap_socket(plain, server_side=True, do_handshake_on_connect=False)
                    self._selector.register(connection, selectors.EVENT_READ, bytearray())

    def _read(self, connection: ssl.SSLSocket, request: bytearray) -> None:
        """The first reads also make the handshake. Its replies always fit into the socket's buffer."""
        try:
            received = connection.recv(MAX_TLS_RECORD_BYTES)
        except ssl.SSLWantReadError:
            return
        except OSError:
            received = b""
        if not received:
            self._selector.unregister(connection)
            connection.close()
            return
        request += received
        head = HEAD.search(request)
        if head and len(request) >= head.end() + int(head[1]):
            self._on_request(bytes(request))
            request.clear()
            self._due_responses.append((time.monotonic() + self.answer_seconds, connection))

    def _respond(self) -> None:
        while self._due_responses:
            due_at, connection = self._due_responses[0]
            if due_at > time.monotonic():
                return
            self._due_responses.popleft()
            self.requests += 1
            with suppress(OSError):
                connection.send(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
