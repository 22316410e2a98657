-- Finished and sealed messages of a few KiB go to postrider.bodies too, where they need no base64. No row is rewritten.

alter table postrider.bodies alter column content set storage extended;
do $$
begin
    alter table postrider.bodies alter column content set compression lz4;
exception when feature_not_supported then
    null; -- the server was built without it
end
$$;
comment on table postrider.bodies is
    'Content that is stored apart, by the event_id of its deliveries. It is deleted when all of them are deleted or erased.';

alter table postrider.erasures add column body uuid;
comment on column postrider.erasures.body is 'A body that cleanup deletes if no delivery needs it. The delivery is then a random value.';
