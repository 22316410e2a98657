"""The routes for receivers and monitors: probes, the management and polling of streams, and unsubscribing."""

import base64
import json
import subprocess
import time

from client import Client
from installation import Installation

EVENTS_PER_POLL = 10
SESSION_REVOKED = "https://schemas.openid.net/secevent/caep/event-type/session-revoked"


def sign_access_token(here: Installation) -> str:
    def encode(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    now = int(time.time())
    header = {"alg": "RS256", "typ": "at+jwt"}
    claims = {"iss": here.peers.url, "aud": here.peers.url, "iat": now, "exp": now + 3600}
    claims |= {"sub": "receiver", "client_id": "receiver", "scope": "ssf.manage"}
    signed = ".".join(encode(json.dumps(part).encode()) for part in (header, claims))
    sign = ["openssl", "dgst", "-sha256", "-sign", str(here.folder / "rs.pem")]
    return f"{signed}.{encode(subprocess.check_output(sign, input=signed.encode()))}"


def count_public_routes(here: Installation) -> None:
    anyone = Client(here)
    for path in ("/health/live", "/health/ready", "/metrics", "/jwks.json", "/.well-known/ssf-configuration"):
        anyone.get(path)
    anyone.get("/unsubscribe/{unsubscribe}")
    anyone.post_form("/unsubscribe/{unsubscribe}", **{"List-Unsubscribe": "One-Click"})
    here.command("health --listen {listen}")
    here.command("top --once --listen {listen}")

    poller = Client(here, here.environment["POSTRIDER_SECRET_PEER"])
    poll = {"maxEvents": EVENTS_PER_POLL, "returnImmediately": True}
    tokens = poller.count("POST /ssf/poll/{polled}", poll).json()["sets"]
    assert len(tokens) == EVENTS_PER_POLL
    poller.count("POST /ssf/poll/{polled} with acknowledgements", poll | {"ack": list(tokens)})
    count_management(Client(here, f"Bearer {sign_access_token(here)}"))


def count_management(receiver: Client) -> None:
    delivery = {"method": "urn:ietf:rfc:8935", "endpoint_url": f"{receiver.here.peers.url}/managed"}
    settings = {"delivery": delivery, "events_requested": [SESSION_REVOKED]}
    stream = {"stream_id": receiver.count("POST /ssf/stream", settings).json()["stream_id"]}
    receiver.here.values["managed"] = stream["stream_id"]

    receiver.get("/ssf/stream")
    receiver.count("PATCH /ssf/stream", stream | {"description": "Spare"})
    receiver.count("PUT /ssf/stream", stream | settings)
    receiver.get("/ssf/status?stream_id={managed}")
    receiver.count("POST /ssf/verify", stream)
    receiver.count("POST /ssf/status", stream | {"status": "paused"})
    receiver.count("DELETE /ssf/stream?stream_id={managed}")
