"""Records the deliveries whose claim and outcome are counted."""

from dataclasses import dataclass
from uuid import UUID

from psycopg import Connection

BATCH = 100
# Each call records one delivery, for owner number `n` or the ordered endpoint. No recipient has had mail before.
RECORD = {
    "webhook": """postrider.send_webhook('customer-' || n, 'user.updated', '{"user": 12}')""",
    "ordered": """postrider.send_webhook('ordered', 'user.updated', '{"user": 12}')""",
    "mail": "postrider.send_mail(array[gen_random_uuid() || '@rcpt.example'], 'Welcome', 'Your account is ready.')",
}


@dataclass(frozen=True)
class Delivery:
    id: UUID
    owner: str


def record_deliveries(host: Connection, kind: str, size: int) -> list[Delivery]:
    """They commit together. No other delivery may be pending."""
    with host.transaction():
        host.execute(f"select count({RECORD[kind]}) from generate_series(0, {size - 1}) as n")
        rows = host.execute("select id, owner from postrider.deliveries where status = 'pending'").fetchall()
    return [Delivery(*row) for row in rows]


def have_succeeded(host: Connection, deliveries: list[Delivery]) -> bool:
    query = "select from postrider.deliveries where id = any (%s) and status = 'succeeded' and attempt = 1"
    return host.execute(query, [[delivery.id for delivery in deliveries]]).rowcount == len(deliveries)
