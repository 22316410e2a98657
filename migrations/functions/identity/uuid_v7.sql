-- A UUIDv7 (RFC 9562 5.7) for rows that a statement makes by the thousand: a version 4 with the milliseconds put over
-- its first 48 bits and two bits of its version set.
create or replace function postrider_identity.uuid_v7() returns uuid
    language sql volatile set search_path = pg_catalog, pg_temp
as $$
    select encode(
        set_bit(set_bit(
            overlay(uuid_send(gen_random_uuid())
                    placing substring(int8send(floor(extract(epoch from clock_timestamp()) * 1000)::bigint) from 3)
                    from 1 for 6),
            52, 1), 53, 1),
        'hex')::uuid
$$;
