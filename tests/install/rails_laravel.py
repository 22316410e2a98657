"""Puts the code of docs/rails-laravel.md into the small applications in rails/ and laravel/, and sends their mail.

usage: rails_laravel.py PROGRAM [TEST...]     (for example: Rails.test_a_rollback_sends_nothing)
"""

import base64
import itertools
import os
import re
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.parse
from pathlib import Path

from relay import Relay

HERE = Path(__file__).resolve().parent
PROGRAM = Path(sys.argv.pop(1)).resolve()
BLOCKS = re.findall(r"^```\w+\n(.*?)^```", (HERE / "../../docs/rails-laravel.md").read_text(), re.MULTILINE | re.DOTALL)
SERVER = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(os.environ["POSTRIDER_TEST_DATABASE_URL"]).query))
PATIENCE = 180
NUMBERS = itertools.count()


def block(part):
    """The page's only block of code that contains this text."""
    [found] = [text for text in BLOCKS if part in text]
    return found


def wait_until(is_done, what):
    deadline = time.monotonic() + PATIENCE
    while not is_done():
        assert time.monotonic() < deadline, f"still waiting until {what}"
        time.sleep(0.1)


def decoded(dump):
    """The dump, and the bytes of all that could be hex or base64 in it."""
    from_hex = [bytes.fromhex(text) for text in re.findall("(?:[0-9a-f]{2}){32,}", dump)]
    from_base64 = [base64.b64decode(text) for text in re.findall("(?:[0-9A-Za-z+/]{4}){16,}", dump)]
    return b"".join([dump.encode(), *from_hex, *from_base64])


