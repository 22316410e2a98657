-- An early try at the end of an outage does not postpone the regular one. No row is rewritten.

alter table postrider.deliveries add column regular_retry_at timestamptz;
comment on column postrider.deliveries.regular_retry_at is
    'When the retry was due before the end of an outage brought it forward. Until then, no backoff ends later.';
