"""The most instructions that each count may have, as a multiple of the peer's `add_job`.

A call is compared with a job of the same content, and sending with the warm job of a webhook. These ratios change less
from one build of PostgreSQL to another than the counts do. Each bound is a few percent above its count, so
lower it when a change has lowered the count.
"""

BOUNDS: dict[str, dict[str, float]] = {
    "webhook": {"warm": 1.04, "first": 1.23},
    "logout": {"warm": 0.98, "first": 0.98},
    "short-mail": {"warm": 1.12, "first": 1.21},
    "2kb-mail": {"warm": 0.85, "first": 1.19},
    "sealed-mail": {"warm": 1.22, "first": 1.28},
    "replace-none": {"warm": 1.46, "first": 1.74},
    "replace-one": {"warm": 2.84, "first": 2.21},
    "package-mail": {"warm": 1.27, "first": 1.33},
    "package-sealed": {"warm": 1.35, "first": 1.37},
    "package-mime": {"warm": 1.36, "first": 1.36},
    "package-reset": {"warm": 1.77, "first": 1.94},
    "two-endpoints": {"warm": 1.68, "first": 1.73},
    "two-recipients": {"warm": 2.32, "first": 2.3},
    "send-1-webhook": {"claim": 1.93, "outcome": 1.19},
    "send-100-webhooks": {"find": 2.25, "claim": 17.9, "outcome": 14.4},
    "send-1-ordered": {"handover": 3.25},
    "send-1-mail": {"claim": 1.90, "outcome": 1.35},
    "send-100-mails": {"claim": 18.6, "outcome": 21.3},
}

# The most that the release build of `serve` may take for one message. The sizes of its claims vary, so these are
# a tenth above their counts.
PROCESS_BOUNDS: dict[str, dict[str, int]] = {
    "serve-webhook": {"instructions": 145_000, "allocations": 68},
    "serve-logout": {"instructions": 400_000, "allocations": 135},
    "serve-mail": {"instructions": 280_000, "allocations": 200},
}
