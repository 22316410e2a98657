-- An id for each period of index_key that can have deliveries between `lowest` and `highest`, the newest first.
--
-- It counts through the last nine days, and leaps from delivery to delivery outside them. Cleanup deletes successes after seven
-- days, and a leap would read all that it has deleted since a backup began.
create or replace function postrider.periods(
    lowest  uuid default '00000000-0000-0000-0000-000000000000',
    highest uuid default 'ffffffff-ffff-ffff-ffff-ffffffffffff'
) returns setof uuid
    language sql stable
begin atomic
    with recursive step (id) as (
        (select d.id from postrider.deliveries d where d.id between lowest and highest order by d.id desc limit 1)
        union all
        select case when date_part('epoch', now()) - (p.began << 16) / 1000 between 0 and 9 * 86400 then before.id
                    else (select d.id from postrider.deliveries d where d.id between lowest and before.id order by d.id desc limit 1) end
          from step s
          -- In units of 65,536 ms, which are the first eight digits of an id.
         cross join lateral (select ('x' || left(s.id::text, 7))::bit(25)::bigint << 7) as p (began)
         cross join lateral (select rpad(lpad(to_hex(p.began - 1), 8, '0'), 32, 'f')::uuid) as before (id)
         where p.began > 0 and before.id >= lowest)
    select s.id from step s where s.id is not null;
end;
