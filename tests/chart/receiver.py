"""An HTTPS server on 127.0.0.1 that accepts and keeps webhooks and logout tokens."""

import base64
import hmac
import http.server
import json
import ssl
import threading
import time
import urllib.parse
from dataclasses import dataclass
from pathlib import Path

from cluster import Json, certificate


@dataclass
class Request:
    path: str
    headers: dict[str, str]
    body: str

    def is_signed_with(self, secret: str) -> bool:
        """Verifies a webhook as Standard Webhooks says."""
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.{self.body}"
        digest = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), signed.encode(), "sha256")
        return f"v1,{base64.b64encode(digest).decode()}" in self.headers["webhook-signature"].split()

    def claims(self) -> Json:
        """Reads a logout token."""
        (token,) = urllib.parse.parse_qs(self.body)["logout_token"]
        return dict(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "==")))


class Receiver:
    def __init__(self, folder: Path) -> None:
        self.roots, key = certificate(folder, "receiver")
        requests: list[Request] = []
        self._requests = requests

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["content-length"])).decode()
                requests.append(Request(self.path, {name.lower(): text for name, text in self.headers.items()}, body))
                # Attempts are under way when a pod is told to stop.
                time.sleep(0.1)
                self.send_response(200)
                self.send_header("content-length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.roots, key)
        # Many connections can come at once, so let them queue, and leave each handshake to its own thread.
        server.socket.listen(1024)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.url = f"https://127.0.0.1:{server.server_port}"

    def got(self, path: str) -> list[Request]:
        return [request for request in self._requests if request.path == path]
