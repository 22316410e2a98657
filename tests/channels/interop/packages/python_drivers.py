"""The recorder on psycopg 3, psycopg2 and Django's connection, and the seal."""

import asyncio
import base64
import json
import os
from datetime import date, timedelta
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock
from uuid import UUID, uuid4

import psycopg
import psycopg2
import psycopg2.extras
from django.db import DataError
from django.db import connection as django_connection
from django.test import SimpleTestCase, TestCase
from postrider import AsyncRecorder, Attachment, Erasure, Recorder, Result, SealError, SealKey
from postrider.testing import recorded_mail, recorded_mail_async
from psycopg.rows import dict_row
from python_django import django_database
from stage import ECHO, SEAL_KEY, SHOWN_PATHS, VECTORS, printed

KEY = SealKey.from_file(SEAL_KEY)
MIME = b"From: post@shop.example\r\nSubject: Hi\r\n\r\n100% \\x00\r\n"


class Drivers(TestCase):
    @classmethod
    def setUpTestData(cls) -> None:
        django_database().add_receivers()

    def connected(self, connection: Any) -> Any:
        self.addCleanup(connection.close)
        return connection

    def test_every_call_takes_the_values_of_python_on_every_driver_and_commits_nothing(self) -> None:
        url = django_database().url
        for connection in (
            self.connected(psycopg.connect(url)),
            self.connected(psycopg.connect(url, row_factory=dict_row)),
            self.connected(psycopg2.connect(url)),
            self.connected(psycopg2.connect(url, cursor_factory=psycopg2.extras.RealDictCursor)),
            django_connection,
        ):
            with self.subTest(connection=connection):
                self.record_everything(connection)
                self.assertEqual(django_database().count("postrider.deliveries where status = 'pending'"), 0)
            if connection is not django_connection:
                connection.rollback()

    def record_everything(self, connection: Any) -> None:
        def has(condition: str, *parameters: Any) -> None:
            with connection.cursor() as cursor:
                cursor.execute(f"select id from postrider.deliveries where {condition}", parameters)
                self.assertEqual(cursor.rowcount, 1, condition)

        recorder, account = Recorder(connection, seal_key=KEY), uuid4()
        to = ['"Zoë, \\"Z\\" {1}" <zoe@club.test>', "bob@club.test"]
        content = {"subject": "Grüße", "text": "100%s", "html": "<b>", "reply_to": "a@b.test", "headers": {"X-A": "b"}}
        for seal in (True, False):
            ids = recorder.send_mail(to, sender="Bücher <post@shop.example>", seal=seal, **content)
            mails = recorded_mail(connection, KEY)[-2:]
            self.assertEqual([(mail.id, mail.to) for mail in mails], [(ids[0], "zoe@club.test"), (ids[1], to[1])])
            self.assertEqual({name: getattr(mails[0], name) for name in content}, content)
            has("id = %s and payload -> 'message' ? 'sealed' = %s", str(ids[0]), seal)
            recorder.send_mail("mime@club.test", mime=MIME, seal=seal)
            recorder.send_mail("own@club.test", template="invite", fields={"by": account}, language="de", seal=seal)
            finished, own = recorded_mail(connection, KEY)[-2:]
            self.assertEqual((finished.subject, finished.text), ("Hi", "100% \\x00\n"))
            self.assertEqual((own.template, own.fields, own.language), ("invite", {"by": str(account)}, "de"))

        once = {"account": account, "max_age": timedelta(minutes=5), "delay": 90.5, "dedup_key": "once"}
        [first] = recorder.send_mail("ada@club.test", subject="a", text="b", **once)
        self.assertEqual(recorder.send_mail("ada@club.test", subject="a", text="b", **once), [first])
        has("subject = %s and round(extract(epoch from expires_at - due_at) - 0.4) = 209", str(account))
        [result] = recorder.results([first, uuid4()])
        self.assertEqual(result, Result(first, "email", "pending", 0, None, result.owner, result.created_at, None))
        self.assertEqual(recorder.erase(account=account, channels=["own"]), Erasure(erased=1, remaining=0))
        self.assertEqual(recorder.results([]), [])
        with self.assertRaisesRegex(Exception, "cannot include a built-in one"):
            recorder.erase(account=account, channels="email")

        self.assertEqual(recorder.send_webhook(42, "a.b", {"day": date(2030, 1, 2), "sum": Decimal("1.10")}), 1)
        [hook] = recorder.last_delivery_ids()
        has("""id = %s and payload -> 'data' = '{"day": "2030-01-02", "sum": "1.10"}'""", str(hook))
        recorder.send_webhook(42, "a.b", {}, reference="invoice 7")
        has("metadata ->> 'reference' = 'invoice 7'")
        many = [f"{number}%s@club.test" for number in range(101)]
        self.assertEqual(len(set(recorder.send_mail(many, subject="a", text="b", bulk=True))), 101)
        self.assertEqual(recorder.log_out(7, session=account), 1)
        has("payload ->> 'sub' = '7' and payload ->> 'sid' = %s", str(account))
        told = recorder.log_out_client("own", "https://127.0.0.1:9/own", None, session=8, algorithm="ES256")
        has("""id = %s and owner = 'own' and payload @> '{"sid": "8", "algorithm": "ES256"}'""", str(told))
        self.assertEqual(recorder.tell_streams("session-revoked", 7, {"by": "admin"}, session=8), 1)
        has("payload #>> '{event,session_revoked,by}' = 'admin'")

        names = {"address": "ada@club.test", "given_name": "Ada", "family_name": "L", "language": "de"}
        changes = [recorder.put_account(7, "ada", active=active, **names) for active in (True, None, False)]
        self.assertEqual([recorder.set_announcements(7, False), recorder.set_announcements(7, False)], [True, False])
        self.assertEqual([recorder.wants_announcements(7), recorder.wants_announcements(8)], [False, None])
        changes += [recorder.put_group(3, "staff"), recorder.put_member(3, 7), recorder.remove_member(3, 7)]
        changes += [recorder.remove_group(3), recorder.remove_account(7), recorder.remove_account(7)]
        self.assertEqual(changes, [True, False, True, True, True, True, True, True, False])

    def test_put_account_keeps_what_is_omitted_and_removes_what_is_none(self) -> None:
        connection = self.connected(psycopg.connect(django_database().url))
        stored = """select concat_ws(' ', a.state, a.given_name, a.family_name, a.language, e.address)
                      from postrider_identity.accounts a
                      left join postrider_identity.email_addresses e on e.account_id = a.id and e.is_primary"""
        for arguments, expected in (
            ({"given_name": "Uli", "family_name": "Kern", "active": False, "language": "de"}, "disabled Uli Kern de"),
            ({"address": "uli@club.test"}, "disabled Uli Kern de uli@club.test"),
            ({"given_name": None, "active": None}, "disabled Kern de uli@club.test"),
            ({"address": None}, "disabled Kern de"),
            ({"family_name": None, "language": None, "active": True}, "active"),
        ):
            Recorder(connection).put_account(7, "uli", **arguments)
            self.assertEqual(connection.execute(stored).fetchall(), [(expected,)])

    def test_the_key_none_stores_mail_in_clear_unless_a_key_is_set_too(self) -> None:
        connection = self.connected(psycopg.connect(django_database().url))

        def is_sealed(one: str, several: str = "", key: SealKey | None = None) -> bool:
            with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=one, POSTRIDER_SEAL_KEYS=several):
                ids = Recorder(connection, seal_key=key).send_mail("ada@club.test", mime=MIME)
            sealed = "select payload -> 'message' ? 'sealed' from postrider.deliveries where id = %s"
            return connection.execute(sealed, ids).fetchone()[0]

        self.assertEqual([is_sealed("none"), is_sealed(' "none"\n'), is_sealed("", "none")], [False] * 3)
        self.assertEqual([is_sealed("none", key=KEY), is_sealed(SEAL_KEY, "none")], [True] * 2)
        for variables in ((f"none,{SEAL_KEY}",), ("none", SEAL_KEY)):
            self.assertRaisesRegex(SealError, "a seal key is set too", is_sealed, *variables)
        with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY="none"):
            self.assertIsNone(SealKey.from_env())

    def test_a_kept_plan_passes_the_same_arguments_as_the_whole_statement(self) -> None:
        connection = self.connected(psycopg.connect(django_database().url))
        recorder = Recorder(connection, seal_key=KEY)
        clear = {"subject": "s", "text": "t", "html": "h", "sender": "a@b.test", "max_age": 1, "seal": False}
        sealed = {"mime": MIME, "sender": "a@b.test", "max_age": 1, "account": 2, "reference": "r"}
        rest = {"dedup_key": "d", "replace": True, "traceparent": "p", "delay": 3}
        content = {"template": "invite", "fields": {"f": 4}, "language": "de", "reply_to": "c@d.test"}
        content |= {"headers": {"X-A": "b"}, "attachments": [Attachment("a.txt", b"a", "text/plain")]}
        mails = [{"seal": False}, {"mime": MIME}, clear, sealed, sealed | rest, clear | {"bulk": True}]
        mails.append(clear | sealed | rest | content)
        calls = [partial(recorder.send_mail, "ada@club.test", **mail) for mail in mails] + [
            partial(recorder.send_webhook, 42, "a.b", None),
            partial(recorder.send_webhook, 42, "a.b", [], delay=3, traceparent="p", reference="r"),
            partial(recorder.log_out, None, session="s"),
            partial(recorder.log_out, 7, session="s", client="c", traceparent="p"),
            partial(recorder.log_out_client, "c", "u", 7, session="s", algorithm="a", traceparent="p"),
        ]

        def echo(call: Any, is_kept: str) -> str:
            with self.assertRaises(psycopg.errors.RaiseException) as refused:
                call()
            self.assertEqual(refused.exception.diag.message_hint, is_kept)
            return refused.exception.diag.message_primary

        connection.execute(ECHO.read_text())
        kept = [echo(call, "t") for call in calls]
        with mock.patch.dict("postrider._sql._FORMS", clear=True):
            self.assertEqual(kept, [echo(call, "f") for call in calls])

    def test_a_schema_that_is_too_old_or_missing_asks_for_a_migration(self) -> None:
        url = django_database().url
        for connection in (self.connected(psycopg.connect(url)), self.connected(psycopg2.connect(url))):
            for drop in ("function postrider.call_with_texts", "schema postrider, postrider_identity cascade"):
                connection.cursor().execute(f"drop {drop}")
                with self.assertRaisesRegex((psycopg.Error, psycopg2.Error), "too old.*`postrider migrate`") as refused:
                    Recorder(connection, seal_key=KEY).send_mail("ada@club.test", subject="a", text="b")
                self.assertNotIn("ada@club.test", str(refused.exception))
            connection.rollback()

    async def test_an_asynchronous_connection_records_too(self) -> None:
        async with await psycopg.AsyncConnection.connect(django_database().url) as connection:
            recorder = AsyncRecorder(connection, seal_key=KEY)
            ids = await recorder.send_mail("ada@club.test", subject="a", text="b")
            self.assertEqual([result.id for result in await recorder.results(ids)], ids)
            self.assertEqual([mail.text for mail in await recorded_mail_async(connection, KEY)], ["b"])
            self.assertEqual(await recorder.send_webhook(42, "a.b", []), 1)
            await connection.rollback()

    def test_a_refused_call_raises_the_drivers_error_and_leaves_the_transaction_usable(self) -> None:
        url = django_database().url
        for connection, kind in (
            (self.connected(psycopg.connect(url)), psycopg.errors.InvalidParameterValue),
            (self.connected(psycopg2.connect(url)), psycopg2.errors.InvalidParameterValue),
            (django_connection, DataError),
        ):
            recorder = Recorder(connection, seal_key=KEY)
            recorder.send_mail("ada@club.test", mime=MIME)
            with self.assertRaisesRegex(kind, "HINT") as refused:
                recorder.send_mail(["eve@club.test", "eve"], mime=MIME)
            diag = (refused.exception.__cause__ or refused.exception).diag
            self.assertEqual((diag.sqlstate, "ada@example.com" in diag.message_hint), ("22023", True))
            self.assertEqual([mail.to for mail in recorded_mail(connection, KEY)], ["ada@club.test"])

    async def test_a_refused_call_undoes_no_other_task_on_its_connection(self) -> None:
        async with await psycopg.AsyncConnection.connect(django_database().url) as connection:
            recorder = AsyncRecorder(connection, seal_key=KEY)
            calls = (recorder.send_mail(to, mime=MIME) for to in ("ada@club.test", "eve", "bob@club.test"))
            self.assertIsInstance((await asyncio.gather(*calls, return_exceptions=True))[1], psycopg.DataError)
            self.assertEqual(len(await recorded_mail_async(connection, KEY)), 2)
            await connection.rollback()

    def test_another_driver_records_and_raises_its_own_errors(self) -> None:
        connection = self.connected(psycopg.connect(django_database().url))
        cursor = connection.cursor()
        other = mock.Mock(cursor=lambda: mock.Mock(execute=cursor.execute, fetchone=cursor.fetchone))
        ids = Recorder(other, seal_key=KEY).send_mail("ada@club.test", mime=MIME)
        self.assertEqual([mail.id for mail in recorded_mail(other, KEY)], ids)
        self.assertRaises(psycopg.DataError, Recorder(other, seal_key=KEY).send_mail, "eve", mime=MIME)

    @mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=SEAL_KEY)
    def test_the_example_of_the_readme_records_a_mail(self) -> None:
        [example] = printed("packaging/python/README.md", "python")
        uncommitted, shown = mock.Mock(cursor=django_connection.cursor), mock.Mock()
        exec(example, {"connection": uncommitted, "print": shown})
        self.assertIsInstance(shown.call_args.args[0][0].id, UUID)

    def test_the_manuals_examples_of_mail_record_it(self) -> None:
        recorder = Recorder(django_connection, seal_key=KEY)
        [example] = [block for block in printed("docs/python.md", "python") if "Attachment(" in block]
        exec(example, {"recorder": recorder, "pdf": b"%PDF"})
        recorder.send_mail(["bob@club.test"], subject="News in May", text="We have moved.", bulk=True)
        recorder.send_mail("ada@club.test", subject="Your code", text="493817", dedup_key="sign-in code", replace=True)
        invoice, news, code = recorded_mail(django_connection, KEY)
        self.assertEqual(
            (invoice.attachments[0].content, news.channel, code.channel), (b"%PDF", "announcement", "email")
        )

    def test_a_mistake_records_nothing_and_says_what_to_do(self) -> None:
        connection = self.connected(psycopg.connect(django_database().url))
        with self.assertRaisesRegex(SealError, "seal_key"):
            Recorder(connection).send_mail("ada@club.test", subject="a", text="b")
        with self.assertRaisesRegex(TypeError, "combined with subject"):
            Recorder(connection, seal_key=KEY).send_mail("ada@club.test", subject="a", mime=MIME)
        self.assertEqual(recorded_mail(connection), [])
        with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=SEAL_KEY):
            Recorder(connection).send_mail("ada@club.test", subject="a", text="b")
            self.assertEqual(recorded_mail(connection), recorded_mail(connection, KEY))
        with self.assertRaisesRegex(psycopg.DataError, "HINT"):
            Recorder(connection, seal_key=KEY).send_mail("ada", subject="a", text="b")


