-- The retries of an outage are brought forward when it ends. No row is rewritten.

alter table postrider.deliveries
    add column earliest_retry_at timestamptz,
    add column was_brought_forward boolean not null default false;
comment on column postrider.deliveries.earliest_retry_at is
    'After a failure at the receiver: its time, plus any Retry-After. The end of an outage brings the retry forward no further.';
comment on column postrider.deliveries.was_brought_forward is
    'The end of an outage has shortened a backoff. That happens once, or once more after an operator''s retry.';
