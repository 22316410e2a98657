"""Sealed and unsealed content get the verdicts that all languages share."""

import json
import re
from base64 import b64decode
from typing import Any

import psycopg
from django.test import TestCase
from postrider import Attachment, Recorder, SealKey
from python_django import django_database
from stage import REPLICA, SEAL_KEY, VERDICTS

MAIL = {"subject": "a", "text": "b"}
VECTORS = json.loads(re.sub(r"«(.+?)\*(\d+)»", lambda found: found[1] * int(found[2]), VERDICTS.read_text()))


def arguments(mail: dict[str, Any]) -> dict[str, Any]:
    files = [Attachment(**file | {"content": b64decode(file["content"])}) for file in mail.get("attachments", ())]
    mime = mail["mime"].encode().replace("\ufffd".encode(), b"\xff") if "mime" in mail else None
    return mail | {"attachments": files, "mime": mime}


class Verdicts(TestCase):
    def setUp(self) -> None:
        self.connection = psycopg.connect(django_database().url)
        self.addCleanup(self.connection.close)
        self.recorder = Recorder(self.connection, seal_key=SealKey.from_file(SEAL_KEY))

    def verdict(self, mail: dict[str, Any], seal: bool) -> str | None:
        try:
            self.recorder.send_mail("ada@club.test", **arguments(mail), seal=seal)
        except psycopg.DataError as error:
            return str(error)
        return None

    def test_sealed_and_unsealed_content_get_the_verdicts_of_the_vectors(self) -> None:
        self.connection.execute(REPLICA)
        replies = {name: [MAIL | {"reply_to": one} for one in VECTORS[name]] for name in ("addresses", "no_addresses")}
        for mail in VECTORS["accepted"] + replies["addresses"]:
            self.assertEqual((self.verdict(mail, True), self.verdict(mail, False)), (None, None), mail)
        for mail in VECTORS["only_sealed"]:
            self.assertEqual((self.verdict(mail, True), self.verdict(mail, False) is None), (None, False), mail)
        for words, mails in (VECTORS["refused"] | {"not an e-mail address": replies["no_addresses"]}).items():
            for mail in mails:
                for seal in (True, False):
                    self.assertRegex(self.verdict(mail, seal) or "", f"(?=.).*{re.escape(words)}", (mail, seal))
