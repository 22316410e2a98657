"""The e-mail backend and the migration, and django-allauth through `serve` and a relay."""

import logging
import os
import unittest
import warnings
from contextlib import redirect_stderr
from importlib.resources import files
from io import StringIO
from types import ModuleType
from unittest import mock
from urllib.parse import urlsplit

import django
from asgiref.sync import sync_to_async
from django.contrib.auth import get_user
from django.contrib.auth.forms import PasswordResetForm
from django.contrib.auth.models import Group, User
from django.core import checks, mail
from django.core.exceptions import SynchronousOnlyOperation
from django.core.mail import EmailMessage, EmailMultiAlternatives, mail_admins, send_mail, send_mass_mail
from django.core.management import call_command
from django.db import DataError, IntegrityError, ProgrammingError, connection, connections, transaction
from django.test import Client, TestCase, TransactionTestCase, override_settings
from postrider import Attachment, SealKey
from postrider.django import EmailBackend, _schema, mail_reference, recorder, seal_key
from postrider.testing import forget_mail, recorded_mail
from stage import REPLICA, ROOT, Postrider, printed, reveals, text_of

BACKEND = "postrider.django.EmailBackend"
MAILERS = {"default": {"BACKEND": BACKEND}}
HAS_MAILERS = django.VERSION >= (6, 1)
CONSOLE = "django.core.mail.backends.console.EmailBackend"
CONSOLE_MAIL = {"MAILERS": {"default": {"BACKEND": CONSOLE}}} if HAS_MAILERS else {"EMAIL_BACKEND": CONSOLE}
with_postrider = override_settings(MAILERS=MAILERS) if HAS_MAILERS else override_settings(EMAIL_BACKEND=BACKEND)


def django_database() -> Postrider:
    """The database that Django's test runner has created and migrated."""
    given = urlsplit(os.environ["DATABASE_URL"])
    return Postrider(f"{given.scheme}://{given.netloc}/{connection.settings_dict['NAME']}?{given.query}")


