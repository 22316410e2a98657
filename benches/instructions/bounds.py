"""The most instructions that each count may have, as a multiple of the peer's `add_job`.

A call is compared with a job of the same content, and sending with the warm job of a webhook. These ratios change less
from one build of PostgreSQL to another than the counts do. Lower a bound when a change has lowered its count.
"""

BOUNDS: dict[str, dict[str, float]] = {
    "webhook": {"warm": 1.0, "first": 1.2},
    "logout": {"warm": 0.95, "first": 1.0},
    "short-mail": {"warm": 1.1, "first": 1.2},
    "2kb-mail": {"warm": 0.85, "first": 1.2},
    "sealed-mail": {"warm": 1.3, "first": 1.35},
    "replace-none": {"warm": 2.7, "first": 2.55},
    "replace-one": {"warm": 3.3, "first": 2.95},
    "package-mail": {"warm": 1.25, "first": 1.35},
    "package-sealed": {"warm": 1.3, "first": 1.35},
    "package-mime": {"warm": 2.6, "first": 2.3},
    "package-reset": {"warm": 3.05, "first": 2.65},
    "two-endpoints": {"warm": 1.66, "first": 1.78},
    "two-recipients": {"warm": 2.29, "first": 2.23},
    "send-1-webhook": {"find": 0.59, "claim": 1.98, "outcome": 1.16},
    "send-100-webhooks": {"find": 2.38, "claim": 18.3, "outcome": 18.3},
    "send-1-mail": {"claim": 2.09, "outcome": 1.16},
    "send-100-mails": {"claim": 18.9, "outcome": 23.0},
}
