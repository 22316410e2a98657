"""Large mail, many recipients, and values that only Python has. python_verdicts.py has the rules for content."""

import json
import unittest
from datetime import datetime
from unittest import mock

import psycopg
from postrider import Attachment, Recorder
from postrider.testing import recorded_mail
from python_inbox import KEY, URL, arrived, committed, new_address, observed

MAIL = {"subject": "a", "text": "b"}
NOTICE = {"handle": "ada", "page": "https://id.example/me"}
LINK = {"handle": "ada", "link": "https://id.example/7"}


class Content(unittest.TestCase):
    def setUp(self) -> None:
        self.connection = psycopg.connect(URL)
        self.addCleanup(self.connection.close)
        self.recorder = Recorder(self.connection, seal_key=KEY)

    def test_the_database_sees_only_the_shape_of_sealed_fields_and_nothing_of_a_sealed_author(self) -> None:
        spy = mock.Mock(cursor=lambda: cursor)
        cursor = mock.Mock(fetchone=lambda: ['{"value": []}'])
        Recorder(spy, seal_key=KEY).send_mail("ada@club.test", template="t", fields={"a": ["xyzzy", 4.5, True, None]})
        Recorder(spy, seal_key=KEY).send_mail("ada@club.test", mime=b"From: Xyzzy <xyzzy@b.test>\n\nxyzzy")
        first, second = (call.args[1] for call in cursor.execute.call_args_list)
        self.assertIn('{"a":["",0,false,null]}', first)
        self.assertNotIn("@b.test", str(second))

    def test_half_an_emoji_is_replaced_in_a_mail_and_in_an_event(self) -> None:
        half, repaired = json.loads('"Great \\ud83d, \\ud83d\\udc4d"'), "Great \ufffd, 👍"
        for key in (KEY, None):
            address = new_address()
            Recorder(self.connection, seal_key=KEY).send_mail(address, subject=half, text=half, seal=bool(key))
            [mail] = recorded_mail(self.connection, KEY, to=address)
            self.assertEqual((mail.subject, mail.text), (repaired, repaired))
        self.assertEqual(Recorder(self.connection).send_webhook("nobody", "note.added", {half: [half]}), 0)

    def test_a_link_ends_before_the_punctuation_of_its_sentence(self) -> None:
        links = ["https://a.test/confirm?token=Zq71", "https://a.test/Mill_(building)", "http://a.test/?ids[]=1"]
        text = "".join(f"Open {link}. Or ({link}), <{link}>, “{link}”! {link}\u2069\n" for link in links)
        address = new_address()
        Recorder(self.connection, seal_key=KEY).send_mail(address, subject="Confirm", text=text)
        [mail] = recorded_mail(self.connection, KEY, to=address)
        self.assertEqual(mail.links, [link for link in links for _ in range(5)])

    def test_ten_megabytes_are_recorded_and_read_back_sealed_or_not(self) -> None:
        files = (
            Attachment("Grüße.pdf", bytes(range(256)) * 40_000, "application/pdf"),
            Attachment("a", b"", None, "b"),
        )
        for seal in (True, False):
            to = new_address()
            self.recorder.send_mail(to, **MAIL, attachments=files, reference=7, seal=seal)
            [mail] = recorded_mail(self.connection, KEY, to=to)
            self.assertTrue(mail.attachments == files)
            self.assertEqual((mail.text, mail.reference, mail.channel), ("b", "7", "email"))

    def test_over_16_mib_are_refused_before_any_statement(self) -> None:
        silent = mock.Mock(cursor=mock.Mock(return_value=mock.Mock(spec=["execute", "close"])))
        large = Attachment("a", bytes(12 * 2**20 + 3))
        for content in (MAIL | {"attachments": [large]}, {"mime": bytes(2**24 + 1)}, MAIL | {"html": "a" * 2**24}):
            for seal in (True, False):
                with self.assertRaisesRegex(ValueError, r"(?s)has \d+ bytes.*at most 16777216"):
                    Recorder(silent, seal_key=KEY).send_mail("ada@club.test", **content, seal=seal)
        many = [f"{number}@club.test" for number in range(20_000)]
        with self.assertRaisesRegex(ValueError, "at most 13400 recipients"):
            Recorder(silent, seal_key=KEY).send_mail(many, subject="a", text="b" * 10**6)
        silent.cursor().execute.assert_not_called()
        self.assertRaisesRegex(TypeError, "bytes", self.recorder.send_mail, "a@b", attachments=[Attachment("a", "b")])

    def test_any_number_of_recipients_get_one_mail_each_in_their_order(self) -> None:
        addresses = [new_address() for _ in range(201)]
        for options in ({}, {"seal": False}, {"dedup_key": "news", "bulk": True}):
            ids = self.recorder.send_mail([*addresses, f"Ada <{addresses[0]}>"], **MAIL, **options)
            found = {mail.id: mail for mail in recorded_mail(self.connection, KEY) if mail.to in addresses}
            self.assertEqual(([found[id].to for id in ids], len(found)), ([*addresses, addresses[0]], 201))
            self.assertEqual(
                {mail.channel for mail in found.values()}, {"announcement" if "bulk" in options else "email"}
            )
            self.connection.rollback()

    def test_a_call_that_fails_after_its_first_hundred_has_recorded_nothing_even_in_autocommit(self) -> None:
        addresses = sorted(new_address() for _ in range(150))
        with psycopg.connect(URL, autocommit=True, options="-c lock_timeout=100") as other:
            with self.assertRaisesRegex(psycopg.DataError, "number 151"):
                Recorder(other, seal_key=KEY).send_mail([*addresses, "eve"], **MAIL)
            # This transaction keeps the key of the last address.
            self.recorder.send_mail(addresses[-1], **MAIL, dedup_key="news")
            with self.assertRaises(psycopg.errors.LockNotAvailable):
                Recorder(other, seal_key=KEY).send_mail(addresses, **MAIL, dedup_key="news")
        self.assertEqual(committed(addresses[0]), 0)

    def test_a_mail_replaces_the_waiting_one_and_arrives_with_its_attachment(self) -> None:
        to, file = new_address(), Attachment("code.txt", b"2", "text/plain")
        [old] = self.recorder.send_mail(to, subject="first", text="1", dedup_key="code", replace=True)
        self.recorder.send_mail(to, subject="second", text="2", dedup_key="code", replace=True, attachments=[file])
        self.connection.commit()
        self.assertIn("code.txt", json.dumps(arrived(to, "second")))
        self.assertEqual(observed("select status from postrider.deliveries where id = %s", old), "cancelled")

    def test_sealed_content_with_empty_values_or_times_without_an_offset_arrives(self) -> None:
        time = datetime(2031, 1, 2, 3, 4)
        mails = [
            ({"subject": 7, "text": 8, "html": "", "reply_to": "", "headers": {}, "fields": {}}, "8"),
            ({"template": "address_added", "fields": NOTICE | {"at": time, "undo": None}}, "03:04"),
            ({"template": "recovery_link", "fields": LINK | {"expires_at": time}}, "03:04"),
            ({"mime": b"From: Ada\r\n\t<a@b.test>\r\n\r\nfolded"}, "folded"),
        ]
        addresses = [new_address() for _ in mails]
        for address, (content, _) in zip(addresses, mails, strict=True):
            self.recorder.send_mail(address, **content)
        self.connection.commit()
        for address, (_, text) in zip(addresses, mails, strict=True):
            self.assertIn(text, arrived(address)["text"])
