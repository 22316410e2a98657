    -- A part of script.sql, which declares the variables.
    for migration in
        select m.list, m.version, m.description, m.checksum, m.text
          from rows from (jsonb_to_recordset(missing) as (list text, version bigint, description text, checksum bytea, text text))
               with ordinality as m
         order by m.ordinality
    loop
        started := clock_timestamp();
        execute migration.text;
        execute format('insert into %s (version, description, success, checksum, execution_time) values ($1, $2, true, $3, $4)',
                       migration.list)
          using migration.version, migration.description, migration.checksum,
                (extract(epoch from clock_timestamp() - started) * 1e9)::bigint;
    end loop;