class Application:
    """The tests of both frameworks. Each test has a copy of the application, and an empty database."""

    def setUp(self):
        scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder = shutil.copytree(HERE / type(self).__name__.lower(), scratch / "shop")
        (scratch / "postrider").symlink_to(PROGRAM)
        # No URL has a host name, so nothing asks this server.
        name_server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        name_server.bind(("127.0.0.1", 0))
        self.database, self.relay = f"shop_{next(NUMBERS)}", Relay()
        self.url = f"postgresql:///{self.database}?{urllib.parse.urlencode(SERVER)}"
        self.variables = {f"PG{name.upper()}": value for name, value in SERVER.items()} | {
            "PATH": f"{scratch}:{os.environ['PATH']}",
            "HOME": str(scratch),
            "LANG": "C.UTF-8",
            "SHOP_DATABASE": self.database,
            "POSTRIDER_NAME_SERVER": f"127.0.0.1:{name_server.getsockname()[1]}",
            "POSTRIDER_SEAL_KEY": secrets.token_hex(32),
        }
        self.types(f"createdb {self.database}")
        self.follow_the_page()

    def types(self, line):
        done = subprocess.run(
            ["sh", "-ec", line],
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )
        assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def acts(self, words):
        return self.types(f"{self.ACT} {words}")

    def asks(self, query):
        return self.types(f'psql {self.database} --no-psqlrc -Atc "{query}"')

    def saves(self, pattern, text):
        """Replaces the text of the one file that matches, or creates the file."""
        [path] = list(self.folder.glob(pattern)) or [self.folder / pattern]
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)

    def inserts(self, name, text):
        before, after = re.split("(?:#|//) FROM THE MANUAL\n", (self.folder / name).read_text())
        self.saves(name, before + text + after)

    def serve(self):
        variables = self.variables | {
            "DATABASE_URL": self.url,
            "POSTRIDER_SMTP_URLS": self.relay.url,
            "POSTRIDER_MAIL_FROM": "no-reply@shop.example",
            "POSTRIDER_LISTEN": "127.0.0.1:0",
            "POSTRIDER_LOG": "error",
        }
        process = subprocess.Popen([PROGRAM, "serve"], env=variables)
        self.addCleanup(process.wait, PATIENCE)
        self.addCleanup(process.kill)

    def deliver(self):
        """Starts `serve`, and returns the relay's messages when no more can come."""
        self.serve()
        pending = "select count(*) from postrider.deliveries where status = 'pending'"
        wait_until(lambda: self.asks(pending) == "0", "all mail is sent")
        return self.relay.messages

    def test_a_reset_is_sealed_and_arrives_whole(self):
        print(self.acts("versions"), end=" ... ", file=sys.stderr, flush=True)
        self.acts("reset ada@example.com")
        # A success erases the content, so the dump comes first.
        stored = decoded(self.types(f"pg_dump --data-only {self.database}"))
        [mail] = self.deliver()
        self.assertEqual((mail["From"], mail["To"]), ("Shop <no-reply@shop.example>", "ada@example.com"))
        self.assertEqual(mail["Subject"], "Passwort zurücksetzen ✓")
        token = re.search(r'href="http://shop\.example/[^"]*token=([\w-]+)"', mail.get_body("html").get_content())[1]
        # The prefix keeps a token that begins with a hyphen from being an option.
        self.assertEqual(self.acts(f"owner token={token}"), "ada@example.com")
        self.assertTrue(b"ada@example.com" in stored)
        # Quoted-printable may break a line within the token.
        self.assertFalse(token.encode() in stored.replace(b"=\r\n", b""), "the database has the token")

    def test_a_rollback_sends_nothing(self):
        self.acts("rollback bob@example.com")
        self.acts("reset ada@example.com")
        self.assertEqual([mail["To"] for mail in self.deliver()], ["ada@example.com"])

    def test_a_mail_with_parts_and_arguments_reaches_over_100_hidden_recipients(self):
        self.acts("news 101")
        messages = self.deliver()
        self.assertEqual(len(messages), 102)
        for mail in messages:
            self.assertEqual((mail["To"], mail["Subject"]), ("o'neil@example.com", "Grüße ✓"))
            self.assertEqual(mail.get_body("plain").get_content().splitlines(), ["Grüße?", ".", "Ende"])
            self.assertEqual(mail.get_body("html").get_content().strip(), "<p>Grüße</p>")
            self.assertEqual([file.get_content() for file in mail.iter_attachments()], [bytes(range(256))])
            self.assertNotIn(b"hidden", mail.as_bytes())
        marked = "channel <> 'email' and metadata::text ~ 'news'"
        self.assertEqual(self.asks(f"select count(distinct owner) from postrider.deliveries where {marked}"), "102")

    def test_a_refused_recipient_raises_and_leaves_the_transaction_usable(self):
        self.assertIn("recipient number 1 is not an e-mail address", self.acts("refused bob@example.com"))
        self.assertEqual(self.asks("select count(*) from users"), "1")

    def test_a_reset_without_a_usable_key_stores_no_token(self):
        self.variables["POSTRIDER_SEAL_KEY"] = "seal.key"
        said = self.acts("failed_reset ada@example.com")
        self.assertEqual(said, "Set POSTRIDER_SEAL_KEY to one key of 64 hex digits.\ntokens: 0")

    def test_the_key_none_stores_mail_in_clear_and_it_arrives_whole(self):
        self.variables["POSTRIDER_SEAL_KEY"] = "none"
        self.acts("news 1")
        self.assertIn(b"bytes.bin", decoded(self.types(f"pg_dump --data-only {self.database}")))
        self.assertEqual([mail["Subject"] for mail in self.deliver()], ["Grüße ✓"] * 2)


