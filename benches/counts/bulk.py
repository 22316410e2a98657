"""The commands that change many rows. Each leaves the input of the next one."""

from scim_sync import USER, id_of

from growth import Growth
from installation import Installation

BACKLOG = """
    deliveries make-due --channel webhook --owner {bulk}
    deliveries cancel --customer bulk --status pending --dry-run
    deliveries cancel --customer bulk --status pending --yes
    deliveries retry --customer bulk --status cancelled --yes
    deliveries cancel --channel webhook --owner {bulk} --status pending --yes
    webhooks replay bulk --since 1d --cancelled
    webhooks set bulk --url {peer}/moved --redirect-waiting {here}
    webhooks remove bulk
    deliveries make-due --channel email
    deliveries move email announcement --yes
    deliveries move announcement email --yes"""


def count_bulk_commands(here: Installation) -> None:
    for line in BACKLOG.strip().splitlines():
        here.command(line.strip(), Growth.BATCHES)
        here.vacuum()

    count_restore(here)
    count_scim(here)


def count_restore(here: Installation) -> None:
    # No database has the OID 0, so the channels seem to come from a dump.
    here.session.run("update postrider.channels set served_in[1] = 0")
    with here.meter.counting("restore: postrider migrate", Growth.BATCHES):
        here.run("migrate")
    here.vacuum()
    here.command("deliveries release --restored", Growth.BATCHES)


def count_scim(here: Installation) -> None:
    here.command("scim sync app {here}", Growth.BATCHES)
    here.command("scim sync app --read {here}", Growth.LOOP)
    here.command("scim sync app --resend {here}", Growth.BATCHES)

    # A tenth of the users is disabled while the changes of that resend wait.
    here.session.run(
        f"update postrider_identity.accounts set state = 'disabled' where id < '{id_of(USER, here.peers.users // 10)}'"
    )
    here.run("scim hold app")
    here.vacuum()
    with here.meter.counting("who may have access: postrider deliveries summary", Growth.READS):
        assert "may_have_access" in here.run("deliveries summary --json")
    here.run("scim release app")

    here.session.run("truncate postrider_identity.scim_links")
    here.peers.has_former_ids = True
    here.command("scim sync app --take-over --yes {here}", Growth.LOOP)
