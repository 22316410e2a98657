-- The first column of the indexes deliveries_period_*: the period of the id, and then a hash of the key. Keys can share a hash, so
-- a reader compares the key too. Any id of the same period gives the same value.
create or replace function postrider.index_key(id uuid, key text) returns bigint
    language sql immutable parallel safe
return (('x' || left(id::text, 7))::bit(25)::bigint << 32) + hashtext(key);
