-- Makes the common functions refuse each call. The message lists the arguments, and the hint says whether the call came
-- through call_with_texts.
do $$
declare
    one record;
begin
    for one in
        select p.proname as name, pg_get_function_arguments(p.oid) as arguments,
               pg_get_function_result(p.oid) as result,
               -- No two seals are the same.
               (select string_agg(format(case a.name when 'sealed' then 'length($%s)' else '$%s' end, a.nth),
                                  ', ' order by a.nth)
                  from unnest(p.proargnames) with ordinality as a (name, nth)) as echoed
          from pg_proc p
         where p.pronamespace = 'postrider'::regnamespace
           and p.proname in ('send_mail', 'send_webhook', 'log_out', 'log_out_client')
    loop
        execute format($create$
            create or replace function postrider.%I(%s) returns %s language plpgsql as $body$
            declare
                stack pg_catalog.text;
            begin
                get diagnostics stack = pg_context;
                raise exception '%%', json_build_array(%s) using hint = stack like '%%call_with_texts%%';
            end
            $body$
        $create$, one.name, one.arguments, one.result, one.echoed);
    end loop;
end
$$;
