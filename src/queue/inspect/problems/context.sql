-- The time, and whether the database takes the host's writes.
--
-- Postrider's sessions override default_transaction_read_only, and they outlast a change of it. So this finds the value
-- that a new session would get. A role's own `on` does not count, because an operator's role may have it. A role's
-- `off` counts, because the host may write in that way too.
select t.now,
       pg_catalog.date_trunc('minute', t.now - interval '24 hours'),
       pg_catalog.pg_is_in_recovery(),
       coalesce(
           (select v.is_on
              from pg_catalog.pg_db_role_setting s
             cross join pg_catalog.unnest(s.setconfig) as c (setting)
             cross join lateral (
                   select case when pg_catalog.starts_with(c.setting, 'default_transaction_read_only=')
                               then pg_catalog.split_part(c.setting, '=', 2)::boolean end) as v (is_on)
             where s.setdatabase in (0, (select d.oid from pg_catalog.pg_database d
                                          where d.datname = pg_catalog.current_database()))
               and (s.setrole = 0 and v.is_on is not null
                    or pg_catalog.pg_get_userbyid(s.setrole) = session_user and not v.is_on)
             order by s.setrole desc, s.setdatabase desc
             limit 1),
           -- Null lifts the override until this transaction ends. The source then tells the server's value from one
           -- that `alter database` has withdrawn since this session began.
           case when pg_catalog.set_config('default_transaction_read_only', null, true)::boolean
                then exists (select from pg_catalog.pg_show_all_settings() g
                              where g.name = 'default_transaction_read_only'
                                and g.source in ('configuration file', 'command line'))
                else false end)
  from pg_catalog.statement_timestamp() as t (now)
