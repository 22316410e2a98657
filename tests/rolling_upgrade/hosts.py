"""Hosts that log in until they are stopped, each in one session that outlives the migration."""

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from meters import Session
from processes import eventually

HOSTS = 4
ACCOUNTS = 16
# Between two logins of a host, in seconds. An ordered endpoint takes under ten messages a second, and must keep up.
PAUSE = 0.1
TABLE = f"create table accounts as select generate_series(1, {ACCOUNTS}) as id, 0 as logins"
# A login has a name such as 7.31, the 31st of account 7. The lock on the account makes that the commit order.
NAME = "(select id || '.' || logins from accounts where id = $1)"
# They are prepared, as drivers do it, so the migration changes functions that these sessions have plans for.
STATEMENTS = {
    "touch": "update accounts set logins = logins + 1 where id = $1",
    "webhook": f"select postrider.send_webhook($1::text, 'user.login', jsonb_build_object('login', {NAME}))",
    "mail": f"select postrider.send_mail(array[$1 || '@rcpt.example'], subject => {NAME}, text => 'A new login.')",
    "logout": f"select postrider.log_out($1::text, session => {NAME})",
}


class Hosts:
    def __init__(self, url: str) -> None:
        self.seconds: list[float] = []
        self._stopping = threading.Event()
        threads = ThreadPoolExecutor(HOSTS)
        self._hosts = [threads.submit(self._log_in, url) for _ in range(HOSTS)]

    def _log_in(self, url: str) -> None:
        with closing(Session(url)) as session:
            # A login that waits this long for a lock is harmed, so let it fail.
            session.run("set lock_timeout = '1s'")
            for name, statement in STATEMENTS.items():
                session.run(f"prepare {name} (int) as {statement}")
            while not self._stopping.wait(PAUSE):
                account, began = random.randint(1, ACCOUNTS), time.monotonic()
                calls = "; ".join(f"execute {name} ({account})" for name in STATEMENTS)
                session.run(f"begin; {calls}; commit")
                self.seconds.append(time.monotonic() - began)

    def wait_for_logins(self, count: int) -> None:
        enough = len(self.seconds) + count

        def have_logged_in() -> bool:
            self._check()
            return len(self.seconds) >= enough

        eventually(f"the hosts have logged in {count} more times", have_logged_in)

    def stop(self) -> None:
        self._stopping.set()
        eventually("the hosts have stopped", lambda: all(host.done() for host in self._hosts))
        self._check()

    def _check(self) -> None:
        for host in self._hosts:
            assert not (host.done() and host.exception()), (
                f"a login failed; psql printed its error above. {host.exception()}"
            )
