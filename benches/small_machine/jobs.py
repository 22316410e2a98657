"""The backlogs, and the statements that record them."""

from dataclasses import dataclass

from name_server import DOMAIN

ENDPOINTS = 200
CLIENTS = 150
DEFAULT_SLOTS_JOB = "webhooks"
FEW_SLOTS_JOB = "webhooks-64"


@dataclass(frozen=True)
class Job:
    name: str
    messages: int
    # Records message number `n`. It can read the receiver's `port`, and `content`.
    call: str
    # The length of `content`, which does not compress.
    content_bytes: int = 0
    flags: tuple[str, ...] = ()

    def statement(self, port: int) -> str:
        return f"""
            with given (port, content) as materialized (
                select {port}, substr(string_agg(sha256(int4send(block)), ''), 1, {self.content_bytes})
                  from generate_series(0, {self.content_bytes} / 32) as block)
            select count({self.call}) from given, generate_series(1, {self.messages}) as n"""


# Hexadecimal digits make the text twice as long as the content.
WEBHOOK = f"""postrider.send_webhook('customer-' || n % {ENDPOINTS}, 'user.updated',
    jsonb_build_object('user', n, 'note', encode(content, 'hex')))"""
# The number gives each mail a file of its own.
MAIL = """postrider.send_mail(array['bill' || n || '@rcpt.example'], 'Bill', 'Text', attachments => jsonb_build_array(
    jsonb_build_object('filename', 'bill.pdf',
                       'content', encode(overlay(content placing int4send(n) from 1), 'base64'))))"""
LOGOUT = f"""postrider.log_out_client('client-' || n % {CLIENTS},
    format('https://client-%s.{DOMAIN}:%s/', n % {CLIENTS}, port), 'user-' || n, n::text, 'ES256')"""


def all_jobs(scale: float, file_bytes: int) -> list[Job]:
    def scaled(messages: int) -> int:
        return max(round(messages * scale), 1)

    return [
        Job(DEFAULT_SLOTS_JOB, scaled(10_000), WEBHOOK, content_bytes=50),
        Job(FEW_SLOTS_JOB, scaled(10_000), WEBHOOK, content_bytes=50, flags=("--slots-per-sender", "webhook=64")),
        Job("large-webhooks", scaled(500), WEBHOOK, content_bytes=50_000),
        Job("files", scaled(200), MAIL, content_bytes=file_bytes),
        Job("logouts", scaled(3_000), LOGOUT),
    ]


def endpoints_statement(port: int) -> str:
    return f"""
        insert into postrider.webhook_endpoints (id, owner, url, event_types)
        select gen_random_uuid(), 'customer-' || n, format('https://endpoint-%s.{DOMAIN}:{port}/', n), array['*']
          from generate_series(0, {ENDPOINTS} - 1) as n"""
