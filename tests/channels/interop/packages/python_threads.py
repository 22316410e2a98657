"""Calls from threads that are no requests, so that Django never closes their connections."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from django.core.mail import send_mail
from django.db import DataError, connection, transaction
from django.test import TransactionTestCase
from postrider.django import recorder
from python_django import django_database, with_postrider


def in_a_thread(work: Callable[[], object]) -> None:
    with ThreadPoolExecutor(1) as thread:
        thread.submit(work).result()


def send(to: str = "ada@club.test") -> None:
    send_mail("a", "b", None, [to])


@with_postrider
class Threads(TransactionTestCase):
    def test_a_pool_of_one_serves_thread_after_thread_whether_their_calls_succeed_or_not(self) -> None:
        calls = (send, lambda: self.assertRaises(DataError, send, "ada"), lambda: recorder().results([]), send)
        with mock.patch.dict(connection.settings_dict["OPTIONS"], pool={"min_size": 1, "timeout": 60}):
            try:
                for call in calls:
                    in_a_thread(call)
                    self.assertEqual(connection.pool.get_stats()["pool_available"], 1)
            finally:
                connection.close_pool()
        self.assertEqual(django_database().count("postrider.deliveries"), 2)

    def test_a_call_closes_only_a_connection_that_it_has_opened(self) -> None:
        connection.close()
        send()
        self.assertIsNone(connection.connection)
        connection.ensure_connection()
        own = connection.connection
        send()
        self.assertIs(connection.connection, own)

    def test_without_autocommit_the_connection_stays_for_the_hosts_commit(self) -> None:
        connection.close()
        self.addCleanup(connection.close)
        with mock.patch.dict(connection.settings_dict, AUTOCOMMIT=False):
            send()
            transaction.commit()
        self.assertEqual(django_database().count("postrider.deliveries"), 1)
