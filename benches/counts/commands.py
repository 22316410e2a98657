"""The commands that need no running `serve`."""

from growth import Growth
from installation import Installation

FLAT = """
    migrate
    deliveries list
    deliveries list --status failed
    deliveries list --status pending
    deliveries list --customer quiet
    deliveries list --to user7@rcpt.example
    deliveries list --to @rcpt.example
    deliveries list --reference {failed}
    deliveries list --message-id none@idp.example
    deliveries list --subject user7 --channel backchannel_logout
    deliveries list --subject user7 --channel email
    deliveries list --key none --status pending
    deliveries show {failed}
    deliveries explain {failed}
    deliveries retry {failed}
    deliveries cancel {failed}
    deliveries hold --all-mail
    deliveries release --all-mail
    history
    tokens add spare
    tokens revoke spare
    webhooks list --name quiet
    webhooks secret quiet
    webhooks rotate quiet
    webhooks add --customer spare --url {peer}/spare {here}
    webhooks set spare --description Spare
    webhooks remove spare
    clients list
    clients add spare --url {peer}/spare {here}
    clients set spare --name Spare
    clients hold spare
    clients release spare
    clients remove spare
    streams list
    streams add --name spare --audience spare --url {peer}/spare {here}
    streams set spare --audience other
    streams hold spare
    streams release spare
    streams pause spare
    streams resume spare
    streams verify spare
    streams disable spare
    streams remove spare
    scim add --name spare --url {peer}/spare --authorization env:PEER {here}
    scim set spare --method put
    scim hold spare
    scim release spare
    scim remove spare
    webhooks hold deep
    deliveries list --account user8
    erase --address user8@rcpt.example --dry-run
    erase --address nobody@rcpt.example --yes"""

READS = (
    # These report on all receivers, or on all that waits.
    "deliveries summary --json",
    "deliveries owners --channel webhook",
    "deliveries held",
    "doctor",
    "audit",
    "webhooks list",
    "scim list",
    "tokens list",
    # No index has an endpoint's backlog in the order of a list, or a period's deliveries by status.
    "deliveries list --customer deep",
    "webhooks release deep",
    "deliveries list --since 5d --until 4d",
    # These filters have no index, which would cost each message.
    "deliveries list --error 404",
    "history --author nobody",
    # The customer has a growing number of endpoints.
    "deliveries hold --channel webhook --owner chain",
    "deliveries summary",
    "deliveries release --channel webhook --owner chain",
)

LOOPS = (
    # No index has the event types, the subjects of webhooks, or the ordering keys of finished deliveries.
    "deliveries list --event-type none",
    "deliveries list --subject user7",
    "deliveries list --key none",
    # It is rare, and takes a transaction for each endpoint.
    "webhooks reseal",
)


def count_commands(here: Installation) -> None:
    for line in FLAT.strip().splitlines():
        here.command(line.strip())
    for line in READS:
        here.command(line, Growth.READS)
    for line in LOOPS:
        here.command(line, Growth.LOOP)