class Rails(Application, unittest.TestCase):
    ACT = "bin/rails runner script/act.rb"

    def follow_the_page(self):
        self.types(block("generate migration"))
        self.saves("db/migrate/*_install_postrider.rb", block("class InstallPostrider"))
        self.saves("config/initializers/postrider.rb", block("class PostriderDelivery"))
        self.inserts("app/models/user.rb", block("transaction { super }"))
        self.inserts("test/test_helper.rb", block("parallelize_setup"))
        self.types("bin/rails db:migrate")

    def run_its_tests(self):
        self.types(f"createdb {self.database}_test")
        del self.variables["POSTRIDER_SEAL_KEY"]
        for workers in (1, 2):
            self.assertIn("3 runs", self.types(f"PARALLEL_WORKERS={workers} bin/rails test"))

    def test_a_senders_name_with_punctuation_raises_unless_it_is_quoted(self):
        for header, name in [("from", "Shop (Staging)"), ("from", "[Test] Zoë"), ("sender", "Shop (Staging)")]:
            self.assertIn("has punctuation", self.acts(f"{header} '{name} <news@shop.example>'"))
        self.acts("""from '"Shop (Staging)" <news@shop.example>'""")
        self.assertEqual([mail["From"] for mail in self.deliver()], ['"Shop (Staging)" <news@shop.example>'])

    def test_deliver_later_records_in_the_transaction_and_makes_a_job_only_for_a_wait(self):
        self.assertEqual(self.acts("later ada@example.com").splitlines(), ["in an hour", "tomorrow"])
        [mail] = self.deliver()
        self.assertIn("token=committed", mail.get_body("html").get_content())

    def test_a_mail_without_a_recipient_raises(self):
        self.assertEqual(self.acts("to ''"), "The mail has no recipient.")

    def test_tests_run_on_a_database_from_schema_rb(self):
        self.run_its_tests()

    def test_schema_rb_loads_after_postrider_has_migrated(self):
        self.types(f"dropdb {self.database}; createdb {self.database}; createdb {self.database}_test")
        self.types(f"postrider migrate --database-url '{self.url}'")
        self.types("bin/rails db:prepare")
        self.acts("reset ada@example.com")
        self.assertEqual([mail["To"] for mail in self.deliver()], ["ada@example.com"])

    def test_tests_run_on_a_database_from_structure_sql(self):
        self.variables["SHOP_SCHEMA_FORMAT"] = "sql"
        self.types("rm db/schema.rb; bin/rails db:migrate; test -s db/structure.sql")
        self.run_its_tests()


class Laravel(Application, unittest.TestCase):
    ACT = "php artisan act"

    def follow_the_page(self):
        self.types("mkdir -p bootstrap/cache storage")
        # The variable overrides the placeholder of the key.
        self.saves(".env", block("MAIL_MAILER"))
        self.saves("app/Mail/PostriderTransport.php", block("class PostriderTransport"))
        self.inserts("app/Providers/AppServiceProvider.php", block("Mail::extend"))
        self.inserts("config/mail.php", block("'transport' =>"))
        self.inserts("act.php", block("sendResetLink"))
        self.types(block("make:migration"))
        self.saves("database/migrations/*_install_postrider.php", block("extends Migration"))
        self.types("php artisan migrate")

    def queues_only_committed_mail(self, queue, jobs_before_the_commit):
        self.assertEqual(self.acts(f"queue {queue}"), f"jobs before the commit: {jobs_before_the_commit}")
        self.assertEqual(self.asks("select count(*) from jobs"), "2")
        self.assertNotIn(b"committed", decoded(self.asks("select payload from jobs")))
        self.types(f"php artisan queue:work {queue} --once; php artisan queue:work {queue} --once")
        subjects = [mail["Subject"] for mail in self.deliver()]
        self.assertCountEqual(subjects, ["mailable committed", "notification committed"])

    def test_a_job_in_the_database_is_encrypted_and_commits_with_the_change(self):
        self.queues_only_committed_mail("inside", jobs_before_the_commit=2)

    def test_a_job_in_another_queue_is_encrypted_and_waits_for_the_commit(self):
        self.queues_only_committed_mail("outside", jobs_before_the_commit=0)

    def test_migrate_fresh_keeps_the_mail_unless_the_schemas_are_dropped(self):
        counts = "select (select count(*) from users), count(*) from postrider.deliveries"
        self.acts("reset ada@example.com")
        self.types("php artisan migrate:fresh")
        self.assertEqual(self.asks(counts), "0|1")
        self.asks(block("drop schema"))
        self.types("php artisan migrate:fresh")
        self.acts("reset ada@example.com")
        self.assertEqual(self.asks(counts), "1|1")


if __name__ == "__main__":
    unittest.main(verbosity=2)
