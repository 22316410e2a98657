"""Runs the jobs that need `serve`. Each runs in several rounds, so that the meter can remove the background work."""

import re

from api import count_api
from growth import Growth
from installation import Installation
from messages import count_large_group, count_messages
from meter import wait_until
from pages import count_pages
from public import count_public_routes

ROUNDS = 2
POLLED_EVENTS = 1000


def count_senders(here: Installation) -> None:
    with here.serving():
        for turn in range(ROUNDS):
            count_messages(here, turn)
        count_large_group(here)
        here.command("admin-link --listen {listen}", Growth.TIMED)


def count_routes(here: Installation) -> None:
    send_announcement(here)
    # Only the polled stream keeps these events.
    here.select(
        f"""count(postrider.tell_streams('session-revoked', 'user' || n, session => 'session'))
              from generate_series(1, {POLLED_EVENTS * here.scale}) n"""
    )
    here.run("deliveries cancel --channel ssf_push --status pending --yes")
    here.vacuum()

    token = here.run("tokens add backend --allow events,mail,tokens")
    with here.serving("--send off --admin-credentials admins"):
        for _ in range(ROUNDS):
            count_api(here, token)
            count_pages(here)
            count_public_routes(here)


def send_announcement(here: Installation) -> None:
    """Sends the start of one, for its page and for a link to unsubscribe."""
    here.command("announce --subject Moved --text-file text --yes", Growth.BATCHES)
    with here.serving():
        wait_until(lambda: b"Subject: Moved" in here.relay.last_message, "the announcement")
    here.run("deliveries cancel --channel announcement --status pending --yes")

    (link,) = re.findall(r"List-Unsubscribe:\s*<.*?/unsubscribe/([^>]+)>", here.relay.last_message.decode())
    here.values["unsubscribe"] = link
    here.values["announcement"] = here.select("id from postrider_identity.announcements")