class Seal(SimpleTestCase):
    def test_the_vectors_are_sealed_and_opened_only_with_their_recipients(self) -> None:
        for vector in json.loads(VECTORS.read_text())["vectors"]:
            key, bound = SealKey(vector["secret"]), (vector["sender"], vector["recipients"])
            plaintext, sealed = vector["plaintext"].encode(), bytes.fromhex(vector["sealed"])
            with mock.patch("os.urandom", return_value=bytes.fromhex(vector["nonce"])):
                self.assertEqual(key.seal(plaintext, *bound), sealed)
            self.assertEqual((key.id, key.open(sealed, *bound)), (vector["key_id"], plaintext))
            self.assertNotEqual(key.seal(plaintext, *bound), key.seal(plaintext, *bound))
            self.assertRaisesRegex(SealError, "changed", key.open, sealed, vector["sender"], ["eve@club.test"])
            self.assertRaisesRegex(SealError, KEY.id, KEY.open, sealed, *bound)

    def test_a_key_is_read_however_it_was_saved_and_a_damaged_one_is_refused(self) -> None:
        secret, file = bytes(range(224, 256)), Path("saved.key")
        forms = secret.hex().upper(), base64.b64encode(secret).decode(), base64.urlsafe_b64encode(secret).decode()[:-1]
        for text in forms:
            for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
                file.write_bytes(f"\ufeff{text}\r\n".encode(encoding))
                self.assertEqual(SealKey.from_file(file).id, SealKey(secret.hex()).id)
        for text in ("", forms[0][:-1], forms[0][:-2], f"{forms[0]}\n{forms[0]}", f"é{forms[1]}"):
            file.write_text(text)
            self.assertRaisesRegex(SealError, "saved.key.*generate-secret", SealKey.from_file, file)
        self.assertRaisesRegex(SealError, "missing.key", SealKey.from_file, "missing.key")

    def test_the_variable_has_a_key_or_a_path_and_a_missing_file_is_no_key(self) -> None:
        text = Path(SEAL_KEY).read_text().strip()
        padded = base64.b64encode(bytes(32)).decode()
        for value, key in ((text, KEY), (f' "{text},{padded}"\n', KEY), (SEAL_KEY, KEY), (padded, SealKey(padded))):
            with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=value):
                self.assertEqual(SealKey.from_env().id, key.id)
        for value in ("", "5eca" * 15, "/run/secrets/postrider/production/sealing/k0"):
            with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=value), self.assertRaises(SealError) as refused:
                SealKey.from_env()
            self.assertRegex(str(refused.exception), "^(?!.*5eca).*POSTRIDER_SEAL_KEY")

    def test_base64_without_padding_is_a_key_unless_it_reads_like_a_path(self) -> None:
        cases = json.loads(SHOWN_PATHS.with_name("unpadded_keys.json").read_text())
        for key in cases["keys"]:
            with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=key):
                self.assertEqual(SealKey.from_env().id, SealKey(f"{key}=").id)
        for path in cases["paths"]:
            with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=path):
                self.assertRaisesRegex(SealError, "Cannot read", SealKey.from_env)

    def test_a_key_in_place_of_its_path_is_in_no_error_and_a_mistyped_path_is(self) -> None:
        cases, hidden = json.loads(SHOWN_PATHS.read_text()), "[hidden: give the path of a file, not the secret itself]"
        names = {path: path for path in cases["shown"]} | dict.fromkeys(cases["hidden"], hidden)
        for path, name in (names | {Path.cwd() / cases["hidden"][0]: Path.cwd() / hidden}).items():
            with self.assertRaises(SealError) as refused:
                SealKey.from_file(path)
            self.assertIn(f"Cannot read the seal key {name}: ", str(refused.exception))
            self.assertIsNone(refused.exception.__context__)
