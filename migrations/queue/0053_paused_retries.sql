-- A receiver that refuses only some messages gets every first attempt, and a new URL does not wait for the old one. No row is rewritten.

alter table postrider.delivery_lanes add column next_retry_at timestamptz, add column dead_destination integer;
comment on column postrider.delivery_lanes.next_retry_at is 'While the owner''s retries are paused: when the next one may go.';
comment on column postrider.delivery_lanes.dead_destination is
    'The hash of a destination that gets only probes, as of turn_at. Only explanations read it.';

-- A plan keeps its filter for the history. No login uses this table.
alter table postrider.operator_plans add column act text;
comment on column postrider.operator_plans.act is 'The id and the fields of its entry in the history, as JSON. Null if an earlier release made it.';
