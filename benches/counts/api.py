"""The routes of the HTTP API. A round undoes its holds and removes its receivers, so it can be repeated."""

from client import Client
from growth import Growth
from installation import Installation

API = "/api/v1"
LISTS = """
    deliveries deliveries?status=failed deliveries?status=pending deliveries?customer=quiet
    deliveries?to=user7@rcpt.example deliveries?reference={failed} deliveries/{failed}
    endpoints endpoints?customer=quiet endpoints/{deep} endpoints/{quiet}/secret
    endpoints/{quiet}/deliveries endpoints/{deep}/deliveries?status=failed
    clients clients/client-0 clients/client-0/deliveries streams streams/{stream}
    destinations destinations/{destination} destinations/{destination}/deliveries tokens"""
# These read all that waits, or all that a receiver has not accepted.
READS = ("summary", "deliveries?customer=deep", "endpoints/{deep}/deliveries", "streams/{stream}/deliveries")


def count_api(here: Installation, token: str) -> None:
    backend = Client(here, f"Bearer {token}")
    for path in READS:
        backend.get(f"{API}/{path}", Growth.READS)
    for path in LISTS.split():
        backend.get(f"{API}/{path}")

    count_customer(backend)
    count_messages(backend)
    count_receivers(backend)


def count_customer(backend: Client) -> None:
    token = backend.count(f"POST {API}/tokens", {"customer": "quiet"}).json()
    customer = Client(backend.here, f"Bearer {token['token']}", "as a customer")
    for path in ("deliveries", "deliveries?status=failed", "endpoints"):
        customer.get(f"{API}/{path}")

    backend.here.values["token"] = token["id"]
    backend.count(f"DELETE {API}/tokens/{{token}}")


def count_messages(backend: Client) -> None:
    values = backend.here.values
    event = {"customer": "quiet", "event_type": "invoice.paid", "data": {}}
    backend.count(f"POST {API}/events", event)
    backend.count(f"POST {API}/mail", {"recipients": ["user7@rcpt.example"], "subject": "Hello", "text": "Hi"})
    backend.count(f"POST {API}/deliveries/{{succeeded}}/send-again")
    backend.count(f"POST {API}/deliveries/{{failed}}/retry")
    backend.count(f"POST {API}/deliveries/{{failed}}/cancel")
    backend.count(f"POST {API}/endpoints/{{quiet}}/replay", {"since": "2020-01-01T00:00:00Z"})
    for path in ("endpoints/{quiet}/rotate", "endpoints/{deep}/hold", "endpoints/{deep}/release"):
        backend.count(f"POST {API}/{path}")
    backend.count(f"POST {API}/mail/hold")
    backend.count(f"POST {API}/mail/release")

    plan = backend.count(f"POST {API}/plans?customer=quiet&status=pending", {"action": "cancel"})
    values["plan"] = plan.json()["id"]
    backend.count(f"POST {API}/plans/{{plan}}/run")
    backend.get(f"{API}/plans/{{plan}}")


def count_receivers(backend: Client) -> None:
    url = f"{backend.here.peers.url}/spare"
    for kind, settings, change in (
        ("endpoints", {"customer": "spare"}, {"description": "Spare"}),
        ("clients", {"id": "spare"}, {"name": "Spare"}),
        ("streams", {"name": "spare", "audience": "spare"}, {"audience": "other"}),
        ("destinations", {"name": "spare", "authorization": "env:PEER"}, {"method": "put"}),
    ):
        backend.here.values["new"] = backend.count(f"POST {API}/{kind}", {"url": url, **settings}).json()["id"]
        backend.count(f"PATCH {API}/{kind}/{{new}}", change)
        for action in ("test", "hold", "release"):
            backend.count(f"POST {API}/{kind}/{{new}}/{action}")
        backend.count(f"DELETE {API}/{kind}/{{new}}")
