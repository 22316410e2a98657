-- A UUID of version 7, as the Rust interface makes them. The twelve bits after the milliseconds are their fraction, so that
-- later ones sort after earlier ones (RFC 9562 6.2, method 3).
create or replace function postrider.new_id() returns uuid
    language plpgsql volatile parallel safe set search_path = pg_catalog, pg_temp
as $$
declare
    micros bigint := extract(epoch from clock_timestamp()) * 1000000;
begin
    return encode(overlay(
        uuid_send(gen_random_uuid())
        placing substring(int8send(micros / 1000), 3) || int2send((28672 + micros % 1000 * 4096 / 1000)::smallint)
        from 1 for 8), 'hex')::uuid;
end
$$;
