-- The loader of a week of history. Run this file, then one with contents in the same session, and then `vacuum analyze`.
-- The contents are small.sql, searchable.sql, or large.sql after messages.sql.
-- The benchmarks in Rust run this file and small.sql without psql, so these two must be plain SQL.

-- The loader drops indexes, and large.sql empties tables, so they must never meet real deliveries.
do $$ begin assert not exists (select from postrider.deliveries), 'the queue is not empty'; end $$;

-- Spreads `size` deliveries evenly between two ages. Each id is a UUIDv7 of its time.
create function pg_temp.week(size integer, oldest interval, newest interval) returns table (n integer, at timestamptz, id uuid)
language sql stable as $$
    select n, at, (lpad(to_hex((date_part('epoch', at) * 1000)::bigint), 12, '0') || '70008000' || left(md5(n::text), 12))::uuid
      from (select n, now() - newest - (size - n) * ((oldest - newest) / size) as at from generate_series(1, size) n offset 0) times
    offset 0
$$;

-- Inserts the rows of a view. The view has `at` and `id` from `week`, and any other columns of postrider.deliveries.
create procedure pg_temp.load(contents regclass) language plpgsql set maintenance_work_mem = '512MB' set jit = off as $$
declare
    columns text := (select string_agg(attname, ', ') from pg_attribute where attrelid = contents and attname <> 'at');
    drop_indexes text;
    create_indexes text;
begin
    -- Indexes are built faster than they are filled.
    select string_agg('drop index ' || indexrelid::regclass, ';'), string_agg(pg_get_indexdef(indexrelid), ';')
      into drop_indexes, create_indexes
      from pg_index where indrelid = 'postrider.deliveries'::regclass and not indisprimary;
    execute drop_indexes;
    execute format('insert into postrider.deliveries (event_id, created_at, due_at, ready_at, status_since, %1$s)
                    select id, at, at, at, at + interval ''20 ms'', %1$s from %2$s', columns, contents);
    execute create_indexes;
end
$$;
