"""A mail relay on 127.0.0.1 that takes 100 ms to accept each message, and keeps it."""

import email
import email.policy
import socketserver
import threading
import time
from email.message import EmailMessage


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    # Each replica can open all its connections at once.
    request_queue_size = 256


class Relay:
    def __init__(self) -> None:
        messages: list[EmailMessage] = []
        self.messages = messages

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                self.wfile.write(b"220 relay\r\n")
                for command in self.rfile:
                    if command.startswith(b"DATA"):
                        self.wfile.write(b"354 go on\r\n")
                        self.take_message()
                    self.wfile.write(b"221 bye\r\n" if command.startswith(b"QUIT") else b"250 ok\r\n")

            def take_message(self) -> None:
                text = b""
                for line in self.rfile:
                    if line == b".\r\n":
                        time.sleep(0.1)
                        messages.append(email.message_from_bytes(text, policy=email.policy.default))
                        return
                    text += line.removeprefix(b".")

        server = Server(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.url = f"smtp+plain://127.0.0.1:{server.server_address[1]}"
