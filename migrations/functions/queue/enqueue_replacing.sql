-- Like enqueue, but cancels a waiting delivery with the same dedup key instead of dropping the new one.
create or replace function postrider.enqueue_replacing(
    channel     text,
    owner       text,
    destination text,
    payload     jsonb,
    dedup_key   text,
    subject     text default null,
    max_age     interval default null
) returns uuid
    language plpgsql volatile security definer set search_path = pg_catalog, pg_temp set jit = off
as $$
begin
    if pg_collation_for(channel) <> '"default"' then
        return postrider.enqueue_replacing(channel collate "default", owner, destination, payload, dedup_key, subject, max_age);
    end if;
    return postrider.enqueue_replacing_within(channel, owner, destination, payload, dedup_key, subject, max_age);
end
$$;
