-- A receiver that refuses only some messages gets every first attempt, and a new URL does not wait for the old one. No row is rewritten.

alter table postrider.delivery_lanes add column next_retry_at timestamptz, add column dead_destination integer;
comment on column postrider.delivery_lanes.next_retry_at is 'While the owner''s retries are paused: when the next one may go.';
comment on column postrider.delivery_lanes.dead_destination is
    'The hash of a destination that gets only probes, as of turn_at. Only explanations read it.';