@with_postrider
class Backend(TestCase):
    def test_a_message_keeps_its_parts_and_hides_its_blind_copies(self) -> None:
        message = EmailMultiAlternatives("Grüße", "From here\n", to=["Zoë <zoe@club.test>"], bcc=["bob@club.test"])
        message.attach_alternative("<p>ü</p>\n", "text/html")
        message.attach("a.bin", bytes(range(256)))
        message.postrider = {"account": 7}
        self.assertEqual(message.send(), 1)
        zoe, bob = recorded_mail(connection, seal_key())
        self.assertEqual((zoe.to, bob.to, message.postrider_ids), ("zoe@club.test", "bob@club.test", [zoe.id, bob.id]))
        self.assertEqual((bob.subject, bob.text, bob.html), ("Grüße", "From here\n", "<p>ü</p>\n"))
        self.assertEqual([part.get_content() for part in bob.mime.iter_attachments()], [bytes(range(256))])
        self.assertNotIn("bob@", zoe.mime.as_string())
        with connection.cursor() as cursor:
            cursor.execute("select from postrider.deliveries where subject = '7'")
            self.assertEqual(cursor.rowcount, 2)

    def test_mail_is_rolled_back_with_its_transaction(self) -> None:
        with transaction.atomic():
            send_mail("a", "b", None, ["ada@club.test"])
            self.assertEqual(len(recorded_mail(connection, seal_key())), 1)
            transaction.set_rollback(True)
        self.assertEqual(recorded_mail(connection), [])

    def test_a_refused_message_leaves_the_transaction_usable(self) -> None:
        self.assertRaises(DataError, send_mail, "a", "b", None, ["ada"])
        self.assertEqual(send_mail("a", "b", None, ["ada"], fail_silently=True), 0)
        self.assertEqual(send_mail("a", "b", None, ["ada@club.test"]), 1)

    def test_a_call_that_raises_records_none_of_its_messages_and_a_silent_one_all_that_it_can(self) -> None:
        messages = [("a", "b", None, [to]) for to in ("ada@club.test", "eve", "bob@club.test")]
        self.assertRaises(DataError, send_mass_mail, messages)
        self.assertEqual(recorded_mail(connection, seal_key()), [])
        with self.assertLogs("postrider", "WARNING") as logs:
            self.assertEqual(send_mass_mail(messages, fail_silently=True), 2)
        self.assertRegex("".join(logs.output), "^WARNING:postrider:Dropped a mail to 1 .*not an e-mail address")
        self.assertEqual(len(recorded_mail(connection, seal_key())), 2)

    def test_a_reset_from_a_domain_that_serve_does_not_allow_waits_and_one_without_a_key_is_logged(self) -> None:
        User.objects.create_user("ada", "ada@club.test", "a password")
        with connection.cursor() as cursor:
            cursor.execute(REPLICA)
        form = PasswordResetForm({"email": "ada@club.test"})
        self.assertTrue(form.is_valid())
        # The usual text of the mail needs the URLs of a reset.
        text = "registration/password_reset_subject.txt"
        with override_settings(DEBUG=False, POSTRIDER_SEAL_KEY=None), redirect_stderr(StringIO()) as log:
            form.save("shop.example", email_template_name=text, from_email="post@news.shop.example")
        [line] = log.getvalue().splitlines()
        self.assertIn("no key to seal", line)
        self.assertNotRegex(line, "ada@|Password reset")
        self.assertEqual(recorded_mail(connection), [])

        form.save("shop.example", email_template_name=text, from_email="post@news.shop.example")
        self.assertEqual(len(recorded_mail(connection, seal_key())), 1)

    def test_an_error_that_may_quote_the_mail_is_logged_by_its_class(self) -> None:
        with self.assertLogs("postrider", "WARNING") as logs:
            self.assertRaises(ValueError, send_mail, "Code\n493817", "b", None, ["ada@club.test"])
        self.assertRegex("".join(logs.output), "The error: (BadHeader|Value)Error$")

    def test_a_handler_that_mails_the_warning_about_a_dropped_mail_causes_no_loop(self) -> None:
        handler = logging.Handler()
        handler.emit = mock.Mock(side_effect=lambda _: EmailBackend(fail_silently=True).send_messages([wrong]))
        wrong = EmailMessage("a", "b", to=["eve"])
        with mock.patch.object(logging.getLogger("postrider"), "handlers", [handler]):
            EmailBackend(fail_silently=True).send_messages([wrong])
        handler.emit.assert_called_once()

    def test_a_large_message_to_many_can_be_bulk_and_a_code_can_replace_another(self) -> None:
        news = EmailMessage("a", "b", bcc=[f"{number}@club.test" for number in range(150)])
        news.attach("a.pdf", b"%PDF" * 50_000, "application/pdf")
        self.assertEqual((EmailBackend(bulk=True).send_messages([news]), len(set(news.postrider_ids))), (1, 150))
        [last] = recorded_mail(connection, seal_key(), to="149@club.test")
        self.assertEqual(last.channel, "announcement")
        self.assertTrue(last.attachments == (Attachment("a.pdf", b"%PDF" * 50_000, "application/pdf"),))
        for text in ("1", "2"):
            code = EmailMessage("a", text, to=["ada@club.test"])
            code.postrider = {"dedup_key": "code", "replace": True, "reference": f"code {text}"}
            code.send()
        [waiting] = recorded_mail(connection, seal_key(), to="ada@club.test")
        self.assertEqual((waiting.reference, waiting.channel), ("code 2", "email"))

    def test_the_manuals_newsletter_is_bulk_and_its_code_is_not(self) -> None:
        [example] = [block for block in printed("docs/python.md", "python") if "news.send()" in block]
        exec(example, {"readers": [("bob@club.test", "b" * 90), ("cy@club.test", "c")]})
        *news, code = recorded_mail(connection, seal_key())
        self.assertEqual([mail.channel for mail in (*news, code)], ["announcement", "announcement", "email"])
        for letter, token in zip(news, ("b" * 90, "c"), strict=True):
            self.assertEqual(letter.mime["List-Unsubscribe"].strip(), f"<https://shop.example/news/leave/{token}>")

    def test_the_manuals_urls_give_each_password_reset_a_reference(self) -> None:
        [example] = [block for block in printed("docs/python.md", "python") if "PasswordResetView" in block]
        urls = ModuleType("urls")
        exec(example, vars(urls))
        User.objects.create_user("ada", "ada@club.test", "a password")
        with override_settings(ROOT_URLCONF=urls):
            for _ in range(2):
                self.client.post("/accounts/password_reset/", {"email": "ada@club.test"})
        self.assertEqual([mail.reference for mail in recorded_mail(connection, seal_key())], ["password reset"] * 2)

    async def test_a_blocks_reference_yields_to_a_messages_own_and_ends_with_an_error(self) -> None:
        plain, named = (EmailMessage("a", "b", to=["ada@club.test"]) for _ in range(2))
        named.postrider = {"reference": "own"}
        with self.assertRaises(DataError), mail_reference("invitation"):
            for message in (plain, named, EmailMessage("a", "b", to=["eve"])):
                await sync_to_async(message.send)()
        await sync_to_async(plain.send)()
        recorded = await sync_to_async(recorded_mail)(connection, seal_key())
        self.assertEqual([mail.reference for mail in recorded], ["invitation", "own", None])

    def test_the_variable_has_the_key_if_the_setting_is_missing_or_copies_it(self) -> None:
        for setting in (None, "5eca" * 16):
            with (
                override_settings(POSTRIDER_SEAL_KEY=setting),
                mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY="5eca" * 16),
            ):
                self.assertEqual((checks.run_checks(), seal_key().id), ([], SealKey("5eca" * 16).id))

    def test_none_in_the_setting_or_else_in_the_variable_stores_mail_in_clear(self) -> None:
        for setting, variable in (("none", "5eca" * 16), (None, "none"), ("none", "none")):
            with (
                override_settings(POSTRIDER_SEAL_KEY=setting),
                mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY=variable),
            ):
                self.assertEqual((checks.run_checks(), seal_key()), ([], None))
                send_mail("a", "b", None, ["ada@club.test"])
        self.assertEqual([mail.subject for mail in recorded_mail(connection)], ["a"] * 3)

        with mock.patch.dict(os.environ, POSTRIDER_SEAL_KEY="none"):
            send_mail("a", "b", None, ["ada@club.test"])
        self.assertRaisesRegex(ValueError, "is sealed", recorded_mail, connection)

    def test_a_secret_in_the_wrong_setting_is_in_no_check_and_no_error(self) -> None:
        for name, value, part in (
            ("POSTRIDER_SEAL_KEY", "5eca" * 16, "5eca"),
            ("POSTRIDER_DATABASE", "postgresql://app:hunter2@db.example/app", "hunter2"),
        ):
            with override_settings(**{name: value}), self.assertRaisesRegex(Exception, name) as refused:
                [found] = checks.run_checks()
                send_mail("a", "b", None, ["ada@club.test"])
            self.assertIn(name, found.msg)
            self.assertNotIn(part, f"{found} {refused.exception!r} {refused.exception.__context__!r}")

    def test_the_triggers_of_the_example_copy_djangos_users_groups_and_members(self) -> None:
        def copied(query: str) -> list[tuple[object, ...]]:
            with connection.cursor() as cursor:
                cursor.execute(query)
                return cursor.fetchall()

        ada = User.objects.create_user("ada", "ada@club.test")
        with connection.cursor() as cursor:
            cursor.execute((ROOT / "examples/django_users.sql").read_text())
        User.objects.create_user("bob").groups.add(Group.objects.create(name="staff"))
        self.assertEqual(copied("select address from postrider_identity.email_addresses"), [("ada@club.test",)])
        self.assertEqual(copied("select count(*) from postrider_identity.group_members"), [(1,)])
        ada.delete()
        self.assertEqual(copied("select handle from postrider_identity.accounts"), [("bob",)])

    def test_the_migration_leaves_out_a_database_or_tenant_that_a_router_refuses(self) -> None:
        for answer, runs in ((None, 1), (True, 1), (False, 0)):
            router = mock.Mock(spec=["allow_migrate"], allow_migrate=mock.Mock(return_value=answer))
            with override_settings(DATABASE_ROUTERS=[router]), mock.patch.object(_schema, "update_schema") as update:
                _schema.UpdateSchema().database_forwards("postrider", mock.Mock(connection=connection), None, None)
            self.assertEqual(update.call_count, runs)
            router.allow_migrate.assert_called_once_with("default", "postrider")

    def test_wrong_settings_are_named_at_the_start(self) -> None:
        for wrong, expected in (
            ({}, []),
            ({"POSTRIDER_DATABASE": "other"}, ["postrider.E001"]),
            ({"POSTRIDER_SEAL_KEY": None}, ["postrider.W001"]),
            ({"POSTRIDER_SEAL_KEY": "missing.key"}, ["postrider.W002"]),
        ):
            with override_settings(**wrong):
                self.assertEqual([message.id for message in checks.run_checks()], expected)

    def test_sqlite_is_an_error_only_if_mail_goes_to_postrider(self) -> None:
        for mail_settings, expected in (({}, ["postrider.E001"]), (CONSOLE_MAIL, [])):
            with (
                override_settings(**mail_settings),
                mock.patch.object(connections["default"], "vendor", "sqlite"),
                mock.patch("postrider.django._settings.is_testing", return_value=False),
            ):
                self.assertEqual([message.id for message in checks.run_checks()], expected)

    def test_a_comment_in_any_address_is_accepted_and_two_addresses_in_one_are_not(self) -> None:
        message = EmailMessage("a", "b", "post@example.com (Zoë)", ["ada@club.test (Ada)"])
        message.bcc, message.extra_headers = ["Bob <bob@club.test> (work)"], {"sender": "web@example.com (a, b)"}
        message.send()
        ada, bob = recorded_mail(connection, seal_key())
        self.assertEqual(
            (ada.to, bob.to, ada.mime["from"]), ("ada@club.test", "bob@club.test", "Zoë <post@example.com>")
        )
        self.assertEqual(message.from_email, "post@example.com (Zoë)")
        for wrong in ("ada@club.test (Ada), eve@club.test", "ada (Ada)", "ada@club.test (Ada)\r\nBcc: eve@club.test"):
            self.assertRaises(DataError, EmailMessage("a", "b", bcc=[wrong]).send)

    async def test_an_async_view_records_with_its_change_or_not_at_all(self) -> None:
        await self.async_client.post("/invitation", {"email": "ada@club.test"})
        with self.assertRaises(IntegrityError), self.assertLogs("django.request"):
            await self.async_client.post("/invitation", {"email": "ada@club.test"})
        self.assertRaises(SynchronousOnlyOperation, send_mail, "a", "b", None, ["eve@club.test"])
        await sync_to_async(recorder().send_mail)("bob@club.test", subject="a", text="b")
        mails = await sync_to_async(recorded_mail)(connection, seal_key())
        self.assertEqual([mail.to for mail in mails], ["ada@club.test", "bob@club.test"])

    if HAS_MAILERS:

        def test_a_mailer_works_under_any_alias_and_refuses_the_options_of_smtp(self) -> None:
            mailers = {
                "default": {"BACKEND": "django.core.mail.backends.locmem.EmailBackend"},
                "codes": {"BACKEND": BACKEND, "OPTIONS": {"fail_silently": True}},
                "news": {"BACKEND": BACKEND, "OPTIONS": {"bulk": True}},
                "smtp": {"BACKEND": BACKEND, "OPTIONS": {"host": "relay.example"}},
            }
            with override_settings(MAILERS=mailers), warnings.catch_warnings(action="error"):
                sent = [send_mail("a", "b", None, [to], using="codes") for to in ("ada@club.test", "eve")]
                self.assertEqual((sent, len(recorded_mail(connection, seal_key())), mail.outbox), ([1, 0], 1, []))
                send_mail("a", "b", None, ["bob@club.test"], using="news")
                self.assertEqual(recorded_mail(connection, seal_key())[1].channel, "announcement")
                self.assertRaisesRegex(mail.InvalidMailer, "host", mail.mailers.get, "smtp")
                with override_settings(POSTRIDER_SEAL_KEY=None):
                    self.assertEqual([message.id for message in checks.run_checks()], ["postrider.W001"])

    else:

        @override_settings(MAILERS=MAILERS, EMAIL_BACKEND="django.core.mail.backends.smtp.EmailBackend")
        def test_mailers_that_django_ignores_are_named_at_the_start(self) -> None:
            self.assertEqual([message.id for message in checks.run_checks()], ["postrider.W003"])


