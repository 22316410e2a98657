"""The messages of each channel, and the commands that wait for one."""

from collections.abc import Iterator

from scim_sync import USER, id_of

from growth import Growth
from installation import Installation
from meter import Job, wait_until

MESSAGES = 200
# Those of a busy channel. On a busy machine, a backlog can take so long that they outnumber its messages.
POLLS_PER_SECOND = 50
# Each call is made for `n` from 1 to MESSAGES, and for that account. A name begins with the channel.
CALLS = {
    "webhook": "send_webhook('customer-' || 100 + n % 10, 'invoice.paid', '[]')",
    "webhook, ordered": "send_webhook('ordered', 'invoice.paid', '[]')",
    "backchannel_logout": "log_out('user' || n, 'session', 'client-' || n % 10)",
    "email": "send_mail(array['new' || n || '@rcpt.example'], 'Hello', 'Hi')",
    "announcement": "send_mail(array['new' || n || '@rcpt.example'], 'Hello', 'Hi', bulk => true)",
    "ssf_push": "tell_streams('session-revoked', 'user' || n, session => 'session')",
    "scim": "put_account(id::text, handle, handle || '@rcpt.example', 'Ada {turn}')",
}
# The most statements that a message may run by itself, and not together with the others of its claim. Attempts
# share some reads only if they overlap, so the bounds of announcements and security events leave room for one.
MAX_OWN_STATEMENTS = dict.fromkeys(CALLS, 0) | {"webhook, ordered": 1, "announcement": 1, "ssf_push": 1, "scim": 8}
TESTS = (
    "test webhook quiet",
    "test email --to me@rcpt.example",
    "test logout --client client-0",
    "webhooks test quiet",
    "clients test client-0",
    "streams test siem",
    "scim test app",
)


def wait_until_sent(here: Installation, channel: str) -> None:
    # The fixture's backlog is due in hours, and a lease ends in less.
    due = f"""exists (select from postrider.deliveries where channel = '{channel}' and status = 'pending' and claimable
                         and ready_at < now() + interval '1 hour')"""
    wait_until(lambda: here.select(f"not {due}") == "t", f"the deliveries of {channel}")


def count_sending(here: Installation, name: str, recording: str, growth: Growth) -> None:
    channel = name.partition(",")[0]
    here.session.run("begin")
    here.select(recording)
    with here.meter.counting(f"send {name}", growth):
        here.session.run("commit")
        wait_until_sent(here, channel)


def count_messages(here: Installation, turn: int) -> None:
    for name, call in CALLS.items():
        wait_until_sent(here, name.partition(",")[0])
        accounts = f"generate_series(1, {MESSAGES}) n join postrider_identity.accounts on handle = 'user' || n"
        recording = f"count(postrider.{call.format(turn=turn)}) from {accounts}"
        count_sending(here, name, recording, Growth.TIMED)
    for line in TESTS:
        here.command(line, Growth.TIMED)


def find_loops(jobs: dict[str, Job]) -> Iterator[str]:
    """Finds the statements that each message runs by itself. They are more frequent than the polls."""
    for name, most in MAX_OWN_STATEMENTS.items():
        if job := jobs.get(f"send {name}"):
            least = max(MESSAGES * 0.9, job.counts.seconds * POLLS_PER_SECOND)
            if least > MESSAGES:
                print(f"send {name}: too slow to tell a statement of each message from the polls; run it again")

            own = sum(calls for calls in job.counts.calls.values() if calls >= least) / MESSAGES
            if round(own) > most:
                yield f"send {name}: {own:.1f} statements for each message, and at most {most} are allowed"


def count_large_group(here: Installation) -> None:
    """The group has all of the generated users but one. The destination would not show it, so its link goes again."""
    group = "postrider.group_id('staff')"
    here.session.run(
        f"""insert into postrider_identity.groups (id, external_id, name) values ({group}, 'staff', 'Unsent');
            insert into postrider_identity.group_members
            select {group}, id from postrider_identity.accounts where external_id is null and handle <> 'user0';
            analyze postrider_identity.group_members"""
    )
    count_sending(here, "scim, first copy of a large group", "postrider.put_group('staff', 'Staff')", Growth.BATCHES)
    joining = f"postrider.put_member('staff', '{id_of(USER, 0)}')"
    count_sending(here, "scim, one joins a large group", joining, Growth.BATCHES)

    here.session.run(
        f"""delete from postrider_identity.scim_links where subject = {group};
            delete from postrider_identity.groups where id = {group}"""
    )
