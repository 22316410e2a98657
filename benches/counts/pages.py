"""The admin page and its forms. A round undoes its holds and removes its receivers, so it can be repeated."""

import re
from functools import partial

from client import Client, Response
from growth import Growth
from installation import PASSWORD, Installation

FLAT = """
    deliveries deliveries?status=failed deliveries?status=pending deliveries?q=quiet deliveries?q=user7@rcpt.example
    deliveries/{failed} replicas history channels/scim channels/webhook?owner={quiet}
    receivers/endpoint?owner={deep} receivers/client?owner=client-0 receivers/stream?owner={stream}
    receivers/destination?owner={destination}"""
# These report on all receivers, on all that waits, on a receiver's backlog, or on each mail of an announcement.
READS = """
    holds receivers receivers?q=quiet channels/webhook channels/email channels/webhook?owner={deep} deliveries?q=deep
    announcements/{announcement}"""


def read_field(page: Response, name: str) -> str:
    found = re.search(f'name="{name}" value="([^"]*)"', page.text)
    if not found:
        raise SystemExit(f"the page has no field {name}: {page.text[-2000:]}")
    return found[1]


def count_pages(here: Installation) -> None:
    browser = Client(here)
    browser.get("/admin/login")
    browser.post_form("/admin/login", name="admin", password=PASSWORD)
    browser.get("/admin", Growth.READS)
    browser.count("GET /admin in a second tab")
    for path in READS.split():
        browser.get(f"/admin/{path}", Growth.READS)
    for path in FLAT.split():
        browser.get(f"/admin/{path}")

    token = read_field(browser.request("GET /admin/holds"), "token")
    count_actions(browser, token)
    count_receivers(browser, token)
    browser.post_form("/admin/logout", token=token)


def count_actions(browser: Client, token: str) -> None:
    values = browser.here.values
    post = partial(browser.post_form, token=token)
    for action in ("retry", "send", "hold", "release", "cancel"):
        post(f"/admin/deliveries/{{failed}}/{action}")
    post("/admin/deliveries/{succeeded}/again")

    for action in ("hold", "release"):
        post("/admin/channels/webhook", act=action, owner=values["deep"])
        post("/admin/holds", act=f"{action}-mail")
    post("/admin/holds", act="hold", channel="webhook", owner="quiet")
    post("/admin/holds", act="release", channel="webhook", owner=values["quiet"])
    post("/admin/channels/webhook", act="send", owner=values["quiet"])
    post("/admin/channels/webhook", act="test", owner=values["quiet"])

    confirmation = browser.get("/admin/confirm?act=cancel-all&channel=webhook&owner={quiet}&status=pending")
    values["plan"] = read_field(confirmation, "plan")
    post("/admin/operations", plan=values["plan"])
    browser.get("/admin/operations/{plan}")
    post("/admin/operations/{plan}")


def count_receivers(browser: Client, token: str) -> None:
    here = browser.here
    post = partial(browser.post_form, token=token)
    generation = here.select("generation from postrider.webhook_endpoints where owner = 'quiet'")
    post("/admin/receivers/endpoint/rotate", owner=here.values["quiet"], generation=generation)

    url = f"{here.peers.url}/spare"
    for noun, table, column, fields in (
        ("endpoint", "postrider.webhook_endpoints", "owner", {"customer": "spare", "event_types": "*"}),
        ("client", "postrider_identity.oidc_clients", "id", {"id": "spare"}),
        (
            "stream",
            "postrider_identity.event_streams",
            "receiver",
            {"name": "spare", "audience": "spare", "events": "session-revoked"},
        ),
        ("destination", "postrider_identity.scim_destinations", "name", {"name": "spare", "authorization": "env:PEER"}),
    ):
        path = f"/admin/receivers/{noun}"
        post(path, url=url, **fields)
        owner = here.select(f"id from {table} where {column} = 'spare'")
        post(path, act="save", owner=owner, url=f"{url}/moved", stored_url=url, **fields)
        post(f"{path}/redirect", owner=owner)
        post(f"{path}/remove", owner=owner)
