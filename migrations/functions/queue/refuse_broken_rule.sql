-- Fails an update that breaks a rule of the deliveries, as a check constraint would. The rule is the trigger's condition.
create or replace function postrider.refuse_broken_rule() returns trigger
    language plpgsql volatile set search_path = pg_catalog, pg_temp
as $$
begin
    raise check_violation using
        message = format('postrider: the change of delivery %s breaks the rule %s', new.id, tg_name),
        hint = 'Change deliveries with the command line or the admin page. In psql, \d postrider.deliveries shows the rules.',
        schema = tg_table_schema, table = tg_table_name, constraint = tg_name;
end
$$;
