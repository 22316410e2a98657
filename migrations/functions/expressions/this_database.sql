-- A number that stands for this database until its server restarts. A template's copy, a snapshot and a standby have another.
--
-- A table's file is in a folder that has the database's OID as its name. The path costs less than a subquery of
-- pg_database.
create or replace function postrider.this_database() returns bigint
    language sql stable parallel safe
return hashtextextended(split_part(pg_relation_filepath('pg_catalog.pg_class'::regclass), '/', -2),
                        (date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint);
