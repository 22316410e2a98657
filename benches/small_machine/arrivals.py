"""Counts messages at the receiver and the relay, so that watching a run costs the database nothing."""

import base64
import json
import re
import threading
import time

from relay import Relay

RESET_PREFIX = "reset"
WEBHOOK_ID = re.compile(rb"\r\nwebhook-id: *(\S+)", re.IGNORECASE)
LOGOUT_CLAIMS = re.compile(rb"logout_token=[\w-]+\.([\w-]+)")


class Arrivals:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.clear()

    def clear(self) -> None:
        # Both hold the time of each message's first arrival.
        self.backlog: dict[str, float] = {}
        self.resets: dict[str, float] = {}
        self.repeats = 0

    def add(self, name: str) -> None:
        with self._lock:
            times = self.resets if name.startswith(RESET_PREFIX) else self.backlog
            if name in times:
                self.repeats += 1
            else:
                times[name] = time.monotonic()

    def add_request(self, request: bytes) -> None:
        if webhook := WEBHOOK_ID.search(request):
            self.add(webhook[1].decode())
        elif claims := LOGOUT_CLAIMS.search(request):
            # Each attempt signs a new token, but its subject stays.
            self.add(json.loads(base64.urlsafe_b64decode(claims[1] + b"=="))["sub"])


class CountingRelay(Relay):
    def __init__(self, arrivals: Arrivals) -> None:
        super().__init__()
        self._count = arrivals.add

    async def take(self, recipient: str) -> bytes:
        self._count(recipient)
        return await super().take(recipient)