@with_postrider
class Committed(TransactionTestCase):
    def test_each_test_of_djangos_own_classes_starts_without_mail(self) -> None:
        def sends(test: TransactionTestCase) -> None:
            EmailBackend(bulk=True).send_messages([EmailMessage("a", "b", to=["ada@club.test"])])
            test.assertEqual(len(recorded_mail(connection, seal_key())), 1)

        silent = {"available_apps": ["django.contrib.contenttypes"], "tearDown": lambda _: forget_mail(connection)}
        for members in ({}, silent):
            kind, result = type("Two", (TransactionTestCase,), {"test": sends} | members), unittest.TestResult()
            unittest.TestSuite([kind("test"), kind("test")]).run(result)
            self.assertEqual((result.testsRun, result.errors, result.failures), (2, [], []))
            self.assertEqual(recorded_mail(connection), [])

    def test_a_flush_keeps_mail_outside_a_test_runner_and_outside_its_database(self) -> None:
        send_mail("a", "b", None, ["ada@club.test"])
        with mock.patch.dict(vars(mail)):
            del mail.outbox
            call_command("flush", interactive=False)
        with mock.patch.dict(connection.settings_dict, NAME="shop"):
            call_command("flush", interactive=False)
        self.assertEqual(len(recorded_mail(connection, seal_key())), 1)

    @override_settings(DEFAULT_FROM_EMAIL="webmaster@localhost")
    def test_djangos_default_senders_and_one_with_a_comment_arrive_through_a_relay(self) -> None:
        send_mail("a", "xyzzy", None, ["ada@club.test"])
        with override_settings(ADMINS=["bob@club.test" if HAS_MAILERS else ("Bob", "bob@club.test")]):
            mail_admins("a", "xyzzy")
        send_mail("a", "xyzzy", "post@example.com (Post)", ["zoe@club.test (Zoe)"])
        names = ("ada", "bob", "zoe")
        mails = django_database().deliver({f"{name}@club.test": "(?P<secret>xyzzy)" for name in names})
        senders = [mails[f"{name}@club.test"][0]["from"].addresses[0].addr_spec for name in names]
        self.assertEqual(senders, ["no-reply@example.com", "no-reply@example.com", "post@example.com"])

    def test_the_migration_runs_again_as_the_next_release_would_and_keeps_waiting_mail(self) -> None:
        send_mail("a", "b", None, ["ada@club.test"])
        call_command("migrate", "postrider", "zero", verbosity=0)
        call_command("migrate", "postrider", verbosity=0)
        self.assertEqual([mail.subject for mail in recorded_mail(connection, seal_key())], ["a"])

    def test_a_role_that_only_records_migrates_unless_the_schema_lacks_a_function(self) -> None:
        def migrates(change: str) -> None:
            role = f"recorder_{os.urandom(6).hex()}"
            with transaction.atomic(), connection.cursor() as cursor:
                call_command("migrate", "postrider", "zero", verbosity=0)
                cursor.execute(f"create role {role}; grant usage on schema postrider to {role}; {change}")
                cursor.execute(f"grant all on all tables in schema public to {role}; set local role {role}")
                call_command("migrate", "postrider", verbosity=0)
                transaction.set_rollback(True)

        migrates("")
        with self.assertRaisesRegex(ProgrammingError, "lacks try_call.*`postrider migrate`"):
            migrates("alter function postrider.try_call rename to gone")

    def test_the_printed_sql_has_no_placeholder_of_flyway(self) -> None:
        self.assertEqual(files("postrider.django").joinpath("schema.sql").read_text("utf-8").count("${"), 0)

    def test_the_search_for_secrets_finds_one_that_was_not_sealed(self) -> None:
        recorder().send_mail("ada@club.test", subject="a", text="Code:\n493817", seal=False)
        recorder().send_mail("ada@club.test", mime=b"Subject: a\r\n\r\nThe token is xyzzy, no less.\r\n", seal=False)
        dump = django_database().dump()
        self.assertTrue(reveals(dump, "493817") and reveals(dump, "xyzzy"))

    def test_allauth_signs_up_verifies_resets_and_signs_in_by_code_in_german(self) -> None:
        address, password = "ada@club.test", "a new password, 17"

        def browser() -> Client:
            return Client(headers={"accept-language": "de"})

        def mailed(pattern: str, subject: str) -> str:
            mail, secret = django_database().deliver({address: pattern})[address]
            self.assertIn(subject, mail["subject"])
            self.assertEqual(mail["from"], "no-reply@example.com")
            self.assertIn("Hallo", text_of(mail))
            return secret

        first = browser()
        first.post("/accounts/signup/", {"email": address, "password1": "the first password, 16"})
        self.assertFalse(User.objects.get().emailaddress_set.get().verified)
        first.post(mailed(r"http://\S+/confirm-email/(?P<secret>[^/]+)/", "bestätige"))
        self.assertTrue(User.objects.get().emailaddress_set.get().verified)

        second = browser()
        second.post("/accounts/password/reset/", {"email": address})
        form = second.get(mailed(r"http://\S+/reset/key/\w+-(?P<secret>[^/]+)/", "Passwort")).url
        second.post(form, {"password1": password, "password2": password})
        second.post("/accounts/login/", {"login": address, "password": password})
        self.assertEqual(get_user(second).email, address)

        third = browser()
        form = third.post("/accounts/login/code/", {"email": address}).url
        self.assertFalse(get_user(third).is_authenticated)
        third.post(form, {"code": mailed(r"^(?P<secret>[A-Z0-9-]{6,})$", "code")})
        self.assertEqual(get_user(third).email, address)
