"""Sends steady mail for two minutes with access tokens that last 10 s. Each mail needs a login.

usage: make short-tokens [PROGRAM=FILE]
"""

import asyncio
import base64
import json
import os
import re
import secrets
import ssl
import subprocess
import sys
import tempfile
import time
from contextlib import AsyncExitStack, closing
from dataclasses import dataclass, field

from relay import Relay
from replicas import ask, start

TOKEN_SECONDS: int = 10
MAILS_PER_SECOND: int = 5
MAILS: int = 120 * MAILS_PER_SECOND


@dataclass
class Issuer:
    expiries: dict[str, float] = field(default_factory=dict)

    async def start(self, certificate: str) -> str:
        """Writes its certificate to this file, and returns the token URL."""
        names = ["-subj", "/CN=issuer", "-addext", "subjectAltName=IP:127.0.0.1"]
        command = ["openssl", "req", "-x509", "-nodes", *names, "-keyout", f"{certificate}.key", "-out", certificate]
        await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, f"{certificate}.key")
        server = await asyncio.start_server(self.issue, "127.0.0.1", 0, ssl=tls)
        return f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}/token"

    async def issue(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            length = re.search(rb"content-length: (\d+)", await reader.readuntil(b"\r\n\r\n"))
            await reader.readexactly(int(length[1]) if length else 0)
            token = secrets.token_urlsafe(1500)
            self.expiries[token] = time.monotonic() + TOKEN_SECONDS
            await asyncio.sleep(0.1)
            body = json.dumps({"token_type": "Bearer", "expires_in": TOKEN_SECONDS, "access_token": token})
            writer.write(f"HTTP/1.1 200 OK\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())

    def accepts_login(self, line: str) -> bool:
        token = base64.b64decode(line.split()[2]).decode().partition("auth=Bearer ")[2].rstrip("\x01")
        return self.expiries.get(token, 0) > time.monotonic()


async def main(program: str) -> None:
    issuer = Issuer()
    relay = Relay(accepts_login=issuer.accepts_login, hangs_up=True)
    async with asyncio.timeout(300), AsyncExitStack() as stack:
        certificate = stack.enter_context(tempfile.TemporaryDirectory()) + "/issuer.pem"
        url = (await relay.start()).replace("://", "://post:secret@")
        url += f"?token-url={await issuer.start(certificate)}&client-id=idp"
        psql = await start(stack, program, 1, "--smtp-url", url, "--extra-roots", certificate)
        began = time.monotonic()
        for number in range(MAILS):
            await asyncio.sleep(began + number / MAILS_PER_SECOND - time.monotonic())
            await ask(psql, f"select count(postrider.send_mail('{{reset{number}@rcpt.example}}', 'Reset', 'Link'))")
        while await ask(psql, "select count(*) from postrider.deliveries where status = 'pending'"):
            await asyncio.sleep(0.1)
        failed = await ask(psql, "select sum(attempt - (status = 'succeeded')::int) from postrider.deliveries")
    print("| mails accepted | failed attempts | refused logins | fetches |", "| --- " * 4 + "|", sep="\n")
    print(f"| {len(relay.arrivals)} of {MAILS} | {failed} | {relay.refusals} | {len(issuer.expiries)} |")


asyncio.run(main(os.path.abspath(sys.argv[1])))
