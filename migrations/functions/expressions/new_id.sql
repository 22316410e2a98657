-- A UUID of version 7, as the Rust interface makes them. The twelve bits after the milliseconds are their fraction, so that
-- later ones sort after earlier ones (RFC 9562 6.2, method 3). The variant and the random bits are those of a version 4.
create or replace function postrider.new_id() returns uuid
    language sql volatile parallel safe
return (overlay(lpad(to_hex((date_part('epoch', clock_timestamp()) * 4096000)::bigint), 15, '0') placing '7' from 13 for 0)
        || right(gen_random_uuid()::text, 18))::uuid;
