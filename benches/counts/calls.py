"""The SQL functions that a host calls in its own transaction."""

from scim_sync import USER, id_of

from installation import Installation

CALLS = """
    send_webhook('quiet', 'invoice.paid', '[]')
    send_webhook('deep', 'invoice.paid', '[]')
    send_webhook('ordered', 'invoice.paid', '[]')
    send_mail(array['user7@rcpt.example'], 'Hello', 'Hi')
    send_mail(array['user7@rcpt.example'], 'Hello', 'Hi', dedup_key => 'code', replace => true)
    send_mail(array['user7@rcpt.example'], 'Hello', 'Hi', bulk => true)
    log_out('{account}', 'session')
    log_out_client('shop', '{peer}/logout', '{account}')
    tell_streams('session-revoked', '{account}', session => 'session')
    put_account('new', 'new', 'new@rcpt.example')
    put_account('{account}', 'user7', 'other@rcpt.example')
    remove_account('{account}')
    put_group('team', 'Renamed')
    put_member('team', '{account}')
    remove_member('team', '{member}')
    remove_group('team')
    results(array['{failed}'::uuid])
    erase('{account}', 'user7@rcpt.example')
    erase('nobody', 'nobody@rcpt.example')"""


def count_calls(here: Installation) -> None:
    here.values |= {"account": id_of(USER, 7), "member": id_of(USER, 9)}
    here.select("postrider.put_group('team', 'Team')")
    here.select(f"postrider.put_member('team', '{here.values['member']}')")

    here.session.run("set client_min_messages = warning")

    # The first round also fills the session's caches.
    for _ in range(2):
        for call in map(str.strip, CALLS.strip().splitlines()):
            with here.meter.counting(f"select {call}"):
                here.session.run(f"begin; select postrider.{call.format_map(here.values)}; rollback")
    here.select("postrider.remove_group('team')")
